package agents

import (
	"cmp"
	"context"
	"crypto/fips140"
	"crypto/sha1" // a mark of rgmanager's agents that tells an edited file, no protection
	"errors"
	"fmt"
	"io/fs"
	"net/netip"
	"os"
	"path"
	"slices"
	"strings"

	"github.com/haobox/haobox/internal/config"
	"github.com/haobox/haobox/internal/util/xmldoc"
	"github.com/haobox/haobox/platform"
)

const (
	// sumMark starts the last line of a generated file.
	sumMark = "# rgmanager-sha1 "
	// maxServerConf is the largest configuration of a server that is read, in
	// bytes. Our choice.
	maxServerConf = 4 << 20
	appendFlags   = os.O_WRONLY | os.O_CREATE | os.O_APPEND
)

func isMissing(err error) bool { return errors.Is(err, fs.ErrNotExist) }

// clusterFile is the cluster.conf that the node runs with: that of rgmanager
// may be older than the file, and its addresses are the ones that are up.
func clusterFile(c *Call) string { return config.RunningFile(c.Env.Getenv, c.Exists) }

func readCluster(c *Call) (*xmldoc.Document, error) {
	file := clusterFile(c)
	text, err := ReadLimited(c, file, xmldoc.MaxSize)
	if err != nil {
		return nil, err
	}
	return xmldoc.Parse(file, text)
}

// subtree lists an element and all elements below it, in the order of the document.
func subtree(e *xmldoc.Element) []*xmldoc.Element {
	out := []*xmldoc.Element{e}
	for _, child := range e.Elements() {
		out = append(out, subtree(child)...)
	}
	return out
}

// serviceAddresses are the addresses of the service of a resource, without
// prefix lengths, in the order of cluster.conf: its ip elements at any level,
// written out or references.
func serviceAddresses(c *Call, service string) ([]netip.Addr, error) {
	doc, err := readCluster(c)
	if err != nil || doc.Root.Child("rm") == nil {
		return nil, err
	}
	services := doc.Root.Child("rm").ChildrenNamed("service")
	i := slices.IndexFunc(services, func(s *xmldoc.Element) bool {
		return cmp.Or(s.Get("ref"), s.Get("name")) == service
	})
	if i < 0 {
		return nil, nil
	}
	var out []netip.Addr
	for _, e := range subtree(services[i]) {
		if e.Name != "ip" {
			continue
		}
		a, isRef := e.Attr("ref")
		if !isRef {
			a = e.Get("address")
		}
		bare, _, _ := strings.Cut(a, "/")
		addr, err := netip.ParseAddr(strings.TrimSpace(bare))
		if err != nil {
			return nil, Fail(Generic, "%v: address %q of service %s is not an IP address", e.Pos(), a, service)
		}
		out = append(out, addr)
	}
	return out, nil
}

func joinAddresses(ips []netip.Addr, sep string) string {
	text := make([]string, len(ips))
	for i, a := range ips {
		text[i] = a.String()
	}
	return strings.Join(text, sep)
}

// findAddresses looks for the addresses of the resource's service and says so. Without
// a service (Pacemaker) there are none and no error.
func findAddresses(c *Call) ([]netip.Addr, error) {
	service := c.Param("service_name")
	if service == "" {
		return nil, nil
	}
	c.Debugf("Looking For IP Addresses")
	found, err := serviceAddresses(c, service)
	if err != nil {
		c.Errorf("Looking For IP Addresses [%s] > Failed: %v", c.Instance(), err)
		return nil, Quiet(Generic)
	}
	c.Debugf("%d IP addresses found for %s/%s", len(found), service, c.Name)
	return found, nil
}

// requireAddresses is findAddresses for agents that need one.
func requireAddresses(c *Call) ([]netip.Addr, error) {
	found, err := findAddresses(c)
	if err != nil || c.Param("service_name") == "" {
		return nil, err
	}
	if len(found) == 0 {
		c.Errorf("Looking For IP Addresses [%s] > Failed - No IP Addresses Found", c.Instance())
		return nil, Quiet(Generic)
	}
	c.Debugf("Looking For IP Addresses > Succeed - IP Addresses Found")
	return found, nil
}

