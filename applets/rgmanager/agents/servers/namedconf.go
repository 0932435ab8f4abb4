// This file generates the configuration of a named resource from the administrator's. It replaces the addresses and
// the pid file in the options statement, and keeps all other text as it is.

package servers

import (
	"cmp"
	"fmt"
	"net/netip"
	"path"
	"slices"
	"strings"

	"github.com/haobox/haobox/applets/rgmanager/agents"
)

// maxNamedNesting bounds the nesting of included files. Our choice; BIND has no limit.
const maxNamedNesting = 16

// namedToken is a piece of named.conf: a word, a quoted string, one of "{", "}"
// and ";", or blanks and comments.
type namedToken struct {
	text string
	// space says that it is a blank or a comment.
	space bool
}

// namedTokens cuts the text of named.conf into tokens that give the text again
// when joined. Comments are those of C, C++ and the shell (BIND 9 reference,
// "Comments").
func namedTokens(text string) ([]namedToken, error) {
	var out []namedToken
	for i := 0; i < len(text); {
		start, space := i, false
		rest := text[i:]
		switch ch := text[i]; {
		case strings.IndexByte(" \t\r\n", ch) >= 0:
			i, space = i+1, true
		case ch == '#' || strings.HasPrefix(rest, "//"):
			line, _, _ := strings.Cut(rest, "\n")
			i, space = i+len(line), true
		case strings.HasPrefix(rest, "/*"):
			j := strings.Index(rest[2:], "*/")
			if j < 0 {
				return nil, fmt.Errorf("a comment is not closed")
			}
			i, space = i+len("/*")+j+len("*/"), true
		case ch == '"':
			for i++; i < len(text) && text[i] != '"'; i++ {
				if text[i] == '\\' {
					i++
				}
			}
			i++ // This passes the closing quote, or goes beyond the text if there is none.
			if i > len(text) {
				return nil, fmt.Errorf("a string is not closed")
			}
		case strings.IndexByte("{};", ch) >= 0:
			i++
		default:
			i = wordEnd(text, i)
		}
		out = append(out, namedToken{text[start:i], space})
	}
	return out, nil
}

// wordEnd returns the end of the unquoted word that begins at i.
func wordEnd(text string, i int) int {
	for ; i < len(text); i++ {
		beginsComment := strings.HasPrefix(text[i:], "//") || strings.HasPrefix(text[i:], "/*")
		if beginsComment || strings.IndexByte(" \t\r\n{};\"", text[i]) >= 0 {
			break
		}
	}
	return i
}

// statement is a top-level or inner statement: its words up to the first brace
// and the place of its tokens, with the final ";".
type statement struct {
	words       []string
	from, to    int // tokens[from:to]
	open, close int // the indexes of its first "{" and of the matching "}", or 0
}

// statements splits tokens[from:to] at the semicolons outside of braces.
func statements(tokens []namedToken, from, to int) ([]statement, error) {
	var out []statement
	depth := 0
	s := statement{from: -1} // from is -1 until the statement has its first token.
	for i := from; i < to; i++ {
		t := tokens[i]
		if t.space {
			continue
		}
		if s.from < 0 {
			s.from = i
		}
		switch t.text {
		case "{":
			depth++
			if depth == 1 && s.open == 0 {
				s.open = i
			}
		case "}":
			depth--
			if depth < 0 {
				return nil, fmt.Errorf("unmatched closing brace")
			}
			if depth == 0 && s.close == 0 {
				s.close = i
			}
		case ";":
			if depth == 0 {
				s.to = i + 1
				out = append(out, s)
				s = statement{from: -1}
			}
		default:
			if depth == 0 && s.open == 0 {
				s.words = append(s.words, strings.Trim(t.text, `"`))
			}
		}
	}
	if depth > 0 {
		return nil, fmt.Errorf("a brace is not closed")
	}
	return out, nil
}

func joinTokens(t []namedToken) string {
	var b strings.Builder
	for _, x := range t {
		b.WriteString(x.text)
	}
	return b.String()
}

// namedConf returns the configuration in file with the resource's addresses and pid file in its options. If an
// included file has the options, its rewritten text replaces the include statement.
func namedConf(c *agents.Call, file string, ips []netip.Addr, pid string) (string, error) {
	body, found, err := namedFile(c, file, ips, pid, 0)
	if err != nil {
		return "", err
	}
	if !found {
		body += fmt.Sprintf("\noptions {\n\tdirectory \"%s\";\n%s};\n",
			namedDir(c), namedOptions(ips, pid, nil)+namedSources(c, ips))
	}
	return generatedHeader(c, file) + body, nil
}

