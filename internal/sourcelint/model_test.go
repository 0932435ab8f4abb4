package sourcelint

import (
	"go/ast"
	"slices"
	"strconv"
	"strings"

	"github.com/haobox/haobox/conf/resource"
)

// modelled are the attributes of cluster.conf that have a typed reader in conf/config.
var modelled = append(resource.ConstraintNames(),
	"config_version", "two_node", "expected_votes", "nodeid", "votes", "capacity", "agent_limit", "verify",
	"domain", "autostart", "exclusive", "recovery", "__recovery", "hardrecovery", "depend_mode", "on_standby",
	"max_restarts", "restart_expire_time", "ordered", "restricted", "nofailback",
)

// xmlReaders are the packages that may read such a name: config, and those that read other XML with the same words.
var xmlReaders = []string{
	"conf/...", "internal/cib", "applets/feature/pacemaker/convert",
	"applets/feature/pacemaker/compare", "applets/ricci", "applets/ricci/client",
	"applets/ricci/server", "applets/ricci/riccihost", "applets/fence_zvm/smapid",
}

// rawAccess finds a call such as e.Get("recovery") or n.Value(resource.AttrRecovery).
func rawAccess(pkg string, n ast.Node) string {
	call, ok := n.(*ast.CallExpr)
	if !ok || len(call.Args) != 1 {
		return ""
	}
	method, ok := call.Fun.(*ast.SelectorExpr)
	if !ok || !slices.Contains([]string{"Get", "Attr", "Has", "Value"}, method.Sel.Name) {
		return ""
	}
	name := ""
	switch arg := call.Args[0].(type) {
	case *ast.BasicLit:
		if text, _ := strconv.Unquote(arg.Value); slices.Contains(modelled, text) {
			name = text
		}
	case *ast.SelectorExpr:
		if from, ok := arg.X.(*ast.Ident); ok && from.Name == "resource" && strings.HasPrefix(arg.Sel.Name, "Attr") {
			name = arg.Sel.Name
		}
	}
	if name == "" || matches(full(pkg), xmlReaders) || slices.Contains(notClusterConf[pkg], name) {
		return ""
	}
	return name + " is read as text: ask config.Config, resource.Service, resource.Domain or config.FenceOptions"
}

// notClusterConf are single words that a package reads elsewhere, or only quotes.
var notClusterConf = map[string][]string{
	"applets/haobox/config/explain": {"uses"},      // quoted as it is
	"applets/ricci/modclusterd":     {"autostart"}, // its own protocol
	"applets/fenced/fencedhost":     {"domain"},    // an option of fence_xvm
}
