//go:build linux && system

package postgres

import (
	"slices"
	"strings"
	"syscall"
	"testing"

	"github.com/haobox/haobox/applets/rgmanager/agents"
	"github.com/haobox/haobox/conf/resource"
)

func TestReal_PostgresLogicalSlots(t *testing.T) {
	if !inside(t) {
		return
	}
	a, b := newPair(t)
	for _, n := range []*testNode{b, a} {
		if n.sql("SELECT current_setting('effective_wal_level', true)") == "" { // Otherwise the first slot is enough.
			n.set("settings", "wal_level=logical")
		}
		n.restartInstance()
	}
	a.want(agents.OK, "promote", resource.Instance{})
	b.follows(a)
	a.want(agents.OK, "sync", resource.Instance{SyncStandby: b.name})
	a.sql("SELECT pg_create_logical_replication_slot('plain', 'pgoutput')")
	a.complains(resource.ProblemSlot, "loses: plain")
	if a.sql("SELECT current_setting('server_version_num')::int < 170000") == "t" {
		a.complains(resource.ProblemSlot, "17 and later")
		a.switchTo(b)
		a.follows(b)
		a.complains(resource.ProblemSlot, "from its time as the primary: plain")
		return
	}
	const read = "SELECT string_agg(right(data, 1), ' ') FILTER (WHERE data LIKE 'table%') " +
		"FROM pg_logical_slot_get_changes('kept', NULL, NULL)"
	reads := func(n *testNode, want string) {
		t.Helper()
		if got := n.sql(read); !strings.HasSuffix(got, want) { // a slot may repeat what it has sent
			t.Fatalf("the slot on %s gives %q, want %q", n.name, got, want)
		}
	}
	lacks := func(standby, primary *testNode) bool {
		return !slices.Equal(standby.checked().Slots, primary.checked().Slots)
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
		b.checked()
		return b.sql("SELECT count(datid) FROM pg_stat_activity WHERE backend_type = 'slotsync worker'") == "1"
	})
	b.signal("slotsync worker", syscall.SIGSTOP)
	a.sql("SELECT pg_create_logical_replication_slot('kept', 'test_decoding', failover => true)")
	a.sql("SELECT pg_drop_replication_slot('plain')")
	a.complains(resource.ProblemSlot, "")
	until(t, "a warning of the slot that is not copied", func() bool { return lacks(b, a) })
	b.signal("slotsync worker", syscall.SIGCONT)
	copies(b, a)
	if got := differences(a, b); got != "" {
		t.Errorf("the instances differ in %s", got)
	}
	a.shows("synchronized_standby_slots", slotName(b.name))
	checkSlotSettings(a, b)
	a.sql("INSERT INTO t VALUES (1)")
	a.switchTo(b)
	reads(b, "1") // without a standby, it waits for nobody

	// The old primary has a slot of that name. Then the new one hangs, and the worker that asks it with it.
	a.follows(b)
	b.want(agents.OK, "sync", resource.Instance{SyncStandby: a.name})
	copies(a, b)
	b.sql("INSERT INTO t VALUES (2)")
	sh(t, "kill", "-STOP", b.sql("SELECT pid FROM pg_stat_activity WHERE usename = 'haobox' AND datid > 0"))
	until(t, "the worker waits", func() bool {
		return a.sql("SELECT wait_event FROM pg_stat_activity WHERE backend_type = 'slotsync worker'") ==
			"LibpqwalreceiverReceive"
	})
	a.want(agents.OK, "promote", resource.Instance{})
	b.crash()
	reads(a, "2")
}

// checkSlotSettings tries the settings with which the slot "kept" is copied, but would not work after a failover.
func checkSlotSettings(primary, standby *testNode) {
	primary.alterSystem("SET synchronized_standby_slots = ''")
	primary.mends(primary.awaitProblem(resource.ProblemSlot, "ahead of the standby: kept"))
	for setting, text := range map[string]string{"dynamic_library_path": "lacks", "output_plugin_libraries": "allow"} {
		if standby.sql("SELECT current_setting('"+setting+"', true)") != "" {
			standby.alterSystem("SET " + setting + " = '/nowhere'")
			standby.awaitProblem(resource.ProblemSlot, text+" their plugins: kept (test_decoding)")
			standby.alterSystem("RESET " + setting)
			standby.awaitProblem(resource.ProblemSlot, "")
		}
	}
}
