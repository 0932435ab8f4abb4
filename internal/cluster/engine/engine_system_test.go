//go:build linux && system

package engine

import (
	"context"
	"errors"
	"fmt"
	"os"
	"reflect"
	"strings"
	"testing"
	"time"

	"github.com/haobox/haobox/conf/corosyncconf"
	"github.com/haobox/haobox/internal/cluster"
	"github.com/haobox/haobox/internal/cluster/enginetest"
	"github.com/haobox/haobox/platform/corosync"
	"github.com/haobox/haobox/platform/corosync/corotest"
	"github.com/haobox/haobox/platform/platformtest"
)

// inside is an engine whose connections are made in a node's namespaces.
type inside struct {
	*corosyncEngine
	n *corotest.Node
}

func (e inside) Join(name string, deliver func(cluster.Event)) (g cluster.Group, err error) {
	err = e.n.In(func() (err error) { g, err = e.corosyncEngine.Join(name, deliver); return err })
	return g, err
}

func (e inside) Status(ctx context.Context) (st cluster.Status, err error) {
	err = e.n.In(func() (err error) { st, err = e.corosyncEngine.Status(ctx); return err })
	return st, err
}

// end closes the connections without a word.
func (e inside) end() {
	e.closed.Store(true)
	e.groupMu.Lock()
	for _, g := range e.groups {
		g.quiet.Store(true)
		g.conn.Close()
	}
	e.groupMu.Unlock()
	e.closeConns()
	e.workers.Wait()
}

func open(ctx context.Context, n *corotest.Node) (cluster.Engine, error) {
	var e cluster.Engine
	err := n.In(func() (err error) { e, err = OpenCorosync(ctx, corosync.Config{}); return err })
	if err != nil {
		return nil, err
	}
	return inside{e.(*corosyncEngine), n}, nil
}

func corosyncCluster(t *testing.T, o enginetest.Options) *enginetest.Cluster {
	if o.Nodes == 0 { // only what faults there are
		f := func(cluster.NodeID) {}
		return &enginetest.Cluster{Kill: f, Stop: f, Start: f, Freeze: f, Thaw: f, Cut: f, Heal: f}
	}
	opts := corotest.Options{Nodes: o.Nodes}
	if o.TwoNode {
		opts.Quorum = []string{"two_node: 1", "wait_for_all: 0"}
	}
	c := corotest.Start(t, opts)
	node := func(id cluster.NodeID) *corotest.Node { return c.Nodes[id-1] }
	return &enginetest.Cluster{
		Open: func(id cluster.NodeID) (cluster.Engine, error) {
			if int(id) > len(c.Nodes) {
				return nil, cluster.ErrNotMember
			}
			return open(t.Context(), node(id))
		},
		Until:  until(t),
		End:    func(e cluster.Engine) { e.(inside).end() },
		Kill:   func(id cluster.NodeID) { node(id).Kill() },
		Stop:   func(id cluster.NodeID) { node(id).Stop() },
		Start:  func(id cluster.NodeID) { node(id).Start() },
		Freeze: func(id cluster.NodeID) { node(id).Freeze() },
		Thaw:   func(id cluster.NodeID) { node(id).Thaw() },
		Cut:    func(id cluster.NodeID) { node(id).Cut() },
		Heal:   func(id cluster.NodeID) { node(id).Heal() },
	}
}

func TestCorosync(t *testing.T) {
	corotest.Need(t)
	enginetest.Run(t, false, corosyncCluster)
}

func TestCorosync_NotRunning(t *testing.T) {
	corotest.Need(t)
	c := corotest.Start(t, corotest.Options{Idle: true})
	if _, err := open(t.Context(), c.Nodes[0]); !errors.Is(err, cluster.ErrNotRunning) {
		t.Errorf("got %v, want ErrNotRunning", err)
	}
}

// TestAsk_Corosync: a status, and the absence of one, from a live, a frozen and
// a dead daemon.
func TestAsk_Corosync(t *testing.T) {
	corotest.Need(t)
	c := corotest.Start(t, corotest.Options{})
	n := c.Nodes[0]
	ask := func(limit time.Duration) (cluster.Status, error) {
		return Ask(t.Context(), limit, func(ctx context.Context) (cluster.Engine, error) { return open(ctx, n) })
	}
	st, err := ask(corosync.DefaultLimit)
	if err != nil || st.Engine != "corosync" || !st.Quorate || fmt.Sprint(st.Nodes[0].Addresses) != "[10.77.0.1]" {
		t.Errorf("%+v, %v", st, err)
	}
	why := func(limit time.Duration, want cluster.Absence) {
		t.Helper()
		_, err := ask(limit)
		var u *cluster.Unavailable
		if !errors.As(err, &u) || u.Why != want {
			t.Errorf("got %v, want %v", err, want)
		}
	}
	n.Freeze()
	why(300*time.Millisecond, cluster.Silent)
	n.Thaw()
	n.Kill()
	why(corosync.DefaultLimit, cluster.NotRunning)
}

