package main

import (
	"cmp"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"time"

	"github.com/haobox/haobox/conf/whatif"
)

// A cluster such as "2+1" is stretched over the sites A and B. Each has a z/VM system of its own. The clients and the
// quorum disk are at a third place, and fence_qdisk is the second method. Its rounds are the stories of stories.go.
//
// A round injects faults into the lab, repairs them, and judges what the cluster has done. Before a loss, round.expect
// asks "haobox status" whether the cluster would survive it. That answer is the "promise", which the cluster must then
// keep. A second fault makes it void. The repair at the end of a round runs the functions in round.mend, and restores
// the network if round.mustHeal is set.

const (
	// siteServices is the number of scripts in such a cluster: enough for one in each site.
	siteServices = 2
	// diskInUse is more than qdiskd uses of its disk, in bytes.
	diskInUse = 256 << 10
	// idleRounds is how often the token circles after a message. corosync's 30 take most of the processor time of a
	// lab, and help only on a network that loses single frames.
	idleRounds = "4"
)

var (
	siteNames = []string{"A", "B"}
	smapiPort = map[string]int{"A": 44444, "B": 44445}
	// parts are those of a site that is lost piece by piece.
	parts = []string{"link", "smapi", "path", "nodes"}
	// cuts say which frames the link loses.
	cuts = []string{"all", "from-A", "from-B", "corosync"}
	// pathStates are those of "lab path".
	pathStates = []string{"fail", "hang", "late", "ok"}
)

func (s shape) hasSites() bool { return s.inA > 0 }

func (s shape) nodesOf(site string) []string {
	if site == "A" {
		return s.nodes()[:s.inA]
	}
	return s.nodes()[s.inA:]
}

func (s shape) siteOf(node string) string {
	if slices.Contains(s.nodesOf("A"), node) {
		return "A"
	}
	return "B"
}

func otherSite(site string) string { return without(siteNames, []string{site})[0] }

// withSites gives each node its site, its z/VM and the second fence method.
func (c conf) withSites(cluster shape) conf {
	for _, n := range cluster.nodes() {
		site := cluster.siteOf(n)
		c = c.replace(`(port="`+guest(n)+`")/></method></fence>`, fmt.Sprintf(`$1 ipport="%d"/></method>`+
			`<method name="disk"><device name="QD"/></method></fence><attribute name="site" value="%s"/>`,
			smapiPort[site], site))
	}
	c = c.replace(`ssl_insecure=`, `disable_ssl=`) // The z/VM systems of the sites have no TLS.
	return c.replace(`<fencedevices>`, `$0<fencedevice name="QD" agent="fence_qdisk"/>`).
		replace(`<quorumd`, `$0 site="C"`).replace(`<totem`, `$0 seqno_unchanged_const="`+idleRounds+`"`)
}

// prepareSites describes the two z/VM systems, and returns the variables for "lab up".
func (l *lab) prepareSites(cluster shape) []string {
	text, user := "systems:", "users: [{name: CMANAGER, password: "+password+"}], authlist_file: "+
		filepath.Dir(l.script)+"/fence.authlist"
	if slices.Contains(l.env, allFunctions) {
		user = `authorize: "CMANAGER:` + password + `"`
	}
	for i, site := range siteNames {
		text += fmt.Sprintf("\n"+`- {name: ZVM%d, listen: "tcp:%s.1:%d", %s, guests: [%s]}`,
			i+1, l.network, smapiPort[site], user, guest(strings.Join(cluster.nodesOf(site), ", ")))
	}
	l.write("zvm.yaml", text)
	return []string{"LAB_ZVM=" + l.dir + "/zvm.yaml", "LAB_WATCHDOG=1", "LAB_PATHS=1", "LAB_HTTP=", "SERVICES="}
}

