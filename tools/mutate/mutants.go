// This file makes the mutants of a source file. A mutant is one small change, such as a negated condition or a dropped
// statement. To compile only once, instrument puts all mutants into the file together, each behind a call that tests
// whether the environment variable MUTANT has its number.
//
// The calls go to these helpers, which are compiled into the package under test. Each gets the number of its mutant,
// and behaves like the original code unless that mutant is on:
//
//	mutantOn(id)                    is true if the mutant is on
//	mutantForce(id, to, value)      returns to in place of value
//	mutantLogical(id, isAnd, a, b)  swaps && and ||; b is a function, so that it is evaluated only if needed
//	mutantCompare(id, op, a, b)     is cmp.Compare, but makes op give the opposite result for equal values
//	mutantArithmetic(id, op, a, b)  applies another operator than op

package main

import (
	"cmp"
	"context"
	"encoding/json"
	"fmt"
	"go/ast"
	"go/token"
	"go/types"
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strings"

	"golang.org/x/tools/go/packages"
)

// gremlins chooses the operators to change. Its own runner would build a package again for each mutant.
const gremlins = "github.com/go-gremlins/gremlins/cmd/gremlins@v0.6.0"

// logs matches the functions that only write to a log. Their calls are not mutated.
var logs = regexp.MustCompile(`(?i:(^|\.)(log|logf|logNode|debugf))$|(^c|\.call)\.(Infof|Noticef|Warnf)$`)

// mutant is one change of a file.
type mutant struct {
	id   int // the value of MUTANT that switches it on
	line int
	key  string // names it without a line number
	fate fate   // what the tests have made of it
}

// file is a source file with all its mutants.
type file struct {
	name    string // relative to the module
	text    []byte
	syntax  *ast.File
	pos     *token.File
	info    *types.Info
	chosen  map[[2]int][]string // the kinds of change that gremlins wants, by line and column
	mutants []*mutant
	edits   []edit

	lastID   *int           // the highest ID so far, shared by all files of the package
	function string         // the function that is being visited
	keys     map[string]int // how often each key has occurred, so that repetitions get a number
}

// edit replaces the text from pos to end. order sorts the edits of one position; see wrap.
type edit struct {
	pos, end token.Pos
	order    int
	text     string
}

// load reads the files of a package that wanted names, or all if it names the folder.
func load(ctx context.Context, dir string, wanted []string) ([]*file, error) {
	mode := packages.NeedName | packages.NeedSyntax | packages.NeedTypes | packages.NeedTypesInfo
	pkgs, err := packages.Load(&packages.Config{Context: ctx, Mode: mode}, "./"+dir)
	if err != nil {
		return nil, err
	}
	pkg := pkgs[0] // The pattern names one directory. If that is no package, pkg has the error.
	if len(pkg.Errors) > 0 {
		return nil, pkg.Errors[0]
	}
	var files []*file
	lastID := 0
	for _, syntax := range pkg.Syntax {
		f := &file{syntax: syntax, pos: pkg.Fset.File(syntax.Pos()), info: pkg.TypesInfo, lastID: &lastID}
		f.name = filepath.Join(dir, filepath.Base(f.pos.Name()))
		if slices.Contains(wanted, f.name) || slices.Contains(wanted, dir) {
			if f.text, err = os.ReadFile(f.name); err != nil {
				return nil, err
			}
			files = append(files, f)
		}
	}
	for _, name := range wanted {
		if name != dir && !slices.ContainsFunc(files, func(f *file) bool { return f.name == name }) {
			return nil, fmt.Errorf("%s is not one of its source files", name)
		}
	}
	return files, nil
}

// askGremlins has gremlins list its mutants. It gets copies in a folder that the go
// command ignores, so that it does not spend time on their coverage.
func askGremlins(ctx context.Context, tmp string, files []*file) error {
	dir := filepath.Join(tmp, "gremlins")
	if err := os.MkdirAll(filepath.Join(dir, "_copies"), 0o700); err != nil {
		return err
	}
	module := map[string][]byte{"go.mod": []byte("module copies\n\ngo 1.22\n"), "doc.go": []byte("package copies\n")}
	byName := map[string]*file{}
	for _, f := range files {
		name := filepath.Join("_copies", filepath.Base(f.name))
		module[name], byName[name], f.chosen = f.text, f, map[[2]int][]string{}
	}
	for name, text := range module {
		if err := os.WriteFile(filepath.Join(dir, name), text, 0o600); err != nil {
			return err
		}
	}
	err := goCommand(ctx, dir, "run", gremlins, "unleash", "--dry-run", "--invert-logical", "--invert-negatives=false",
		"-o", "list.json")
	if err != nil {
		return err
	}
	text, err := os.ReadFile(filepath.Join(dir, "list.json"))
	if os.IsNotExist(err) { // the files have no operators
		return nil
	} else if err != nil {
		return err
	}
	var list struct {
		Files []struct {
			Name      string `json:"file_name"`
			Mutations []struct {
				Type         string
				Line, Column int
			}
		}
	}
	if err := json.Unmarshal(text, &list); err != nil {
		return fmt.Errorf("reading the list of gremlins: %w", err)
	}
	for _, x := range list.Files {
		for _, m := range x.Mutations {
			chosen, at := byName[x.Name].chosen, [2]int{m.Line, m.Column}
			chosen[at] = append(chosen[at], m.Type)
		}
	}
	return nil
}

