package nfs

import (
	"context"
	"fmt"
	"net/netip"
	"path"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/haobox/haobox/applets/rgmanager/agents"
	"github.com/haobox/haobox/conf/resource"
	"github.com/haobox/haobox/platform"
	"github.com/haobox/haobox/platform/sizelimit"
)

// checkExportPath checks the path that an NFS resource inherits from its file system.
func checkExportPath(c *agents.Call) error {
	dir := c.Param("path")
	if dir == "" {
		return agents.Fail(agents.BadArguments, "%s has no path; put it below a file system, or set path",
			c.Instance())
	}
	if err := agents.CheckFolder(c, dir); err != nil {
		return agents.Fail(agents.BadArguments, "%s: path %w", c.Instance(), err)
	}
	return nil
}

// Export returns the agent nfsexport, which stands between a file system and its nfsclient resources. It exports
// nothing itself, but makes sure that the NFS server is running.
func Export(m agents.Machine) *agents.Agent {
	n := nfsd{m}
	return &agents.Agent{
		Type: "nfsexport",
		Start: func(ctx context.Context, c *agents.Call) error {
			n.holdUnits(ctx, c) // The hold lasts until rgmanager ends, because other services may use the server.
			return n.withLock(ctx, c, func() error { return n.start(ctx, c, nfsMissing(c, nfsDaemons...)...) })
		},
		// The clients below have been unexported, and other services may use the server.
		Stop: agents.DoNothing,
		Status: func(ctx context.Context, c *agents.Call) error {
			return nfsCheck(ctx, c, agents.NotRunning, nfsDaemons...)
		},
		Recover:     func(ctx context.Context, c *agents.Call) error { return n.repair(ctx, c, nfsDaemons...) },
		StoppedCode: agents.Generic,
		InProcess:   (*agents.Call).IsStatusCheck,
	}
}

// Client returns the agent nfsclient, which exports a path to a host, network or netgroup.
func Client(find agents.Resolver) *agents.Agent {
	n := nfsClient{find}
	return &agents.Agent{
		Type: "nfsclient", Validate: n.verify, Start: n.start, Stop: n.stop,
		Status: n.status, Recover: n.recover,
	}
}

type nfsClient struct{ resolver agents.Resolver }

const (
	// cacheAge is how long a cached export table is good. It is the same as in rgmanager's agent.
	cacheAge = 30 * time.Second
	// lookupLimit bounds the name service in a status. Our choice: below the 5 s that
	// the metadata gives it.
	lookupLimit = 2 * time.Second
	// maxReverseLookups is for how many addresses of a host resolve asks for names.
	maxReverseLookups = 4
	// exportTries is how often a start runs exportfs.
	exportTries = 2
)

// exportOptions are the options of exports(5). A "=" at the end means that the
// option has a value; with a "?" before it, it may have one.
var exportOptions = []string{
	"secure", "insecure", "rw", "ro", "async", "sync", "wdelay", "no_wdelay", "hide", "nohide", "crossmnt",
	"subtree_check", "no_subtree_check", "auth_nlm", "no_auth_nlm", "secure_locks", "insecure_locks",
	"mountpoint?=", "mp?=",
	"fsid=", "refer=", "replicas=", "pnfs", "no_pnfs", "security_label", "nordirplus", "reexport=", "fsuidmap=",
	"root_squash", "no_root_squash", "all_squash", "no_all_squash", "anonuid=", "anongid=", "sec=", "xprtsec=",
	"acl", "no_acl", "no_auth", "nocrossmnt", "fslocations=", "link_relative", "link_absolute", "map_identity",
	"map_daemon", "map_static=", "squash_uids=", "squash_gids=",
}

// knownOption reports whether one word of the options is one of exports(5).
func knownOption(word string) bool {
	name, value, _ := strings.Cut(word, "=")
	return slices.ContainsFunc(exportOptions, func(o string) bool {
		if known, optional := strings.CutSuffix(o, "?="); optional && name == known {
			return true
		}
		if known, needsValue := strings.CutSuffix(o, "="); needsValue {
			return name == known && value != ""
		}
		return o == word
	})
}