// siteActions has for each action its name, the kinds of its arguments, its weight, its traits and its function. The
// weights are 0, because only stories draw them. Two wrappers take a function that can fail: with attempt, an error
// means that the fault was missed; with checked, it is stored in round.failure, and playStory ends the round with it.
//
// Each letter is one argument: X is a site, N a node, H the way in which a node ends, I one of parts, U one of cuts,
// and Z one of pathStates. These are the traits, besides those that say what kind of cluster an action needs:
//   - asks: the action asks for a promise, or judges one.
//   - voids: it is a second fault, so the last promise no longer applies.
//   - benign: it is no fault at all.
//   - harmless: it is a fault, but must not interrupt a service by itself.
//   - needsPerson: the manual has a step for an administrator after it.
var siteActions = []*action{
	// Before each of these, status is asked whether the cluster survives it.
	{"lose-site", "X", 0, needsSites | asks, func(r *round, s step) {
		r.expect(whatif.SiteLoss, r.site(s), s.arg(aSite))
		r.freezeAtOnce(r.site(s))
		r.cutLink("all")
		r.destroy(r.site(s)...)
	}},
	{"lose-zvm", "X", 0, needsSites | asks, func(r *round, s step) {
		r.expect(whatif.HostLoss, r.site(s), r.site(s)[0])
		r.hideZVM(s.arg(aSite))
		r.destroy(r.site(s)...)
	}},
	{"lose-part", "XI", 0, needsSites | asks, (*round).losePart},
	{"freeze-site", "X", 0, needsSites | asks, func(r *round, s step) {
		r.expect(whatif.SiteLoss, r.site(s), s.arg(aSite))
		r.freezeAtOnce(r.site(s)) // A cut that comes seconds earlier is another fault, with another promise.
		r.cutLink("all")
		for _, n := range r.site(s) {
			r.hang(n)
		}
	}},
	{"cut-link", "U", 0, needsSites | asks, func(r *round, s step) {
		p := r.expect(whatif.LinkLoss, r.shape.nodesOf("A"), "")
		r.cutLink(s.arg(aCut))
		// If the promise names the survivors, the others are marked as failed. The lab's watcher then objects if their
		// services move before they are reset.
		if p.binds() && !p.EitherSide {
			for _, n := range without(r.shape.nodes(), p.Survivors) {
				r.lab.write(n+"/failed", "")
			}
		}
	}},
	{"lose-master", "H", 0, needsSites | asks, attempt((*round).loseMaster)},
	// These are no faults.
	{"outcome", "", 0, needsSites | asks | benign, checked(func(r *round, _ step) error { return r.awaitOutcome() })},
	{"gather", "X", 0, needsSites | needsScripts | benign, checked(func(r *round, s step) error {
		return r.place(slices.Repeat(r.site(s)[:1], siteServices))
	})},
	{"heal", "", 0, needsSites | benign | voids, func(r *round, _ step) {
		r.lab.do("heal")
		r.thaw()
	}},
	{"boot-site", "X", 0, needsSites, func(r *round, s step) {
		for _, n := range r.site(s) {
			r.switchOn(n)
		}
	}},
	{"start-alone", "", 0, needsSites | benign, checked((*round).startAlone)},
	// These make a loss harder, or must do no harm by themselves.
	{"path", "XZ", 0, needsSites | harmless, func(r *round, s step) { r.setPaths(r.site(s), s.arg(aPathState)) }},
	{"blank-disk", "", 0, needsSites | harmless, attempt(func(r *round, _ step) error {
		r.mend = append(r.mend, func() { r.on(cmp.Or(r.member(""), "n1"), "mkqdisk -y -c /dev/quorum -l lab") })
		return r.lab.writeDisk(make([]byte, diskInUse))
	})},
	{"old-disk", "", 0, needsSites | harmless, attempt(func(r *round, _ step) error {
		return r.lab.writeDisk(r.oldDisk)
	})},
	{"cut-replication", "", 0, needsSites | needsDatabase | harmless, func(r *round, _ step) {
		r.mustHeal = true
		for _, match := range []string{"tcp sport 5432", "tcp dport 5432"} {
			r.lab.separate(r.shape.nodesOf("A"), r.shape.nodesOf("B"), match)
		}
	}},
	// Without qdiskd, a node gives no guarantee about its watchdog for fence_qdisk to rely on.
	{"no-pledge", "N", 0, needsSites, func(r *round, s step) { r.stopQdiskd(s.node()) }},
	{"no-watchdog", "N", 0, needsSites, func(r *round, s step) {
		r.lab.write(s.node()+"/no-watchdog", "")
		r.mend = append(r.mend, func() { r.lab.remove(s.node() + "/no-watchdog") })
		r.stopQdiskd(s.node())
		r.on(s.node(), startQdiskd)
	}},
	{"hang-stops", "", 0, needsSites | needsScripts, func(r *round, _ step) {
		for _, service := range r.shape.services() {
			r.lab.write("shared/ctl/"+service+".stop", "hang")
			r.mayFail[service] = true
		}
	}},
	{"no-capacity", "X", 0, needsSites | needsScripts, func(r *round, s step) {
		r.configure(r.conf.replace(`<clusternode name="n\d"`, `$0 capacity="memory=8"`).
			replace(`(name="(`+strings.Join(r.site(s), "|")+`)" capacity="memory)=8`, `$1=1`).
			replace(`<service name="s\d"`, `$0 uses="memory=1"`))
		r.mend = append(r.mend, func() { r.conf, r.edited = r.first, true })
	}},
	{"no-subnet", "X", 0, needsSites | needsScripts, func(r *round, s step) {
		const swap = "ip address add %[1]s/%[2]d dev eth0 && ip address del %[1]s/%[3]d dev eth0"
		for _, n := range r.site(s) { // The smaller subnet has the nodes and z/VM, but no service.
			r.on(n, fmt.Sprintf(swap, r.lab.address(n), 27, 24))
			r.mend = append(r.mend, func() { r.on(n, fmt.Sprintf(swap, r.lab.address(n), 24, 27)) })
		}
	}},
	{"lost-archive", "", 0, needsSites | needsDatabase, func(r *round, _ step) {
		r.lab.write("shared/ctl/archive", "")
	}},
	// These hit the survivors after status was asked.
	{"read-only-disk", "", 0, needsSites | needsScripts | voids, func(r *round, _ step) {
		for _, n := range r.shape.nodes() {
			disk := strings.TrimSpace(r.lab.read(n + "/dev/data"))
			r.lab.host("blockdev", "--setro", disk)
			r.mend = append(r.mend, func() { r.lab.host("blockdev", "--setrw", disk) })
		}
	}},
	{"no-promotion", "", 0, needsSites | needsDatabase | needsPerson | voids, func(r *round, _ step) {
		r.blockPromotion()
	}},
	{"damaged-wal", "N", 0, needsSites | needsDatabase | needsPerson | voids, func(r *round, s step) {
		r.damagedWAL = s.node()
		r.onDisks(s.node(), `shred -n 0 -z "$(ls -t srv/pg/pg_wal/0*[0-9A-F] | head -n 1)"`)
	}},
}

