// This file checks the promise that a failover loses no commit. A subscription, a role or a database can have a
// synchronous_commit of its own, with which its commits do not wait for the standby. That is called an exemption.
//
// The status check reports each exemption as a problem. It keeps doing so after the setting is removed, until the
// sessions that began with it have ended and the standby has their commits.

package postgres

import (
	"context"
	"fmt"
	"slices"
	"strings"

	"github.com/haobox/haobox/conf/resource"
	"github.com/haobox/haobox/platform/pgsql"
)

// These are kinds of resource.Problem.
const (
	problemSubscription = "asynchronous-subscription"
	problemFsync        = "fsync-off"
)

// These limits are our choice.
const (
	// promiseChecks is for how many checks an answer counts, so that a single slow one does not change the status.
	promiseChecks = 2
	// maxNamed is how many subscriptions, roles or databases one problem names.
	maxNamed = 3
)

// exemption is a subscription, a role or a database whose commits do not wait for the standby's disk.
type exemption struct {
	// These are quoted for SQL. A role and a database of "" stand for all.
	subscription, role, database string
	// level is its synchronous_commit.
	level string
	// disabled says that it is a subscription which applies nothing now.
	disabled bool
}

func (e exemption) String() string {
	switch {
	case e.subscription != "":
		return "subscription " + e.subscription + " in database " + e.database
	case e.role != "" && e.database != "":
		return "role " + e.role + " in database " + e.database
	case e.role != "":
		return "role " + e.role
	case e.database != "":
		return "database " + e.database
	}
	return "all roles"
}

// remedy returns the statement that ends the exemption.
func (e exemption) remedy() string {
	target := "ROLE ALL"
	switch {
	case e.subscription != "":
		return `"ALTER SUBSCRIPTION ` + e.subscription + ` SET (synchronous_commit = on)" in database ` + e.database
	case e.role != "" && e.database != "":
		target = "ROLE " + e.role + " IN DATABASE " + e.database
	case e.role != "":
		target = "ROLE " + e.role
	case e.database != "":
		target = "DATABASE " + e.database
	}
	return `"ALTER ` + target + ` RESET synchronous_commit"`
}

// trackedExemption is an exemption whose effect may last. A session keeps the level with which it has begun, and its
// commits may still be on their way to the standby.
type trackedExemption struct {
	exemption
	// from and to are the server's times between which it has existed. from is "" if that is not known, and to is ""
	// while it exists.
	from, to string
	// end is where the WAL ended when the last of its sessions was gone, or 0.
	end lsn
}

// promiseState is what the last complete inspection of the promise has found.
type promiseState struct {
	// at is the server's time of that inspection, and checksLeft is for how many more checks it counts.
	at         string
	checksLeft int
	exemptions []trackedExemption
	// faults are those of the server's settings and of its receivers.
	faults []resource.Problem
}

// track returns the exemptions after an inspection has found those in present.
func (p promiseState) track(present []exemption, now string) (all []trackedExemption) {
	for _, old := range p.exemptions {
		if slices.Contains(present, old.exemption) {
			old.to, old.end = "", 0
		} else if old.to == "" {
			old.to = now
		}
		if old.to == "" || !old.disabled { // A disabled subscription commits nothing, so it leaves no effect.
			all = append(all, old)
		}
	}
	for _, e := range present {
		if !slices.ContainsFunc(all, func(old trackedExemption) bool { return old.exemption == e }) {
			// It was not there at the previous inspection, so no earlier session can have its level.
			all = append(all, trackedExemption{exemption: e, from: p.at})
		}
	}
	return all
}

