// This file generates the configuration of an apache resource from the administrator's. It puts the addresses of the
// service into each Listen directive, and gives the server a pid file of its own. An included file is copied into the
// result only if it may need such a change.

package servers

import (
	"fmt"
	"net/netip"
	"path"
	"slices"
	"strconv"
	"strings"

	"github.com/haobox/haobox/applets/rgmanager/agents"
	"github.com/haobox/haobox/platform/sizelimit"
)

// maxIncludes bounds the files that are read for one configuration. Our choice:
// Debian's default has about 60.
const maxIncludes = 1000

// maxIncludeDepth bounds the nesting of included files. Our choice; httpd itself stops at 128.
const maxIncludeDepth = 16

// envvars reads the variables that Debian's configuration uses from
// SERVER_ROOT/envvars, a shell script there: lines "export NAME=VALUE", with
// $SUFFIX as that script makes it and other variables of the file. Nothing is
// run. Elsewhere there is no such file and no variable.
func envvars(c *agents.Call, root string) ([]agents.Param, error) {
	text, err := agents.ReadLimited(c, path.Join(root, "envvars"), sizelimit.ServerConfig)
	if agents.IsMissing(err) {
		return nil, nil
	}
	if err != nil {
		return nil, agents.Fail(agents.BadArguments, "read variables of %s: %w", c.Instance(), err)
	}
	// Debian keeps further instances in folders such as /etc/apache2-shop, whose SUFFIX is "-shop".
	suffix, _ := strings.CutPrefix(path.Base(root), "apache2")
	if !strings.HasPrefix(suffix, "-") {
		suffix = ""
	}
	vars := []agents.Param{{Name: "SUFFIX", Value: suffix}, {Name: "APACHE_CONFDIR", Value: root}}
	for line := range strings.Lines(string(text)) {
		line, ok := strings.CutPrefix(strings.TrimSpace(line), "export ")
		if !ok {
			continue
		}
		words, err := agents.SplitWords(line)
		if err != nil || len(words) == 0 {
			continue
		}
		name, value, ok := strings.Cut(words[0], "=")
		assigns := ok && isName(name)
		runsCommand := strings.ContainsAny(value, "`(")
		if assigns && !runsCommand {
			vars = append(vars, agents.Param{Name: name, Value: expand(value, vars)})
		}
	}
	return vars, nil
}

// isName reports whether a word can be the name of a shell variable.
func isName(s string) bool {
	if s == "" {
		return false
	}
	beginsWithDigit := s[0] >= '0' && s[0] <= '9'
	return !beginsWithDigit && agents.Alphanumeric(s, "_")
}

// expand replaces $NAME and ${NAME} by the last value in vars; unknown ones become empty.
func expand(s string, vars []agents.Param) string {
	var b strings.Builder
	for {
		before, rest, ok := strings.Cut(s, "$")
		b.WriteString(before)
		if !ok {
			return b.String()
		}
		name, after := "", rest
		if body, ok := strings.CutPrefix(rest, "{"); ok {
			if n, r, ok := strings.Cut(body, "}"); ok {
				name, after = n, r
			}
		} else {
			i := 0
			for i < len(rest) && agents.Alphanumeric(rest[i:i+1], "_") {
				i++
			}
			name, after = rest[:i], rest[i:]
		}
		if name == "" {
			b.WriteByte('$')
		}
		for _, v := range slices.Backward(vars) {
			if v.Name == name {
				b.WriteString(v.Value)
				break
			}
		}
		s = after
	}
}

// rewriter turns a server's configuration into the resource's.
type rewriter struct {
	c     *agents.Call
	root  string         // the ServerRoot in effect, for relative includes
	vars  []agents.Param // those of envvars
	ips   []netip.Addr   // the addresses of the service
	out   strings.Builder
	stack []string // the opening lines of the open sections, such as "<IfModule ssl_module>"
	seen  []listen // the Listen lines that have been written
	files int      // how many included files have been read
}

// listen is an address in the output, with the sections it appears in.
type listen struct {
	stack []string
	text  string
}