const startQdiskd = "systemctl reset-failed haobox-qdiskd; systemctl start --no-block haobox-qdiskd"

func (r *round) stopQdiskd(node string) {
	r.on(node, "systemctl stop haobox-qdiskd")
	r.mend = append(r.mend, func() { r.on(node, startQdiskd) })
}

// site returns the nodes of the step's site.
func (r *round) site(s step) []string { return r.shape.nodesOf(s.arg(aSite)) }

// destroy cuts the power of nodes, which no fence agent can switch on again.
func (r *round) destroy(nodes ...string) {
	r.cutPower(nodes...)
	for _, n := range nodes {
		r.keepOff(n)
	}
}

// silentZVM returns the rules by which some nodes get no answer from the z/VM of a site.
func silentZVM(site string, nodes []string) string {
	return dropAt("input", fmt.Sprintf("iifname %s tcp dport %d", ports(nodes), smapiPort[site])) + "; " +
		dropAt("output", fmt.Sprintf("oifname %s tcp sport %d", ports(nodes), smapiPort[site]))
}

// hideZVM makes the z/VM of a site unreachable for all nodes.
func (r *round) hideZVM(site string) {
	r.mustHeal = true
	r.lab.filter(silentZVM(site, r.shape.nodes()))
}

// cutLink breaks the link between the sites; cut is one of cuts. Unless only corosync's frames are lost, neither site
// reaches the z/VM of the other.
func (r *round) cutLink(cut string) {
	r.mustHeal = true
	a, b := r.shape.nodesOf("A"), r.shape.nodesOf("B")
	if cut == "corosync" {
		r.lab.separate(a, b, barriers["ring"])
		return
	}
	rules := []string{silentZVM("A", b), silentZVM("B", a)}
	if cut != "from-B" {
		rules = append(rules, dropped(a, b, ""))
	}
	if cut != "from-A" {
		rules = append(rules, dropped(b, a, ""))
	}
	r.lab.filter(rules...)
}

