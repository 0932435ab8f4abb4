//go:build linux

package applets_test

import (
	"go/ast"
	"go/parser"
	"go/token"
	"io/fs"
	"path/filepath"
	"regexp"
	"slices"
	"strconv"
	"strings"
	"testing"

	"github.com/haobox/haobox/applets"
	"github.com/haobox/haobox/applets/haobox"
)

// unknownText stands for a part of a message that only the running program knows.
const unknownText = "\x00"

// TestAdvice_CommandsExist checks the command lines in all messages of the Go sources against the commands' help.
func TestAdvice_CommandsExist(t *testing.T) {
	t.Parallel()
	c, checked := newAdviceChecker(t), 0
	for _, top := range []string{"applets", "conf", "internal", "platform"} {
		err := filepath.WalkDir(top, func(path string, _ fs.DirEntry, err error) error {
			if err != nil || !strings.HasSuffix(path, ".go") || strings.HasSuffix(path, "_test.go") {
				return err
			}
			if path == "applets/haobox/node/sharedstorage/relay.go" {
				return nil // Its text marks files on the nodes, so it cannot change.
			}
			files := token.NewFileSet()
			file, err := parser.ParseFile(files, path, nil, parser.SkipObjectResolution)
			if err != nil {
				return err
			}
			eachText(file, func(at token.Pos, text string) {
				for _, line := range c.commandLines(text) {
					checked++
					if fault := c.check(line); fault != "" {
						t.Errorf("%v: %q: %s", files.Position(at), strings.Join(line.words, " "), fault)
					}
				}
			})
			return nil
		})
		if err != nil {
			t.Fatal(err)
		}
	}
	if checked < 300 {
		t.Errorf("only %d command lines were found", checked)
	}
}

// TestAdvice_Bites shows what the test above finds, and what it takes for prose.
func TestAdvice_Bites(t *testing.T) {
	t.Parallel()
	c := newAdviceChecker(t)
	for text, wrong := range map[string]bool{
		`run "haobox service freeze %s"`:                       false,
		`run "haobox service melt %s"`:                         true,
		`run "haobox defrost" first`:                           true,
		`run 'haobox node standby --on n1'`:                    true,
		"run `haobox cluster maintenance on --for=1h --why x`": true,
		`"clusvcadm -U %s" ends that`:                          false,
		`"clusvcadm -X %s" ends that`:                          true,
		`"fence_tool dance"`:                                   true,
		`confirm it: haobox idel %s`:                           true,
		`stop it there, or use haobox service shift`:           true,
		`use haobox service move, or wait`:                     false,
		`haobox has no such thing`:                             false,
		`haobox cluster maintenance on --until %s`:             true,
	} {
		got := slices.ContainsFunc(c.commandLines(text), func(line commandLine) bool { return c.check(line) != "" })
		if got != wrong {
			t.Errorf("%s: a fault is found: %t", text, got)
		}
	}
}

// eachText calls do for each string of a file. It joins those that are added to each other.
func eachText(file *ast.File, do func(token.Pos, string)) {
	var join func(ast.Expr) string
	var visit func(ast.Node) bool
	join = func(e ast.Expr) string {
		if sum, is := e.(*ast.BinaryExpr); is && sum.Op == token.ADD {
			return join(sum.X) + join(sum.Y)
		}
		if literal, is := e.(*ast.BasicLit); is {
			text, _ := strconv.Unquote(literal.Value) // a number has no text
			return text
		}
		ast.Inspect(e, visit)
		return unknownText
	}
	visit = func(n ast.Node) bool {
		sum, isSum := n.(*ast.BinaryExpr)
		_, isLiteral := n.(*ast.BasicLit)
		if !isLiteral && (!isSum || sum.Op != token.ADD) {
			return true
		}
		do(n.Pos(), join(n.(ast.Expr)))
		return false
	}
	ast.Inspect(file, visit)
}

// commandLine is the name of one of our commands in a message, and the words behind it.
type commandLine struct {
	words []string
	// sure says that the message presents it as a command. Otherwise the words may be a sentence about that program.
	sure bool
}

// adviceChecker compares command lines with what --help prints.
type adviceChecker struct {
	t     *testing.T
	names *regexp.Regexp
	helps map[string]string
}