// rewrite returns the configuration file with the addresses ips in every Listen
// (and in Port, its name before Apache 2) and with its own pid file. Included
// files that have such lines are taken in.
func (a apache) rewrite(c *agents.Call, file string, ips []netip.Addr, pid string) (string, error) {
	vars, err := envvars(c, a.root(c))
	if err != nil {
		return "", err
	}
	r := rewriter{c: c, root: a.root(c), vars: vars, ips: ips}
	text, err := readServerConf(c, file)
	if err != nil {
		return "", err
	}
	r.out.WriteString(generatedHeader(c, file))
	fmt.Fprintf(&r.out, "PidFile \"%s\"\n", pid)
	if err := r.copyFile(file, text, 0); err != nil {
		return "", err
	}
	return r.out.String(), nil
}

// parseDirective splits a line into the directive's name in lower case and its
// arguments.
func parseDirective(line string) (string, []string) {
	line = strings.TrimSpace(line)
	if line == "" || line[0] == '#' {
		return "", nil
	}
	// SplitWords would drop a single backslash, as a shell does. Doubling them keeps them in the arguments.
	words, err := agents.SplitWords(strings.ReplaceAll(line, `\`, `\\`))
	if err != nil || len(words) == 0 {
		words = strings.Fields(line)
	}
	return strings.ToLower(words[0]), words[1:]
}

// logicalLines yields the lines of a configuration with continued ones joined.
func logicalLines(text string) []string {
	var out []string
	pending := ""
	for line := range strings.Lines(text) {
		line = strings.TrimRight(line, "\r\n")
		if before, ok := strings.CutSuffix(line, `\`); ok && !strings.HasSuffix(before, `\`) {
			pending += before + " "
			continue
		}
		out = append(out, pending+line)
		pending = ""
	}
	if pending != "" {
		out = append(out, pending)
	}
	return out
}

// copyFile writes the text of a file to the output. A case that ends with continue has replaced or dropped its line;
// all other lines are copied. depth is the number of includes that lead to the file.
func (r *rewriter) copyFile(name, text string, depth int) error {
	for _, line := range logicalLines(text) {
		d, args := parseDirective(line)
		setsPort := slices.Contains([]string{"listen", "port"}, d) && len(args) > 0
		includes := d == "include" || d == "includeoptional"
		switch {
		case strings.HasPrefix(d, "</"):
			if len(r.stack) > 0 {
				r.stack = r.stack[:len(r.stack)-1]
			}
		case strings.HasPrefix(d, "<"):
			r.stack = append(r.stack, strings.TrimSpace(line))
		case d == "pidfile":
			continue // rewrite has put ours at the top.
		case d == "serverroot" && len(args) == 1:
			r.root = expand(args[0], r.vars)
		case setsPort && len(r.ips) > 0:
			if err := r.writeListen(name, args); err != nil {
				return err
			}
			continue
		case includes && len(args) == 1:
			done, err := r.include(args[0], depth)
			if err != nil {
				return err
			}
			if done {
				continue
			}
		}
		r.out.WriteString(line + "\n")
	}
	return nil
}

// writeListen replaces one Listen by a line for each address of the service. It leaves out a line that this section or
// an enclosing one has already, because the server refuses to listen twice.
func (r *rewriter) writeListen(file string, args []string) error {
	port, ok := listenPort(expand(args[0], r.vars))
	if !ok {
		return agents.Fail(agents.BadArguments, "%s: Listen %s has no port from 1 to 65535", file, args[0])
	}
	for _, ip := range r.ips {
		l := listen{slices.Clone(r.stack),
			strings.Join(append([]string{netip.AddrPortFrom(ip, port).String()}, args[1:]...), " ")}
		covers := func(o listen) bool {
			inEnclosingSection := len(o.stack) <= len(l.stack) && slices.Equal(o.stack, l.stack[:len(o.stack)])
			return inEnclosingSection && o.text == l.text
		}
		if slices.ContainsFunc(r.seen, covers) {
			continue
		}
		r.seen = append(r.seen, l)
		r.out.WriteString("Listen " + l.text + "\n")
	}
	return nil
}

// listenPort reads "80", "10.0.0.1:80", "[::1]:80" and "*:80".
func listenPort(s string) (uint16, bool) {
	if i := strings.LastIndexByte(s, ':'); i >= 0 {
		s = s[i+1:]
	}
	n, err := strconv.ParseUint(s, 10, 16)
	return uint16(n), err == nil && n > 0
}

// include takes an included file in, if it or what it includes would have to
// be changed; then done is true. Other includes stay as they are.
func (r *rewriter) include(pattern string, depth int) (done bool, err error) {
	pattern = expand(pattern, r.vars)
	if !path.IsAbs(pattern) {
		pattern = path.Join(r.root, pattern)
	}
	names, err := r.glob(pattern)
	if err != nil || depth > maxIncludeDepth {
		return false, nil // The directive stays as it is. If it is wrong, httpd reports that with the line.
	}
	texts := make([]string, len(names))
	found := false
	for i, n := range names {
		r.files++
		if r.files > maxIncludes {
			return false, agents.Fail(agents.BadArguments, "the configuration of %s includes more than %d files",
				r.c.Instance(), maxIncludes)
		}
		if texts[i], err = readServerConf(r.c, n); err != nil {
			return false, nil // as above
		}
		found = found || r.needsRewrite(texts[i])
	}
	if !found {
		return false, nil
	}
	for i, n := range names {
		fmt.Fprintf(&r.out, "# from %s\n", n)
		if err := r.copyFile(n, texts[i], depth+1); err != nil {
			return false, err
		}
	}
	return true, nil
}

// needsRewrite reports whether a text has a line that is rewritten, or may include
// one that has.
func (r *rewriter) needsRewrite(text string) bool {
	for _, line := range logicalLines(text) {
		switch d, _ := parseDirective(line); d {
		case "listen", "port", "pidfile", "include", "includeoptional":
			return true
		}
	}
	return false
}

// glob lists the files of a pattern: * and ? in any element, sorted. A folder among them is an error, so that
// include leaves the directive to httpd.
func (r *rewriter) glob(pattern string) ([]string, error) {
	names := []string{"/"}
	for _, elem := range strings.Split(strings.Trim(path.Clean(pattern), "/"), "/") {
		var next []string
		for _, dir := range names {
			if !strings.ContainsAny(elem, "*?[") {
				next = append(next, path.Join(dir, elem))
				continue
			}
			entries, err := r.c.Env.FS.ReadDir(dir)
			if err != nil {
				return nil, err
			}
			for _, e := range entries {
				if strings.HasPrefix(e.Name(), ".") {
					continue
				}
				if ok, err := path.Match(elem, e.Name()); err == nil && ok {
					next = append(next, path.Join(dir, e.Name()))
				}
			}
		}
		names = next
		if len(names) > maxIncludes {
			return nil, fmt.Errorf("%s matches more than %d files", pattern, maxIncludes)
		}
	}
	slices.Sort(names)
	for _, n := range names {
		if info, err := r.c.Env.FS.Stat(n); err == nil && info.IsDir() {
			return nil, fmt.Errorf("%s is a directory", n) // left to httpd
		}
	}
	return names, nil
}

// listenAddresses returns where a client can reach the Listen lines of a generated configuration. fixed are those
// outside of all sections. conditional are those in a section such as <IfModule>, which may not apply. A line without
// an address yields the loopback address.
func listenAddresses(text string, vars []agents.Param) (fixed, conditional []netip.AddrPort) {
	level := 0
	for _, line := range logicalLines(text) {
		d, args := parseDirective(line)
		switch {
		case strings.HasPrefix(d, "</"):
			level--
		case strings.HasPrefix(d, "<"):
			level++
		case d == "listen" && len(args) > 0:
			a := expand(args[0], vars)
			at, err := netip.ParseAddrPort(a)
			if err != nil {
				port, ok := listenPort(a)
				if !ok {
					continue
				}
				at = netip.AddrPortFrom(netip.IPv4Unspecified(), port)
			}
			if level == 0 {
				fixed = append(fixed, dialable(at))
			} else {
				conditional = append(conditional, dialable(at))
			}
		}
	}
	return fixed, conditional
}
