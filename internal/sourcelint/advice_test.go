package sourcelint

import (
	"go/ast"
	"go/token"
	"go/types"
	"regexp"
	"strconv"
	"strings"
	"testing"
)

var (
	// awaitsName matches a text that ends where a command has the name of a service.
	awaitsName = regexp.MustCompile(`(haobox (service [a-z]+|why|postgres [a-z]+|drill)|clusvcadm -[a-zA-Z]) $`)
	formatVerb = regexp.MustCompile(`%[-+# 0-9.]*(?:\[(\d+)\])?([a-zA-Z%])`)
)

// unquotedName finds a command in a message that would break when it is pasted, if a name has a blank or an ampersand.
func unquotedName(file string, n ast.Node) string {
	if strings.HasPrefix(file, "applets/feature/demo/") { // It chooses its own names.
		return ""
	}
	for _, name := range namesInCommands(n) {
		if !strings.HasPrefix(types.ExprString(name), "shell.") {
			return "a person may paste this command: pass the name through shell.Word"
		}
	}
	return ""
}

// namesInCommands returns the expressions that a concatenation or a format puts after a command.
func namesInCommands(n ast.Node) (names []ast.Expr) {
	switch n := n.(type) {
	case *ast.BinaryExpr:
		if _, isText := n.Y.(*ast.BasicLit); !isText && awaitsName.MatchString(constantText(n.X)) {
			return []ast.Expr{n.Y}
		}
	case *ast.CallExpr:
		for i, arg := range n.Args {
			names = append(names, namesInFormat(constantText(arg), n.Args[i+1:])...)
		}
	}
	return names
}

func namesInFormat(format string, args []ast.Expr) (names []ast.Expr) {
	next := 1
	for _, m := range formatVerb.FindAllStringSubmatchIndex(format, -1) {
		if format[m[4]:m[5]] == "%" {
			continue
		}
		if m[2] >= 0 {
			next, _ = strconv.Atoi(format[m[2]:m[3]]) // The pattern allows only digits.
		}
		if next <= len(args) && awaitsName.MatchString(format[:m[0]]) {
			names = append(names, args[next-1])
		}
		next++
	}
	return names
}

// constantText returns the text of a concatenation, with "?" for each part that is not a literal.
func constantText(e ast.Expr) string {
	switch e := e.(type) {
	case *ast.BinaryExpr:
		return constantText(e.X) + constantText(e.Y)
	case *ast.BasicLit:
		text, _ := strconv.Unquote(e.Value) // A number gives no text.
		return text
	}
	return "?"
}

func TestDeps_QuotedNames(t *testing.T) {
	t.Parallel()
	for expression, want := range map[string]int{
		`"see haobox why " + name + "."`:                                   1,
		`"see haobox why " + shell.Word(name)`:                             0,
		`f("%s is down; haobox service start %[1]s", name)`:                1,
		`f("%s is down; haobox service "+"start %s", shell.Word(a), name)`: 1,
		`f("%s is down; haobox service start %s", name, shell.Word(name))`: 0,
	} {
		faults, err := sourceFaults(token.NewFileSet(), "internal/p/a.go", "package p; var _ = "+expression)
		if err != nil || len(faults) != want {
			t.Errorf("%s: %q, %v; want %d faults", expression, faults, err, want)
		}
	}
}
