// This file finds out who confirms the commits of a primary. The primary has one WAL sender process for each receiver,
// which may be a standby of the cluster or any other client. PostgreSQL chooses the synchronous standby only by its
// application_name. So a namesake, a foreign receiver with that name, could confirm commits that the real standby
// lacks. The standby is then bypassed, and must not be promoted.

package postgres

import (
	"cmp"
	"context"
	"fmt"
	"net/netip"
	"slices"
	"strings"

	"github.com/haobox/haobox/conf/resource"
)

// receiver is the client of a WAL sender.
type receiver struct {
	// name is its application_name. slot is "" if it uses none, and address is "" on a local socket.
	name, slot, address string
}

// sender is a WAL sender of the primary.
type sender struct {
	receiver
	// confirms says that synchronous_standby_names matches it. Even if PostgreSQL calls it "potential", it releases
	// commits from the moment in which another one disconnects.
	confirms, streaming bool
	flushed, replayed   lsn
}

// commitSettings are the settings of a server that decide what a commit waits for.
type commitSettings struct {
	// loadedAt is when the server has read them.
	loadedAt string
	// standbys is synchronous_standby_names, and altered says that it comes from ALTER SYSTEM.
	standbys string
	altered  bool
	// level is the synchronous_commit of a session whose role and database have none of their own.
	level string
	fsync bool
}

// survey is one look at the replication of a primary. Its methods are pure.
type survey struct {
	commitSettings
	// end is how far the primary has flushed its WAL.
	end     lsn
	senders []sender
	// nodes has the addresses from which each node may connect. A node's list is nil as long as they are not known.
	nodes map[string][]string
}

// waitsForFlush reports whether a value of synchronous_commit makes a commit wait for the standby's disk.
func waitsForFlush(level string) bool { return isOn(level) || strings.EqualFold(level, "remote_apply") }

// isStandby reports whether a sender feeds the server that the cluster runs on a node. Anybody can choose a name, and
// a copy of that machine can take the slot while the node is away. pg_receivewal flushes, but replays nothing.
func (s survey) isStandby(w sender, node string) bool {
	usesItsSlot := w.name == slotName(node) && w.slot == w.name
	onlyFlushes := w.flushed != 0 && w.replayed == 0
	fromItsAddress := s.nodes[node] == nil || slices.Contains(s.nodes[node], w.address)
	return usesItsSlot && !onlyFlushes && fromItsAddress
}

// standby returns the sender of a node, if it streams.
func (s survey) standby(node string) (sender, bool) {
	for _, w := range s.senders {
		receives := w.streaming && w.flushed != 0
		if receives && s.isStandby(w, node) {
			return w, true
		}
	}
	return sender{}, false
}

// bypasses reports whether a commit can be acknowledged without a node.
func (s survey) bypasses(node string) bool {
	other := func(w sender) bool { return w.confirms && !s.isStandby(w, node) }
	return s.standbys == "" || s.faults() != nil || slices.ContainsFunc(s.senders, other)
}

// obstacles returns why commits cannot be made to wait for a node alone.
func (s survey) obstacles(node string) []resource.Problem {
	return append(s.faults(), s.namesakes(node)...)
}

// namesakes returns a problem if another receiver has the name of a node's standby.
func (s survey) namesakes(node string) []resource.Problem {
	for _, w := range s.senders {
		if !strings.EqualFold(w.name, slotName(node)) || s.isStandby(w, node) {
			continue
		}
		return []resource.Problem{{Kind: resource.ProblemBypassed,
			// It is only a warning if the receiver has the node's slot and confirms nothing yet. It may then be the
			// real standby on a second network, whose next check reports that address.
			Minor: w.slot == w.name && !w.confirms,
			Text: fmt.Sprintf("sends WAL to a receiver at %s that calls itself %s, but is not known to be the "+
				"standby on %s; it could confirm commits that %[3]s lacks",
				cmp.Or(w.address, "the local socket"), w.name, node),
			Remedy: "stop that receiver, or give it its own application_name and slot; pg_stat_replication lists it"}}
	}
	return nil
}

// faults returns the settings with which no standby is sure to have all commits.
func (c commitSettings) faults() (all []resource.Problem) {
	if c.altered {
		all = append(all, resource.Problem{Kind: resource.ProblemBypassed,
			Text: "has a synchronous_standby_names from ALTER SYSTEM, so the cluster cannot choose its " +
				"synchronous standby",
			Remedy: `run "ALTER SYSTEM RESET synchronous_standby_names" and "SELECT pg_reload_conf()" on that node`})
	}
	if !waitsForFlush(c.level) {
		all = append(all, resource.Problem{Kind: resource.ProblemBypassed,
			Text:   "has synchronous_commit = " + c.level + ", so its commits do not wait for a standby's disk",
			Remedy: turnOn("synchronous_commit")})
	}
	return all
}

// turnOn returns a remedy that works wherever the present value of a setting comes from.
func turnOn(setting string) string {
	return `run "ALTER SYSTEM SET ` + setting + ` = on" and "SELECT pg_reload_conf()" on that node`
}

