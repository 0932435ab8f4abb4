// This file has the check of the agent postgres. It does what a client does (docs/adr/0102).

package postgres

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"
	"syscall"
	"time"

	"github.com/haobox/haobox/internal/config/resource"
	"github.com/haobox/haobox/internal/services/agents"
	"github.com/haobox/haobox/platform"
	"github.com/haobox/haobox/platform/pgsql"
)

// These limits are our choice.
const (
	// slowLimit is how long a check waits for a server or a disk that makes progress. No other action runs meanwhile.
	slowLimit = 2 * time.Second
	// standstillLimit is how long WAL may wait at one position, for its flush or for its replay.
	standstillLimit = 10 * time.Second
	// inspectLimit is for all inspections together.
	inspectLimit = 2 * time.Second
)

// These are kinds of resource.Problem.
const (
	problemLogin     = "agent-cannot-log-in"
	problemSlowLogin = "logins-wait"
)

// visit is a new connection, and what the server has said in it.
type visit struct {
	err error
	// known says that standby is set, although there may be an error.
	known, standby, paused bool
	// stopping says that the server is shutting down.
	stopping bool
	// flushed is the end of the WAL on its disk, and flushAwaited says that a process waits for a write of WAL.
	flushed      lsn
	flushAwaited bool
}

const visitSQL = `SELECT r, CASE WHEN r THEN pg_is_wal_replay_paused() END,
	CASE WHEN r THEN pg_last_wal_receive_lsn() ELSE pg_current_wal_flush_lsn() END,
	EXISTS (SELECT FROM pg_stat_get_activity(NULL) WHERE wait_event_type IN ('LWLock', 'IO')
		AND wait_event ~* '^wal(write|sync|insert|buf|init)') FROM pg_is_in_recovery() r`

// startVisit connects to the server. The connection outlives the check: one that we gave up would still hold a slot.
func (p instance) startVisit(ctx context.Context, main int) *attempt[visit] {
	p.memory = &memory{}
	return p.watch.visit.start(func(v *visit) {
		ctx, cancel := context.WithTimeout(context.WithoutCancel(ctx), agents.ActionLimit)
		defer cancel()
		defer p.hangUp()
		row, err := p.row(ctx, 4, visitSQL)
		// The first one may have met somebody who ends all sessions.
		for again := err != nil; again && agents.Alive(p.Call, main); {
			row, err = p.row(ctx, 4, visitSQL)
			again = queueIsFull(err) && p.Sleep(ctx, pollInterval) == nil
		}
		*v = visit{err: err, known: err == nil, standby: row[0] == "t", paused: row[1] == "t",
			flushed: parseLSN(row[2]), flushAwaited: row[3] == "t"}
		if errors.Is(err, errNotReady) {
			lock, _ := p.readLock(ctx)
			v.stopping = len(lock) > lockState && strings.TrimSpace(lock[lockState]) == "stopping"
		} else if err != nil { // a promotion removes this file before the first write
			_, err := p.Env.FS.Stat(p.data + "/standby.signal")
			v.known, v.standby = err == nil || errors.Is(err, syscall.ENOENT), err == nil
		}
	})
}

// verdict is what a check has found out about the liveness of a server.
type verdict struct {
	// visit is the last one that has ended. answered says that it did so in this check.
	visit
	answered bool
	// stalled is why commits cannot end, hung why no client can connect, and broken why the disk refuses writes.
	stalled, hung, broken string
}

// examine visits the server and probes its disk, until both have answered, show progress, or hang. main may be 0.
func (p instance) examine(ctx context.Context, main int) (v verdict) {
	defer p.watch.with(func() { v.visit = p.watch.seen })
	for waited := time.Duration(0); ctx.Err() == nil; waited += round {
		var before signs
		if waited > 0 { // the first round is enough for a server that is well
			before = p.beginRound(ctx, main)
		}
		probe, answered := p.playRound(ctx, main)
		v.answered = v.answered || answered
		if probe.ended() && probe.state.broken != nil {
			v.broken = probe.state.broken.Error()
		}
		if probe.ended() && answered || ctx.Err() != nil {
			return v
		}
		if waited == 0 {
			continue
		}
		progress := p.judgeDisk(probe, before)
		if !answered {
			var silent bool
			silent, v.hung = p.judgeLogin(main, before, probe.ended())
			progress = progress && !silent
		}
		v.stalled = p.stalled()
		if v.stalled != "" || v.hung != "" || progress && waited+round >= slowLimit {
			return v
		}
	}
	return v
}