// namedOptions are the resource's statements for the options. ports holds what each
// removed listen-on said before its addresses: "", " port 5353", " tls ephemeral".
func namedOptions(ips []netip.Addr, pid string, ports []string) string {
	var b strings.Builder
	if len(ips) > 0 {
		if len(ports) == 0 {
			ports = []string{""}
		}
		for _, p := range ports {
			for _, family := range []string{"listen-on", "listen-on-v6"} {
				list := ""
				for _, a := range ips {
					if a.Is6() == (family == "listen-on-v6") {
						list += " " + a.WithZone("").String() + ";"
					}
				}
				fmt.Fprintf(&b, "\t%s%s {%s };\n", family, p, cmp.Or(list, " none;"))
			}
		}
	}
	fmt.Fprintf(&b, "\tpid-file \"%s\";\n", pid)
	return b.String()
}

// namedSources are the statements for update_source: named sends from the first address of each family.
func namedSources(c *agents.Call, ips []netip.Addr) (text string) {
	for _, suffix := range []string{"", "-v6"} {
		i := slices.IndexFunc(ips, func(a netip.Addr) bool { return a.Is6() == (suffix != "") })
		if i >= 0 && c.Bool("update_source") {
			text += fmt.Sprintf("\tnotify-source%s %v;\n\ttransfer-source%[1]s %[2]v;\n"+
				"\tquery-source%[1]s address %[2]v;\n",
				suffix, ips[i].WithZone(""))
		}
	}
	return text
}

// namedFile rewrites one file. found is true if it, or a file that it includes,
// has the options.
func namedFile(
	c *agents.Call, file string, ips []netip.Addr, pid string, depth int,
) (text string, found bool, err error) {
	tokens, list, err := readNamed(c, file)
	if err != nil {
		return "", false, err
	}
	var b strings.Builder
	last := 0 // The tokens before this index have been copied to b, or replaced.
	for _, s := range list {
		if len(s.words) == 0 {
			continue
		}
		isOptions := s.words[0] == "options" && s.open > 0
		switch {
		case isOptions && !found:
			inner, err := statements(tokens, s.open+1, s.close)
			if err != nil {
				return "", false, agents.Fail(agents.BadArguments, "read the options in %s: %w", file, err)
			}
			b.WriteString(joinTokens(tokens[last : s.open+1]))
			b.WriteString(rewriteOptions(tokens, s, inner, ips, pid, namedSources(c, ips)))
			last, found = s.close, true
		case s.includesOneFile() && depth < maxNamedNesting:
			name := s.words[1]
			if !path.IsAbs(name) {
				name = path.Join(namedDir(c), name)
			}
			inner, has, err := namedFile(c, name, ips, pid, depth+1)
			if err != nil {
				continue // The include statement stays, so named itself reports what is wrong with the file.
			}
			if !has || found {
				continue
			}
			b.WriteString(joinTokens(tokens[last:s.from]))
			fmt.Fprintf(&b, "# from %s\n%s\n", name, inner)
			last, found = s.to, true
		}
	}
	b.WriteString(joinTokens(tokens[last:]))
	return b.String(), found, nil
}

// readNamed returns the tokens of a file and its top-level statements.
func readNamed(c *agents.Call, file string) ([]namedToken, []statement, error) {
	source, err := readServerConf(c, file)
	if err != nil {
		return nil, nil, err
	}
	tokens, err := namedTokens(source)
	var list []statement
	if err == nil {
		list, err = statements(tokens, 0, len(tokens))
	}
	if err != nil {
		return nil, nil, agents.Fail(agents.BadArguments, "read %s: %w", file, err)
	}
	return tokens, list, nil
}

// rewriteOptions returns the body of the options statement s, whose statements are inner,
// with the service's addresses and pid file. The statements of sources replace those of the same names.
func rewriteOptions(
	tokens []namedToken, s statement, inner []statement, ips []netip.Addr, pid, sources string,
) string {
	var b strings.Builder
	last := s.open + 1 // The tokens before this index have been copied to b, or dropped.
	var ports []string
	for _, o := range inner {
		name := ""
		if len(o.words) > 0 {
			name = o.words[0]
		}
		listen := name == "listen-on" || name == "listen-on-v6"
		replacedByAddresses := listen && len(ips) > 0
		// namedSources begins each statement with a tab, its name and a space.
		replacedBySources := strings.Contains(sources, "\t"+name+" ")
		replaced := name == "pid-file" || replacedBySources || replacedByAddresses
		if !replaced {
			continue
		}
		port := strings.TrimPrefix(strings.Join(o.words, " "), name) // Such as " port 5353", which must be kept.
		if listen && !slices.Contains(ports, port) {
			ports = append(ports, port)
		}
		b.WriteString(joinTokens(tokens[last:o.from]))
		last = o.to
	}
	b.WriteString(joinTokens(tokens[last:s.close]))
	b.WriteString("\n" + namedOptions(ips, pid, ports) + sources)
	return b.String()
}

// includesOneFile reports whether s is an include statement without wildcards.
func (s statement) includesOneFile() bool {
	return len(s.words) == 2 && s.words[0] == "include" && !strings.ContainsAny(s.words[1], "*?[")
}
