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

// This file holds two rules: no code decides by the words of a message, and a helper has no second copy.
// TestDeps_Sources applies them to all product code.

// textReaders are the files and folders that may search a text for words, and whose text that is.
var textReaders = map[string]string{
	"applets/haobox/call.go":                       "a failure, only to wait a moment for the application's error",
	"applets/rgmanager/applog":                     "the applications' own",
	"applets/ksys/cmd/phasim":                      "the faults that a user injects",
	"applets/haobox/quorum/qdisk/machine_linux.go": "iscsiadm's",
	"applets/haobox/service/relevance.go":          "the refusals of the nodes, only to place them in a form",
	"internal/cluster/localnode/corosync.go":       "corosync's",
	"internal/cluster/configapply/check.go":        "corosync's",
	"conf/config/redact.go":                        "any that may hold a secret",
	"applets/luci/audit.go":                        "stored lines of the audit log, only to lay them out",
	"applets/luci/snapshot.go":                     "a remedy, only to show a command once",
	"applets/ricci/server/packages.go":             "dpkg-query's",
	"applets/fenced/fenceexec":                     "that of third-party fence agents",
	"applets/feature/libvirt":                      "that of libvirt and of the library for SSH",
	"applets/ksys":                                 "that of PowerHA, RSCT and AIX",
	"applets/rgmanager/agents":                     "that of the kernel and of the programs that the agents run",
	"applets/feature/postgres":                     "PostgreSQL's",
	"applets/fence_zvm/smapid":                     "the commands that are simulated",
	"applets/fence_zvm/zvmsim":                     "the commands that are simulated",
	"applets/feature/simulate/sim":                 "the commands that are simulated, and log lines for statistics",
	"platform":                                     "that of the kernel, of other daemons and of Go's library",
}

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

// proseFault says how a piece of source in a file breaks the rules, or returns "".
func proseFault(file string, n ast.Node) string {
	if readsWords(n) && !within(file, func(name string) bool { return textReaders[name] != "" }) {
		return "this decides by the words of a message: use an error type or a code, or name the text in textReaders"
	}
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

var (
	// searches are the functions whose result depends on what a text says. Those that only trim or replace are left
	// out: after a rewording they show a longer message, and do no other harm.
	searches = regexp.MustCompile(
		`^(strings|bytes)\.(Contains|Has(Prefix|Suffix)|Cut(Prefix|Suffix)?|(Last)?Index)$|\.(Match|Find)String\w*$`)
	// words matches a word beside a blank.
	words = regexp.MustCompile(`[a-zA-Z]{2}[:,;]? | [a-zA-Z]{2}`)
)

// readsWords reports whether a piece of source searches the text of an error, searches any text for words, or compares
// the text of an error with a literal.
func readsWords(n ast.Node) bool {
	switch n := n.(type) {
	case *ast.CallExpr:
		if len(n.Args) == 0 {
			return false
		}
		wanted := literal(n.Args[len(n.Args)-1])
		return (words.MatchString(wanted) || wanted != "\n" && isErrorText(n.Args[0])) &&
			searches.MatchString(types.ExprString(n.Fun))
	case *ast.BinaryExpr:
		return (n.Op == token.EQL || n.Op == token.NEQ) && literal(n.Y) != "" && isErrorText(n.X)
	}
	return false
}

func isErrorText(e ast.Expr) bool { return strings.Contains(types.ExprString(e), ".Error()") }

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

func TestDeps_ProseRulesBite(t *testing.T) {
	t.Parallel()
	for body, want := range map[string]int{
		`strings.Contains(err.Error(), "gone")`: 1, `re.MatchString(err.Error())`: 1, `_ = err.Error() == "no"`: 1,
		`strings.HasPrefix(p.Text, "is not running")`: 1, `strings.Cut(why, " on ")`: 1,
		`strings.Cut(line, "=")`: 0, `strings.Cut(err.Error(), "\n")`: 0, `strings.TrimSuffix(text, " on ")`: 0,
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