// playRound waits for a probe and a visit, for one round at most. The probe is as new as the visit, so that a disk
// which has only just stopped is not held against the server.
func (p instance) playRound(ctx context.Context, main int) (probe *attempt[probe], answered bool) {
	ctx, cancel := context.WithTimeout(ctx, round)
	defer cancel()
	probe = p.startProbe()
	defer probe.wait(ctx)
	if main == 0 {
		return probe, true
	}
	visit := p.startVisit(ctx, main)
	if !visit.wait(ctx) {
		return probe, false
	}
	p.watch.with(func() { p.watch.seen, p.watch.silent, p.watch.idle, p.watch.waited = visit.state, 0, 0, 0 })
	return probe, true
}

// judgeLogin ends a round in which a visit has not ended.
func (p instance) judgeLogin(main int, before signs, diskAnswers bool) (silent bool, hung string) {
	silent, tooLong := p.judgePostmaster(main, before, diskAnswers)
	if tooLong {
		return true, fmt.Sprintf("its main process %d hangs", main)
	}
	idle := diskAnswers && !p.works()
	p.watch.with(func() {
		p.watch.waited += round
		if idle {
			p.watch.idle += round
		}
		if idle && p.watch.idle >= loginLimit {
			hung = "logins do not end, although it is idle"
		}
	})
	return silent, hung
}

func (p instance) status(ctx context.Context) error {
	state, main := p.state(), p.postmaster()
	if main == 0 {
		return p.statusWithoutServer(ctx, state)
	}
	v := p.examine(ctx, main)
	switch {
	case ctx.Err() != nil:
		return ctx.Err()
	case p.postmaster() == 0:
		return p.statusWithoutServer(ctx, state)
	}
	v.stalled = cmp.Or(v.stalled, v.broken, p.stuckFlush(v))
	failure := p.failure(v, state)
	p.watch.with(func() { p.watch.failed = v.stalled != "" || failure != nil && !platform.Unknown(failure) })
	if failure != nil && v.stalled == "" { // a stall may be its cause, and rgmanager decides about that
		return failure
	}
	// Without a new answer, the server is promoted if we or the last answer say so.
	primary := v.known && !v.standby || state == statePromoted
	p.reportHealth(ctx, v, !primary)
	switch {
	case primary:
		return agents.Quiet(resource.ExitPromoted)
	case v.answered && v.paused && v.stalled == "":
		return p.checkLimits(ctx)
	}
	return nil
}

// failure returns why the check of a server fails, or nil.
func (p instance) failure(v verdict, state string) error {
	code := agents.Generic
	if state == statePromoted || v.known && !v.standby {
		code = resource.ExitFailedPromoted
	}
	var refusal *pgsql.Error
	refused := errors.As(v.err, &refusal)
	why := ""
	switch {
	case v.hung != "":
		why = v.hung
	case !v.answered:
		return nil // it is slow
	case v.stopping:
		why = "somebody has begun to shut it down"
	case errors.Is(v.err, errNotReady) && state != statePromoted:
		return nil // a standby in its recovery
	case errors.Is(v.err, errNotReady), errors.Is(v.err, syscall.ECONNREFUSED):
		why = v.err.Error()
	case refused && (strings.HasPrefix(refusal.Code, "58") || strings.HasPrefix(refusal.Code, "XX")):
		why = refusal.Message // "system error" and "internal error" meet every client
	case !refused && platform.Unknown(v.err) && !errors.Is(v.err, pgsql.ErrPassword):
		return v.err
	case !v.known:
		return platform.NoAnswer(v.err)
	case v.standby && state == statePromoted:
		why = "it has not finished its promotion"
	default:
		return nil
	}
	return agents.Fail(code, "the server in %s serves no clients: %s", p.data, why)
}

// stuckFlush returns why the commits of a primary do not end although its disk answers, or "".
func (p instance) stuckFlush(v verdict) (why string) {
	awaited := v.answered && v.flushAwaited && !v.standby && p.watch.probe.running() == nil
	if p.standsStill(&p.watch.flush, v.flushed, awaited) {
		return "the server in " + p.data + " has stopped writing its WAL"
	}
	return ""
}