// unmountedPoint is the mount point of a file system in cluster.conf that is not mounted
// here, and on which a parameter of the resource names a file, or "".
func (c *Call) unmountedPoint() string {
	doc, err := readCluster(c)
	if err != nil {
		return ""
	}
	mounts, err := Mounts(c)
	if err != nil {
		return ""
	}
	for _, e := range subtree(doc.Root) {
		point := strings.TrimSuffix(e.Get("mountpoint"), "/")
		if path.IsAbs(point) && MountAt(mounts, c.ResolveMountPoint(point, mounts)) == nil {
			for _, p := range c.Params {
				if p.Name != "mountpoint" && (p.Value == point || strings.HasPrefix(p.Value, point+"/")) {
					return point
				}
			}
		}
	}
	return ""
}

// ReadLimited reads a file that is not longer than limit bytes.
// It uses ReadFile, not platform.ReadAtMost: recordingFS does not see the errors of
// an open file.
func ReadLimited(c *Call, name string, limit int64) ([]byte, error) {
	info, err := c.Env.FS.Stat(name)
	if err != nil {
		return nil, err
	}
	if !info.Mode().IsRegular() {
		return nil, &fs.PathError{Op: "read", Path: name, Err: errors.New("is not a regular file")}
	}
	if info.Size() > limit {
		return nil, &fs.PathError{Op: "read", Path: name, Err: platform.ErrTooLong}
	}
	return c.Env.FS.ReadFile(name)
}

// readServerConf reads a server's own configuration.
func readServerConf(c *Call, name string) (string, error) {
	text, err := ReadLimited(c, name, maxServerConf)
	if err != nil {
		return "", Fail(BadArguments, "read the configuration of %s: %w", c.Instance(), err)
	}
	return string(text), nil
}

// verifyError is how validate-all fails for something that is not there: a wrong
// parameter to rgmanager, and to Pacemaker what is not installed on this node.
func verifyError(c *Call, format string, args ...any) error {
	return Fail(c.Dialect.code(BadArguments, NotInstalled), "Verifying Configuration Of %s > Failed - %w",
		c.Instance(), fmt.Errorf(format, args...))
}

// requireServerConf fails if a server's own configuration cannot be read.
func requireServerConf(c *Call, name string) error {
	if _, err := readServerConf(c, name); err != nil {
		return verifyError(c, "%w", err)
	}
	return nil
}

// firstFile is the first of the names that is a file, or "".
func firstFile(c *Call, names []string) string {
	for _, name := range names {
		if info, err := c.Env.FS.Stat(name); err == nil && info.Mode().IsRegular() {
			return name
		}
	}
	return ""
}

// generatedFile is where the configuration for a resource is written.
func generatedFile(c *Call, name string) string {
	root := confRoot
	if c.Type == "named" || c.Type == "postgres-8" {
		// These read it as their own user, who cannot enter the folder of cluster.conf.
		root = cacheRoot
	}
	return root + "/" + c.Type + "/" + c.Instance() + "/" + name
}

// generatedHeader is the first line of a generated file.
func generatedHeader(c *Call, file string) string {
	return fmt.Sprintf("# Made from %s for %s. A file that is edited is left alone from then on.\n",
		file, c.Instance())
}

// wasEdited reports whether a generated file was changed by hand: its last line is
// not the sum of what stands before. A file that is missing or empty is not.
func wasEdited(text string) bool {
	if strings.TrimSpace(text) == "" {
		return false
	}
	i := strings.LastIndex(text, sumMark)
	if i < 0 || i > 0 && text[i-1] != '\n' {
		return true
	}
	return strings.TrimSpace(text[i+len(sumMark):]) != checksum(text[:i])
}

func checksum(text string) string {
	var sum [sha1.Size]byte
	fips140.WithoutEnforcement(func() { sum = sha1.Sum([]byte(text)) }) // see the import
	return fmt.Sprintf("%x", sum)
}

