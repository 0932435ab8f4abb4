//go:build linux && system

package postgres

import (
	"fmt"
	"strings"
	"syscall"
	"testing"

	"github.com/haobox/haobox/internal/config/resource"
	"github.com/haobox/haobox/internal/services/agents"
)

func TestReal_PostgresLogicalSlots(t *testing.T) {
	if !inside(t) {
		return
	}
	a, b := newPair(t)
	for _, n := range []*testNode{b, a} {
		n.set("settings", "wal_level=logical")
		n.restartCopy()
	}
	a.want(agents.OK, "promote", resource.Copy{})
	b.follows(a)
	a.want(agents.OK, "sync", resource.Copy{SyncStandby: b.name})
	a.sql("SELECT pg_create_logical_replication_slot('plain', 'pgoutput')")
	a.complains(slotAtRisk, "loses: plain")
	if a.sql("SELECT current_setting('server_version_num')::int < 170000") == "t" {
		a.complains(slotAtRisk, "17 and later")
		a.switchTo(b)
		a.follows(b)
		a.complains(slotAtRisk, "from its time as the primary: plain")
		return
	}
	a.sql("SELECT pg_drop_replication_slot('plain')")
	const read = "SELECT string_agg(right(data, 1), ' ') FILTER (WHERE data LIKE 'table%') " +
		"FROM pg_logical_slot_get_changes('kept', NULL, NULL)"
	reads := func(n *testNode, want string) {
		t.Helper()
		if got := n.sql(read); !strings.HasSuffix(got, want) { // a slot may repeat what it has sent
			t.Fatalf("the slot on %s gives %q, want %q", n.name, got, want)
		}
	}
	lacks := func(standby, primary *testNode) bool {
		standby.want(agents.OK, "status", primary.asPrimary())
		return strings.Contains(fmt.Sprint(standby.report.Health.Problems), "kept")
	}
	copies := func(standby, primary *testNode) {
		t.Helper()
		until(t, standby.name+" has the slot", func() bool {
			primary.sql("SELECT pg_log_standby_snapshot()")
			primary.sql(read)
			return standby.sql("SELECT synced AND NOT temporary FROM pg_replication_slots") == "t" &&
				!lacks(standby, primary)
		})
	}
	until(t, "it copies slots", func() bool {
		return b.sql("SELECT count(datid) FROM pg_stat_activity WHERE backend_type = 'slotsync worker'") == "1"
	})
	b.signal("slotsync worker", syscall.SIGSTOP)
	a.sql("SELECT pg_create_logical_replication_slot('kept', 'test_decoding', failover => true)")
	a.complains(slotAtRisk, "")
	until(t, "a warning of the slot that is not copied", func() bool { return lacks(b, a) })
	b.signal("slotsync worker", syscall.SIGCONT)
	copies(b, a)
	if got := differences(a, b); got != "" {
		t.Errorf("the copies differ in %s", got)
	}
	a.shows("synchronized_standby_slots", slotName(b.name))
	a.sql("INSERT INTO t VALUES (1)")
	a.switchTo(b)
	reads(b, "1") // without a standby, it waits for nobody

	// The old primary has a slot of that name. Then the new one hangs, and the worker that asks it with it.
	a.follows(b)
	b.want(agents.OK, "sync", resource.Copy{SyncStandby: a.name})
	copies(a, b)
	b.sql("INSERT INTO t VALUES (2)")
	sh(t, "kill", "-STOP", b.sql("SELECT pid FROM pg_stat_activity WHERE usename = 'haobox' AND datid > 0"))
	until(t, "the worker waits", func() bool {
		return a.sql("SELECT wait_event FROM pg_stat_activity WHERE backend_type = 'slotsync worker'") ==
			"LibpqwalreceiverReceive"
	})
	a.want(agents.OK, "promote", resource.Copy{})
	b.crash()
	reads(a, "2")
}