// instrument returns the text with a switch for each mutant. The switches are in switches.go.txt.
func (f *file) instrument() []byte {
	f.keys = map[string]int{}
	for _, d := range f.syntax.Decls {
		if fn, is := d.(*ast.FuncDecl); is && fn.Body != nil {
			f.function = fn.Name.Name
			ast.Inspect(fn.Body, f.visit)
		}
	}
	slices.SortStableFunc(f.mutants, func(a, b *mutant) int { return a.line - b.line })
	slices.SortFunc(f.edits, func(a, b edit) int { return cmp.Or(int(a.pos-b.pos), a.order-b.order) })
	var out []byte
	done := 0
	for _, e := range f.edits {
		out = append(append(out, f.text[done:f.pos.Offset(e.pos)]...), e.text...)
		done = f.pos.Offset(e.end)
	}
	return append(out, f.text[done:]...)
}

// visit makes the mutants of one node, for ast.Inspect. It returns false to skip what is below the node.
func (f *file) visit(n ast.Node) bool {
	switch n := n.(type) {
	case *ast.CallExpr:
		return !f.onlyLogs(n)
	case *ast.BlockStmt:
		f.dropEach(n.List)
	case *ast.CaseClause:
		f.dropEach(n.Body)
	case *ast.CommClause:
		f.dropEach(n.Body)
	case *ast.IfStmt:
		plain := n.Init == nil && n.Else == nil && len(n.Body.List) == 1
		if plain && f.onlyLogs(n.Body.List[0]) {
			return false
		}
		f.forceCondition(n.Cond)
	case *ast.SwitchStmt:
		for _, c := range n.Body.List {
			for _, e := range c.(*ast.CaseClause).List {
				if n.Tag == nil {
					f.forceCondition(e)
				}
			}
		}
	case *ast.IncDecStmt:
		if f.wants(n.TokPos, "INCREMENT_DECREMENT") && f.isInteger(n.X) {
			op := n.Tok.String()
			id := f.add(n, f.source(n)+" => "+map[string]string{"++": "--", "--": "++"}[op])
			f.replace(n.TokPos, op, fmt.Sprintf(" = mutantArithmetic(%d, '%c', %s, 1)", id, op[0], f.source(n.X)))
		}
	case *ast.BinaryExpr:
		if f.info.Types[n].Value != nil { // a constant cannot be switched
			return false
		}
		f.changeOperator(n)
	}
	return true
}

func (f *file) onlyLogs(n ast.Node) bool {
	if s, is := n.(*ast.ExprStmt); is {
		n = s.X
	}
	call, is := n.(*ast.CallExpr)
	return is && logs.MatchString(f.source(call.Fun))
}

// dropEach makes a mutant that leaves out a statement, for each call and assignment.
func (f *file) dropEach(list []ast.Stmt) {
	for _, s := range list {
		switch s := s.(type) {
		case *ast.AssignStmt:
			if s.Tok == token.DEFINE {
				continue
			}
		case *ast.ExprStmt:
			if f.onlyLogs(s) || strings.HasPrefix(f.source(s), "panic(") {
				continue
			}
		case *ast.IncDecStmt, *ast.SendStmt:
		default:
			continue
		}
		f.wrap(s, fmt.Sprintf("if !mutantOn(%d) { ", f.add(s, f.source(s)+" => nothing")), " }")
	}
}

// forceCondition makes one mutant in which a condition is always false, and one in which it is always true. It leaves
// out "a || b is false" and "a && b is true": changeOperator forces each operand that way, which is a finer test.
func (f *file) forceCondition(e ast.Expr) {
	op := logicalOperator(e)
	if op != token.LOR {
		f.force(e, false)
	}
	if op != token.LAND {
		f.force(e, true)
	}
}

// logicalOperator returns the operator of a && b or a || b, and token.ILLEGAL for any other expression.
func logicalOperator(e ast.Expr) token.Token {
	b, is := ast.Unparen(e).(*ast.BinaryExpr)
	if !is {
		return token.ILLEGAL
	}
	if b.Op == token.LAND || b.Op == token.LOR {
		return b.Op
	}
	return token.ILLEGAL
}

