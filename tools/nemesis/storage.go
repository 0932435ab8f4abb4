package main

import (
	"errors"
	"regexp"
	"slices"
	"strconv"
	"strings"
	"time"
)

// This file has the faults of what the nodes of a database have on their disks, and what a person does after them.
// None of the faults destroys a commit. The disks are changed from outside, so a node may be off meanwhile.
// The "record" is the file in which rgmanager remembers the last primary and the position of its data. The errors of
// commands that inject a fault are only logged, because no check depends on the fault having been made.
//
// A round is one series of faults. At its repair, the functions in r.mend end them, and the operator, a simulated
// person, does what is left. The log "rows" has the history of the clients' writes.

const (
	dataDisk   = "/srv"
	dataFolder = dataDisk + "/pg"
	recordDisk = "/var/lib/haobox"
	recordFile = recordDisk + "/rgmanager.json"
	// backUpEvery is the greatest age of old data and of an old record, in rounds.
	backUpEvery = 6
	// backUpAge is their least age. The record has the position of the data only from time to time.
	backUpAge = 2 * time.Second
	// hesitation is how long the operator sees that the database needs a person, before doing anything.
	hesitation = 3 * time.Second
)

// outages are the ways in which a node is down while its disk changes, see whileDown.
var outages = []string{"restart", "reset", "blackout", "cascade"}

const (
	// These are the traits of the faults that change the record or the data.
	changesRecord = needsDatabase | needsPerson | stalls
	changesData   = changesRecord | hidesData
)

// Each of storageActions has a name, the kinds of its arguments (N is a node, and O one of outages), a weight for the
// random choice, its traits, and the function that injects it.
var storageActions = []*action{
	{"lost-record", "NO", 2, changesRecord, changeRecord("rm -f $record")},
	{"damaged-record", "NO", 2, changesRecord, changeRecord("truncate -s 100 $record")},
	{"old-record", "NO", 3, changesRecord, changeRecord("cp record.backup $record")},
	{"old-data", "NO", 4, changesData, hideData("")},
	{"foreign-data", "NO", 2, changesData, hideData("rm -rf srv/backup && cp -a ../../shared/foreign srv/backup")},
	{"full-data", "N", 2, needsDatabase | needsPerson, func(r *round, s step) {
		r.fill(s.node(), dataDisk)
		// A server notices it when it needs the next file of WAL.
		r.start(r.primary, "timeout 5 psql -X -U postgres -c 'select pg_switch_wal()'")
	}},
	{"full-record", "N", 2, needsDatabase | needsPerson, func(r *round, s step) { r.fill(s.node(), recordDisk) }},
	{"failed-promotion", "", 3, needsDatabase | needsPerson, func(r *round, _ step) {
		r.blockPromotion()
		r.operator("clusvcadm -r " + database + " -m " + r.standby)
		r.sleep(again) // It gives the cluster time to notice the fault.
	}},
}

// blockPromotion lets the standby stream into the file of WAL that it has, but not make the one of a new timeline.
func (r *round) blockPromotion() {
	r.onDisks(r.standby, "chmod u-w srv/pg/pg_wal")
	r.mend = append(r.mend, func() { r.onDisks(r.standby, "chmod u+w srv/*/pg_wal") })
}

// onDisks runs a line of shell in the folder below which the disks of a node are mounted. In the line, $record is the
// path of the record.
func (r *round) onDisks(node, line string) error {
	out, err := r.lab.run(r.lab.ctx, toolLimit, []string{"record=." + recordFile},
		"sh", "-c", `cd "$0" || exit; `+line, r.lab.dir+"/"+node+"/disks")
	r.lab.log("disks of "+node+": "+line, out, err)
	return err
}

// fill fills a disk of a node until the repair.
func (r *round) fill(node, disk string) {
	r.lab.do("fill", node, disk)
	r.mend = append(r.mend, func() { r.lab.do("free", node, disk) })
}

