package haobox

import (
	"strings"
	"testing"

	"github.com/google/go-cmp/cmp"

	"github.com/haobox/haobox/internal/api"
	"github.com/haobox/haobox/internal/hypervisor/libvirt"
	"github.com/haobox/haobox/internal/util/cmdtest"
)

// virshEvents are lines in the format of virsh 9.0, with and without --timestamp.
const virshEvents = `event 'lifecycle' for domain 'n1': Suspended Paused
event 'lifecycle' for domain 'n1': Stopped Saved
event 'lifecycle' for domain 'n1': Stopped Migrated
event 'lifecycle' for domain 'n1': Crashed Crashloaded
event 'lifecycle' for domain 'stranger': Stopped Shutdown
event 'lifecycle' for domain 'n2': Crashed Panicked
2026-12-24 10:00:00.123+0000: event 'lifecycle' for domain 'n3': Stopped Destroyed
`

// virshVotes returns the votes in an output of virsh.
func virshVotes(text string) (votes []string) {
	for line := range strings.Lines(text) {
		if q, ok := libvirt.ParseEvent(strings.TrimSpace(line)); ok {
			votes = append(votes, string(q.Verb)+" "+q.Name)
		}
	}
	return votes
}

func TestVirshVote(t *testing.T) {
	if diff := cmp.Diff([]string{"off stranger", "failed n2", "off n3"}, virshVotes(virshEvents)); diff != "" {
		t.Errorf("(-want +got):\n%s", diff)
	}
}

// fenceDomain starts fenced on four nodes, and returns the first one when it takes reports.
func fenceDomain(t *testing.T) *cmdtest.Node {
	t.Helper()
	nodes := cmdtest.Nodes(t, fourNodes, "n1", "n2", "n3", "n4")
	for _, n := range nodes {
		n.Start("fenced", "-D", "--join")
	}
	nodes[0].Await("wait state none members 1 2 3 4", "fence_tool", "ls")
	return nodes[0]
}

// TestVote: what fenced hears of a command line.
func TestVote(t *testing.T) {
	n := fenceDomain(t)
	watched := func(t *testing.T) bool {
		nodes, err := api.NewClient(envOf(t, n).FS).FenceNodes(t.Context())
		if err != nil {
			t.Fatal(err)
		}
		return nodes[0].Watched
	}
	for _, tc := range []struct {
		args, fault string
		logged      []string
		watched     bool
		// fresh starts another cluster, which nothing watches yet.
		fresh bool
	}{
		{args: "off n4", logged: []string{"haobox vote reports n4 as off"}},
		{args: "failed stranger", fault: "is neither a node nor"},
		{args: "off", fault: "needs the name of a node"},
		{args: "dead n1", fault: `unknown verb "dead"`},
		{args: "", fault: "use one of"},
		{args: "--virsh off n1", fault: "use one of"},
		{args: "watch", watched: true},
		{args: "--virsh", fresh: true, fault: "virsh has exited", watched: true,
			logged: []string{"libvirt reports n2 as failed", "libvirt reports n3 as off"}},
	} {
		if tc.fresh {
			n = fenceDomain(t)
		}
		t.Run(tc.args, func(t *testing.T) {
			env := envOf(t, n)
			err := Run(t.Context(), env.WithStdin(virshEvents), nil,
				append([]string{"haobox", "vote"}, strings.Fields(tc.args)...))
			if (err == nil) != (tc.fault == "") || err != nil && !strings.Contains(err.Error(), tc.fault) ||
				env.Stderr.String() != "" {
				t.Errorf("error %v, want one with %q; standard error: %q", err, tc.fault, env.Stderr.String())
			}
			for _, line := range tc.logged {
				n.AwaitLog("fenced", line)
			}
			if got := watched(t); got != tc.watched {
				t.Errorf("watched: %v, want %v", got, tc.watched)
			}
		})
	}
}
