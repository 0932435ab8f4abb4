package sourcelint

import (
	"io/fs"
	"path/filepath"
	"regexp"
	"strings"
	"testing"

	"github.com/google/go-cmp/cmp"
)

// listeners has a row for each place that opens a port or a socket. strangers is a
// test with platformtest.Strangers, or one that shows that they cannot open the socket.
var listeners = []struct{ file, what, fuzz, strangers string }{
	{"applets/luci/lucihost/host.go", "luci's port", "FuzzConsole", "TestStrangers_5000"},
	{"packaging/haobox-luci-password.socket", "luci's password socket", "FuzzPasswordSocket",
		"TestListeners_SocketUnits"},
	{"applets/ricci/riccihost/port.go", "ricci's port, from systemd", "FuzzListener",
		"TestStrangers_5000"},
	{"applets/ricci/riccihost/port.go", "ricci's port, opened by itself", "FuzzListener",
		"TestStrangers_5000"},
	{"applets/ricci/riccihost/port.go", "ricci's port, as -p or --listen name it", "FuzzListener",
		"TestStrangers_5000"},
	{"packaging/haobox-ricci.socket", "ricci's port", "FuzzListener", "TestStrangers_5000"},
	{"applets/ricci/riccihost/worker.go", "ricci's worker", "FuzzWorkerSockets",
		"TestWorker_NodeInfo"},
	{"packaging/haobox-ricci-worker.socket", "ricci's worker", "FuzzWorkerSockets", "TestListeners_SocketUnits"},
	{"packaging/haobox-ricci-worker.socket", "the node API", "FuzzNodeAPI", "TestListeners_SocketUnits"},
	{"applets/ricci/riccihost/api.go", "the node API on the embedded engine", "FuzzNodeAPI",
		"TestTransport_Unix"},
	{"applets/ricci/riccihost/nodeinfo.go", "the worker's socket for modclusterd", "FuzzWorkerSockets",
		"TestWorker_NodeInfo"},
	{"applets/ricci/modclusterd/modclusterdhost/peers.go", "modclusterd's port", "FuzzPeerPort",
		"TestPeerPort_Strangers"},
	{"applets/ricci/modclusterd/modclusterdhost/host.go", "clumond.sock, from systemd", "FuzzClientSocket",
		"TestListeners_SocketUnits"},
	{"applets/ricci/modclusterd/modclusterdhost/host.go", "clumond.sock, opened by hand", "FuzzClientSocket",
		"FuzzClientSocket"},
	{"packaging/haobox-modclusterd.socket", "clumond.sock", "FuzzClientSocket", "TestListeners_SocketUnits"},
	{"applets/rgmanager/rgmanagerhost/metrics.go", "the port for metrics", "FuzzMetricsPort",
		"TestMetricsPort_Strangers"},
	{"internal/daemon/daemon.go", "control sockets", "FuzzControlSocket", "FuzzControlSocket"},
	{"internal/daemon/unconfined.go", "haobox agents", "FuzzUnconfinedSocket", "FuzzUnconfinedSocket"},
	{"internal/cluster/configapply/peers.go", "the UDP port for cluster.conf", "FuzzPeersPort", "TestPeers_Strangers"},
	{"applets/fence_zvm/smapid/network.go", "smapid's endpoints", "FuzzEndpoints", "TestEndpoint_Strangers"},
	{"applets/fence_zvm/cmd/smapid/applet.go", "smapid's control socket", "FuzzEndpoints", "TestTransport_Unix"},
	{"platform/localbus/hub.go", "the embedded engine's hub", "FuzzHub", "FuzzHub"},
}

// noListeners are the files and folders that need no row, and why.
var noListeners = map[string]string{
	"platform/transport":          "it opens what its callers ask for",
	"platform/iucv":               "the same",
	"internal/daemon/runfiles.go": "the same",
	"platform/netif/neighbours.go": "it reads ARP and NDP for a moment, and accepts nothing; " +
		"FuzzDecodeARP and FuzzDecodeNDP",
	"internal/cluster/configapply/search.go": "it notes who sends packets for a moment, and decodes none",
	"applets/feature/demo":                   "a demo on loopback",
	"internal/util/cmdtest":                  "only tests use it",
	"applets/ricci/nodetest":                 "only tests use it",
}

var (
	listening = regexp.MustCompile(`(?m)\b(net|tls|transport|iucv|vsock|activation|unix|syscall|daemon)\.` +
		`(Listen\w*|FileListener|FilePacketConn)\(|` +
		`:= Listen\(ctx, [\w.]*[eE]nv,|\bnet\.ListenConfig\b|\.ListenAndServe\w*\(|^Listen\w+=`)
	testFunc = regexp.MustCompile(`(?m)^func ((?:Test|Fuzz)\w+)\(`)
)

// TestListeners fails for a new port or socket until it has its two tests.
func TestListeners(t *testing.T) {
	t.Parallel()
	found, listed, tests := map[string]int{}, map[string]int{}, map[string]bool{}
	read := func(file string, e fs.DirEntry, err error) error {
		if err != nil || e.IsDir() || !strings.HasSuffix(file, ".go") && !strings.HasSuffix(file, ".socket") {
			return err
		}
		text, err := fs.ReadFile(tree, file)
		if strings.HasSuffix(file, "_test.go") {
			for _, m := range testFunc.FindAllSubmatch(text, -1) {
				tests[string(m[1])] = true
			}
		} else if strings.Contains(string(text), "Listen") && noListeners[file]+noListeners[filepath.Dir(file)] == "" {
			for range listening.FindAll(text, -1) {
				found[file]++
			}
		}
		return err
	}
	for _, folder := range []string{"applets", "conf", "internal", "platform", "packaging"} {
		if err := fs.WalkDir(tree, folder, read); err != nil {
			t.Fatal(err)
		}
	}
	for _, l := range listeners {
		listed[l.file]++
		if !strings.HasPrefix(l.fuzz, "Fuzz") || !tests[l.fuzz] || !tests[l.strangers] {
			t.Errorf("%s: %s or %s does not exist", l.what, l.fuzz, l.strangers)
		}
	}
	if diff := cmp.Diff(listed, found); diff != "" {
		t.Errorf("give each listener a fuzz test, a test with strangers, and a row (-rows +code):\n%s", diff)
	}
}

// TestListeners_SocketUnits: only its owner can open a unix socket that systemd makes for us.
func TestListeners_SocketUnits(t *testing.T) {
	t.Parallel()
	units, err := fs.Glob(tree, "packaging/*.socket")
	if err != nil || len(units) == 0 {
		t.Fatalf("no socket units: %v", err)
	}
	for _, unit := range units {
		text, err := fs.ReadFile(tree, unit)
		if err != nil || strings.Contains(string(text), "\nListenStream=/") &&
			!strings.Contains(string(text), "\nSocketMode=0600\n") {
			t.Errorf("%s lacks SocketMode=0600: %v", unit, err)
		}
	}
}
