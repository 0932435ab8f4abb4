//go:build linux && (integration || system)

package rgtools

import (
	"fmt"
	"os"
	"regexp"
	"strings"
	"syscall"
	"testing"
	"time"

	"github.com/haobox/haobox/applets/rgmanager"
	"github.com/haobox/haobox/internal/cluster/localnode"
	"github.com/haobox/haobox/internal/util/cmdtest"
	"github.com/haobox/haobox/internal/util/exit"
	"github.com/haobox/haobox/internal/util/goldentest"
	"github.com/haobox/haobox/platform/host"
)

// toolVariable makes the test binary be clustat.
const toolVariable = "CLUSTAT_TEST_TOOL"

func TestMain(m *testing.M) {
	if os.Getenv(toolVariable) == "1" {
		limit := callLimit
		if d, err := time.ParseDuration(os.Getenv(toolVariable + "_LIMIT")); err == nil {
			limit = d
		}
		os.Exit(exit.Status(runClustat(host.Context(), host.Env(), os.Args, limit), os.Stderr))
	}
	os.Exit(m.Run())
}

// pictureConf has a service for each look of clustat.
const pictureConf = `<cluster name="ZCLUSTER" config_version="1"><cman cluster_id="7"/><clusternodes>
<clusternode name="CNODE1" nodeid="1"/><clusternode name="CNODE2" nodeid="2"/>
<clusternode name="CNODE3" nodeid="3"/></clusternodes>
<rm>%s</rm></cluster>`

const pictureServices = `<service name="ZHA_WEBSERVICE" autostart="0"/><service name="iced" autostart="0"/>
<service name="off" autostart="0"/>
<service name="db" autostart="0"><script name="db" file="/db"/></service>`

// startPair starts rgmanager on three nodes, and stops the last one in order. Services would wait
// for a node that was never seen.
func startPair(nodes []*cmdtest.Node) (daemons []*cmdtest.Daemon) {
	for _, n := range nodes {
		daemons = append(daemons, n.Start("rgmanager", "-f"))
	}
	for _, n := range nodes {
		n.AwaitLog("rgmanager", "State change: Local UP")
	}
	daemons[2].Signal(syscall.SIGTERM)
	nodes[0].Await(nodes[2].Name+" 3 Offline", "clustat")
	return daemons[:2]
}

// pair returns the running nodes of a cluster with these services.
func pair(t *testing.T, services string) ([]*cmdtest.Node, []*cmdtest.Daemon) {
	t.Helper()
	nodes := cmdtest.Nodes(t, fmt.Sprintf(pictureConf, services), "CNODE1", "CNODE2", "CNODE3")
	for _, n := range nodes {
		// Only the stop fails. A status check can come at any time, and would count as one more failure.
		n.Write("db", "#!/bin/sh\n[ $1 != stop ] || ! [ -e $0.broken ]\n")
	}
	return nodes[:2], startPair(nodes)
}

// picture is a pair with a service that has moved, a failed, a frozen and a disabled one.
func picture(t *testing.T) ([]*cmdtest.Node, []*cmdtest.Daemon) {
	t.Helper()
	nodes, daemons := pair(t, pictureServices)
	n := nodes[0]
	n.Await("service:off (none) disabled", "clustat")
	for _, args := range []string{"-e ZHA_WEBSERVICE", "-r ZHA_WEBSERVICE -m CNODE2", "-e iced", "-Z iced", "-e db"} {
		n.Must(strings.Fields("clusvcadm " + args)...)
	}
	n.Write("db.broken", "")
	if out, err := n.Command("clusvcadm", "-s", "db").CombinedOutput(); err == nil {
		t.Fatalf("db did not fail: %s", out)
	}
	return nodes, daemons
}

// varying matches what differs from run to run: the times of transitions, and the number of the ring.
var varying = regexp.MustCompile(`(Last Transition : |transition(?:_str)?="|"(?:transition|since|last|retry_at)": ` +
	`"|generation="|"(?:generation|start_seconds|stop_seconds)": )[^",\n]+`)

