// This file handles the limits that a standby shares with its primary, such as max_connections. A standby pauses its
// replay or exits when it meets WAL from a primary with a higher value than its own. The agent therefore starts a
// standby with the higher values from its control file, which are called raised limits.

package postgres

import (
	"cmp"
	"context"
	"fmt"
	"strconv"
	"strings"

	"github.com/haobox/haobox/conf/resource"
	"github.com/haobox/haobox/platform"
)

// limits must be at least the primary's on a standby that takes connections (PostgreSQL documentation, "Hot Standby").
// The control file has the values of the WAL that was replayed last.
var limits = []struct {
	name   string // of the setting
	label  string // in the output of pg_controldata
	preset string // PostgreSQL's default
}{
	{"max_connections", "max_connections", "100"},
	{"max_worker_processes", "max_worker_processes", "8"},
	{"max_wal_senders", "max_wal_senders", "10"},
	{"max_prepared_transactions", "max_prepared_xacts", "0"},
	{"max_locks_per_transaction", "max_locks_per_xact", "64"},
}

// moreLocksVersion is the major version of PostgreSQL that has doubled the default of max_locks_per_transaction.
const moreLocksVersion = 19

// limitsTooLow returns "NAME=VALUE" for the limits of the control file that are higher than the server's own. have
// returns the server's value of a setting, or "" for the default. It is called for every limit, even after an error.
//
// A value that is missing or cannot be parsed counts as 0, so an unreadable control file yields no limits.
func (cf settings) limitsTooLow(ctx context.Context, have func(name string) string) (all []string, err error) {
	control, err := cf.dir.control(ctx)
	for _, limit := range limits {
		need, _ := strconv.ParseInt(control[limit.label+" setting"], 10, 32)
		if limit.name == "max_locks_per_transaction" && cf.dir.isAtLeast(moreLocksVersion) {
			limit.preset = "128"
		}
		// Base 0 also reads octal and hexadecimal numbers, which PostgreSQL accepts in its settings.
		has, _ := strconv.ParseInt(cmp.Or(have(limit.name), limit.preset), 0, 32)
		if has < need {
			all = append(all, fmt.Sprint(limit.name, "=", need))
		}
	}
	return all, err
}

// launchOptions returns the command line options with which the server can replay its WAL, and records the limits in
// limitsFile. They are options and not settings, because options override ALTER SYSTEM.
//
// A standby gets the limits of its control file where its own are lower. A server that is started to be promoted keeps
// its own limits and gets hot_standby=off instead, because PostgreSQL compares the limits only in hot standby.
func (cf settings) launchOptions(ctx context.Context) string {
	var own []string
	// If the control file cannot be read, the server will fail to start, and say why.
	raised, _ := cf.limitsTooLow(ctx, func(name string) string {
		value := cf.dir.configured(name)
		own = append(own, name+"="+value)
		return value
	})
	cf.call.Warn(cf.call.WriteText(cf.limitsFile(), strings.Join(append(own, raised...), "\n"), 0o644))
	switch {
	case raised == nil:
		return ""
	case cf.call.Action == resource.ActionPromote:
		return " --hot_standby=off"
	}
	return " --" + strings.Join(raised, " --")
}

// limitsFile has lines NAME=VALUE with the limits up to which the last server could replay. The last of a name counts.
func (cf settings) limitsFile() string { return cf.run + "/limits" }

// lackedLimits reports whether the standby has met WAL with higher limits than it was started with. It writes those
// into its control file before it pauses or ends.
func (cf settings) lackedLimits(ctx context.Context) bool {
	// Without a readable control file, nothing shows that limits were lacking.
	low, _ := cf.limitsTooLow(ctx, func(name string) string {
		value := cf.dir.configured(name) // It counts if the start has left no record.
		for line := range strings.FieldsSeq(cf.call.ReadText(cf.limitsFile())) {
			if started, found := strings.CutPrefix(line, name+"="); found {
				value = started
			}
		}
		return value
	})
	return low != nil && cf.call.Exists(cf.data+"/standby.signal")
}

// hasRaisedLimits reports whether a standby is running with raised limits, and has received no WAL since its start.
// Its promotion is then not a failover, so there is time to restart it with its own limits.
func (cf settings) hasRaisedLimits(ctx context.Context) bool {
	// postmaster.opts has the server's command line, in which launchOptions has put the raised limits.
	if cf.procs.postmaster() == 0 || !strings.Contains(cf.dir.readData("postmaster.opts"), `"--max_`) {
		return false
	}
	ctx, cancel := platform.WithLimit(ctx, syncLimit)
	defer cancel()
	// Without an answer, the result is false, and the server is promoted as it is.
	receivedNothing, _ := cf.sql.isTrue(ctx, "pg_is_in_recovery() AND pg_last_wal_receive_lsn() IS NULL")
	return receivedNothing
}

// checkLimits fails if a standby has paused its replay because one of its limits is lower than the primary's. Its
// restart cures that.
func (cf settings) checkLimits(ctx context.Context) error {
	var unanswered error
	low, err := cf.limitsTooLow(ctx, func(name string) string {
		row, err := cf.sql.row(ctx, 1, "SHOW "+name)
		unanswered = cmp.Or(unanswered, err)
		return row[0] // row has one column even after an error.
	})
	if err = cmp.Or(err, unanswered); err != nil {
		return platform.NoAnswer(err)
	}
	if low != nil {
		return fmt.Errorf("the standby in %s cannot replay until it is restarted: the primary has %s", cf.data,
			strings.Join(low, ", "))
	}
	return nil
}
