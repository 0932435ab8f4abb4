package agentproto_test

import (
	"errors"
	"testing"
	"time"

	"github.com/haobox/haobox/internal/agentproto"
	"github.com/haobox/haobox/internal/cluster/fence"
	"github.com/haobox/haobox/platform/platformtest"
)

// TestLedger: what one agent leaves open, the next one on that machine finds.
func TestLedger(t *testing.T) {
	t.Parallel()
	const guest, limit = "C/LP 1", 15 * time.Second
	env := platformtest.NewEnv(t)
	v, err := agentproto.FromText(agentproto.CallerOptions, nil)
	if err != nil {
		t.Fatal(err)
	}
	first, next := agentproto.NewLedger(env.Env, v), agentproto.NewLedger(env.Env, v)
	expect := func(when string, want time.Duration) {
		t.Helper()
		for _, l := range []*agentproto.Ledger{first, next} {
			others := l.Remaining(agentproto.On, guest) + l.Remaining(agentproto.Off, "C/LP")
			if got := l.Remaining(agentproto.Off, guest); got != want || others != 0 {
				t.Errorf("%s: open for %v, want %v; other requests for %v", when, got, want, others)
			}
		}
	}
	end := first.Begin(agentproto.Off, guest, limit)
	expect("under way, or its agent was killed", limit+fence.RequestLifetime)
	end(false)
	expect("answered", 0)
	first.Begin(agentproto.Off, guest, limit)(true)
	first.Begin(agentproto.Off, guest, limit)(false)
	expect("given up, whatever becomes of the next", fence.RequestLifetime)

	var log agentproto.Log
	if err := next.AwaitOn(t.Context(), env.Clock, &log, guest, true); !errors.Is(err, agentproto.ErrOnDeferred) {
		t.Errorf("with defer_on: %v", err)
	}
	_ = env.Clock.Sleep(t.Context(), fence.RequestLifetime)
	expect("expired", 0)
	if links, _ := env.FS.ReadDir("/run/haobox/fence-requests"); len(links) > 0 {
		t.Errorf("%d links are left", len(links))
	}
}

func TestLedger_AfterAKillAtTheRename(t *testing.T) {
	t.Parallel()
	const folder = "/run/haobox/fence-requests/"
	env := platformtest.NewEnv(t)
	v, err := agentproto.FromText(agentproto.CallerOptions, nil)
	if err != nil {
		t.Fatal(err)
	}
	agentproto.NewLedger(env.Env, v).Note("topic", "guest", time.Second)
	links, _ := env.FS.ReadDir(folder)
	if err := env.FS.Rename(folder+links[0].Name(), folder+links[0].Name()+".new"); err != nil {
		t.Fatal(err)
	}
	agentproto.NewLedger(env.Env, v).Note("topic", "guest", time.Hour)
	if got := agentproto.NewLedger(env.Env, v).Remaining("topic", "guest"); got != time.Hour {
		t.Errorf("the note lasts for %v", got)
	}
}
