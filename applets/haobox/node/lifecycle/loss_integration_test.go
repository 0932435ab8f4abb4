//go:build linux && (integration || system)

package lifecycle_test

import (
	"encoding/json"
	"os"
	"os/exec"
	"testing"

	"github.com/haobox/haobox/applets/ricci/nodetest"
	"github.com/haobox/haobox/internal/api"
)

// beginSlowRemoval starts "haobox node remove n3" on n1, and returns while web is stopping on n3, until release.
func beginSlowRemoval(t *testing.T) (nodes []*nodetest.Node, command *exec.Cmd, release func()) {
	t.Helper()
	nodes = start(t, conf(3, "n2"), 3)
	n1, n3 := nodes[0], nodes[2]
	await(t, n1, "node list", `^0: .* n2 2 1 online \D*db n3 3 1 online \D*web$`)
	await(t, n1, "status", `started.*started`)
	n3.Write("/run/web.held", "")
	release = func() { _ = os.Remove(n3.Root + "/run/web.held") }
	before := n3.Read("/run/web.calls")
	command = n1.Command(t.Context(), "haobox", "node", "remove", "n3", "--yes")
	if err := command.Start(); err != nil {
		t.Fatal(err)
	}
	nodetest.Eventually(t, func() string { return "web to stop" }, func() bool {
		return n3.Read("/run/web.calls") != before
	})
	return nodes, command, release
}

func TestRemove_SurvivesItsCaller(t *testing.T) {
	t.Parallel()
	nodes, command, release := beginSlowRemoval(t)
	_ = command.Process.Kill()
	_ = command.Wait() // It was killed.
	for _, args := range []string{"node stop n2", "cluster stop", "node fence n1", "node remove n1",
		"cluster destroy"} {
		expect(t, nodes[1], args+" --yes", `^1: .*the removal of n3 is in progress on n1`)
	}
	release()
	await(t, nodes[1], "node list", `^0: .* n2 2 1 online \D*$`)
	expectWiped(t, nodes[2])
}

func TestRemove_LosesItsLeaderEarly(t *testing.T) {
	t.Parallel()
	nodes, command, release := beginSlowRemoval(t)
	nodes[0].KillWorker()
	if command.Wait() == nil {
		t.Error("the command reports success")
	}
	release()
	await(t, nodes[1], "cluster operation list --json", `"state": "failed"`)
	await(t, nodes[1], "node list --json", `"name": "n3", [^}]*"state": "online", "standby": false`)
}

// Each change of cluster.conf reloads corosync, which would split nodes that have different key files.
func TestInterruptedKeyChange_KeepsChangesOut(t *testing.T) {
	t.Parallel()
	n1 := start(t, conf(1, "n1"), 1)[0]
	await(t, n1, "status", `started.*started`)
	var o api.Operation
	o.Kind, o.Cluster, o.State, o.Committed = api.KeyOperation, "c", api.OperationInterrupted, true
	text, _ := json.Marshal([]api.Operation{o})
	n1.Write(api.OperationsFile, string(text))
	expect(t, n1, "service remove db --yes", `^1: .*may have different keys`)
}
