//go:build linux

package engine

import (
	"errors"
	"fmt"
	"slices"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/haobox/haobox/internal/cluster"
)

// votes is the part of a cluster.Status that a quorum device changes.
type votes struct {
	Total       int
	Quorate     bool
	Device      string
	DeviceVotes int
}

// TestLocal_Device: the votes of a quorum device on the embedded engine. They
// count on the node that casts them, for all its processes, in the ring in which
// they were cast, and while the device is polled; also when another process
// orders everything.
func TestLocal_Device(t *testing.T) {
	t.Parallel()
	cfg := LocalConfig{Dir: t.TempDir(), DeviceVotes: 1, DeviceTimeout: time.Hour, Expected: 3,
		Nodes: []LocalNode{{Node: cluster.Node{ID: 1, Name: "a"}}, {Node: cluster.Node{ID: 2, Name: "b"}}}}
	open := func(id cluster.NodeID, change func(*LocalConfig)) cluster.Engine {
		t.Helper()
		c := cfg
		c.Node = id
		if change != nil {
			change(&c)
		}
		e, err := OpenLocal(t.Context(), c)
		if err != nil {
			t.Fatal(err)
		}
		t.Cleanup(func() { e.Close() })
		return e
	}
	ctx, wait := t.Context(), until(t)
	hub, disk, other := open(2, nil), open(1, nil), open(1, nil)
	device := disk.(cluster.Device)
	status := func(e cluster.Engine) cluster.Status {
		t.Helper()
		st, err := e.Status(ctx)
		if err != nil {
			t.Fatal(err)
		}
		return st
	}
	has := func(e cluster.Engine, want votes) bool {
		st := status(e)
		got := votes{Total: st.Total, Quorate: st.Quorate, Device: st.DeviceName, DeviceVotes: st.DeviceVotes}
		return got == want && st.Expected == 3 && st.Needed == 2
	}
	is := func(e cluster.Engine, want votes) {
		t.Helper()
		wait(fmt.Sprintf("2 of 3 votes are needed, and it has %+v", want), func() bool { return has(e, want) })
	}
	var mu sync.Mutex
	var told []string
	if _, err := other.Watch(func(ev cluster.Event) {
		mu.Lock()
		defer mu.Unlock()
		switch ev := ev.(type) {
		case cluster.Membership:
			told = append(told, fmt.Sprint(len(ev.Members), " members"))
		case cluster.Quorum:
			told = append(told, fmt.Sprint("quorate ", ev.Quorate))
		}
	}); err != nil {
		t.Fatal(err)
	}
	forget := func() {
		mu.Lock()
		defer mu.Unlock()
		told = nil
	}
	hears := func(last string) {
		t.Helper()
		wait("the other process hears: "+last, func() bool {
			mu.Lock()
			defer mu.Unlock()
			return strings.HasSuffix(strings.Join(told, ", "), last)
		})
	}
	poll := func(cast bool) error { return device.PollDevice(ctx, "disk", cast, status(disk).Ring) }

	if err := poll(true); !errors.Is(err, cluster.ErrNotMember) {
		t.Errorf("poll before it is registered: %v", err)
	}
	if err := device.RegisterDevice(ctx, "disk"); err != nil {
		t.Fatal(err)
	}
	if err := device.RegisterDevice(ctx, "disk"); err != nil {
		t.Errorf("the same again: %v", err)
	}
	if err := other.(cluster.Device).RegisterDevice(ctx, "other"); !errors.Is(err, cluster.ErrRefused) {
		t.Errorf("another device of the node: %v", err)
	}
	if err := device.PollDevice(ctx, "other", true, status(disk).Ring); !errors.Is(err, cluster.ErrRefused) {
		t.Errorf("poll of another device: %v", err)
	}
	if err := device.PollDevice(ctx, "disk", true,
		cluster.RingID{Node: 9, Seq: 9}); !errors.Is(err, cluster.ErrWrongRing) {
		t.Errorf("poll in another ring: %v", err)
	}
	is(other, votes{Total: 2, Quorate: true, Device: "disk"})
	if err := poll(true); err != nil {
		t.Fatal(err)
	}
	is(disk, votes{Total: 3, Quorate: true, Device: "disk", DeviceVotes: 1})
	is(other, votes{Total: 3, Quorate: true, Device: "disk", DeviceVotes: 1})
	is(hub, votes{Total: 2, Quorate: true})

	// The other node goes, with the process that orders everything: nothing is
	// known of quorum before the device has spoken in the new ring.
	forget()
	hub.(*localEngine).abandon()
	wait("the other node is gone", func() bool {
		return len(status(other).Members()) == 1 && len(status(disk).Members()) == 1
	})
	if err := poll(true); err != nil && !errors.Is(err, cluster.ErrWrongRing) {
		t.Fatal(err)
	}
	wait("it votes in the last ring", func() bool {
		return poll(true) == nil && has(other, votes{Total: 2, Quorate: true, Device: "disk", DeviceVotes: 1})
	})
	hears("1 members, quorate true")
	if err := poll(false); err != nil {
		t.Fatal(err)
	}
	is(other, votes{Total: 1, Device: "disk", DeviceVotes: 1})
	hears("1 members, quorate true, quorate false")

	// A node comes back; its own device is one more, and master wins.
	back := open(2, nil)
	if err := back.(cluster.Device).RegisterDevice(ctx, "disk"); err != nil {
		t.Fatal(err)
	}
	wait("both vote", func() bool {
		return poll(true) == nil && back.(cluster.Device).PollDevice(ctx, "disk", true, status(back).Ring) == nil &&
			has(disk, votes{Total: 3, Quorate: true, Device: "disk", DeviceVotes: 1})
	})
	is(back, votes{Total: 3, Quorate: true, Device: "disk", DeviceVotes: 1})
	if err := device.UnregisterDevice(ctx, "disk"); err != nil {
		t.Fatal(err)
	}
	is(disk, votes{Total: 2, Quorate: true})
	is(back, votes{Total: 3, Quorate: true, Device: "disk", DeviceVotes: 1})
	back.Close()
	is(disk, votes{Total: 1})

	// A device that is not polled dies.
	mortal := open(1, func(c *LocalConfig) { c.DeviceTimeout = time.Millisecond }).(cluster.Device)
	if err := mortal.RegisterDevice(ctx, "disk"); err != nil {
		t.Fatal(err)
	}
	forget()
	if err := mortal.PollDevice(ctx, "disk", true, status(disk).Ring); err != nil {
		t.Fatal(err)
	}
	hears("quorate true, quorate false")
	is(disk, votes{Total: 1, Device: "disk"})

	none := open(1, func(c *LocalConfig) { c.DeviceVotes = 0 }).(cluster.Device)
	if err := none.RegisterDevice(ctx, "disk"); !errors.Is(err, cluster.ErrRefused) {
		t.Errorf("a device that cluster.conf does not have: %v", err)
	}
}

