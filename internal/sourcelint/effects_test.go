package sourcelint

import (
	"go/ast"
	"go/parser"
	"go/types"
	"regexp"
	"slices"
	"testing"
)

var (
	// errorValue matches how this project spells an error: err, err2, errCopy, e.err, saveErr or ctx.Err().
	errorValue = regexp.MustCompile(`(^|\.)err([A-Z0-9]\w*)?$|Err$|\.[eE]rr\(\)$`)
	// harmless matches the functions that only make an error, or look one up.
	harmless = regexp.MustCompile(`^(error|errors\.\w+|fmt\.Errorf|exit\.With|context\.Cause|cmp\.Or)$|\.[eE]rr$`)
)

// effectAfterError finds cmp.Or(err, save()). It reads as "save unless there is an error", but Go evaluates all
// arguments, so save runs after a failure too. The rule has only the syntax to go by: it knows an error by its name,
// and takes each call for an effect unless harmless matches it.
func effectAfterError(n ast.Node) string {
	call, ok := n.(*ast.CallExpr)
	if !ok || types.ExprString(call.Fun) != "cmp.Or" {
		return ""
	}
	first := slices.IndexFunc(call.Args, func(e ast.Expr) bool { return errorValue.MatchString(types.ExprString(e)) })
	if first < 0 || !slices.ContainsFunc(call.Args[first+1:], mayHaveEffect) {
		return ""
	}
	return "cmp.Or makes this call after an error too: check the error first, or give the call a statement of its own"
}

func mayHaveEffect(e ast.Expr) bool {
	call, ok := e.(*ast.CallExpr)
	return ok && !harmless.MatchString(types.ExprString(call.Fun))
}

func TestDeps_EffectRuleBites(t *testing.T) {
	t.Parallel()
	for source, want := range map[string]bool{
		`cmp.Or(err, save())`:                    true,
		`cmp.Or(e.err, other, f.Close())`:        true,
		`cmp.Or(ctx.Err(), visit(name))`:         true,
		`cmp.Or(refusal, saveErr, remove(name))`: true,
		`cmp.Or(f.Close(), err)`:                 false,
		`cmp.Or(err, ctx.Err())`:                 false,
		`cmp.Or(err, errors.New(o.Text()))`:      false,
		`cmp.Or(name, defaultName())`:            false,
		`errors.Join(err, f.Close())`:            false,
	} {
		call, err := parser.ParseExpr(source)
		if err != nil {
			t.Fatal(err)
		}
		if got := effectAfterError(call) != ""; got != want {
			t.Errorf("%s: found = %t, want %t", source, got, want)
		}
	}
}
