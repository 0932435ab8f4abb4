// This file keeps the limits that a standby shares with its primary from stopping it (docs/adr/0108).

package postgres

import (
	"cmp"
	"context"
	"fmt"
	"strconv"
	"strings"

	"github.com/haobox/haobox/internal/config/resource"
	"github.com/haobox/haobox/platform"
)

// limits must be at least the primary's on a standby that takes connections (PostgreSQL documentation, "Hot Standby").
// The control file has the values of the WAL that was replayed last.
var limits = []struct{ name, label, preset string }{
	{"max_connections", "max_connections", "100"},
	{"max_worker_processes", "max_worker_processes", "8"},
	{"max_wal_senders", "max_wal_senders", "10"},
	{"max_prepared_transactions", "max_prepared_xacts", "0"},
	{"max_locks_per_transaction", "max_locks_per_xact", "64"},
}

// lacking returns "NAME=VALUE" for the limits of the control file that are higher than what have returns.
func (p instance) lacking(ctx context.Context, have func(name string) string) (all []string, err error) {
	control, err := p.control(ctx)
	for _, limit := range limits {
		need, _ := strconv.ParseInt(control[limit.label+" setting"], 10, 32)
		if has, _ := strconv.ParseInt(cmp.Or(have(limit.name), limit.preset), 0, 32); has < need {
			all = append(all, fmt.Sprint(limit.name, "=", need))
		}
	}
	return all, err
}

// launchOptions returns the options with which the server can replay its WAL. A standby gets the limits of its control
// file, where its own are lower. A server that is started to be promoted keeps its own: it takes no connections until
// then, and so is not checked. They are options because those override ALTER SYSTEM.
func (p instance) launchOptions(ctx context.Context) string {
	raised, _ := p.lacking(ctx, p.configured) // the server says what is wrong with the control file
	switch {
	case raised == nil:
		return ""
	case p.Action == resource.ActionPromote:
		return " --hot_standby=off"
	}
	return " --" + strings.Join(raised, " --")
}

// launch starts the server as a standby. No process of the resource may be running.
func (p instance) launch(ctx context.Context, set runSettings) error {
	p.takeShared(ctx)
	p.Warn(p.noteLogical())
	for options := p.launchOptions(ctx); ; {
		err := p.launchWith(ctx, set, options)
		if err == nil || ctx.Err() != nil || p.postmaster() != 0 {
			return err
		}
		// It may have replayed a record with higher limits.
		tried := options
		options = p.launchOptions(ctx)
		if options == tried {
			return err
		}
		if err := p.halt(ctx); err != nil {
			return err
		}
	}
}

// promoteWithLimits is promote for a server whose limits are not those of its WAL.
func (p instance) promoteWithLimits(ctx context.Context) error {
	if p.holdsLimits(ctx) {
		p.Noticef("Restarting the server in %s with its lower limits", p.data)
		if err := p.rest(ctx); err != nil {
			return err
		}
	}
	err := p.promote(ctx)
	if err == nil || ctx.Err() != nil {
		return err
	}
	// The second words are those of version 13.
	if why := p.lastWords("FATAL:"); !strings.Contains(why, "insufficient parameter") &&
		!strings.Contains(why, "is a lower setting") {
		return err
	}
	p.Noticef("Restarting the server in %s, because the last primary had higher limits", p.data)
	if err := p.rest(ctx); err != nil {
		return err
	}
	return p.promote(ctx)
}

// holdsLimits reports whether a standby runs with higher limits than its own, and has followed nobody since its start.
// So its promotion is no failover, and there is time for a restart.
func (p instance) holdsLimits(ctx context.Context) bool {
	if p.postmaster() == 0 || !strings.Contains(p.readData("postmaster.opts"), `"--max_`) {
		return false
	}
	ctx, cancel := context.WithTimeout(ctx, syncLimit)
	defer cancel()
	alone, _ := p.is(ctx, "pg_is_in_recovery() AND pg_last_wal_receive_lsn() IS NULL")
	return alone
}

// checkLimits fails if a standby has paused its replay because one of its limits is lower than the primary's. Its
// restart cures that.
func (p instance) checkLimits(ctx context.Context) error {
	var unanswered error
	low, err := p.lacking(ctx, func(name string) string {
		row, err := p.row(ctx, 1, "SHOW "+name)
		unanswered = cmp.Or(unanswered, err)
		return row[0]
	})
	if err = cmp.Or(err, unanswered); err != nil {
		return platform.NoAnswer(err)
	}
	if low != nil {
		return fmt.Errorf("the standby in %s cannot replay until it is restarted: the primary has %s", p.data,
			strings.Join(low, ", "))
	}
	return nil
}