// problems returns what a check reports. A standby has the exemptions of its primary, so it does not repeat them.
func (p promiseState) problems(standby bool) []resource.Problem {
	all := slices.Clone(p.faults)
	if standby {
		return all
	}
	var active, disabled, logins, ended []exemption
	for _, e := range p.exemptions {
		switch {
		case e.to != "":
			ended = append(ended, e.exemption)
		case e.disabled:
			disabled = append(disabled, e.exemption)
		case e.subscription != "":
			active = append(active, e.exemption)
		default:
			logins = append(logins, e.exemption)
		}
	}
	if active != nil {
		all = append(all, exempted(problemSubscription, active,
			"confirms rows to a publisher before the standby has them"))
	}
	if disabled != nil {
		x := exempted(problemSubscription, disabled, "has a disabled subscription that would not wait for the standby")
		x.Minor, x.AtRisk = true, ""
		all = append(all, x)
	}
	if logins != nil {
		all = append(all, exempted(resource.ProblemAsynchronous, logins,
			"commits without waiting for the standby's disk"))
	}
	if ended != nil {
		x := exempted(resource.ProblemAsynchronous, ended,
			"still has sessions or unsent commits from an earlier setting")
		x.Remedy = "reconnect those sessions, and let the standby catch up"
		all = append(all, x)
	}
	if p.checksLeft == 0 {
		all = append(all, resource.Problem{Kind: resource.ProblemUnchecked, Minor: true,
			Text:   "did not report whether all commits wait for the standby",
			Remedy: "if this persists, check the load of the node, and pg_locks for locks on system catalogs"})
	}
	return all
}

// exempted returns the problem for some exemptions. That of a role or a database is somebody's choice, and so only a
// warning. That of a subscription is PostgreSQL's default.
func exempted(kind string, all []exemption, text string) resource.Problem {
	list := func(word func(exemption) string) string {
		var words []string
		for _, e := range all[:min(len(all), maxNamed)] {
			words = append(words, word(e))
		}
		if len(all) > maxNamed {
			words = append(words, fmt.Sprintf("and %d more", len(all)-maxNamed))
		}
		return strings.Join(words, ", ")
	}
	withLevel := func(e exemption) string { return fmt.Sprintf("%v (synchronous_commit = %s)", e, e.level) }
	return resource.Problem{Kind: kind, Minor: kind != problemSubscription, Text: text + ": " + list(withLevel),
		Remedy: "run " + list(exemption.remedy), AtRisk: "commits of " + list(exemption.String)}
}

// timesSQL returns one row: the server's time in seconds since 1970, and when it has last loaded its settings.
const timesSQL = "SELECT extract(epoch FROM now()), pg_conf_load_time()"

// exemptionsSQL returns each synchronous_commit of the catalogs. All databases share these catalogs. The settings of a
// role apply only when it logs in itself. The columns are the fields of an exemption, in their order.
const exemptionsSQL = `SELECT quote_ident(subname), NULL, quote_ident(datname), subsynccommit, NOT subenabled
		FROM pg_subscription JOIN pg_database d ON d.oid = subdbid
	UNION ALL SELECT NULL, quote_ident(rolname), quote_ident(datname), split_part(c, '=', 2), false
		FROM pg_db_role_setting LEFT JOIN pg_authid r ON r.oid = setrole
		LEFT JOIN pg_database d ON d.oid = setdatabase, unnest(setconfig) c
		WHERE lower(split_part(c, '=', 1)) = 'synchronous_commit' AND rolcanlogin IS NOT false
	ORDER BY 1, 2, 3`

// inspectPromise is the inspection that renews promiseState. Without a complete answer, the last one expires.
func (rl replication) inspectPromise(ctx context.Context, standby bool, _ *resource.Health) {
	rows, err := rl.sql.routine(ctx, timesSQL, exemptionsSQL)
	if err != nil {
		return
	}
	now, loadedAt := rows[0][0], rows[0][1] // The first row is that of timesSQL.
	next := promiseState{at: now, checksLeft: promiseChecks}
	next.faults, err = rl.serverFaults(ctx, standby, loadedAt)
	if err != nil {
		return
	}
	var present []exemption
	for _, row := range rows[1:] {
		if !waitsForFlush(row[3]) {
			present = append(present, exemption{
				subscription: row[0], role: row[1], database: row[2], level: row[3], disabled: row[4] == "t",
			})
		}
	}
	var tracked []trackedExemption
	watch := rl.sql.watch // It keeps the promiseState between checks. Its method with holds the lock.
	watch.with(func() { tracked = watch.promise.track(present, next.at) })
	for _, e := range tracked {
		lasts := e.to == ""
		if !lasts {
			lasts, e.end = rl.remainingEffect(ctx, e)
		}
		if lasts {
			next.exemptions = append(next.exemptions, e)
		}
	}
	watch.with(func() { watch.promise = next })
}