// setPaths puts the nodes' paths to the quorum disk into one of pathStates, until the repair.
func (r *round) setPaths(nodes []string, state string) {
	for _, n := range nodes {
		r.lab.do("path", n, state)
	}
	if state != "ok" {
		r.mend = append(r.mend, func() { r.setPaths(nodes, "ok") })
	}
}

// losePart loses one more part of a site: its link, its SMAPI server, its path to the quorum disk, or its nodes. The
// cluster must keep the promise that status gave about the whole site before the first part was lost. There is one
// exception. If the link goes first and this site may win, it resets the other site. Its own loss is then a second
// disaster, so the promise is void.
func (r *round) losePart(s step) {
	site, nodes := s.arg(aSite), r.site(s)
	if r.lostParts == nil {
		r.expect(whatif.SiteLoss, nodes, site).gradual = true
	}
	switch s.arg(aPart) {
	case "link":
		goesFirst := len(without(r.lostParts, []string{"smapi"})) == 0 // SMAPI alone does not weaken the site.
		if goesFirst {
			link := r.ask(r.shape.nodes(), whatif.LinkLoss, "")
			if link.EitherSide || slices.Contains(link.Survivors, nodes[0]) {
				r.voidPromise()
			}
		}
		r.cutLink("all")
	case "smapi":
		r.hideZVM(site)
	case "path":
		r.setPaths(nodes, "fail")
	case "nodes":
		r.destroy(nodes...)
	}
	r.lostParts = append(r.lostParts, s.arg(aPart))
}

// loseMaster waits until the quorum disk has exactly one master, and ends that node.
func (r *round) loseMaster(s step) error {
	var master []string
	if err := r.until(patience, func() error {
		master = slices.DeleteFunc(r.shape.nodes(), func(n string) bool { return !r.isDiskMaster(n) })
		if len(master) != 1 {
			return fmt.Errorf("the disk has the masters %v", master)
		}
		return nil
	}); err != nil {
		return err
	}
	r.expect(whatif.NodeLoss, master, master[0])
	r.takeOut(master[0], s.arg(aCrash))
	return nil
}

// startAlone wants the command to be refused on a node that has lost a cut, and has booted again.
func (r *round) startAlone(step) error {
	members := r.survey().members
	losers := slices.DeleteFunc(r.shape.nodes(), func(n string) bool { return members[n] != nil })
	isSplit := len(members) > 0 && len(losers) > 0
	if !isSplit || !r.lab.is(losers[0], "on") {
		r.missed = append(r.missed, "start-alone")
		return nil
	}
	out, err := r.lab.exec(losers[0], commandLimit, "haobox cluster start --alone --yes 2>&1")
	if err == nil || !strings.Contains(out, "quorum disk") {
		return fmt.Errorf("the other site is alive, and haobox cluster start --alone says on %s: %q", losers[0], out)
	}
	return nil
}