// These queries run up to twice a second. They call only functions: the views would lock catalogs, and read the
// state of every session.
const (
	surveySQL = `SELECT pg_conf_load_time(), own, w.pid, w.sync_priority > 0, w.state = 'streaming', w.flush_lsn,
		w.replay_lsn FROM pg_current_wal_flush_lsn() own
		LEFT JOIN pg_stat_get_wal_senders() w ON w.state NOT IN ('startup', 'backup')`
	receiverSQL = `SELECT a.application_name, s.slot_name, host(a.client_addr) FROM pg_stat_get_activity(%s) a
		JOIN pg_stat_get_wal_senders() w ON w.pid = a.pid AND w.state NOT IN ('startup', 'backup')
		LEFT JOIN pg_get_replication_slots() s ON s.active_pid = a.pid`
	// Where the role or the database of our own session hides the server's value, that of the files counts.
	commitSettingsSQL = `WITH s AS MATERIALIZED (SELECT name, reset_val, source, sourcefile
			FROM pg_show_all_settings() WHERE name IN ('synchronous_commit', 'synchronous_standby_names'))
		SELECT pg_conf_load_time(), n.reset_val, n.sourcefile LIKE '%/postgresql.auto.conf',
			CASE WHEN c.source IN ('default', 'configuration file', 'command line') THEN c.reset_val
			ELSE coalesce((SELECT f.setting FROM pg_show_all_file_settings() f WHERE lower(f.name) = c.name
				ORDER BY seqno DESC LIMIT 1), 'on') END, current_setting('fsync')
		FROM s n, s c WHERE n.name = 'synchronous_standby_names' AND c.name = 'synchronous_commit'`
)

// survey asks a primary. That takes one query, unless it has a new sender or has reloaded its settings. The caches
// rl.receivers and rl.loaded are behind an embedded pointer, so they outlast the call despite the value receiver.
func (rl replication) survey(ctx context.Context) (survey, error) {
	rows, err := rl.sql.routine(ctx, surveySQL)
	if err != nil {
		return survey{}, err
	}
	// The outer join gives at least one row, whose pid is empty if there is no sender. The first two columns are the
	// same in all rows.
	loadedAt, end := rows[0][0], rows[0][1]
	s := survey{end: parseLSN(end), nodes: rl.nodeAddresses()}
	s.commitSettings, err = rl.settingsAt(ctx, loadedAt)
	if err != nil {
		return survey{}, err
	}
	known := map[string]receiver{}
	for _, row := range rows {
		pid := row[2]
		client, exists, err := rl.receiverOf(ctx, pid)
		if err != nil {
			return survey{}, err
		}
		if !exists {
			continue
		}
		s.senders = append(s.senders, sender{
			receiver: client, confirms: row[3] == "t", streaming: row[4] == "t",
			flushed: parseLSN(row[5]), replayed: parseLSN(row[6]),
		})
		// A client with one of our names but no slot is not cached, so that a slot which it takes later is noticed.
		if client.slot != "" || !strings.HasPrefix(client.name, slotPrefix) {
			known[pid] = client
		}
	}
	rl.receivers = known
	return s, nil
}

// receiverOf returns the client of a sender, from the cache if it can. A sender that ends gives up its slot first, so
// without the cache a standby would look like a namesake for that moment.
func (rl replication) receiverOf(ctx context.Context, pid string) (client receiver, exists bool, err error) {
	client, exists = rl.receivers[pid]
	if exists || pid == "" {
		return client, exists, nil
	}
	rows, err := rl.sql.query(ctx, fmt.Sprintf(receiverSQL, pid))
	if err != nil || len(rows) == 0 {
		return receiver{}, false, err
	}
	row := rows[0]
	return receiver{name: row[0], slot: row[1], address: plainAddress(row[2])}, true, nil
}

// settingsAt returns the settings of a server whose pg_conf_load_time is loadedAt.
func (rl replication) settingsAt(ctx context.Context, loadedAt string) (commitSettings, error) {
	if loadedAt != rl.loaded.loadedAt {
		row, err := rl.sql.row(ctx, 5, commitSettingsSQL)
		if err != nil {
			return commitSettings{}, err
		}
		rl.loaded = commitSettings{
			loadedAt: row[0], standbys: row[1], altered: row[2] == "t", level: row[3], fsync: isOn(row[4]),
		}
	}
	return rl.loaded, nil
}

// nodeAddresses returns survey.nodes: what pg_hba.conf admits for each node, and what that node has reported itself.
// rgmanager passes three lists as metadata: "nodes" has the names of the nodes, "hosts" their host names or addresses
// in the same order, and "sources" has NODE=ADDRESS for each standby that has reported its address.
func (rl replication) nodeAddresses() map[string][]string {
	admitted, hosts := rl.sql.watch.admitted.Load(), strings.Fields(rl.meta("hosts"))
	if admitted == nil {
		return nil
	}
	all := map[string][]string{}
	for i, node := range strings.Fields(rl.meta("nodes")) {
		all[node] = []string{}
		for _, s := range *admitted {
			own := i < len(hosts) && s.of == hosts[i]
			if own || s.of == ofService { // Any node may connect from the address of a service.
				all[node] = append(all[node], s.address.String())
			}
			if own && s.address.IsLoopback() {
				all[node] = append(all[node], "127.0.0.1") // Linux connects to all of 127.0.0.0/8 from there.
			}
		}
	}
	for word := range strings.FieldsSeq(rl.meta("sources")) {
		node, address, _ := strings.Cut(word, "=")
		all[node] = append(all[node], address)
	}
	return all
}

// plainAddress returns an IP address in the form in which they are compared, and "" for anything else.
func plainAddress(text string) string {
	a, err := netip.ParseAddr(text)
	if err != nil {
		return ""
	}
	return a.Unmap().WithZone("").String()
}

// sourceFile returns the path of the file in which a standby keeps its own address as the primary sees it. Its checks
// report that address, which comes back in the list "sources" of nodeAddresses.
func (a *action) sourceFile() string { return a.run + "/source" }
