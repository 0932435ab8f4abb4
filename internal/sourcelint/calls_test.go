package sourcelint

import (
	"go/ast"
	"go/token"
	"go/types"
	"strings"
	"testing"
)

// corosyncReload finds a call that bypasses the one function that is responsible for it.
func corosyncReload(file string, n ast.Node) string {
	call, ok := n.(*ast.CallExpr)
	if !ok || file == "internal/cluster/configapply/reload.go" {
		return ""
	}
	if strings.HasSuffix(types.ExprString(call.Fun), ".Reload") && len(call.Args) == 1 &&
		types.ExprString(call.Args[0]) == "ctx" {
		return "a reload of corosync can cost quorum: call configapply.Node.ReloadCorosync"
	}
	return ""
}

func TestDeps_CorosyncReload(t *testing.T) {
	t.Parallel()
	const source = `package p; func f() { cfg.Reload(ctx) }`
	for file, want := range map[string]int{"applets/haobox/a.go": 1, "internal/cluster/configapply/reload.go": 0} {
		faults, err := sourceFaults(token.NewFileSet(), file, source)
		if err != nil || len(faults) != want {
			t.Errorf("%s: %q, %v; want %d faults", file, faults, err, want)
		}
	}
}