func (l *lab) writeDisk(data []byte) error {
	f, err := os.OpenFile(l.dir+"/quorum.img", os.O_WRONLY, 0)
	if err != nil {
		return err
	}
	_, err = f.Write(data)
	return errors.Join(err, f.Close())
}

// playSites plays one round in a cluster with sites. It brings the cluster into a good state, injects the faults,
// repairs them, and waits for the recovery.
func (r *round) playSites() error {
	// The action old-disk writes back what the disk had before the previous round. "lab up" has made the image, which
	// is larger than diskInUse.
	disk := []byte(r.lab.read("quorum.img")[:diskInUse])
	if r.oldDisk == nil {
		r.oldDisk = disk
	}
	defer func() { r.oldDisk = disk }()
	retried := r.retryServices()
	arranged := r.arrange()
	promised := r.until(r.limit, r.promisesAll)
	if err := cmp.Or(retried, arranged, promised); err != nil {
		return fmt.Errorf("beforehand %w", err)
	}
	if r.shape.database {
		return r.playDatabase()
	}
	r.lab.remove("n?/expendable") // These files mark the nodes that may lose their power, and there are none yet.
	r.watchFrom, r.powerFrom = len(r.lab.read("watch.log")), len(r.lab.read("power.log"))
	err := r.injectFaults()
	if err == nil {
		r.repair()
		err = r.recover()
	}
	// A service that has run twice, or a healthy guest that was logged off, matters more than any other failure.
	return cmp.Or(r.safe(), err)
}

// retryServices starts services where they have failed in an earlier round, as status advises.
func (r *round) retryServices() error {
	return r.until(r.limit, func() error {
		err := r.promisesAll()
		// The error has the words of status, which quote the commands that it advises. Without an error there are
		// none.
		for _, t := range readTips("n1", fmt.Sprint(err)) {
			if strings.HasPrefix(t.command, "haobox service move ") {
				r.follow(t) // If that fails, the next poll finds the same advice.
			}
		}
		return err
	})
}

// promisesAll wants a healthy cluster to promise everything. A status that promised nothing would pass every round.
func (r *round) promisesAll() error {
	p, err := r.page("n1")
	if err != nil {
		return err
	}
	if err := p.promisesAll(r.shape); err != nil {
		r.sleep(again)
		return err
	}
	return nil
}

// promisesAll returns an error unless the page promises that a cluster of this shape survives each loss that it can.
func (p page) promisesAll(cluster shape) error {
	if len(p.Promises) == 0 {
		return errors.New("haobox status promises nothing")
	}
	for _, a := range p.Promises {
		// With min_copies=2, one survivor is not enough for the database, so status is right to promise nothing.
		tooFewCopies := cluster.twoCopies && len(a.Survivors) == 1
		if !a.Survives && !tooFewCopies {
			return errors.New("the cluster " + a.Clause())
		}
	}
	return nil
}

// playStory injects the steps of a story. If all of them are harmless, it fails if a service was interrupted.
func (r *round) playStory() error {
	before := r.survey()
	for _, s := range r.steps {
		if !s.is(asks | benign) {
			r.logPromises()
		}
		hitsSurvivor := !s.is(needsSites) && r.isSurvivor(s.node())
		if s.is(voids) || hitsSurvivor {
			r.voidPromise()
		}
		s.inject(r, s)
		if r.failure != nil {
			return r.failure
		}
		r.injectedAt = time.Now()
		r.sleep(s.pause)
	}
	if slices.ContainsFunc(r.steps, func(s step) bool { return !s.is(harmless) }) {
		return nil
	}
	for service, changes := range r.survey().changes {
		if changes != before.changes[service] {
			return fmt.Errorf("%s was interrupted for a harmless fault", service)
		}
	}
	return nil
}
