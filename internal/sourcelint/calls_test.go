package sourcelint

import (
	"go/ast"
	"go/token"
	"go/types"
	"path/filepath"
	"regexp"
	"strings"
	"testing"
)

// hostNameReaders are the files and folders that may ask for the host name, with the reason.
var hostNameReaders = map[string]string{
	"platform":                                     "it knows no nodes",
	"applets/haobox/config.go":                     "the history says on which machine a file is",
	"applets/rgmanager/cmd/haobox-crm":             "OCF agents call their node by its host name",
	"applets/ksys/cmd/ksystools":                   "the nodes are those of PowerHA",
	"applets/qdiskd/cmd/mkqdisk":                   "the disk's header has the host name",
	"applets/haobox/monitor/doctor":                "it checks that the next start will find this node",
	"applets/haobox/setup/invitation":              "the machine is not a node yet",
	"applets/haobox/node/lifecycle":                "a user may call this node by its host name",
	"applets/haobox/quorum/qdisk/machine_linux.go": "the disk's header has the host name",
	"applets/haobox/cluster/report":                "the name of the archive",
	"applets/haobox/service/appdata/footprint.go":  "a server names its data after its host",
	"applets/haobox/setup":                         "a new node is named after its host",
	"internal/cluster/localnode":                   "LocalName",
	"internal/cluster/configapply/names.go":        "the search by which a node gets its name when it starts",
	"applets/luci/forward.go":                      "luci's machine need not be a node",
	"applets/luci/hostcert":                        "the name in a certificate",
	"applets/luci/lucihost":                        "luci's URL",
	"internal/cluster/trust/identity":              "the name in a certificate",
	"applets/ricci/riccihost/node.go":              "ricci's greeting has the host name",
	"applets/fence_zvm/pacemaker.go":               "Pacemaker has no cluster.conf; the guest comes first",
	"applets/ksys":                                 "the nodes are those of PowerHA",
	"applets/rgmanager/agents/proof.go":            "an agent that runs without a cluster manager",
	"applets/rgmanager/agents/storage":             "the name of a test file",
}

var readsHostName = regexp.MustCompile(`\b(os|[eE]nv)\.Hostname$`)

// reservedCall finds a call that bypasses the one function that is responsible for it.
func reservedCall(file string, n ast.Node) string {
	call, ok := n.(*ast.CallExpr)
	if !ok {
		return ""
	}
	callee := types.ExprString(call.Fun)
	switch {
	case readsHostName.MatchString(callee) && !mayReadHostName(file):
		return "a node need not be named after its host: ask localnode.LocalName"
	case strings.HasSuffix(callee, ".Reload") && len(call.Args) == 1 && types.ExprString(call.Args[0]) == "ctx" &&
		file != "internal/cluster/configapply/reload.go":
		return "a reload of corosync can cost quorum: call configapply.Node.ReloadCorosync"
	}
	return ""
}

func mayReadHostName(file string) bool {
	return file != "." && (hostNameReaders[file] != "" || mayReadHostName(filepath.Dir(file)))
}

func TestDeps_ReservedCalls(t *testing.T) {
	t.Parallel()
	const source = `package p; func f() { m.env.Hostname(); os.Hostname(); url.Hostname(); cfg.Reload(ctx) }`
	for file, want := range map[string]int{
		"applets/feature/roll/a.go": 3, "internal/cluster/configapply/reload.go": 2,
		"internal/cluster/localnode/a.go": 1,
	} {
		faults, err := sourceFaults(token.NewFileSet(), file, source)
		if err != nil || len(faults) != want {
			t.Errorf("%s: %q, %v; want %d faults", file, faults, err, want)
		}
	}
}