// force makes a mutant in which a condition has a fixed value. "== true" gives an untyped result, which also fits
// where a named bool type is expected.
func (f *file) force(e ast.Expr, to bool) {
	id := f.add(e, fmt.Sprintf("%s => %t", f.source(e), to))
	f.wrap(e, fmt.Sprintf("(mutantForce(%d, %t, bool(", id, to), ")) == true)")
}

// changeOperator makes the mutants of a binary expression that gremlins has chosen.
func (f *file) changeOperator(e *ast.BinaryExpr) {
	op := e.Op.String()
	// addMutant adds the mutant that replaces op with its entry in others, and returns its ID.
	addMutant := func(others map[string]string) int {
		return f.add(e, fmt.Sprintf("%s %s %s => %s", f.source(e.X), op, f.source(e.Y), others[op]))
	}
	if f.wants(e.OpPos, "CONDITIONALS_NEGATION") {
		id := addMutant(map[string]string{"==": "!=", "!=": "==", "<": ">=", "<=": ">", ">": "<=", ">=": "<"})
		// a < b becomes (bool(a < b) != mutantOn(ID)).
		f.wrap(e, "(bool(", fmt.Sprintf(") != mutantOn(%d))", id))
	}
	switch {
	case f.wants(e.OpPos, "CONDITIONALS_BOUNDARY"):
		id := addMutant(map[string]string{"<": "<=", "<=": "<", ">": ">=", ">=": ">"})
		// a < b becomes (mutantCompare(ID, "<", a, b) < 0).
		f.wrap(e, fmt.Sprintf("(mutantCompare(%d, %q, ", id, op), ") "+op+" 0)")
		f.replace(e.OpPos, op, ",")
	case f.wants(e.OpPos, "ARITHMETIC_BASE") && f.isInteger(e):
		id := addMutant(map[string]string{"+": "-", "-": "+", "*": "/", "/": "*", "%": "*"})
		// a + b becomes mutantArithmetic(ID, '+', a, b).
		f.wrap(e, fmt.Sprintf("mutantArithmetic(%d, '%s', ", id, op), ")")
		f.replace(e.OpPos, op, ",")
	case f.wants(e.OpPos, "INVERT_LOGICAL"):
		id := addMutant(map[string]string{"&&": "||", "||": "&&"})
		// a && b becomes (mutantLogical(ID, true, bool(a), func() bool { return bool(b) }) == true).
		f.wrap(e, fmt.Sprintf("(mutantLogical(%d, %t, bool(", id, e.Op == token.LAND), ") }) == true)")
		f.replace(e.OpPos, op, "), func() bool { return bool(")
		for _, operand := range []ast.Expr{e.X, e.Y} {
			if logicalOperator(operand) != e.Op { // In a chain such as a && b && c, the inner node forces its own.
				f.force(operand, e.Op == token.LAND) // as if it were not there
			}
		}
	}
}

// wants reports whether gremlins has chosen a kind of change for the operator at pos.
func (f *file) wants(pos token.Pos, kind string) bool {
	p := f.pos.Position(pos)
	return slices.Contains(f.chosen[[2]int{p.Line, p.Column}], kind)
}

func (f *file) isInteger(e ast.Expr) bool {
	t, is := f.info.TypeOf(e).Underlying().(*types.Basic)
	return is && t.Info()&types.IsInteger != 0
}

// source returns the text of a node in one line, without the middle if it is long.
func (f *file) source(n ast.Node) string {
	text := string(f.text[f.pos.Offset(n.Pos()):f.pos.Offset(n.End())])
	r := []rune(strings.Join(strings.Fields(strings.ReplaceAll(text, "// ", "")), " "))
	if len(r) > 70 {
		return string(r[:40]) + "..." + string(r[len(r)-25:])
	}
	return string(r)
}

// add registers a mutant of a node, and returns its ID. The caller makes the edits.
func (f *file) add(n ast.Node, change string) (id int) {
	key := f.function + ": " + change
	if f.keys[key]++; f.keys[key] > 1 {
		key += fmt.Sprintf(" #%d", f.keys[key])
	}
	*f.lastID++
	f.mutants = append(f.mutants, &mutant{id: *f.lastID, line: f.pos.Line(n.Pos()), key: key})
	return *f.lastID
}

// wrap puts text around a node, inside what has been put there before. At one position, the closing texts come first
// (negative order, the newest first), and then the opening ones (positive order, the newest last).
func (f *file) wrap(n ast.Node, before, after string) {
	order := len(f.edits) + 1
	f.edits = append(f.edits, edit{n.Pos(), n.Pos(), order, before}, edit{n.End(), n.End(), -order, after})
}

func (f *file) replace(pos token.Pos, old, text string) {
	f.edits = append(f.edits, edit{pos, pos + token.Pos(len(old)), 0, text})
}
