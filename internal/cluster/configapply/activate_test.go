//go:build linux

package configapply

import (
	"context"
	"errors"
	"strings"
	"testing"

	"github.com/haobox/haobox/conf/config"
	"github.com/haobox/haobox/internal/cluster"
	"github.com/haobox/haobox/platform"
	"github.com/haobox/haobox/platform/platformtest"
)

// Who waits for another activation of the process gives up with its context, and goes on when that one has ended.
func TestActivate_WaitsForTheLead(t *testing.T) {
	t.Parallel()
	leading <- struct{}{}
	ended, cancel := context.WithCancel(t.Context())
	cancel()
	node, said := &Node{Env: platformtest.NewEnv(t).Env}, ""
	node.Env.Clock = platform.SystemClock{} // The record ages by the time of its file.
	const running = `{"version": 7, "origin": {"command": "haobox config undo", "by": "root"}}`
	files := node.Env.FS
	err := errors.Join(files.MkdirAll("/run/haobox", 0o755), files.WriteFile(pendingPath, []byte(running), 0o600))
	if err != nil {
		t.Fatal(err)
	}
	_, waited := node.begin(Options{Progress: func(n Notice) { said = n.Text }}).takeTurn(ended, waitForTurn)
	if !strings.Contains(said, `"haobox config undo" by root`) {
		t.Errorf("the wait does not name the other change: %q", said)
	}
	for _, err := range []error{waited, AwaitActivation(ended)} {
		if !errors.Is(err, context.Canceled) {
			t.Errorf("during another activation: %v", err)
		}
	}
	<-leading
	err = AwaitActivation(t.Context())
	if err != nil {
		t.Errorf("after it: %v", err)
	}
}

// otherMaster has a disk whose master is node 2, and that gives this node no vote.
type otherMaster struct{ Daemons }

func (otherMaster) Disk(context.Context) (DiskStatus, error) { return DiskStatus{Master: 2}, nil }

// A step runs inside a daemon, which a late order must not crash.
func TestDiskMissing_DiskRemoved(t *testing.T) {
	t.Parallel()
	n := &Node{Daemons: otherMaster{}}
	if n.DiskMissing(t.Context(), &config.Config{}, cluster.Status{Local: 1}) == "" {
		t.Error("a configuration without a disk has its votes")
	}
}

func (otherMaster) CheckFenceByDisk(_ context.Context, node string) error {
	if node == "b" {
		return ErrDaemonNotRunning
	}
	return nil
}

func TestGuaranteeMissing_OnlyOfMembers(t *testing.T) {
	t.Parallel()
	n := &Node{Daemons: otherMaster{}}
	conf := &config.Config{
		Quorumd: &config.Quorumd{Fencing: true}, Nodes: []config.Node{{Name: "a", ID: 1}, {Name: "b", ID: 2}},
	}
	var s cluster.Status
	for _, id := range []cluster.NodeID{1, 2} {
		member := cluster.NodeStatus{State: cluster.NodeMember}
		member.ID = id
		s.Nodes = append(s.Nodes, member)
		if got := n.GuaranteeMissing(t.Context(), conf, s); (got != "") != (id == 2) {
			t.Errorf("with %d members: %q", id, got)
		}
	}
}
