// This file plays the rounds of a cluster that runs one replicated PostgreSQL instead of the web applications. A round
// injects faults, ends them in its "repair", and checks that the cluster recovers. The lab's watcher logs what runs
// where in watch.log, and the simulated z/VM logs each logoff in power.log.
//
// Several writers insert rows all the time: one through the address of the service, one with a list of all hosts, and
// one on each node. The last ones would find a primary that the cluster does not know of. The writers record each
// write in the "history". After each round, no acknowledged row may be missing.

package main

import (
	"cmp"
	"errors"
	"fmt"
	"os"
	"os/exec"
	"slices"
	"strings"
	"time"
)

const (
	database     = "db"
	databaseHost = ".120" // its address in the lab's network
	clientHost   = ".200" // that of the machine on which the writers run
	// databasePackages are those of the cases with PostgreSQL, so the machines' root is made only once.
	databasePackages = "postgresql"
	// writePace is slower than in the benchmark, because the history of a whole run is read after each round.
	writePace = "50ms"
	// sitePace is slower still, because those rounds are long, and many labs run side by side.
	sitePace = "250ms"
)

// These select a writer in the history: any, the one that uses the address of the service, or the one with all hosts.
const anyWriter, atAddress, allHosts = "", "1", "2"

// roles stand for nodes in the line of a round with a database. A node has its role when the round begins.
var roles = []string{"primary", "standby", "spare"}

// databaseState is the part of a round that only a cluster with a database uses.
type databaseState struct {
	// primary and standby are the nodes that had these roles when the round began.
	primary, standby string
	// ailing are the folders in /proc of the postmasters that the cluster has to end.
	ailing []string
	// hidden is the node whose data were hidden, at the time hiddenAt.
	hidden   string
	hiddenAt time.Time
	// damagedWAL is the node whose WAL was damaged.
	damagedWAL string
	// help has what the operator has done for the database, and rows what its clients have seen.
	help []string
	rows string
	// newRows counts the rows that were acknowledged since the last round.
	newRows int
	// broken is a rule that the cluster has broken while the faults lasted.
	broken error
}

// The columns are: the name, a letter for each argument (N is a node), the weight with which it is drawn, its traits,
// and the function that injects it. r.mend has what the repair must undo.
var databaseActions = []*action{
	{"kill-postgres", "N", 3, needsDatabase, func(r *round, s step) { r.on(s.node(), "pkill -KILL -o -x postgres") }},
	{"stall-postgres", "N", 2, needsDatabase, func(r *round, s step) {
		r.on(s.node(), "pkill -STOP -x postgres")
		r.mend = append(r.mend, func() { r.on(s.node(), "pkill -CONT -x postgres") })
	}},
	{"hang-postmaster", "N", 2, needsDatabase, func(r *round, s step) { r.ail(s.node(), "STOP") }},
	{"smart-shutdown", "N", 2, needsDatabase, func(r *round, s step) { r.ail(s.node(), "TERM") }},
	{"stall-replication", "N", 8, needsDatabase, func(r *round, s step) {
		r.on(s.node(), "nft 'add table ip stall; add chain ip stall out { type filter hook output priority 0; }; "+
			"add rule ip stall out oifname eth0 ip daddr != "+r.lab.network+clientHost+
			" tcp sport 5432 drop; add rule ip stall out oifname eth0 tcp dport 5432 drop'")
		r.mend = append(r.mend, func() { r.on(s.node(), "nft delete table ip stall") })
	}},
	{"blackout", "", 6, needsDatabase | stalls, func(r *round, _ step) { r.cutPower(r.shape.nodes()...) }},
}

// cutPower switches nodes off in the same moment, until the repair. z/VM reports nothing.
func (r *round) cutPower(nodes ...string) {
	r.doom(nodes...)
	r.freezeAtOnce(nodes)
	for _, n := range nodes {
		r.lab.do("crash", n)
		r.away = append(r.away, n)
	}
}

// freezeAtOnce freezes nodes at almost the same instant. Unlike a crash, that needs no new process, which can take
// seconds to start on a busy computer.
func (r *round) freezeAtOnce(nodes []string) {
	for _, n := range nodes {
		r.setFrozen(n, true)
	}
}