// exportArgs are the options for exportfs: the file system id first, unless the
// options have one.
func (n nfsClient) exportArgs(c *agents.Call) string {
	opts := strings.Trim(c.Param("options"), ", ")
	id := c.Param("fsid")
	isFSID := func(o string) bool { return strings.HasPrefix(o, "fsid=") }
	if id != "" && !slices.ContainsFunc(strings.Split(opts, ","), isFSID) {
		opts = strings.TrimSuffix("fsid="+id+","+opts, ",")
	}
	return opts
}

// exportName is the export as exportfs wants it.
func (n nfsClient) exportName(c *agents.Call) string {
	return bracketed(c.Param("target")) + ":" + c.Param("path")
}

// bracketed puts the brackets around an IPv6 address that exportfs wants.
func bracketed(target string) string {
	bare, _, _ := strings.Cut(target, "/")
	if a, err := netip.ParseAddr(bare); err == nil && a.Is6() {
		return "[" + bare + "]" + strings.TrimPrefix(target, bare)
	}
	return target
}

// canonicalClient is a client in the form in which clients are compared: without
// brackets, with a prefix length instead of an IPv4 mask, in lower case.
func canonicalClient(client string) string {
	client = strings.ToLower(strings.TrimSuffix(strings.NewReplacer("[", "", "]", "").Replace(client), "."))
	addr, mask, ok := strings.Cut(client, "/")
	if !ok {
		if a, err := netip.ParseAddr(client); err == nil {
			return a.String()
		}
		return client
	}
	a, err := netip.ParseAddr(addr)
	if err != nil {
		return client
	}
	if m, err := netip.ParseAddr(mask); err == nil && m.Is4() {
		bits := 0
		for _, b := range m.As4() {
			for ; b&0x80 != 0; b <<= 1 {
				bits++
			}
		}
		mask = strconv.Itoa(bits)
	}
	n, err := strconv.Atoi(mask)
	if err != nil {
		return client
	}
	return netip.PrefixFrom(a, n).Masked().String()
}

func (n nfsClient) verify(_ context.Context, c *agents.Call) error {
	for _, p := range []string{"target", "path", "options", "fsid"} {
		if v := c.Param(p); strings.ContainsFunc(v, func(r rune) bool { return r < ' ' || r == 0x7f }) {
			return agents.Fail(agents.BadArguments, "parameter %s of %s contains a control character: %q", p,
				c.Instance(), v)
		}
	}
	if strings.HasPrefix(c.Param("target"), "-") {
		return agents.Fail(agents.BadArguments,
			"parameter target of %s is %q; it must be a host, network, netgroup or *",
			c.Instance(), c.Param("target"))
	}
	if o := strings.Trim(c.Param("options"), ", "); o != "" {
		for _, w := range strings.Split(o, ",") {
			w = strings.TrimSpace(w)
			if !knownOption(w) {
				return agents.Fail(agents.BadArguments, "Export Option %s invalid", w)
			}
		}
	}
	return checkExportPath(c)
}

func (n nfsClient) start(ctx context.Context, c *agents.Call) error {
	args := []string{"-i"} // It ignores /etc/exports.
	opts := n.exportArgs(c)
	if opts != "" {
		args = append(args, "-o", opts)
	}
	c.Infof("Adding export: %s (%s)", n.exportName(c), opts)
	n.dropCache(c)
	// exportfs exits with 0 even if it cannot resolve the target. If its table was missing, it exits with 1 although
	// it has exported. So a failure is tried again, and a success is checked.
	var last string
	for range exportTries {
		o, err := c.Exec(ctx, agents.QueryLimit, "exportfs", append(args, n.exportName(c))...)
		if err != nil {
			return err
		}
		last = o.LastLine()
		if !o.OK() {
			continue
		}
		if name, err := n.lookup(ctx, c, freshTable); err != nil || name != "" {
			return err
		}
	}
	return agents.Fail(agents.Generic, "exportfs did not export %s: %s", n.exportName(c), last)
}

