package sourcelint

import (
	"go/ast"
	"go/token"
	"go/types"
	"path/filepath"
	"regexp"
	"slices"
	"strconv"
	"strings"
	"testing"
)

// A helper does a small job for everybody. Its mark is a literal that a second copy could hardly do without.
type helper struct {
	mark *regexp.Regexp
	// homes are the files and folders that may have the mark.
	homes []string
	use   string
}

var helpers = []helper{
	{regexp.MustCompile(`^(/usr)?(/bin/)?systemctl$`),
		[]string{"platform/systemd", "applets/feature/demo"}, "systemd.Ctl"}, // The demo has a stand-in of that name.
	{regexp.MustCompile(`^('\\''|'"'"')$`), []string{"internal/util/shell"}, "package shell"},
	{regexp.MustCompile(`^ip[46]:(ipv6-)?icmp$`), []string{"platform/probe"}, "probe.Pinger"},
	// Only the first of these homes speaks of a running cluster. The others describe options and files.
	{regexp.MustCompile(`haobox (cluster start --alone|fence confirm)`), []string{
		"internal/statuspage/advice.go", "applets/haobox/idle.go", "applets/haobox/setup_linux.go",
		"applets/haobox/config/explain", "applets/haobox/config/rhel6",
	}, `the advice of "haobox status", which looks for signs of life`},
}

// secondHelper finds a second copy of a helper in a file.
func secondHelper(file string, n ast.Node) string {
	if waitsByHand(n) && file != "platform/poll.go" {
		return "this loop waits until a deadline: use platform.Poll"
	}
	text := literal(n)
	if text == "" {
		return ""
	}
	for _, h := range helpers {
		isHome := func(name string) bool { return slices.Contains(h.homes, name) }
		if h.mark.MatchString(text) && !within(file, isHome) {
			return "this is a second copy of a helper: use " + h.use
		}
	}
	return ""
}

// within reports whether is accepts a file, or one of the folders above it.
func within(file string, is func(string) bool) bool {
	return file != "." && (is(file) || within(filepath.Dir(file), is))
}

// literal returns the value of a string literal, or "".
func literal(n ast.Node) string {
	if lit, ok := n.(*ast.BasicLit); ok && lit.Kind == token.STRING {
		text, _ := strconv.Unquote(lit.Value) // The parser has checked it.
		return text
	}
	return ""
}

// waitsByHand reports whether a piece of source is a loop that sleeps and compares the clock with a deadline.
func waitsByHand(n ast.Node) bool {
	loop, ok := n.(*ast.ForStmt)
	if !ok {
		return false
	}
	var sleeps, compares bool
	for part := range ast.Preorder(loop) {
		if call, ok := part.(*ast.CallExpr); ok {
			name := types.ExprString(call.Fun)
			sleeps = sleeps || strings.HasSuffix(name, "lock.Sleep")
			compares = compares || strings.HasSuffix(name, ".Now().Before") || strings.HasSuffix(name, ".Now().After")
		}
	}
	return sleeps && compares
}

func TestDeps_HelperRulesBite(t *testing.T) {
	t.Parallel()
	for body, want := range map[string]int{
		`run("systemctl", "start")`: 1, `say("systemctl start a")`: 0, `dial("ip4:icmp")`: 1,
		`say("run haobox cluster start --alone")`:                 1,
		"strings.ReplaceAll(s, \"'\", `'\\''`)":                   1,
		`for clock.Now().Before(end) { clock.Sleep(ctx, pause) }`: 1, `for clock.Sleep(ctx, pause) == nil {}`: 0,
	} {
		faults, err := sourceFaults(token.NewFileSet(), "applets/haobox/a.go", "package p; func f() {"+body+"}")
		if err != nil || len(faults) != want {
			t.Errorf("%s: %q, %v; want %d faults", body, faults, err, want)
		}
	}
}
