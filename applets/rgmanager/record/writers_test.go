package record

import (
	"go/ast"
	"go/importer"
	"go/parser"
	"go/token"
	"go/types"
	"io"
	"os"
	"os/exec"
	"path/filepath"
	"reflect"
	"regexp"
	"slices"
	"strings"
	"testing"
)

var self = reflect.TypeFor[Record]().PkgPath()

// goList returns the lines that "go list" prints in the root of the module, split at tabs.
func goList(t *testing.T, args ...string) (rows [][]string) {
	t.Helper()
	cmd := exec.CommandContext(t.Context(), "go", append([]string{"list"}, args...)...)
	cmd.Dir, cmd.Stderr = "../../..", t.Output()
	out, err := cmd.Output()
	if err != nil {
		t.Fatal(err)
	}
	for line := range strings.Lines(string(out)) {
		rows = append(rows, strings.Split(strings.TrimSpace(line), "\t"))
	}
	return rows
}

// inPlace matches the functions that change the list in their first argument.
var inPlace = regexp.MustCompile(
	`^(clear|copy|sort\..*|slices\.(Delete|Sort(Stable)?|Compact|Reverse|Insert)(Func)?)$`)

// ours reports whether t is a struct of this package.
func ours(t types.Type) bool {
	named, ok := types.Unalias(t).(*types.Named)
	if !ok || named.Obj().Pkg() == nil {
		return false
	}
	_, isStruct := named.Underlying().(*types.Struct)
	return isStruct && named.Obj().Pkg().Path() == self
}

// inRecord reports whether e lies within a struct of this package, or is one behind a pointer.
func inRecord(info *types.Info, e ast.Expr) bool {
	switch e := ast.Unparen(e).(type) {
	case *ast.SelectorExpr:
		field := info.Selections[e]
		return field != nil && (field.Obj().Pkg().Path() == self || inRecord(info, e.X))
	case *ast.IndexExpr:
		return inRecord(info, e.X)
	case *ast.SliceExpr:
		return inRecord(info, e.X)
	case *ast.StarExpr:
		return ours(info.TypeOf(e)) || inRecord(info, e.X)
	}
	return false
}

// written returns what a node changes, or hands out for changes. A pointer to one of our structs is harmless, because
// the writes through it are found too.
func written(info *types.Info, n ast.Node) []ast.Expr {
	switch n := n.(type) {
	case *ast.AssignStmt:
		return n.Lhs
	case *ast.IncDecStmt:
		return []ast.Expr{n.X}
	case *ast.UnaryExpr:
		if n.Op == token.AND && !ours(info.TypeOf(n.X)) {
			return []ast.Expr{n.X}
		}
	case *ast.CallExpr:
		if inPlace.MatchString(types.ExprString(n.Fun)) {
			return n.Args[:1]
		}
	}
	return nil
}

// TestWriters fails if code outside of this package writes to a record. It looks at each package that imports this one
// or state, which hands the records out. Tests may still arrange a record by hand.
func TestWriters(t *testing.T) {
	sources, paths := map[string][]string{}, []string{}
	const format = "{{.ImportPath}}\t{{join .Imports ` `}}{{range .GoFiles}}\t{{$.Dir}}/{{.}}{{end}}"
	for _, row := range goList(t, "-f", format, "./...") {
		if len(row) > 2 && (strings.Contains(row[1], self) || strings.Contains(row[1], "/services/state")) {
			sources[row[0]], paths = row[2:], append(paths, row[0])
			os.ReadDir(filepath.Dir(row[2])) // A new file then ends the cached result of this test.
		}
	}
	exports := map[string]string{}
	for _, row := range goList(t, append([]string{"-export", "-deps", "-f", "{{.ImportPath}}\t{{.Export}}"},
		paths...)...) {
		exports[row[0]] = row[len(row)-1]
	}
	fset := token.NewFileSet()
	conf := types.Config{Importer: importer.ForCompiler(fset, "gc", func(path string) (io.ReadCloser, error) {
		return os.Open(exports[path])
	})}
	writes := func(path string, names ...string) (found []token.Position) {
		var files []*ast.File
		for _, name := range names {
			file, err := parser.ParseFile(fset, name, nil, parser.SkipObjectResolution)
			if err != nil {
				t.Fatal(err)
			}
			files = append(files, file)
		}
		info := &types.Info{
			Types: map[ast.Expr]types.TypeAndValue{}, Selections: map[*ast.SelectorExpr]*types.Selection{},
		}
		if _, err := conf.Check(path, fset, files, info); err != nil {
			t.Fatal(err)
		}
		for _, file := range files {
			for n := range ast.Preorder(file) {
				if slices.ContainsFunc(written(info, n), func(e ast.Expr) bool { return inRecord(info, e) }) {
					found = append(found, fset.Position(n.Pos()))
				}
			}
		}
		return found
	}
	if found := writes("writer", "testdata/writer.go"); len(found) != 8 || len(paths) < 2 {
		t.Fatalf("of the example's 8 writes it finds %v, and it examines %v", found, paths)
	}
	for _, path := range paths {
		for _, at := range writes(path, sources[path]...) {
			t.Errorf("%v writes to a record: call a transition of package record, or add one", at)
		}
	}
}