// serverFaults returns what endangers commits apart from exemptions: the server's settings, and receivers of its WAL
// that could be mistaken for the standby. A standby is asked only for its settings, which it has loaded at loadedAt.
func (rl replication) serverFaults(ctx context.Context, standby bool, loadedAt string) ([]resource.Problem, error) {
	var s survey
	var err error
	if standby {
		s.commitSettings, err = rl.settingsAt(ctx, loadedAt)
	} else {
		s, err = rl.survey(ctx)
	}
	if err != nil {
		return nil, err
	}
	all := s.faults()
	for node := range strings.FieldsSeq(rl.meta("nodes")) {
		all = append(all, s.namesakes(node)...)
	}
	if !s.fsync {
		all = append(all, resource.Problem{Kind: problemFsync, Remedy: turnOn("fsync"),
			Text:   "has fsync = off, so it confirms commits that are not on its disk",
			AtRisk: "commits that " + rl.meta("on_node") + " has not flushed"})
	}
	return all, nil
}

// effectSQL asks whether a session has begun while an exemption existed, where the WAL ends, and how much of it the
// synchronous standby has. The first argument is false for a subscription, which takes a new level at once. The others
// are the role, the database and the two times. The 0 before the first time keeps the SQL valid if that is "".
const effectSQL = `SELECT %t AND EXISTS (SELECT FROM pg_stat_activity
		WHERE backend_type = 'client backend' AND application_name <> current_setting('application_name')
		AND %s IN ('', quote_ident(usename)) AND %s IN ('', quote_ident(datname))
		AND extract(epoch FROM backend_start) BETWEEN 0%s AND %s),
	CASE WHEN NOT pg_is_in_recovery() THEN pg_current_wal_lsn() END,
	(SELECT min(flush_lsn) FROM pg_stat_get_wal_senders() WHERE sync_priority > 0)`

// remainingEffect reports whether a failover may still lose commits of an exemption that has ended. If the server does
// not answer, it assumes so. end is the new value for e.end.
func (rl replication) remainingEffect(ctx context.Context, e trackedExemption) (lasts bool, end lsn) {
	row, err := rl.sql.row(ctx, 3, fmt.Sprintf(effectSQL, e.subscription == "", pgsql.Literal(e.role),
		pgsql.Literal(e.database), e.from, e.to))
	hasSessions, written, flushed := row[0] == "t", row[1], row[2] // row has three columns even after an error.
	if err != nil || hasSessions {
		return true, e.end
	}
	end = e.end
	if end == 0 {
		end = parseLSN(written)
	}
	// flushed is "" without a synchronous standby. A new one catches up before it counts.
	return flushed != "" && parseLSN(flushed) < end, end
}

// reportPromise adds the findings to the result of a check, and uses up one of checksLeft. The findings come first,
// because rgmanager cuts a long list.
func (rl replication) reportPromise(standby bool, found *resource.Health) {
	watch := rl.sql.watch
	watch.with(func() {
		found.Problems = append(watch.promise.problems(standby), found.Problems...)
		watch.promise.checksLeft = max(watch.promise.checksLeft-1, 0)
	})
	if standby {
		found.Source = rl.call.ReadText(rl.sourceFile()) // This is the standby's address, as its primary sees it.
	}
}