// TestOutputs is one golden file with every option: the command line, the exit
// status, and what was printed where.
func TestOutputs(t *testing.T) {
	t.Parallel()
	first := func(nodes []*cmdtest.Node, _ []*cmdtest.Daemon) *cmdtest.Node { return nodes[0] }
	single := func() *cmdtest.Node { return cmdtest.Nodes(t, fmt.Sprintf(pictureConf, pictureServices), "CNODE1")[0] }
	up, none := first(picture(t)), first(pair(t, ""))
	out, hangs, busy, nothing := single(), single(), single(), single()
	out.Start("rgmanager", "-f")
	out.Await(`groupmember="1"`, "clustat", "-x")
	hangs.Start("rgmanager", "-f").Signal(syscall.SIGSTOP)
	// With a way to fence, rgmanager waits for fenced.
	busy.Write("etc/cluster/cluster.conf",
		`<cluster name="c" config_version="1"><clusternodes><clusternode name="CNODE1" nodeid="1">
<fence><method name="m"><device name="d" port="CNODE1"/></method></fence></clusternode></clusternodes>
<fencedevices><fencedevice name="d" agent="fence_other"/></fencedevices></cluster>`)
	busy.Start("rgmanager", "-f")
	busy.Await(rgmanager.ErrNotInFenceDomain.Error(), "clustat")
	for _, n := range []*cmdtest.Node{hangs, busy, nothing} {
		delete(n.Vars, localnode.EngineVariable) // clustat looks for corosync
	}
	var got strings.Builder
	for _, tc := range []struct {
		node        *cmdtest.Node
		state, args string
	}{
		{up, "", ""}, {up, "", "-l"}, {up, "", "-x"}, {up, "", "--json"}, {up, "", "-f"}, {up, "", "-I"},
		{up, "", "-Q"},
		{up, "", "-s ZHA_WEBSERVICE"}, {up, "", "-s service:db"}, {up, "", "-s off"}, {up, "", "-s nothing"},
		{up, "", "-s iced -l"},
		{up, "", "-x -s off"}, {up, "", "--json -s db"},
		{up, "", "-m CNODE2"}, {up, "", "-m CNODE3"}, {up, "", "-m nobody"}, {up, "", "-xm CNODE1"},
		{up, "", "-m CNODE2 -s db"},
		{up, "", "-i 1 -Q"}, {up, "", "-i 1 -x"}, {up, "", "-S"}, {up, "", "-s"}, {up, "", "-h"},
		{out, ", inquorate", ""}, {out, ", inquorate", "-Q"}, {out, ", inquorate", "-x -m CNODE1"},
		{none, ", no services", ""}, {none, ", no services", "-s web"}, {none, ", no services", "-x"},
		{hangs, ", rgmanager hangs and there is no corosync", ""},
		{busy, ", rgmanager is busy and there is no corosync", ""},
		{nothing, ", nothing runs", ""}, {nothing, ", nothing runs", "-Q"}, {nothing, ", nothing runs", "-s web"},
	} {
		env := tc.node.Env(t)
		limit := cmdtest.Patience
		if tc.node == hangs {
			limit = 2 * time.Second // also for finding that there is no corosync
		}
		err := runClustat(t.Context(), env.Env, append([]string{"clustat"}, strings.Fields(tc.args)...), limit)
		fmt.Fprintf(&got, "$ clustat %s  # exit status %d%s\n%s",
			tc.args, exit.Status(err, env.Stderr), tc.state, env.Stdout)
		if said := env.Stderr.String(); said != "" {
			fmt.Fprintf(&got, "(standard error) %s", said)
		}
		got.WriteByte('\n')
	}
	goldentest.Compare(t, "testdata/outputs.golden", varying.ReplaceAllString(got.String(), "${1}..."))
}