func newAdviceChecker(t *testing.T) *adviceChecker {
	var names []string
	for _, e := range applets.All() {
		names = append(names, regexp.QuoteMeta(e.Name))
	}
	pattern := "(^|[\"'`]|[ \n(])(" + strings.Join(names, "|") + ") "
	return &adviceChecker{t, regexp.MustCompile(pattern), map[string]string{}}
}

var (
	// introduction is what comes before a command that has no quotes.
	introduction = regexp.MustCompile(`(?i)(\b(run|use|try|type|sudo|example:|it:|fenced:)|[#$])$`)
	// endOfCommand ends a command in quotes, and endOfClause one without.
	endOfCommand = regexp.MustCompile("[\"'`\n|;&]")
	endOfClause  = regexp.MustCompile("[\"'`\n|;&:,()]|\\.( |$)|  ")
	plainWord    = regexp.MustCompile(`^[a-z][-a-z_]*$`)
	// oldCommand and oldOption find these in the help of a command that has the layout of its original.
	oldCommand = regexp.MustCompile(`(?m)^  ([a-z]+)  `)
	oldOption  = regexp.MustCompile(`[\s\[|](--?\w[-\w]*)`)
	option     = regexp.MustCompile(`^(--?[A-Za-z][-A-Za-z0-9_]*)(=|$)`)
)

// commandLines returns those of a message.
func (c *adviceChecker) commandLines(text string) (all []commandLine) {
	if !strings.Contains(text, " ") {
		return nil
	}
	for _, m := range c.names.FindAllStringSubmatchIndex(text, -1) {
		if strings.HasSuffix(text[:m[2]], "=") {
			continue // it is the value of a setting
		}
		quoted, end := strings.ContainsAny(text[m[2]:m[3]], "\"'`"), endOfClause
		if quoted {
			end = endOfCommand
		}
		line := end.Split(text[m[4]:], 2)[0]
		all = append(all, commandLine{strings.Fields(line), quoted || introduction.MatchString(text[:m[2]])})
	}
	return all
}

// help returns the help of a command or subcommand.
func (c *adviceChecker) help(path []string) string {
	key := strings.Join(path, " ")
	if c.helps[key] == "" {
		e, _ := applets.Find(path[0])
		c.helps[key] = helpOf(c.t, e, path[1:]...)
	}
	return c.helps[key]
}

// offers returns the subcommands and the options of a command.
func (c *adviceChecker) offers(path []string) (commands, flags []string) {
	help := c.help(path)
	commands, flags = helpCommands(help), append(helpFlags(help), "--help")
	if strings.Contains(help, "USAGE:") {
		return commands, flags
	}
	for _, m := range oldOption.FindAllStringSubmatch(help, -1) {
		flags = append(flags, m[1])
	}
	if !strings.HasSuffix(path[0], "_tool") || len(path) > 1 {
		return nil, flags
	}
	for _, m := range oldCommand.FindAllStringSubmatch(help, -1) {
		commands = append(commands, m[1])
	}
	return commands, flags
}

// check returns what is wrong with a command line, or "".
func (c *adviceChecker) check(line commandLine) string {
	path := []string{line.words[0]}
	commands, flags := c.offers(path)
	for _, word := range line.words[1:] {
		hidden := len(path) == 1 && path[0] == haobox.Name && commands != nil &&
			applets.Haobox().IsCommand(word)
		switch m := option.FindStringSubmatch(word); {
		case m != nil && !slices.Contains(flags, m[1]):
			return strings.Join(path, " ") + " has no option " + m[1]
		case m != nil:
			commands = nil // its value may follow
		case slices.Contains(commands, word) && !strings.Contains(c.help(path), "USAGE:"):
			commands = nil // one help has all its options
		case slices.Contains(commands, word) || hidden:
			path = append(path, word)
			commands, flags = c.offers(path)
			flags = append(flags, c.globalFlags(path[0])...)
		case commands != nil && line.sure && plainWord.MatchString(word) && word != "first":
			return strings.Join(path, " ") + " has no command " + word
		case commands != nil, !line.sure && plainWord.MatchString(word):
			return "" // the sentence goes on, or the subcommand is not known
		}
	}
	return ""
}

// globalFlags returns the options of a command that may also follow its subcommands.
func (c *adviceChecker) globalFlags(name string) []string {
	_, list, _ := strings.Cut(c.help([]string{name}), "GLOBAL OPTIONS:")
	return helpFlags(list)
}