// stop removes the export if it is there, under the name that it has there.
func (n nfsClient) stop(ctx context.Context, c *agents.Call) error {
	n.dropCache(c)
	validTarget := c.Param("target") != "" && !strings.HasPrefix(c.Param("target"), "-")
	if !validTarget || c.Param("path") == "" {
		return nil // cannot have been exported
	}
	name, err := n.lookup(ctx, c, freshTable)
	if err != nil {
		if nfsThreads(c) == 0 {
			return nil // The table cannot be read, but the NFS server is not running, so nothing is served.
		}
		return err
	}
	if name == "" {
		c.Debugf("%s is not exported", n.exportName(c))
		return nil
	}
	c.Infof("Removing export: %s", n.exportName(c))
	if o, err := c.Exec(ctx, agents.QueryLimit, "exportfs", "-u", n.exportName(c)); err != nil {
		return err
	} else if !o.OK() {
		c.Debugf("exportfs -u %s: %s", n.exportName(c), o.LastLine())
	}
	if left, err := n.lookup(ctx, c, freshTable); err != nil || left == "" {
		return err
	}
	// It is still exported, because the table has the target under another name. Remove it under that one.
	if err := c.ExecChecked(ctx, agents.QueryLimit, "exportfs", "-u",
		bracketed(name)+":"+c.Param("path")); err != nil {
		return err
	}
	if left, err := n.lookup(ctx, c, freshTable); err != nil || left == "" {
		return err
	}
	return agents.Fail(agents.Generic, "%s is still exported after exportfs -u", n.exportName(c))
}

func (n nfsClient) status(ctx context.Context, c *agents.Call) error {
	name, err := n.lookup(ctx, c, c.Bool("use_cache"))
	if agents.Code(err) == agents.NotInstalled && c.IsProbe() { // A node without exportfs exports nothing.
		return agents.Quiet(agents.NotRunning)
	}
	if err != nil || name != "" {
		return err
	}
	c.LogNotRunning("nfsclient:%s is missing!", c.Name)
	return agents.Quiet(agents.NotRunning)
}

func (n nfsClient) recover(ctx context.Context, c *agents.Call) error {
	if resource.IsNo(c.Param("allow_recover")) {
		return agents.Fail(agents.Generic, "nfsclient:%s: recovery in place is not allowed (allow_recover)", c.Name)
	}
	if err := n.stop(ctx, c); err != nil {
		return err
	}
	if err := n.verify(ctx, c); err != nil {
		return err
	}
	return n.start(ctx, c)
}

// export is one line of "exportfs -v".
type export struct{ path, client string }

// freshTable makes lookup run exportfs even if a cached table exists.
const freshTable = false

// lookup returns the target's name in the export table, or "". With cached it may use the
// table that another client of the service has just read.
func (n nfsClient) lookup(ctx context.Context, c *agents.Call, cached bool) (string, error) {
	file := n.cacheFile(c)
	if cached && file != "" {
		if info, err := c.Env.FS.Stat(file); err == nil {
			age := c.Env.Clock.Now().Sub(info.ModTime())
			fresh := age >= 0 && age < cacheAge
			if text, err := agents.ReadLimited(c, file, sizelimit.ServerConfig); err == nil && fresh {
				return n.exportedAs(ctx, c, parseExports(string(text))), nil
			}
		}
	}
	table, err := c.Query(ctx, agents.QueryLimit, "exportfs", "-v")
	if err != nil {
		return "", err
	}
	if cached && file != "" {
		if err := c.WriteText(file, table, 0o600); err != nil {
			c.Warnf("Cache the export table: %v", err)
		}
	}
	return n.exportedAs(ctx, c, parseExports(table)), nil
}