// backUp removes what earlier rounds have put aside, and renews the copies that become old data and old records. With
// the control file first and the WAL last, the copy of a running server is like the data after a crash.
func (r *round) backUp() {
	// This fails on purpose if there is a backup already, so success means that a new one was made.
	const renew = `[ -d srv/backup ] && exit 1; cp $record record.backup; cp -a srv/pg/global/pg_control srv/control
		cp -a srv/pg srv/backup; cp -au srv/pg/pg_wal srv/backup; mv srv/control srv/backup/global/pg_control
		rm -f srv/backup/postmaster.pid`
	needed := slices.ContainsFunc(r.steps, func(s step) bool { return strings.HasPrefix(s.name, "old-") })
	aside := "srv/hidden srv/shown srv/pg.old-* srv/pg.diverged-*"
	r.played++
	if r.played%backUpEvery == 0 && !needed {
		aside += " srv/backup"
	}
	renewed := false
	for _, n := range r.shape.nodes() {
		if r.onDisks(n, "rm -rf "+aside+"; "+renew) == nil {
			renewed = true
		}
	}
	if renewed && needed {
		r.sleep(backUpAge)
	}
}

// changeRecord returns a fault that runs a line of shell on a node's disks while its rgmanager is down.
func changeRecord(line string) func(*round, step) {
	return func(r *round, s step) { r.whileDown(s, func() { r.onDisks(s.node(), line) }) }
}

// hideData returns a fault that shows the folder srv/backup in the place of the data, as when their disk is not
// mounted. prepare is a line of shell that runs first, or "".
func hideData(prepare string) func(*round, step) {
	return func(r *round, s step) {
		if prepare != "" {
			r.onDisks(s.node(), prepare)
		}
		r.whileDown(s, func() {
			r.on(s.node(), "pkill -KILL -x postgres")
			if r.onDisks(s.node(), "mv -T srv/pg srv/hidden && mv -T srv/backup srv/pg") == nil {
				r.hidden, r.hiddenAt = s.node(), time.Now()
			}
		})
	}
}

// whileDown makes a change while the rgmanager of the step's node does not run. The step's outage says how it is taken
// down. A stopped rgmanager is killed after the change, so that it restarts, and a node that was reset boots again.
func (r *round) whileDown(s step, change func()) {
	switch s.arg(anOutage) {
	case "restart":
		r.signal(s.node(), "STOP", "haobox-rgmanager")
		defer r.signal(s.node(), "KILL", "haobox-rgmanager")
	case "reset":
		r.doom(s.node()) // It tells the watcher, which checks the nodes, that this one may lose its power.
		r.lab.do("crash", s.node())
		defer r.bootIfLoggedOn(s.node())
	case "cascade": // A failover precedes the blackout, so the first primary misses the later commits.
		r.failOver(r.primary)
		fallthrough
	case "blackout":
		r.cutPower(r.shape.nodes()...)
	}
	change()
}

// failOver logs a node off, and gives the others time to acknowledge a write without it.
func (r *round) failOver(node string) {
	r.keepOff(node)
	r.doom(node)
	if r.zvm("logoff", guest(node)) == nil && r.zvm("wait", guest(node), "OFF") == nil {
		off := time.Now()
		// If no write comes in time, the fault is only a milder one.
		_ = r.until(r.ringLimit(), func() error { return acknowledgedSince(r.lab.tail("rows"), anyWriter, off) })
	}
}

// bootIfLoggedOn ends the reset of a node. A guest that z/VM has logged off cannot run, so it is left to the operator.
func (r *round) bootIfLoggedOn(node string) {
	if r.zvm("wait", "--limit", "1s", guest(node), "ON") != nil {
		r.away = append(r.away, node)
		return
	}
	r.lab.do("boot", node)
	r.doom(node) // The watcher forgets at each boot that the node may lose its power.
}

// acknowledgedSince returns nil if the history has a write of a writer that began after a time, and was acknowledged.
// The history has a line "call ID MICROSECONDS" when a write begins, and a line "ok ID ... WRITER" when it has
// succeeded.
func acknowledgedSince(history, writer string, since time.Time) error {
	later := map[string]bool{}
	for line := range strings.Lines(history) {
		switch f := strings.Fields(line); {
		case len(f) == 3 && f[0] == "call":
			at, _ := strconv.ParseInt(f[2], 10, 64)
			later[f[1]] = at > since.UnixMicro()
		case len(f) == 5 && f[0] == "ok":
			byWriter := writer == anyWriter || writer == f[4]
			if later[f[1]] && byWriter {
				return nil
			}
		}
	}
	return errors.New("no write is acknowledged")
}

