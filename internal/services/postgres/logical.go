// This file lets logical replication slots survive a failover (PostgreSQL documentation, "Logical Replication
// Failover"), and warns of those that would not.

package postgres

import (
	"context"
	"os"
	"slices"
	"strconv"
	"strings"

	"github.com/haobox/haobox/internal/config/resource"
	"github.com/haobox/haobox/platform"
	"github.com/haobox/haobox/platform/pgsql"
)

// slotSyncVersion is the first version whose standbys copy logical slots.
const slotSyncVersion = 17

// slotAtRisk is the kind of problem of a logical slot that a failover would lose.
const slotAtRisk = "logical-slot"

// noteLogical sets or removes logicalMark for the next start.
func (cf settings) noteLogical() error {
	version, _ := strconv.Atoi(cf.dir.version())
	if version >= slotSyncVersion && strings.EqualFold(cf.dir.configured("wal_level"), "logical") {
		return cf.call.WriteText(cf.logicalMark(), "", 0o644)
	}
	return os.RemoveAll(cf.call.Env.FS.Path(cf.logicalMark()))
}

// logicalLines returns the lines for configure. Subscribers wait for the same standby as commits do, so none is ahead
// of a node that can take over. Without such a node they wait for nobody.
func (cf settings) logicalLines(set runSettings) string {
	if !cf.call.Exists(cf.logicalMark()) {
		return ""
	}
	slot := ""
	for node := range strings.FieldsSeq(cf.meta("nodes")) {
		if cf.waitingFor(node) == set.standbys {
			slot = slotName(node)
		}
	}
	return "hot_standby_feedback = on\nsync_replication_slots = " + strconv.FormatBool(set.conninfo != "") +
		"\nsynchronized_standby_slots = " + confQuote(slot) + "\n"
}

// slotState is what checker remembers between actions.
type slotState struct {
	// slots is what a standby knows of the primary's logical slots, or nil.
	slots *slotQuery
}

// slotQuery asks for failoverSlots in the background.
type slotQuery struct {
	task task[[]string]
	// run is the last one that was begun, and names the result of the last one that has ended.
	run   *attempt[[]string]
	names []string
}

// wantedSlots returns failoverSlots as they were at an earlier check. So no check waits for the primary.
func (ck checker) wantedSlots(ctx context.Context) []string {
	if ck.slots == nil {
		ck.slots = &slotQuery{}
	}
	s, remote := ck.slots, newPrimaryClient(ck.detached())
	if s.run != nil && s.run.ended() && s.run.wait(ctx) {
		s.names = s.run.state
	}
	s.run = s.task.start(func(names *[]string) {
		ctx, cancel := platform.WithLimit(context.WithoutCancel(ctx), followWait)
		defer cancel()
		*names, _ = remote.failoverSlots(ctx,
			&upstream{node: remote.meta("primary"), host: remote.meta("primary_host")})
	})
	return slices.Clone(s.names)
}

// dropStaleSlots drops the slots that an old primary still has under the names of the new one's. Each of them would
// keep it from copying any slot, and hold its WAL and the primary's dead rows.
func (sb standby) dropStaleSlots(ctx context.Context, to *upstream) {
	slots, _ := sb.call.Env.FS.ReadDir(sb.data + "/pg_replslot") // a rewind and a rebuild leave none
	foreign := func(e os.DirEntry) bool { return !strings.HasPrefix(e.Name(), slotPrefix) }
	if !sb.call.Exists(sb.logicalMark()) || !slices.ContainsFunc(slots, foreign) ||
		sb.server.replicate(ctx, "") != nil {
		return
	}
	const stale = " FROM pg_replication_slots WHERE failover AND NOT synced AND NOT active"
	if found, _ := sb.sql.isTrue(ctx, "EXISTS (SELECT"+stale+")"); !found {
		return
	}
	names, err := sb.remote.failoverSlots(ctx, to)
	if err == nil {
		_, err = sb.sql.query(ctx, "SELECT pg_drop_replication_slot(slot_name)"+stale+" AND slot_name = ANY ("+
			pgsql.Literal("{"+strings.Join(names, ",")+"}")+")")
	}
	sb.call.Warn(err)
}

// slotsSQL sorts the logical slots into kinds. Versions before 17 lack the columns, and a standby can have slots of
// its own from version 16 on.
const slotsSQL = `SELECT slot_name, CASE
		WHEN NOT pg_is_in_recovery() THEN coalesce('failover ' || (j->>'failover'), 'too old')
		WHEN j->>'synced' = 'true' AND j->>'invalidation_reason' IS NULL THEN 'copied'
		WHEN j->>'synced' = 'false' AND j->>'failover' = 'true' THEN 'stale'
		WHEN current_setting('server_version_num')::int < 160000 THEN 'stale' END
	FROM pg_replication_slots s, to_jsonb(s) j WHERE slot_type = 'logical' AND NOT temporary ORDER BY 1`

// inspectSlots warns of the logical slots that a failover would lose, and of those that an old primary has kept.
func (ck checker) inspectSlots(ctx context.Context, standby bool, found *resource.Health) {
	rows, err := ck.sql.query(ctx, slotsSQL)
	if err != nil {
		return
	}
	byKind := map[string][]string{}
	for _, row := range rows {
		byKind[row[1]] = append(byKind[row[1]], row[0])
	}
	warn := func(names []string, text, remedy string) {
		if len(names) > 0 {
			found.Problems = append(found.Problems, resource.Problem{Kind: slotAtRisk, Minor: true,
				Text: text + ": " + strings.Join(names, ", "), Remedy: remedy})
		}
	}
	const lost = "has logical slots that a failover or switchover loses"
	warn(byKind["too old"], lost, "PostgreSQL 17 and later can keep them")
	warn(byKind["failover false"], lost, "make them with failover = true, or set that with ALTER SUBSCRIPTION")
	warn(byKind["stale"], "keeps WAL for logical slots from its time as the primary",
		"drop them there with pg_drop_replication_slot")
	if standby && ck.meta("primary") != "" && ck.call.Exists(ck.logicalMark()) {
		copied := func(name string) bool { return slices.Contains(byKind["copied"], name) }
		warn(slices.DeleteFunc(ck.wantedSlots(ctx), copied),
			"has not copied these logical slots yet, so a failover to it would lose them",
			"wait until their subscribers have read on; the server's log has the reason")
	}
}