// cacheFile is the file of the service's cached table, or "" without a service.
func (n nfsClient) cacheFile(c *agents.Call) string {
	s := c.Param("service_name")
	if s == "" || strings.ContainsAny(s, "/\x00") {
		return ""
	}
	return agents.CacheRoot + "/nfsclient-status-cache-" + s
}

// dropCache drops the cached table, which this action makes wrong.
func (n nfsClient) dropCache(c *agents.Call) {
	if f := n.cacheFile(c); f != "" && c.Bool("use_cache") {
		if err := c.Env.FS.Remove(f); err != nil && !agents.IsMissing(err) {
			c.Warnf("Remove the cached export table: %v", err)
		}
	}
}

// parseExports reads "exportfs -v": a path, blanks, and CLIENT(OPTIONS); after a
// long path the client is on the next line. <world> is *. Paths may hold
// blanks and, as \nnn, other characters.
func parseExports(text string) []export {
	var out []export
	pending := "" // a path whose client is on the next line
	for line := range strings.Lines(text) {
		line = strings.TrimRight(line, " \t\r\n")
		if line == "" {
			continue
		}
		var name, rest string
		if line[0] == '/' {
			i := strings.LastIndexAny(line, " \t")
			if i < 0 || !strings.HasSuffix(line, ")") {
				pending = line
				continue
			}
			name, rest = strings.TrimRight(line[:i], " \t"), line[i+1:]
		} else {
			name, rest = pending, strings.TrimSpace(line)
		}
		pending = ""
		client, _, ok := strings.Cut(rest, "(")
		if !ok || name == "" {
			continue
		}
		if client == "<world>" {
			client = "*"
		}
		out = append(out, export{platform.UnescapePath(name), client})
	}
	return out
}

// exportedAs is the name that the export table has for the target, or "". The
// table may have a name for an address, or an address for a name.
func (n nfsClient) exportedAs(ctx context.Context, c *agents.Call, list []export) string {
	target, dir := c.Param("target"), path.Clean(c.Param("path"))
	var clients []string
	for _, e := range list {
		if path.Clean(e.path) == dir {
			clients = append(clients, e.client)
		}
	}
	// same returns the first client of the table that has one of some names, or "".
	same := func(names []string) string {
		for _, name := range names {
			for _, cl := range clients {
				if canonicalClient(name) == canonicalClient(cl) {
					return cl
				}
			}
		}
		return ""
	}
	if found := same([]string{target}); found != "" {
		return found
	}
	if len(clients) == 0 || n.resolver == nil {
		return ""
	}
	if strings.ContainsAny(target, "*?@/") { // A wildcard, a netgroup or a network has no other names.
		return ""
	}
	ctx, cancel := platform.WithLimit(ctx, lookupLimit)
	defer cancel()
	found := n.resolve(ctx, target, same)
	timedOut := found == "" && ctx.Err() != nil
	// Without an answer, a status check has no result. But a stop must not depend on a name server (safety rule 10),
	// so it goes by the names that it has found. RecordUnknown only returns its argument.
	if timedOut && c.IsStatusCheck() {
		_ = c.RecordUnknown(platform.NoAnswer(fmt.Errorf("look up %s: the name service does not answer", target)))
	}
	return found
}

// resolve returns the first answer of same, other than "", to the other names and addresses of a host. Many hosts
// have no entry in the name service, so a lookup that fails just gives no names. The caller notices a timeout by ctx.
func (n nfsClient) resolve(ctx context.Context, target string, same func(names []string) string) string {
	if a, err := netip.ParseAddr(strings.Trim(target, "[]")); err == nil {
		names, _ := n.resolver.LookupAddr(ctx, a.String())
		return same(names)
	}
	addresses, _ := n.resolver.LookupHost(ctx, target)
	if found := same(addresses); found != "" {
		return found
	}
	var names []string
	for _, a := range addresses[:min(len(addresses), maxReverseLookups)] {
		more, _ := n.resolver.LookupAddr(ctx, a)
		names = append(names, more...)
	}
	return same(names)
}