// generate writes the configuration for a resource, made from another one,
// unless somebody has edited it. The file is replaced at once. mode is that of
// the source, if it may hold passwords (see inheritedMode).
func generate(c *Call, file, from, text string, mode fs.FileMode) error {
	c.Debugf("Checking: SHA1 checksum of config file %s", file)
	old, err := ReadLimited(c, file, maxServerConf)
	if err != nil && !isMissing(err) {
		return Fail(Generic, "read the generated configuration: %w", err)
	}
	if err == nil && wasEdited(string(old)) {
		c.Warnf("Checking: SHA1 checksum > failed - File %s was edited and is left alone; "+
			"remove it to have it generated again", file)
		return nil
	}
	c.Debugf("Checking: SHA1 checksum > succeed")
	c.Debugf("Generating New Config File %s From %s", file, from)
	if text != "" && !strings.HasSuffix(text, "\n") {
		text += "\n"
	}
	if err := c.Env.FS.MkdirAll(path.Dir(file), 0o755); err != nil {
		return Fail(Generic, "make the folder of %s: %w", file, err)
	}
	if err := c.Env.FS.WriteFile(file, []byte(text+sumMark+checksum(text)+"\n"), mode); err != nil {
		return Fail(Generic, "write the generated configuration %s: %w", file, err)
	}
	c.Debugf("Generating New Config File %s From %s > Succeed", file, from)
	return nil
}

// labelLike gives a file, or a folder with all in it, the SELinux label of another one. A server
// with a domain of its own may use nothing else. It does nothing without SELinux, or without that other one.
func labelLike(ctx context.Context, c *Call, other, file string) {
	if c.Exists("/sys/fs/selinux/enforce") && c.Exists(other) {
		c.Warn(c.ExecChecked(ctx, QueryLimit, "chcon", "-R", "--reference="+c.Env.FS.Path(other), "--",
			c.Env.FS.Path(file)))
	}
}

// inheritedMode is the mode of a generated file: never more than its source gives,
// because the source may hold passwords.
func inheritedMode(c *Call, from string) fs.FileMode {
	info, err := c.Env.FS.Stat(from)
	if err != nil {
		return 0o600
	}
	return info.Mode().Perm() & 0o644
}

// checkSyntax runs a server's own check of a configuration file. why picks the reason for
// a failure from the output.
func checkSyntax(ctx context.Context, c *Call, file string, cmd platform.Cmd, why func(Output) string) error {
	cmd.Limit = checkLimit
	o, err := c.Run(ctx, cmd)
	if err != nil {
		return err
	}
	if !o.OK() {
		return Fail(Generic, "Checking Syntax Of The File %s [%s] > Failed: %s", file, c.Instance(), why(o))
	}
	c.Debugf("Checking Syntax Of The File %s > Succeed", file)
	return nil
}

// pathParam returns a parameter that names a file or folder. The defaults are Red Hat's: if
// the parameter has its default and there is no such file, it stands for the first of the
// others that exists.
func (c *Call) pathParam(param string, others ...string) string {
	value := c.Param(param)
	if !c.isDefault(param) || c.mayExist(value) {
		return value
	}
	if i := slices.IndexFunc(others, c.mayExist); i >= 0 {
		return others[i]
	}
	return value
}

// isDefault reports whether a parameter has its default.
func (c *Call) isDefault(param string) bool {
	return c.rule != nil && c.rule.Param(param) != nil && c.Param(param) == c.rule.Param(param).Default
}

// mayExist reports whether a file exists, or may exist on a file system of cluster.conf.
func (c *Call) mayExist(file string) bool {
	if c.Exists(file) {
		return true
	}
	doc, err := readCluster(c)
	return err == nil && slices.ContainsFunc(subtree(doc.Root), func(e *xmldoc.Element) bool {
		point := strings.TrimSuffix(e.Get("mountpoint"), "/")
		return point != "" && strings.HasPrefix(file+"/", point+"/")
	})
}