// ail sends a postmaster a signal after which it takes no new connection. The sessions of the writer go on. The
// repair does not end this fault: the cluster has to find it.
func (r *round) ail(node, signal string) {
	_, leader := r.lab.state(node) // leader is the ID of the machine's first process.
	pid, err := r.lab.exec(node, toolLimit, "p=$(head -n 1 "+dataFolder+"/postmaster.pid) && "+
		"grep -qx postgres /proc/$p/comm && kill -"+signal+" $p && echo $p")
	if err == nil {
		r.ailing = append(r.ailing, "/proc/"+leader+"/root/proc/"+strings.TrimSpace(pid))
	}
}

// addDatabase hands a database over to the cluster as docs/guides/postgres.md says, and starts the writers.
func (c *cluster) addDatabase(kind shape) error {
	l, layout := c.lab, "debian"
	if kind.rhel {
		layout = "rhel"
	}
	for _, n := range kind.nodes() {
		if _, err := l.exec(n, labLimit, "/lab/dba lay-out "+layout); err != nil {
			return fmt.Errorf("cannot give %s the layout %s: %w", n, layout, err)
		}
	}
	_, err := l.exec("n1", labLimit, "/lab/dba create && until haobox status >/dev/null; do sleep 1; done && "+
		"haobox service add "+database+" --yes --postgres "+dataFolder+" --ip "+l.network+databaseHost+"/24")
	if err == nil && kind.hasSites() { // The archive is empty, and hangs after the action lost-archive.
		_, err = l.exec("n1", labLimit, fmt.Sprintf("haobox postgres set %s restore_command='"+untilRepair+"; false'",
			database, "archive"))
	}
	if err == nil && kind.twoCopies {
		_, err = l.exec("n1", labLimit, "haobox service set "+database+"-data --yes --resource postgres,min_copies=2")
	}
	if err != nil {
		return fmt.Errorf("cannot make the database: %w", err)
	}
	c.conf = conf(l.read("n1/upper/etc/cluster/cluster.conf"))
	// The commands above have changed cluster.conf. From now on, that file counts as the first one, and as active.
	c.first, c.version = c.conf.set("config_version", 1), c.conf.number("config_version")
	c.activated.Store(c.version, true)
	if kind.hasSites() {
		return l.startWriters(kind.nodes(), sitePace)
	}
	return l.startWriters(kind.nodes(), writePace)
}

func (l *lab) startWriters(nodes []string, pace string) error {
	var hosts []string
	for _, n := range nodes {
		hosts = append(hosts, l.address(n)+":5432")
	}
	args := append([]string{"--net=/run/netns/" + l.name + "-client", l.dir + "/shared/labtool", "write",
		l.dir + "/rows", pace, l.network + databaseHost + ":5432", strings.Join(hosts, ",")}, hosts...)
	writer := exec.Command("nsenter", args...)
	if err := writer.Start(); err != nil {
		return fmt.Errorf("cannot start the writer: %w", err)
	}
	l.writer = writer
	return nil
}

// pair returns the node of the database and its successor or "heir", which is the synchronous standby.
func (s status) pair() (primary, standby string) {
	for _, g := range s.Services {
		if g.Name == "service:"+database {
			return g.Owner, g.Successor
		}
	}
	return "", ""
}

// cast returns a copy of the steps in which each of the roles is replaced with the node that has it.
func (p plan) cast(primary, standby string) []step {
	nodes := append([]string{primary, standby}, slices.DeleteFunc(p.shape.nodes(), func(n string) bool {
		return n == primary || n == standby
	})...)
	steps := slices.Clone(p.steps)
	for i := range steps {
		steps[i].args = slices.Clone(steps[i].args)
		for j, arg := range steps[i].args {
			if k := slices.Index(roles, arg); k >= 0 {
				steps[i].args[j] = nodes[k]
			}
		}
	}
	return steps
}