// rebuildAdvice finds the command with which haobox status asks for a new copy of the data.
var rebuildAdvice = regexp.MustCompile(`haobox postgres rebuild [\w:-]+ n\d`)

// repairDatabase does what the manual asks of a person, once all nodes are back. It never accepts a real loss.
func (o *operator) repairDatabase() {
	if !o.shape.database {
		return
	}
	s, err := o.lab.status(o.console())
	allBack := err == nil && !slices.ContainsFunc(o.shape.nodes(), s.misses)
	if !allBack || o.quiet() == nil { // quiet returns nil once the database replicates again.
		o.unwell = time.Time{}
		return
	}
	// unwell is when the database was first seen to need a person.
	if o.unwell.IsZero() {
		o.unwell = time.Now()
	}
	if time.Since(o.unwell) < hesitation {
		return
	}
	o.unwell = time.Time{}
	if primary, _ := s.pair(); primary != "" {
		text, _ := o.lab.ask(primary, toolLimit, "haobox status --json") // It also fails if it shows a problem.
		if advice := rebuildAdvice.FindString(text); advice != "" && o.enter(advice+" --yes") {
			return
		}
	}
	for _, g := range s.Services {
		name := strings.TrimPrefix(g.Name, "service:")
		noPrimary := name == database && g.Owner == ""
		if noPrimary && o.showData() {
			return
		}
		switch {
		case g.Wait.For == "eligible" || g.Wait.For == "decision": // A person must name the next primary.
			o.promote(g.Replication)
		case g.Wait.For == "retry" && o.has(needsPerson): // The fault has made a start fail.
			started := o.enter("haobox service start " + name + " --wait 10s")
			cannotPromote := name == database && o.damagedWAL != ""
			if !started && cannotPromote {
				o.promote(g.Replication) // The standby keeps its right, although no promotion can succeed.
			}
		}
	}
}

// promote tries all nodes, so haobox must refuse each one that lacks a commit. It refuses all if an old primary has
// WAL that it never sent, and the record of that failover is lost. The operator knows that no client was told of those
// commits, and takes the newest timeline.
func (o *operator) promote(known *replication) {
	const command = "haobox service promote " + database + " "
	if slices.ContainsFunc(o.shape.nodes(), func(n string) bool { return o.enter(command + n + " --yes") }) {
		return
	}
	mayAcceptLoss := o.has(needsPerson) && !o.has(hidesData)
	if node := known.newest(o.damagedWAL); node != "" && mayAcceptLoss {
		o.enter(command + node + " --yes --accept-loss")
	}
}

// showData brings hidden data back, unless a primary has acknowledged a write without them. It reports whether it has
// tried. After a failure, the next call tries again.
func (o *operator) showData() bool {
	if o.hidden == "" || acknowledgedSince(o.lab.read("rows"), anyWriter, o.hiddenAt) == nil {
		o.hidden = ""
		return false
	}
	name := database + "-data@" + o.hidden
	if o.enter("haobox service stop "+name+" --yes") &&
		o.onDisks(o.hidden, "mv -T srv/pg srv/shown && mv -T srv/hidden srv/pg") == nil {
		o.help = append(o.help, "mounts the disk of "+o.hidden)
		o.undo, o.hidden = append(o.undo, "haobox service start "+name), ""
	}
	return true
}

// enter types a command for the database, and says whether it has succeeded. If no fault explains the need for it,
// the round's journals are kept.
func (o *operator) enter(line string) bool {
	if _, err := o.lab.exec(o.console(), commandLimit, line); err != nil {
		return false
	}
	o.help = append(o.help, line)
	if !o.has(needsPerson) {
		o.notes = append(o.notes, "a person was needed")
	}
	return true
}
