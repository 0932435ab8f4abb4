package zvm

import (
	"errors"
	"strings"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/google/go-cmp/cmp"

	"github.com/haobox/haobox/internal/smapi"
	"github.com/haobox/haobox/internal/smapi/zvmsim"
	"github.com/haobox/haobox/internal/smapi/zvmsim/zvmtest"
)

func (b *bench) listener(t *testing.T) Listener {
	clients, _, err := b.agent.Clients(t.Context(), b.env.Env, []byte(manualStdin))
	if err != nil {
		t.Fatal(err)
	}
	return Listener{Client: clients[0], Clock: b.env.Env.Clock, Members: 1}
}

// TestListen: failures and logoffs are reported, a quiet subscription lasts, and one
// that loses its events ends.
func TestListen(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		b := newBench(t, zvmtest.Config("CNODE1", "CNODE2"))
		var heard []string
		var beats atomic.Int64
		l, ended := b.listener(t), make(chan error, 1)
		l.Alive = func() { beats.Add(1) }
		l.Event = func(e smapi.GuestEvent) { heard = append(heard, e.Guest+" "+e.String()) }
		go func() { ended <- l.Listen(t.Context()) }()
		time.Sleep(10 * HeartbeatEvery)
		if len(ended) > 0 || beats.Load() != 10 {
			t.Fatalf("ended: %v, after %d heartbeats; want 10", len(ended) > 0, beats.Load())
		}
		lose, err := zvmsim.ParseFault("function=Event_Stream_Add,do=not-executed")
		if err != nil {
			t.Fatal(err)
		}
		for _, ev := range []zvmsim.Event{zvmsim.Panic{Guest: "CNODE1"}, zvmsim.LogOff{Guest: "CNODE2"}, zvmsim.LogOn{Guest: "CNODE2"}, zvmsim.AddFault{Fault: lose}} {
			b.sim.Do(ev)
			time.Sleep(5 * time.Second)
		}
		if err := <-ended; !errors.Is(err, ErrNoHeartbeat) {
			t.Errorf("a subscription without events ended with %v", err)
		}
		want := []string{"CNODE1 " + smapi.GuestEvent{Kind: smapi.GuestFailure}.String(), "CNODE2 logoff"}
		if diff := cmp.Diff(want, heard); diff != "" {
			t.Errorf("events (-want +got):\n%s", diff)
		}
	})
}

// TestListen_UnnamedMember: a device that cannot prove a logoff gets no events.
func TestListen_UnnamedMember(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		cfg := zvmtest.Config("CNODE1")
		s := &cfg.Systems[0]
		s.Members = append(s.Members, s.Members[0])
		s.Members[1].Name = "ZVM2"
		if err := newBench(t, cfg).listener(t).Listen(t.Context()); !errors.Is(err, ErrMembers) {
			t.Errorf("Listen returned %v", err)
		}
	})
}

// TestAgent_SkipWaitOn: the reboot ends while the guest logs on, and that goes on.
func TestAgent_SkipWaitOn(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		b := newBench(t, zvmtest.Config("CNODE1"))
		status := b.stdin(manualStdin + "skip_wait_on=1\n")
		if state := b.sim.State("CNODE1"); status != 0 || state != zvmsim.Starting || !strings.Contains(b.env.Stdout.String(), "Rebooted") {
			t.Errorf("exit status %d, and the guest is %v", status, state)
		}
		time.Sleep(time.Minute)
		if state := b.sim.State("CNODE1"); state != zvmsim.On {
			t.Errorf("later the guest is %v", state)
		}
	})
}