// playDatabase is play for a cluster with a database. It leaves out the moves before and after, so that the faults
// follow each other quickly. The history is judged also if the cluster has not recovered.
func (r *round) playDatabase() error {
	r.backUp()
	if err := r.until(r.limit, func() error {
		s, err := r.lab.status("n1")
		r.primary, r.standby = s.pair()
		if err == nil && r.standby == "" {
			return errors.New("the database has no heir")
		}
		return err
	}); err != nil {
		return fmt.Errorf("beforehand %w", err)
	}
	drawn, began := r.steps, time.Now()
	r.steps = r.cast(r.primary, r.standby)
	defer func() { r.steps = drawn }()
	r.lab.remove("n?/expendable") // These files mark the nodes that may lose their power, and there are none yet.
	// Only what the logs gain from here on belongs to this round.
	watchStart, powerStart := len(r.lab.read("watch.log")), len(r.lab.read("power.log"))
	err := r.injectFaults()
	if err == nil { // After an error nothing is repaired, so that the state can be examined as it is.
		r.repair()
		err = r.recover()
		err = cmp.Or(r.broken, err)
	}
	logoffs := r.lab.read("power.log")[powerStart:]
	// The first error wins: harm to a node or a service, a fence race without a winner, no recovery, and wrong rows.
	harm := blameless(r.lab.read("watch.log")[watchStart:], logoffs, r.doomed, nil)
	race := r.oneWinner(logoffs)
	rows := r.checkRows(began)
	return cmp.Or(harm, race, err, rows)
}

// checkRows returns an error unless the database has every row that was ever acknowledged, and the history since began
// is linearizable. It also puts a summary into r.rows, and counts the new rows.
func (r *round) checkRows(began time.Time) error {
	out, wrong := r.lab.run(r.lab.ctx, commandLimit, nil, r.lab.script, "client", r.lab.dir+"/shared/labtool", "rows",
		r.lab.dir+"/rows", r.lab.network+databaseHost+":5432", fmt.Sprint(began.Unix()))
	r.rows = fmt.Sprintf("primary %s, standby %s, %s", r.primary, r.standby, strings.Join(strings.Fields(out), " "))
	if r.help != nil {
		r.rows += ", the operator: " + strings.Join(r.help, "; ")
	}
	var lost, all int
	if _, err := fmt.Sscanf(out, "%d of %d", &lost, &all); err == nil {
		r.newRows, r.acknowledged = r.newRows+all-r.acknowledged, all
	}
	if wrong != nil {
		return errors.New("the rows are not right")
	}
	return nil
}

// replicates does for a database what quiet does for other services: it returns why the cluster is not healthy yet.
// All nodes must name the same primary. That primary must have the address and a standby on each other node, and must
// acknowledge commits.
func (r *round) replicates() error {
	for _, process := range r.ailing {
		if _, err := os.Stat(process); err == nil {
			return errors.New("a server that takes no connections still runs")
		}
	}
	holder := readParts(r.lab.read("watch.log"))[r.lab.network+databaseHost]
	for _, n := range r.shape.nodes() {
		s, err := r.lab.status(n)
		if err == nil {
			const needsSuccessors = false // s.replicates checks the successor.
			err = s.settled(r.conf, needsSuccessors)
			if err == nil {
				err = s.replicates(holder, n == holder, r.shape.count)
			}
		}
		if err != nil {
			return fmt.Errorf("on %s: %w", n, err)
		}
	}
	return r.writable(r.repaired)
}

// writable returns nil if both kinds of client that applications use have had a write acknowledged that began after
// since.
func (r *round) writable(since time.Time) error {
	history := r.lab.tail("rows")
	if err := acknowledgedSince(history, atAddress, since); err != nil {
		return fmt.Errorf("%w at the address", err)
	}
	if err := acknowledgedSince(history, allHosts, since); err != nil {
		return fmt.Errorf("%w to the client that names all hosts", err)
	}
	return nil
}

// replicates checks one node's status in a cluster of count nodes. holder is the node with the database's address.
// local says that this is the status of that node, for which the standbys are counted too.
func (s status) replicates(holder string, local bool, count int) error {
	if primary, standby := s.pair(); primary != holder || standby == "" {
		return fmt.Errorf("the primary is %q, its heir %q, and the address is on %q", primary, standby, holder)
	}
	for _, g := range s.Services {
		if !local || g.Replication == nil {
			continue
		}
		if len(g.Replication.Followers) != count-1 {
			return fmt.Errorf("the primary has %d standbys", len(g.Replication.Followers))
		}
	}
	return nil
}
