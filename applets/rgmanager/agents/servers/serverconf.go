// This file has the helpers with which the agents of servers generate a configuration. An agent copies the
// administrator's file, and makes the copy listen on the IP addresses of its service. The copy ends with a checksum,
// so that one that was edited by hand is recognized and kept.
//
// The log messages in title case are those of rgmanager's shell agents. agents.Quiet is the error for a failure that
// has been logged already.

package servers

import (
	"cmp"
	"context"
	"crypto/fips140"
	"crypto/sha1"
	"fmt"
	"io/fs"
	"net/netip"
	"path"
	"slices"
	"strings"

	"github.com/haobox/haobox/applets/rgmanager/agents"
	"github.com/haobox/haobox/internal/util/xmldoc"
	"github.com/haobox/haobox/platform"
	"github.com/haobox/haobox/platform/sizelimit"
)

const (
	// sumMark starts the last line of a generated file.
	sumMark = "# rgmanager-sha1 "
)

// serviceAddresses returns the addresses of all <ip> elements in a service, without prefix lengths, in the order of
// cluster.conf. The name of an <ip> is its address, so a reference to a shared one needs no look-up. A service that is
// not in the file has no addresses.
func serviceAddresses(c *agents.Call, service string) ([]netip.Addr, error) {
	doc, err := agents.ReadCluster(c)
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
	for _, e := range agents.Subtree(services[i]) {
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
			return nil, agents.Fail(agents.Generic, "%v: address %q of service %s is not an IP address", e.Pos(), a,
				service)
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

// findAddresses returns the addresses of the resource's service, and logs the search. Under Pacemaker a resource has
// no service, so there are none, which is not an error.
func findAddresses(c *agents.Call) ([]netip.Addr, error) {
	service := c.Param("service_name")
	if service == "" {
		return nil, nil
	}
	c.Debugf("Looking For IP Addresses")
	found, err := serviceAddresses(c, service)
	if err != nil {
		c.Errorf("Looking For IP Addresses [%s] > Failed: %v", c.Instance(), err)
		return nil, agents.Quiet(agents.Generic)
	}
	c.Debugf("%d IP addresses found for %s/%s", len(found), service, c.Name)
	return found, nil
}

// requireAddresses is like findAddresses, but fails if the resource is in a service without an address.
func requireAddresses(c *agents.Call) ([]netip.Addr, error) {
	found, err := findAddresses(c)
	if err != nil || c.Param("service_name") == "" {
		return nil, err
	}
	if len(found) == 0 {
		c.Errorf("Looking For IP Addresses [%s] > Failed - No IP Addresses Found", c.Instance())
		return nil, agents.Quiet(agents.Generic)
	}
	c.Debugf("Looking For IP Addresses > Succeed - IP Addresses Found")
	return found, nil
}

// readServerConf reads a server's own configuration.
func readServerConf(c *agents.Call, name string) (string, error) {
	text, err := agents.ReadLimited(c, name, sizelimit.ServerConfig)
	if err != nil {
		return "", agents.Fail(agents.BadArguments, "read the configuration of %s: %w", c.Instance(), err)
	}
	return string(text), nil
}

// verifyError returns the error of validate-all for something that is missing. rgmanager expects the exit status for a
// wrong parameter, and Pacemaker the one for software that is not installed on this node.
func verifyError(c *agents.Call, format string, args ...any) error {
	return agents.Fail(c.Dialect.Choose(agents.BadArguments, agents.NotInstalled),
		"Verifying Configuration Of %s > Failed - %w",
		c.Instance(), fmt.Errorf(format, args...))
}

// requireServerConf fails if a server's own configuration cannot be read.
func requireServerConf(c *agents.Call, name string) error {
	if _, err := readServerConf(c, name); err != nil {
		return verifyError(c, "%w", err)
	}
	return nil
}

// firstFile is the first of the names that is a file, or "".
func firstFile(c *agents.Call, names []string) string {
	for _, name := range names {
		if info, err := c.Env.FS.Stat(name); err == nil && info.Mode().IsRegular() {
			return name
		}
	}
	return ""
}

// generatedFile is where the configuration for a resource is written. root is agents.CacheRoot for a server that
// reads it as its own user, who cannot enter the folder of cluster.conf. Only apache and samba use agents.ConfRoot.
func generatedFile(c *agents.Call, root, name string) string {
	return root + "/" + c.Type + "/" + c.Instance() + "/" + name
}

// generatedHeader is the first line of a generated file.
func generatedHeader(c *agents.Call, file string) string {
	return fmt.Sprintf("# Made from %s for %s. A file that is edited is left alone from then on.\n",
		file, c.Instance())
}

// wasEdited reports whether a generated file was changed by hand: its last line is
// not the checksum of the text before it. An empty file does not count as edited.
func wasEdited(text string) bool {
	if strings.TrimSpace(text) == "" {
		return false
	}
	i := strings.LastIndex(text, sumMark)
	inMidLine := i > 0 && text[i-1] != '\n'
	if i < 0 || inMidLine {
		return true
	}
	return strings.TrimSpace(text[i+len(sumMark):]) != checksum(text[:i])
}

// checksum uses SHA-1, as rgmanager's agents did. It only detects edits and protects nothing, so it is allowed in FIPS
// mode too.
func checksum(text string) string {
	var sum [sha1.Size]byte
	fips140.WithoutEnforcement(func() { sum = sha1.Sum([]byte(text)) })
	return fmt.Sprintf("%x", sum)
}

// generate replaces file atomically with text and its checksum, unless somebody has edited that file. from names the
// source of the text, for the log. If the source may hold passwords, mode should come from inheritedMode.
func generate(c *agents.Call, file, from, text string, mode fs.FileMode) error {
	c.Debugf("Checking: SHA1 checksum of config file %s", file)
	old, err := agents.ReadLimited(c, file, sizelimit.ServerConfig)
	if err != nil && !agents.IsMissing(err) {
		return agents.Fail(agents.Generic, "read the generated configuration: %w", err)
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
		return agents.Fail(agents.Generic, "create the directory of %s: %w", file, err)
	}
	if err := c.Env.FS.WriteFile(file, []byte(text+sumMark+checksum(text)+"\n"), mode); err != nil {
		return agents.Fail(agents.Generic, "write the generated configuration %s: %w", file, err)
	}
	c.Debugf("Generating New Config File %s From %s > Succeed", file, from)
	return nil
}

// inheritedMode is the mode of a generated file: never more than its source gives,
// because the source may hold passwords.
func inheritedMode(c *agents.Call, from string) fs.FileMode {
	info, err := c.Env.FS.Stat(from)
	if err != nil {
		return 0o600
	}
	return info.Mode().Perm() & 0o644
}

// checkSyntax runs a server's own check of a configuration file. why picks the reason for
// a failure from the output.
func checkSyntax(
	ctx context.Context, c *agents.Call, file string, cmd platform.Cmd, why func(agents.Output) string,
) error {
	cmd.Limit = agents.ConfigCheckLimit
	o, err := c.Run(ctx, cmd)
	if err != nil {
		return err
	}
	if !o.OK() {
		return agents.Fail(agents.Generic, "Checking Syntax Of The File %s [%s] > Failed: %s", file, c.Instance(),
			why(o))
	}
	c.Debugf("Checking Syntax Of The File %s > Succeed", file)
	return nil
}

// pathParam returns a parameter that names a file or folder. The defaults are Red Hat's: if
// the parameter has its default and there is no such file, it stands for the first of the
// others that exists.
func pathParam(c *agents.Call, param string, others ...string) string {
	value := c.Param(param)
	if !c.IsDefault(param) || c.MayExist(value) {
		return value
	}
	if i := slices.IndexFunc(others, c.MayExist); i >= 0 {
		return others[i]
	}
	return value
}