// TestCorosync_DevicePathsDiffer: the quorum disk votes on each node, whatever its path is there.
func TestCorosync_DevicePathsDiffer(t *testing.T) {
	corotest.Need(t)
	c := corotest.Start(t,
		corotest.Options{Nodes: 2, Quorum: []string{"device {", "  model: haobox", "  votes: 1", "}"}})
	ctx := t.Context()
	for i, disk := range []string{"/dev/dasdb1", "/dev/dasdc1"} {
		e, err := open(ctx, c.Nodes[i])
		if err != nil {
			t.Fatal(err)
		}
		defer e.Close()
		d := e.(cluster.Device)
		if err := c.Nodes[i].In(func() error { return d.RegisterDevice(ctx, disk) }); err != nil {
			t.Fatal(err)
		}
		c.Eventually("the vote of "+disk, func() error {
			st, err := e.Status(ctx)
			err = errors.Join(err, d.PollDevice(ctx, disk, true, st.Ring))
			if err != nil || st.Total != 3 {
				return fmt.Errorf("%+v, %v", st, err)
			}
			return nil
		})
		defer func() { // only at the end: it frees the name
			if err := d.UnregisterDevice(ctx, disk); err != nil {
				t.Error(err)
			}
		}()
	}
}

// TestCorosync_DeviceAndVotes: what qdiskd and cman_tool ask of the engine.
func TestCorosync_DeviceAndVotes(t *testing.T) {
	corotest.Need(t)
	c := corotest.Start(t,
		corotest.Options{Nodes: 2, Quorum: []string{"device {", "  model: haobox", "  votes: 1", "}"}})
	e, err := open(t.Context(), c.Nodes[0])
	if err != nil {
		t.Fatal(err)
	}
	defer e.Close()
	ctx := t.Context()
	in := func(f func() error) error { return c.Nodes[0].In(f) }
	d, admin := e.(cluster.Device), e.(cluster.Admin)
	if err := in(func() error { return d.RegisterDevice(ctx, "disk") }); err != nil {
		t.Fatal(err)
	}
	st, err := e.Status(ctx)
	if err != nil {
		t.Fatal(err)
	}
	if err := d.PollDevice(ctx, "disk", true, cluster.RingID{Node: 9, Seq: 9}); !errors.Is(err, cluster.ErrWrongRing) {
		t.Errorf("poll with another ring: %v", err)
	}
	if err := d.PollDevice(ctx, "disk", true, st.Ring); err != nil {
		t.Fatal(err)
	}
	c.Eventually("the device's vote", func() error {
		st, err := e.Status(ctx)
		if err != nil || st.Total != 3 || st.DeviceName != "disk" || st.DeviceVotes != 1 || st.Cluster != "corotest" {
			return fmt.Errorf("%+v, %v", st, err)
		}
		return nil
	})
	if err := d.RegisterDevice(ctx, "other"); !errors.Is(err, cluster.ErrRefused) {
		t.Errorf("a second device: %v", err)
	}
	if err := d.UnregisterDevice(ctx, "disk"); err != nil {
		t.Error(err)
	}
	if err := admin.SetExpected(ctx, 1); !errors.Is(err, cluster.ErrRefused) {
		t.Errorf("expected votes below the total: %v", err)
	}
	if err := admin.SetVotes(ctx, 9, 1); !errors.Is(err, cluster.ErrNotMember) {
		t.Errorf("votes of a stranger: %v", err)
	}
	if err := admin.SetVotes(ctx, 2, 2); err != nil {
		t.Error(err)
	}
	c.Eventually("node 2 with 2 votes, times and addresses", func() error {
		st, err := e.Status(ctx)
		n, _ := st.Node(2)
		if err != nil || n.Votes != 2 || n.JoinedAt.IsZero() || n.Incarnation == 0 ||
			fmt.Sprint(n.Addresses) != "[10.77.0.2]" || n.Name != "n2" {
			return fmt.Errorf("%+v, %v", n, err)
		}
		return nil
	})
	if err := admin.Kill(ctx, 9, "test"); !errors.Is(err, cluster.ErrNotMember) {
		t.Errorf("kill a stranger: %v", err)
	}
	if err := admin.Kill(ctx, 2, "test"); err != nil {
		t.Error(err)
	}
	c.Nodes[1].Wait()
}