// standsStill reports whether all checks for standstillLimit have found work waiting at the same position.
func (p instance) standsStill(last *progress, at lsn, waiting bool) (long bool) {
	now := p.Env.Clock.Now()
	p.watch.with(func() {
		switch {
		case !waiting:
			*last = progress{}
		case last.since.IsZero() || last.flushed != at:
			*last = progress{at, now}
		default:
			long = now.Sub(last.since) >= standstillLimit
		}
	})
	return long
}

// reportHealth sets Report.Health. If the server is too slow to be inspected, what was found last still stands.
func (p instance) reportHealth(ctx context.Context, v verdict, standby bool) {
	var refusal *pgsql.Error
	full := errors.As(v.err, &refusal) && refusal.Code == "53300" // too_many_connections
	lockedOut := v.answered && v.err != nil && !errors.Is(v.err, errNotReady) && !(full && p.session != nil)
	if v.answered && v.stalled == "" && (v.err == nil || p.session != nil) {
		p.inspectInTime(ctx, standby)
	}
	var found resource.Health
	var waited time.Duration
	p.watch.with(func() { found, waited = p.watch.health, p.watch.waited })
	found.Stalled, found.Problems = v.stalled, slices.Clone(found.Problems)
	if !standby {
		found.Unfit, found.NotReplaying = "", false
	}
	switch {
	case standby && v.stalled != "":
		found.Unfit = v.stalled
	case standby && lockedOut:
		found.Unfit = "the agent cannot log in: " + v.err.Error()
	case lockedOut:
		found.Problems = append(found.Problems, resource.Problem{Kind: problemLogin,
			Text:   "does not let the agent in: " + v.err.Error(),
			Remedy: "correct that; until then it cannot change its synchronous standby"})
	case waited >= standstillLimit && v.stalled == "":
		found.Problems = append(found.Problems, resource.Problem{Kind: problemSlowLogin,
			Text: "keeps new connections waiting", Remedy: "look at the load of the node, and at pg_locks"})
	}
	p.Report.Health = &found
}

// inspected is the result of the inspections.
type inspected struct {
	// health is nil if they did not end in time.
	health *resource.Health
}

// inspectInTime runs the inspections, but does not wait for one that hangs in a file. That one keeps the session.
func (p instance) inspectInTime(ctx context.Context, standby bool) {
	if p.watch.inspection.running() != nil {
		return
	}
	own, call, lent := p, *p.Call, *p.memory
	own.Call, own.memory, *p.memory = &call, &lent, memory{}
	a := p.watch.inspection.start(func(x *inspected) {
		ctx, cancel := context.WithTimeout(ctx, inspectLimit)
		defer cancel()
		own.inspect(ctx, standby)
		if ctx.Err() == nil {
			x.health = own.Report.Health
		}
	})
	limited, cancel := context.WithTimeout(ctx, inspectLimit+round)
	defer cancel()
	if !a.wait(limited) {
		go func() { <-a.done; own.hangUp() }()
		return
	}
	*p.memory = lent
	if a.state.health != nil {
		p.watch.with(func() { p.watch.health = *a.state.health })
	}
}

func (p instance) statusWithoutServer(ctx context.Context, state string) error {
	left := slices.DeleteFunc(p.processes().All(), p.dying)
	const stray = "process %d works in %s, but not in a server that the cluster runs"
	switch {
	case len(left) > 0 && (state == statePromoted || !p.Exists(p.data+"/standby.signal")):
		return agents.Fail(resource.ExitFailedPromoted, stray, left[0], p.data)
	case len(left) > 0:
		return agents.Fail(agents.Generic, stray, left[0], p.data)
	case state == stateResting:
		p.reportRestingHealth(ctx)
		return nil
	case p.Exists(p.run + "/state"):
		return agents.Fail(agents.NotRunning, "the server in %s has ended: %s", p.data, p.lastWords())
	}
	return agents.Quiet(agents.NotRunning)
}

// reportRestingHealth sets Report.Health of a copy whose server is stopped on purpose. Clients wait for the first
// check after a demotion, so that one does not write to the disk.
func (p instance) reportRestingHealth(ctx context.Context) {
	why, first := p.stalled(), false
	p.watch.with(func() { first, p.watch.halted = p.watch.halted, false })
	if why == "" && !first {
		v := p.examine(ctx, 0)
		why = cmp.Or(v.stalled, v.broken)
	}
	p.Report.Health = &resource.Health{Stalled: why, Unfit: why}
}
