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

// A cluster with a "d" runs one replicated PostgreSQL in the place of the scripts. Clients write to its address, and
// to each node, so that they would also find a primary that the cluster does not know of.

const (
	database     = "db"
	databaseHost = ".120" // its address in the lab's network
	// databasePackages are those of the cases with PostgreSQL, so the machines' root is made only once.
	databasePackages = "postgresql"
	// writePace is slower than in the benchmark, because the history of a whole run is read after each round.
	writePace = "50ms"
	// smallSegments makes files of 1 MB for the WAL. Each promotion leaves one, and the disks are in memory.
	smallSegments = " --wal-segsize=1"
)

// roles stand for nodes in the line of a round with a database. A node has its role when the round begins.
var roles = []string{"primary", "standby", "spare"}

// databaseState is what a round with a database has besides.
type databaseState struct {
	// primary and standby are the nodes that had these roles when the round began.
	primary, standby string
	// ailing are the folders in /proc of the postmasters that the cluster has to end.
	ailing []string
	// hidden is the node whose data were hidden, at the time hiddenAt.
	hidden   string
	hiddenAt time.Time
	// help has what the operator has done for the database, and rows what its clients have seen.
	help []string
	rows string
}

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
			"add rule ip stall out oifname eth0 ip daddr != "+r.lab.network+".200 tcp sport 5432 drop; "+
			"add rule ip stall out oifname eth0 tcp dport 5432 drop'")
		r.mend = append(r.mend, func() { r.on(s.node(), "nft delete table ip stall") })
	}},
	{"blackout", "", 1, needsDatabase | stalls, func(r *round, _ step) { r.cutPower(r.shape.nodes()...) }},
}

// cutPower switches nodes off until the repair. z/VM reports nothing.
func (r *round) cutPower(nodes ...string) {
	r.doom(nodes...)
	for _, n := range nodes {
		r.lab.do("crash", n)
		r.away = append(r.away, n)
	}
}

// ail sends a postmaster a signal after which it takes no new connection. The sessions of the writer go on. The
// repair does not end this fault: the cluster has to find it.
func (r *round) ail(node, signal string) {
	_, leader := r.lab.state(node)
	pid, err := r.lab.exec(node, toolLimit, "p=$(head -n 1 "+dataFolder+"/postmaster.pid) && "+
		"grep -qx postgres /proc/$p/comm && kill -"+signal+" $p && echo $p")
	if err == nil {
		r.ailing = append(r.ailing, "/proc/"+leader+"/root/proc/"+strings.TrimSpace(pid))
	}
}

// addDatabase makes the first primary, and starts the writer.
func (c *cluster) addDatabase(nodes int) error {
	l := c.lab
	address := l.network + databaseHost
	if _, err := l.exec("n1", labLimit,
		"/lab/database foreign"+smallSegments+" && /lab/database promote"+smallSegments); err != nil {
		return fmt.Errorf("cannot make the database: %w", err)
	}
	args := []string{"--net=/run/netns/" + l.name + "-client", l.dir + "/shared/labtool", "write", l.dir + "/rows",
		writePace, address + ":5432"}
	for k := range nodes {
		args = append(args, fmt.Sprintf("%s.%d:5432", l.network, 11+k))
	}
	writer := exec.Command("nsenter", args...)
	if err := writer.Start(); err != nil {
		return fmt.Errorf("cannot start the writer: %w", err)
	}
	l.writer = writer
	return nil
}

// pair gives the node of the database and its heir, which is the synchronous standby.
func (s status) pair() (primary, standby string) {
	for _, g := range s.Services {
		if g.Name == "service:"+database {
			return g.Owner, g.Heir
		}
	}
	return "", ""
}

// cast gives the steps with nodes in the place of roles.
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
		if r.primary, r.standby = s.pair(); err == nil && r.standby == "" {
			return errors.New("the database has no heir")
		}
		return err
	}); err != nil {
		return fmt.Errorf("beforehand %w", err)
	}
	drawn, began := r.steps, time.Now()
	r.steps = r.cast(r.primary, r.standby)
	defer func() { r.steps = drawn }()
	r.lab.remove("n?/expendable")
	watch, power := len(r.lab.read("watch.log")), len(r.lab.read("power.log"))
	err := r.injectFaults()
	r.repair()
	err = errors.Join(err, r.recover())
	out, wrong := r.lab.run(r.lab.ctx, commandLimit, nil, r.lab.script, "client", r.lab.dir+"/shared/labtool", "rows",
		r.lab.dir+"/rows", r.lab.network+databaseHost+":5432", fmt.Sprint(began.Unix()))
	r.rows = fmt.Sprintf("primary %s, standby %s, %s", r.primary, r.standby, strings.Join(strings.Fields(out), " "))
	if r.help != nil {
		r.rows += ", the operator: " + strings.Join(r.help, "; ")
	}
	if wrong != nil {
		wrong = errors.New("the rows are not right")
	}
	return cmp.Or(blameless(r.lab.read("watch.log")[watch:], r.lab.read("power.log")[power:], r.doomed, nil),
		err, wrong)
}

// replicates is quiet for a database. All nodes name the same primary, which has the address, a standby on each other
// node, and commits that are acknowledged.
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
			err = s.settled(r.conf, false)
			if err == nil {
				err = s.replicates(holder, n == holder, r.shape.count)
			}
		}
		if err != nil {
			return fmt.Errorf("on %s: %w", n, err)
		}
	}
	if !strings.Contains(r.lab.tail("rows"), "\nok ") {
		return errors.New("no write is acknowledged")
	}
	return nil
}

func (s status) replicates(holder string, local bool, count int) error {
	if primary, standby := s.pair(); primary != holder || standby == "" {
		return fmt.Errorf("the primary is %q, its heir %q, and the address is on %q", primary, standby, holder)
	}
	for _, g := range s.Services {
		if local && g.Replication != nil && len(g.Replication.Followers) != count-1 {
			return fmt.Errorf("the primary has %d standbys", len(g.Replication.Followers))
		}
	}
	return nil
}
