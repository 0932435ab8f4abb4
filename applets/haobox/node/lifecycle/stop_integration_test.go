//go:build linux && (integration || system)

package lifecycle_test

import (
	"strings"
	"testing"
)

func TestStop(t *testing.T) {
	t.Parallel()
	nodes := start(t, conf(3, "n2"), 3)
	n1, n2, n3 := nodes[0], nodes[1], nodes[2]
	await(t, n1, "node list", `^0: .* n1 1 1 online \D*- n2 2 1 online \D*db n3 3 1 online \D*web$`)
	await(t, n1, "status", `started.*started`)

	expect(t, n1, "cluster stop n2", `^2: .*did you mean 'haobox node stop n2'`)
	expect(t, n1, "node uninstall --dry-run", `^1: .*rgmanager is running`)
	expect(t, n1, "node fence n1 --yes", `^1: .*is this machine`)
	expect(t, n1, "node fence n2 --yes", `^1: .*no other node can run them: db\..*n2 could not be fenced`)
	expect(t, n1, "node stop n2", `^1: .*no other node can run them: db\..*nothing was done`)
	expect(t, n1, "service freeze db", `^0: `)
	expect(t, n1, "node stop n2 --yes", `^1: .*db is frozen on n2`)
	expect(t, n1, "cluster stop --yes", `^1: .*db is frozen`)
	expect(t, n1, "node stop n2 --dry-run", `^1: .*db is frozen on n2`)
	expect(t, n1, "cluster stop --dry-run", `^1: .*db is frozen`)
	expect(t, n1, "service thaw db", `^0: `)

	expect(t, n1, "node stop n3 --yes", `^0: .*web to n.*is stopped on n3`)
	if n3.Runs("web") || !n1.Runs("web") && !n2.Runs("web") {
		t.Error("web has not moved")
	}
	expect(t, n1, "node stop n3", `^0: n3 is not a member`)
	expect(t, n1, "node stop n2 --yes", `^1: .*without n2 the others have only 1 of the 2 votes`)
	await(t, n1, "node stop n2 --dry-run", `^1: .*would have no quorum`)

	starts := func() int { return strings.Count(n1.Read("/run/web.calls")+n2.Read("/run/web.calls"), "start") }
	before := starts()
	expect(t, n2, "cluster stop --yes",
		`^0: These services stop: db, web\..*left unchanged: n3\..*The cluster is stopped`)
	if n1.Runs("web") || n2.Runs("web") || n2.Runs("db") || starts() != before {
		t.Error("a service is running, or has moved")
	}
	expect(t, n3, "cluster start", `^0: .*its services are running`)
}

// An interrupted stop leaves the services locked and stopped.
func TestStart_AfterInterruptedStop(t *testing.T) {
	t.Parallel()
	n1 := start(t, conf(1, "n1"), 1)[0]
	await(t, n1, "status", `started.*started`)
	expect(t, n1, "service stop db", `^0: `)
	n1.Run("clusvcadm", "-l")
	n1.Run("clusvcadm", "-s", "web")
	expect(t, n1, "cluster start", `^0: .*Unlocking.*its services are running\. db is disabled`)
	if !n1.Runs("web") || n1.Runs("db") {
		t.Error("web must be running, and db must not")
	}
}

// Without fencing, --yes is not a person's word that the missing nodes are off.
func TestStartAlone_NeedsEvidence(t *testing.T) {
	t.Parallel()
	n1 := start(t, conf(3, "n1"), 1)[0]
	await(t, n1, "status", `no quorum.*haobox cluster start --alone`)
	// Status may say that while the daemons are still starting, before the node is a member.
	await(t, n1, "node fence n2 --yes", `^1: .*this node has no quorum`)
	expect(t, n1, "cluster start --alone", `^1: .*continues without n2, n3.*nothing was done`)
	expect(t, n1, "cluster start --alone --yes", `^1: .*n2 could not be fenced.*--confirm-off n2$`)
	expect(t, n1, "cluster start --alone --yes --confirm-off n2", `^1: .*--confirm-off n3$`)
	cmd := n1.Command(t.Context(), "haobox", "cluster", "start", "--alone")
	cmd.Stdin = strings.NewReader("y\nn2\nyes\n")
	out, err := cmd.CombinedOutput()
	if err == nil || !strings.Contains(string(out), "If n3 is still running") ||
		!strings.Contains(string(out), "was not confirmed") {
		t.Errorf("only its name may confirm that a node is off: %v, %s", err, out)
	}
}
