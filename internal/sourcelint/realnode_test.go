package sourcelint

import (
	"go/ast"
	"go/token"
	"go/types"
	"strings"
	"testing"
)

// corosyncAskers are the files that may ask whether the engine is corosync, with what they do to corosync itself.
// All other code asks localnode.Stack for what it needs.
var corosyncAskers = map[string]string{
	"internal/cluster/localnode/stack.go":              "it chooses the Stack",
	"internal/cluster/localnode/connect.go":            "it says that corosync is stopped",
	"applets/cman_tool/applet.go":                      "join, leave and debug are commands to corosync",
	"applets/haobox/monitor/nodeview/monitor_linux.go": "only corosync stops answering a node that has left",
	"applets/haobox/security/clustertrust/removal.go":  "it changes corosync's key",
	"applets/haobox/setup/machine_linux.go":            "it checks and writes corosync.conf",
	"internal/cluster/configapply/check.go":            "it tries a change on corosync, its addresses and its voters",
	"internal/cluster/configapply/qdevice.go":          "it installs the certificate of corosync-qdevice",
	"internal/daemon/identity.go":                      "it checks which cluster corosync runs",
	"internal/daemon/inspect.go":                       "it reports on corosync's file, links and quorum device",
	"applets/fenced/fencedhost/veto.go":                "it answers corosync's requests to shut down",
	"applets/qdiskd/qdiskdhost/start.go":               "it checks corosync's settings, and keeps the mark",
}

// folderAskers are the files that may ask whether the node lives in a folder, with what FS cannot relocate for them.
var folderAskers = map[string]string{
	"platform/platform.go":                            "Env.InFolder",
	"applets/haobox/cmd/doctor/doctor.go":             "the repairs of --fix",
	"applets/haobox/setup/invitation/invite_linux.go": "ricci's socket unit",
	"internal/cluster/firewall/firewall.go":           "firewalld",
	"applets/rgmanager/rgmanagerhost/readiness.go":    "the ports that are in use",
}

// asksForFolder reports whether a piece of source is Env.InFolder, or the comparison that it makes.
func asksForFolder(n ast.Node) bool {
	switch n := n.(type) {
	case *ast.SelectorExpr:
		return n.Sel.Name == "InFolder"
	case *ast.BinaryExpr:
		compares := n.Op == token.EQL || n.Op == token.NEQ
		return compares && literal(n.Y) == "/" && strings.HasSuffix(types.ExprString(n.X), `.Path("/")`)
	}
	return false
}

// realNodeFault finds a question that makes the product behave differently in the demo and in tests.
func realNodeFault(file string, n ast.Node) string {
	if name, ok := n.(*ast.Ident); ok && name.Name == "OnCorosync" && corosyncAskers[file] == "" {
		return "do not ask which engine this is: ask localnode.Stack for what you need"
	}
	if asksForFolder(n) && folderAskers[file] == "" {
		return "do not ask whether the root folder is real: use Env.FS, or give the reason in folderAskers"
	}
	return ""
}

func TestDeps_RealNodeRulesBite(t *testing.T) {
	t.Parallel()
	for body, want := range map[string]int{
		`localnode.OnCorosync(env)`: 1, `env.InFolder()`: 1, `_ = env.FS.Path("/") == "/"`: 1,
		`localnode.StackOf(env).HasNetwork()`: 0, `run(env.FS.Path("/"))`: 0,
	} {
		faults, err := sourceFaults(token.NewFileSet(), "applets/haobox/a.go", "package p; func f() {"+body+"}")
		if err != nil || len(faults) != want {
			t.Errorf("%s: %q, %v; want %d faults", body, faults, err, want)
		}
	}
}
