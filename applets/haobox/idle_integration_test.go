//go:build linux && (integration || system)

package haobox

import (
	"strings"
	"testing"

	"github.com/haobox/haobox/internal/util/cmdtest"
)

// fourNodes is the configuration of the tests with real daemons.
const fourNodes = `<cluster name="c" config_version="1"><fence_daemon clean_start="1"/><clusternodes>
<clusternode name="n1" nodeid="1"/><clusternode name="n2" nodeid="2"/>
<clusternode name="n3" nodeid="3"/><clusternode name="n4" nodeid="4"/>
</clusternodes><rm><service name="web"/></rm></cluster>`

// TestIdle: the word for a node is given only when its name was typed, or with
// -y, and only for a member of the cluster without rgmanager.
func TestIdle(t *testing.T) {
	nodes := cmdtest.Nodes(t, fourNodes, "n1", "n2", "n4")
	nodes[0].Start("rgmanager", "-f")
	for _, n := range nodes[1:] {
		n.Start("fenced", "-D")
	}
	nodes[0].Await("n2 2 Online n3 3 Offline n4 4 Online", "clustat")
	nodes[0].AwaitLog("rgmanager", "Services cannot start until rgmanager is running on n2, n3, n4")
	// The refusals come first: had one of them sent its word, nothing would wait for n2 later.
	for _, tc := range []struct{ name, args, typed, out, fault, logged string }{
		{name: "yes is not a name", args: "n2", typed: "yes\n", fault: "was not confirmed"},
		{name: "nothing was typed", args: "n2", fault: "was not confirmed"},
		{name: "an endless answer", args: "n2", typed: strings.Repeat("n2", 3000), fault: "was not confirmed"},
		{name: "its rgmanager runs", args: "-y n1", fault: "rgmanager is running on n1"},
		{name: "it is off", args: "-y n3", fault: "how to continue without it"},
		{name: "no node of that name", args: "-y n9", fault: "'n9' is not a node"},
		{name: "two nodes", args: "n2 n4", fault: "exactly one node"},
		{name: "the name was typed", args: "n2", typed: "n2\n", out: "You confirmed",
			logged: "fred as root on n1 confirmed that n2 is running no"},
		{name: "-y", args: "-y n4", out: "You confirmed",
			logged: "fred as root on n1 confirmed that n4 is running no"},
		{name: "nobody waits for it", args: "-y n4", out: "No service is waiting for n4"},
	} {
		t.Run(tc.name, func(t *testing.T) {
			env := nodes[0].Env(t)
			env.Vars["USER"], env.Vars["SUDO_USER"] = "root", "fred"
			err := Program{}.Run(t.Context(), env.WithStdin(tc.typed),
				append([]string{"haobox", "node", "idle"}, strings.Fields(tc.args)...))
			if tc.fault == "" && err != nil ||
				tc.fault != "" && (err == nil || !strings.Contains(err.Error(), tc.fault)) {
				t.Errorf("error %v, want one with %q", err, tc.fault)
			}
			if !strings.Contains(env.Stdout.String(), tc.out) {
				t.Errorf("output %q, want %q in it", env.Stdout.String(), tc.out)
			}
			nodes[0].AwaitLog("rgmanager", tc.logged)
		})
	}
}