// TestLocal_Observe: an observer neither starts a cluster nor makes its node a member. A node
// whose process dies has failed, even while an observer is still connected in its name.
func TestLocal_Observe(t *testing.T) {
	t.Parallel()
	cfg := LocalConfig{
		Dir:   t.TempDir() + "/bus",
		Nodes: []LocalNode{{Node: cluster.Node{ID: 1, Name: "a"}}, {Node: cluster.Node{ID: 2, Name: "b"}}},
	}
	open := func(id cluster.NodeID, observe bool) (cluster.Engine, error) {
		c := cfg
		c.Node, c.Observe = id, observe
		e, err := OpenLocal(t.Context(), c)
		if err == nil {
			t.Cleanup(func() { e.Close() })
		}
		return e, err
	}
	if _, err := open(1, true); !errors.Is(err, cluster.ErrNotRunning) {
		t.Errorf("there is nothing to look at: %v", err)
	}
	one, err := open(1, false)
	if err != nil {
		t.Fatal(err)
	}
	look, err := open(2, true)
	if err != nil {
		t.Fatal(err)
	}
	sees := func(e cluster.Engine, local cluster.NodeID, members []cluster.NodeID) bool {
		st, err := e.Status(t.Context())
		return err == nil && st.Local == local && slices.Equal(st.Members(), members)
	}
	if !sees(look, 2, []cluster.NodeID{1}) {
		t.Error("the observer on node 2 does not see node 1 as the only member")
	}
	if err := look.(cluster.Device).RegisterDevice(t.Context(), "disk"); err == nil {
		t.Error("an observer has a device")
	}
	var reason cluster.Reason
	var mu sync.Mutex
	if _, err := one.Join("g", func(ev cluster.Event) {
		if v, is := ev.(cluster.View); is && len(v.Left) > 0 {
			mu.Lock()
			reason = v.Left[0].Reason
			mu.Unlock()
		}
	}); err != nil {
		t.Fatal(err)
	}
	two, err := open(2, false)
	if err != nil {
		t.Fatal(err)
	}
	if _, err := two.Join("g", func(cluster.Event) {}); err != nil {
		t.Fatal(err)
	}
	again, err := open(2, true)
	if err != nil {
		t.Fatal(err)
	}
	wait := until(t)
	wait("both are members", func() bool {
		return sees(one, 1, []cluster.NodeID{1, 2}) && sees(again, 2, []cluster.NodeID{1, 2})
	})
	// The hub says when the nodes have joined, so the answer is the same for all processes.
	joined := func(e cluster.Engine) string {
		st, err := e.Status(t.Context())
		return fmt.Sprintf("%v %d %v %d %v",
			err, st.Nodes[0].Incarnation, st.Nodes[0].JoinedAt, st.Nodes[1].Incarnation, st.Nodes[1].JoinedAt)
	}
	first := joined(one)
	if st, err := one.Status(t.Context()); err != nil || st.Nodes[0].Incarnation != 1 || st.Nodes[1].Incarnation != 2 {
		t.Errorf("they joined with %+v, %v", st.Nodes, err)
	}
	second, err := open(1, false)
	if err != nil {
		t.Fatal(err)
	}
	late, err := open(2, true)
	if err != nil {
		t.Fatal(err)
	}
	for _, e := range []cluster.Engine{two, again, second, late} {
		if got := joined(e); got != first {
			t.Errorf("another sees that they joined with %s, want %s", got, first)
		}
	}
	second.Close()
	two.(*localEngine).abandon()
	wait("it has failed", func() bool {
		mu.Lock()
		defer mu.Unlock()
		return reason == cluster.Failed && sees(again, 2, []cluster.NodeID{1})
	})
	one.Close()
	wait("there is nothing left to look at", func() bool {
		_, err := again.Status(t.Context())
		return errors.Is(err, cluster.ErrLost)
	})
}