// TestCorosync_AfterSilence: callers that give up while corosync is silent spoil
// nothing for those who come later, and a connection that has ended is dialled
// again.
func TestCorosync_AfterSilence(t *testing.T) {
	corotest.Need(t)
	c := corotest.Start(t, corotest.Options{TokenMS: 10000})
	n := c.Nodes[0]
	e, err := open(t.Context(), n)
	if err != nil {
		t.Fatal(err)
	}
	defer e.Close()
	ask := func(limit time.Duration) error {
		ctx, cancel := context.WithTimeout(t.Context(), limit)
		defer cancel()
		_, err := e.Status(ctx)
		return err
	}
	if err := ask(corosync.DefaultLimit); err != nil {
		t.Fatal(err)
	}
	n.Freeze()
	for range 3 {
		if err := ask(100 * time.Millisecond); !errors.Is(err, cluster.ErrSilent) {
			t.Errorf("while corosync is silent: %v", err)
		}
	}
	n.Thaw()
	if err := ask(corosync.DefaultLimit); err != nil {
		t.Errorf("afterwards: %v", err)
	}
	own := e.(inside).corosyncEngine
	for _, end := range []func(context.Context) error{
		func(ctx context.Context) error { c, err := own.cmap.get(ctx); c.Close(); return err },
		func(ctx context.Context) error { c, err := own.ctl.get(ctx); c.Close(); return err },
		func(ctx context.Context) error { c, err := own.votes.get(ctx); c.Close(); return err },
	} {
		if err := end(t.Context()); err != nil {
			t.Fatal(err)
		}
		if err := ask(corosync.DefaultLimit); err != nil {
			t.Errorf("after the end of a connection: %v", err)
		}
	}
}

// TestCorosync_VoteInTime: corosync waits a moment for the quorum device when a
// member fails. The news comes at once, so that the vote does, too, and quorum is
// never lost.
func TestCorosync_VoteInTime(t *testing.T) {
	corotest.Need(t)
	c := corotest.Start(t,
		corotest.Options{
			Nodes: 2,
			Quorum: []string{"expected_votes: 3", "device {", "  model: haobox", "  votes: 1", "  timeout: 60000",
				"  sync_timeout: 1500", "}"},
		})
	e, err := open(t.Context(), c.Nodes[0])
	if err != nil {
		t.Fatal(err)
	}
	defer e.Close()
	d := e.(cluster.Device)
	if err := c.Nodes[0].In(func() error { return d.RegisterDevice(t.Context(), "disk") }); err != nil {
		t.Fatal(err)
	}
	events := make(chan cluster.Event, 64)
	if _, err := e.Watch(func(ev cluster.Event) { events <- ev }); err != nil {
		t.Fatal(err)
	}
	limit := time.After(corotest.Patience)
	killed := false
	for {
		select {
		case ev := <-events:
			switch ev := ev.(type) {
			case cluster.Membership:
				if err := d.PollDevice(t.Context(), "disk", true,
					ev.Ring); err != nil && !errors.Is(err, cluster.ErrWrongRing) {
					t.Fatal(err)
				}
				if len(ev.Members) == 2 && !killed {
					killed = true
					c.Nodes[1].Kill()
				}
			case cluster.Quorum:
				if killed && !ev.Quorate {
					t.Fatal("quorum was lost: the vote came too late")
				}
				if st, err := e.Status(t.Context()); killed && err == nil && len(st.Members()) == 1 {
					return
				}
			}
		case <-limit:
			platformtest.TimedOut(t, "the failure of a member was not told")
		}
	}
}

// TestLinks_BesideAStoppedNode: a link loses no heartbeats because a third node has stopped its corosync.
func TestLinks_BesideAStoppedNode(t *testing.T) {
	corotest.Need(t)
	c := corotest.Start(t, corotest.Options{Nodes: 3})
	c.Nodes[2].Stop()
	links := NewLinks(corosync.Config{})
	read := func() (s LinkState) {
		err := c.Nodes[0].In(func() (err error) { s, err = links.State(t.Context(), 2, 0); return err })
		if err != nil {
			t.Fatal(err)
		}
		return s
	}
	first := read()
	c.Eventually("30 heartbeats are answered, and none is missing", func() error {
		now := read()
		if sent, answered := now.Pings-first.Pings, now.Pongs-first.Pongs; answered < 30 || sent > answered+1 {
			return fmt.Errorf("%d of %d are answered", answered, sent)
		}
		return nil
	})
}

// TestConfigCache: the cache reads nothing at rest, and follows each kind of change in corosync.
func TestConfigCache(t *testing.T) {
	corotest.Need(t)
	c := corotest.Start(t, corotest.Options{Nodes: 2})
	n, cache := c.Nodes[0], NewConfigCache(corosync.Config{})
	defer cache.Close()
	read := func() (id corosyncconf.Identity, running corosyncconf.Running, err error) {
		err = n.In(func() (err error) { id, running, err = cache.Read(t.Context()); return err })
		return id, running, err
	}
	await := func(what string, holds func(corosyncconf.Identity, corosyncconf.Running) bool) {
		t.Helper()
		c.Eventually(what, func() error {
			id, running, err := read()
			if err == nil && !holds(id, running) {
				return fmt.Errorf("got %v and %v", id, running)
			}
			return err
		})
	}
	awaitKey := func(key, want string) {
		t.Helper()
		await(key+" is "+want, func(_ corosyncconf.Identity, r corosyncconf.Running) bool { return r[key] == want })
	}
	edit := func(old, with string) {
		t.Helper()
		file := n.Dir + "/corosync.conf"
		text, err := os.ReadFile(file)
		if err == nil {
			err = os.WriteFile(file, []byte(strings.Replace(string(text), old, with, 1)), 0o600)
		}
		if err != nil {
			t.Fatal(err)
		}
	}
	reload := func() {
		t.Helper()
		if out, err := n.Command("corosync-cfgtool", "-R").CombinedOutput(); err != nil {
			t.Fatalf("%v: %s", err, out)
		}
	}

	var last corosyncconf.Running
	await("the same map comes again", func(id corosyncconf.Identity, r corosyncconf.Running) bool {
		same := reflect.ValueOf(r).Pointer() == reflect.ValueOf(last).Pointer()
		last = r
		return same && id.Nodes[1].Member
	})
	c.Nodes[1].Stop()
	await("n2 has left", func(id corosyncconf.Identity, _ corosyncconf.Running) bool { return !id.Nodes[1].Member })
	for _, change := range []struct{ old, with, key, want string }{
		{"token: 1000", "token: 2000", "runtime.config.totem.token", "2000"},
		{"version: 2", "version: 2\n  config_version: 7", "totem.config_version", "7"},
		{"config_version: 7", "", "totem.config_version", ""},
	} {
		edit(change.old, change.with)
		reload()
		awaitKey(change.key, change.want)
	}
	n.Kill()
	edit("token: 2000", "token: 3000")
	n.Start()
	awaitKey("runtime.config.totem.token", "3000")
}

// TestCorosync_OldVotes: a vote that was withdrawn and cast again while the ring stood still costs no quorum.
func TestCorosync_OldVotes(t *testing.T) {
	corotest.Need(t)
	c := corotest.Start(t, corotest.Options{Nodes: 2, TokenMS: 4000, Quorum: []string{
		"expected_votes: 3", "device {", "model: haobox", "votes: 1", "timeout: 60000", "sync_timeout: 30000", "}"}})
	e, err := open(t.Context(), c.Nodes[0])
	if err != nil {
		t.Fatal(err)
	}
	defer e.Close()
	d := e.(cluster.Device)
	if err := c.Nodes[0].In(func() error { return d.RegisterDevice(t.Context(), "disk") }); err != nil {
		t.Fatal(err)
	}
	events := make(chan cluster.Event, 64)
	if _, err := e.Watch(func(ev cluster.Event) { events <- ev }); err != nil {
		t.Fatal(err)
	}
	var ring cluster.Membership
	vote := func(cast bool) {
		if err := d.PollDevice(t.Context(), "disk", cast, ring.Ring); err != nil {
			t.Fatal(err)
		}
	}
	quorate := func() bool {
		for {
			select {
			case ev := <-events:
				switch ev := ev.(type) {
				case cluster.Membership:
					ring = ev
					vote(true)
				case cluster.Quorum:
					return ev.Quorate
				}
			case <-time.After(corotest.Patience):
				platformtest.TimedOut(t, "the quorum was not told")
			}
		}
	}
	for !quorate() || len(ring.Members) != 2 {
		t.Log("waiting for both nodes")
	}
	c.Nodes[1].Kill()
	time.Sleep(time.Second) // The token is lost on its next way round.
	vote(false)
	vote(true)
	for len(ring.Members) != 1 {
		if !quorate() {
			t.Fatal("the new ring has no quorum")
		}
	}
	time.Sleep(replayWindow)
	if len(events) > 0 {
		t.Fatalf("the quorum has changed: %v", <-events)
	}
	vote(false)
	if quorate() {
		t.Error("the quorum has outlasted the vote")
	}
}
