// This file has the scene: the nodes, the simulated z/VM and the client of a running demo. It prepares their files,
// watches what rgmanager reports, and has the waits that the acts share. An act is one fault or command of the demo,
// and the story is the text that the demo prints.

package demo

import (
	"bytes"
	"cmp"
	"context"
	"errors"
	"fmt"
	"net/netip"
	"os"
	"path/filepath"
	"slices"
	"strconv"
	"strings"
	"sync"
	"syscall"
	"time"

	"github.com/haobox/haobox/internal/api"
	"github.com/haobox/haobox/internal/sim/smapid"
	"github.com/haobox/haobox/internal/util/phrase"
	"github.com/haobox/haobox/platform"
	"github.com/haobox/haobox/platform/proc"
	"github.com/haobox/haobox/platform/sandbox"
)

const (
	demoService = "service:ZHA_WEBSERVICE"
	// corosyncToken is corosync's token in the story, in ms: its default before
	// version 3.1, which a machine that is busy keeps.
	corosyncToken = 1000
	// freezeToken is the token of the embedded engine: how long a frozen node goes unnoticed, in ms. cman's default
	// is 10 s.
	freezeToken = 2500
	// pageDiskBytes is the size of the file system with the web page.
	pageDiskBytes = 16 << 20
	// pollInterval is the time between two looks at the service's state: how exact
	// "detected after" is.
	pollInterval = 10 * time.Millisecond
	// actLimit bounds a wait of the story, and serviceLimit all of it. Our choice: real
	// daemons on a machine that has other things to do.
	actLimit     = time.Minute
	serviceLimit = 4 * time.Minute
	// stayTime is how long the story looks on while nothing is to happen.
	stayTime = 2 * time.Second
)

// sceneConf is the template of the cluster.conf. configure fills in the version, the votes, the token, the nodes, the
// address and port of the simulated z/VM, nofailback, the failover domain and the resources.
const sceneConf = `<cluster name="ZCLUSTER" config_version="%d">
  <cman %s/>
  <totem %s secauth="off"/>
  <logging to_syslog="no"><logging_daemon name="fenced" debug="on"/></logging>
  <clusternodes>
%s  </clusternodes>
  <fencedevices>
    <fencedevice name="ZVMPPOWER" agent="fence_zvmip" ipaddr="%s" ipport="%s"
                 disable_ssl="1" login="CMANAGER" passwd="SECRET"/>
  </fencedevices>
  <fence_daemon post_join_delay="60" fence_race="none"/>
  <rm>
    <failoverdomains>
      <failoverdomain name="ZHA_FAILOVER" ordered="1" nofailback="%d">
%s      </failoverdomain>
    </failoverdomains>
    <service domain="ZHA_FAILOVER" name="ZHA_WEBSERVICE" recovery="relocate">
%s    </service>
  </rm>
</cluster>
`

// webServer is what the service serves with.
type webServer struct {
	name     string
	resource string // its element in cluster.conf
	mark     string // a part of the command line of its processes
}

// scene holds the machines of a running demo, and what has been seen of them.
type scene struct {
	tool
	self string // the running binary
	dir  string // the folder of all files of the demo
	// inNamespaces says that each node has its own namespaces. The service then has an
	// address and, if device is set, a file system.
	inNamespaces bool
	corosync     bool          // the nodes run corosync, and not the embedded engine
	enclosed     bool          // the stage has namespaces and a root folder of its own
	enter        string        // what must come before a command from outside, or ""
	host         *sandbox.Host // the client's machine; nil without namespaces
	zvmAddress   string        // where the simulated z/VM listens
	address      string        // address and port of the web server
	device       string        // the loop device with the pages, or ""
	web          webServer
	omissions    []string // what this machine cannot show, and why

	options   serviceOptions
	client    *client
	results   []actResult // one for each act that was played
	story     *story
	simulator *zvm
	console   *console  // nil without luci
	nodes     []*member // the first one survives, the second one is frozen

	mu           sync.Mutex // guards observations
	observations []observation
}

// observation is what rgmanager of CNODE2 shows from a time on.
type observation struct {
	at    time.Time
	state api.ServiceState
	owner string
	// nodeLost says that CNODE1 is not a member, or has no rgmanager.
	nodeLost bool
}

// equalButForTime reports whether nothing has changed but the time.
func (s observation) equalButForTime(as observation) bool {
	return s.state == as.state && s.owner == as.owner && s.nodeLost == as.nodeLost
}

// noteOmission notes something that this story lacks.
func (x *scene) noteOmission(format string, args ...any) {
	x.omissions = append(x.omissions, fmt.Sprintf(format, args...))
}

// perform runs the demo and prints its story. lifetime, in all that it calls, ends with the demo;
// ctx also ends at the limit of the acts.
func (x *scene) perform(ctx context.Context) error {
	o := x.options
	x.story = &story{out: x.env.Stdout, now: x.env.Clock.Now, start: x.env.Clock.Now()}
	if proc.IsTerminal(x.env.Stdout) && x.env.Getenv("TERM") != "dumb" {
		x.story.isTerminal, x.story.color = true, x.env.Getenv("NO_COLOR") == "" // no-color.org
	}
	x.nodes = x.members(o.Nodes)
	acting, cancel := context.WithTimeout(ctx, serviceLimit)
	defer cancel()
	// Processes and goroutines outlive the acts if the cluster is kept.
	lifetime, end := context.WithCancel(ctx)
	var all sync.WaitGroup
	defer all.Wait()
	defer end()
	defer x.stop()
	play := x.playActs
	if o.Playground {
		play = x.runPlayground
	} else if o.Postgres != "" {
		play = x.playDatabase
	}
	err := play(acting, lifetime, &all)
	switch {
	case o.Playground && err == nil:
		return nil
	case ctx.Err() != nil:
		return errors.New("interrupted")
	case err != nil:
		x.dumpLogs(x.env.Stderr)
		return err
	}
	if o.Keep {
		x.printInstructions()
		x.rebootFencedNodes(ctx, lifetime)
		x.story.heading("The end: everything is stopped and removed")
	}
	return nil
}

// rebootFencedNodes boots nodes that were switched off, until ctx ends.
func (x *scene) rebootFencedNodes(ctx, lifetime context.Context) {
	for {
		i := -1
		for i < 0 {
			i = slices.IndexFunc(x.nodes, func(m *member) bool { return !m.isAlive() })
			if x.env.Clock.Sleep(ctx, pollInterval) != nil {
				return
			}
		}
		m, other := x.nodes[i], x.nodes[(i+1)%len(x.nodes)]
		off := x.env.Clock.Now()
		// A real guest takes longer to boot than fenced needs to confirm that it was off. A node of the demo would be
		// back too early. So wait until z/VM has logged it on, and fenced has no victim left. The timeout is ignored:
		// a node that nobody logs on boots anyway, so that the user can go on experimenting.
		_ = x.eventually(ctx, m.name+" is logged on", func() bool {
			lines, err := x.simulator.log(ctx)
			on := slices.ContainsFunc(lines, func(l smapid.LogLine) bool {
				return l.Time.After(off) && strings.Contains(l.Line, "LOGON") && strings.Contains(l.Line, m.name)
			})
			if err != nil || !on {
				return false
			}
			in, err := other.daemons.FenceDomain(ctx)
			return err == nil && len(in.Victims) == 0
		})
		if ctx.Err() != nil {
			return
		}
		x.story.log(m.name, "was switched off, and boots")
		if err := x.boot(lifetime, m); err != nil {
			if ctx.Err() == nil {
				x.story.log(m.name, "does not boot: %v", err)
			}
			return
		}
	}
}

// isAlive reports whether a node's first process is there, frozen or not.
func (m *member) isAlive() bool {
	select {
	case <-m.ended:
		return false
	default:
		return true
	}
}

// stop ends what still runs.
func (x *scene) stop() {
	for _, m := range x.nodes {
		if m.proc != nil {
			_ = m.proc.Signal(syscall.SIGKILL) // The node may have ended already.
			<-m.ended
		}
	}
	if x.simulator != nil {
		x.simulator.stop()
	}
}

// prepare makes the folders, the file system, the configuration and the
// simulated z/VM.
func (x *scene) prepare(ctx, lifetime context.Context) error {
	if err := os.MkdirAll(x.dir+"/www", 0o755); err != nil {
		return err
	}
	if err := os.MkdirAll(x.dir+"/httpd", 0o755); err != nil {
		return err
	}
	if err := x.linkApplets(); err != nil {
		return err
	}
	if x.inNamespaces {
		if err := x.makeDisk(ctx, lifetime); err != nil {
			x.noteOmission("the file system: %v", err)
		}
	}
	if x.device == "" {
		if err := writePage(x.dir + "/www"); err != nil {
			return err
		}
	}
	if err := x.prepareWeb(); err != nil {
		return err
	}
	if err := x.startVM(lifetime); err != nil {
		return err
	}
	return x.configure(1, withoutFailback)
}

func writePage(dir string) error {
	return writeFile(dir+"/index.html", "<h1>"+demoPage+"</h1>\n", 0o644)
}

// linkApplets makes the folder in which the nodes find their commands.
func (x *scene) linkApplets() error {
	errs := []error{os.MkdirAll(x.dir+"/bin", 0o755)}
	for _, e := range x.all {
		errs = append(errs, os.Symlink(x.self, x.dir+"/bin/"+e.Name))
	}
	return cmp.Or(errs...)
}

// startVM writes the names of the nodes, and starts a z/VM with them as guests.
func (x *scene) startVM(ctx context.Context, options ...string) (err error) {
	names, hosts := make([]string, len(x.nodes)), "127.0.0.1 localhost\n"
	for i, m := range x.nodes {
		address, _, _ := strings.Cut(m.address, "/")
		names[i] = m.name
		hosts += address + " " + m.name + "\n"
	}
	slices.Sort(names)
	if err := os.WriteFile(x.dir+"/hosts", []byte(hosts), 0o644); err != nil {
		return err
	}
	// z/VM runs this hook when it logs the guest $1 off. It ends the processes of that node, if the node is running.
	off := fmt.Sprintf(`[ ! -e "%[1]s/$1.pid" ] || "%[1]s/bin/haobox" demo service-off "%[1]s" "$1"`, x.dir)
	x.simulator, err = x.startZVM(ctx, x.self, x.dir, x.zvmAddress, strings.Join(names, ","), x.options.Logoff,
		append(options, "--on-logoff", off)...)
	return err
}

// makeDisk makes a file system with the page on a loop device, which all nodes see until
// lifetime ends.
func (x *scene) makeDisk(ctx, lifetime context.Context) error {
	page, file := x.dir+"/page", x.dir+"/disk"
	if err := writePage(page); err != nil {
		return err
	}
	if err := writeFile(file, "", 0o600); err != nil {
		return err
	}
	if err := os.Truncate(file, pageDiskBytes); err != nil {
		return err
	}
	mkfs := platform.Cmd{
		Path: "/sbin/mkfs.ext4", Args: []string{"mkfs.ext4", "-q", "-F", "-d", page, file}, Limit: mkfsLimit,
	}
	if _, err := x.run(ctx, "mkfs.ext4", mkfs); err != nil {
		return err
	}
	dev, err := sandbox.Loop(file)
	if err != nil {
		return err
	}
	x.device = dev.Name()
	context.AfterFunc(lifetime, func() { _ = dev.Close() })
	return nil
}

// These are the values of the attribute nofailback.
const withFailback, withoutFailback = 0, 1

// configure writes the cluster.conf of all nodes, with a config_version.
func (x *scene) configure(version, nofailback int) error {
	var resources strings.Builder
	if x.device != "" {
		fmt.Fprintf(&resources,
			"      <fs name=\"ZHA-FS\" device=\"%s\" fstype=\"ext4\" mountpoint=\"%s/www\" force_unmount=\"1\"/>\n",
			x.device, x.dir)
	}
	if x.inNamespaces {
		fmt.Fprintf(&resources, "      <ip address=\"%s/24\" sleep_time=\"0\"/>\n", serviceAddress)
	}
	fmt.Fprintf(&resources, "      %s\n", x.web.resource)
	fmt.Fprintf(&resources, "      <healthcheck url=\"http://%s/index.html\" interval=\"1\" timeout=\"1\"/>\n",
		x.address)
	votes, totem := `two_node="1" expected_votes="1"`, fmt.Sprintf(`token="%d"`, freezeToken)
	if x.corosync {
		totem = fmt.Sprintf(`token="%d"`, corosyncToken)
	}
	if len(x.nodes) > 2 {
		votes = fmt.Sprintf(`expected_votes="%d"`, len(x.nodes))
		// cman waits two seconds longer than a token where there are more than
		// two; the least that corosync takes is 1.2 tokens (corosync.conf(5)).
		// The embedded engine has no such wait, so the value need not fit its token.
		totem += fmt.Sprintf(` consensus="%d"`, corosyncToken*12/10)
	}
	var nodes, domain strings.Builder
	for i := range len(x.nodes) {
		const node = "    <clusternode name=\"CNODE%[1]d\" nodeid=\"%[1]d\">\n" +
			"      <fence><method name=\"ZVMFENCE\"><device name=\"ZVMPPOWER\" port=\"CNODE%[1]d\"/></method>" +
			"</fence>\n    </clusternode>\n"
		fmt.Fprintf(&nodes, node, i+1)
		fmt.Fprintf(&domain, "        <failoverdomainnode name=\"CNODE%[1]d\" priority=\"%[1]d\"/>\n", i+1)
	}
	text := fmt.Sprintf(sceneConf, version, votes, totem, nodes.String(), x.zvmAddress, x.simulator.port, nofailback,
		domain.String(),
		resources.String())
	for _, m := range x.nodes {
		if err := writeFile(m.conf(), text, 0o600); err != nil {
			return err
		}
	}
	return nil
}

// finishAct waits for the end of an act, when the service runs on m and answers, and
// adds its row.
func (x *scene) finishAct(ctx context.Context, m *member, row *actResult) error {
	lost, back, err := x.awaitService(ctx, m, row.startedAt)
	if err != nil {
		return err
	}
	row.hasLossCount, row.lostRequests = true, lost
	if lost == 0 {
		x.story.log("client", "lost no request; the service is on %s", m.name)
	} else {
		row.recoveredAt = back
		x.story.logAt(back, "client", "gets responses again from %s, after %.3f s; %d requests were lost",
			m.name, back.Sub(row.startedAt).Seconds(), lost)
		if err := x.showNeighbour(); err != nil {
			return err
		}
	}
	x.results = append(x.results, *row)
	return nil
}

// showNeighbour prints the client's ARP entry for the address of the service, and the node that has this MAC address.
func (x *scene) showNeighbour() error {
	if x.host == nil {
		return nil
	}
	mac, err := x.host.Neighbour(netip.MustParseAddr(serviceAddress))
	if err != nil {
		return fmt.Errorf("look at the client's neighbours: %w", err)
	}
	whose := "nobody's"
	for _, n := range x.nodes {
		if bytes.Equal(mac, sandbox.MAC(netip.MustParsePrefix(n.address).Addr())) {
			whose = n.name + "'s"
		}
	}
	x.story.log("client", "finds %s at %v, %s eth0", serviceAddress, mac, whose)
	return nil
}

// daemonNames lists the daemons that a node starts.
func (x *scene) daemonNames() string {
	if x.corosync {
		return "corosync, fenced, rgmanager"
	}
	return "fenced, rgmanager"
}

// progressDelay is after what time of waiting the story says what for. Our choice.
const progressDelay = 300 * time.Millisecond

// showProgress shows, on a terminal, for what the story waits. It is called again and
// again, until clearProgress.
func (s *story) showProgress(what string) {
	now := s.now()
	if s.waitingSince.IsZero() {
		s.waitingSince = now
	}
	if !s.isTerminal || now.Sub(s.waitingSince) < progressDelay {
		return
	}
	line := fmt.Sprintf("%8.1f s  %-12s %s", now.Sub(s.start).Seconds(), "...", "waiting until "+what)
	if line != s.progressLine {
		fmt.Fprint(s.out, clearLine+s.paint(faint, line))
	}
	s.progressLine = line
}

// eventually polls look until it is true, at most for actLimit. A terminal shows what it waits for.
func (x *scene) eventually(ctx context.Context, what string, look func() bool) error {
	within, cancel := context.WithTimeout(ctx, actLimit)
	defer cancel()
	defer x.story.clearProgress()
	for !look() {
		x.story.showProgress(what)
		switch err := x.env.Clock.Sleep(within, pollInterval); {
		case ctx.Err() != nil:
			return ctx.Err()
		case err != nil:
			return fmt.Errorf("waited for %v until %s", phrase.Duration(actLimit), what)
		}
	}
	return nil
}

// printSummary shows the logs and the table.
func (x *scene) printSummary(ctx context.Context) error {
	for _, f := range []struct {
		name  string
		first []string
		last  string
	}{
		{"fenced", nodeRemoved, "receive_complete"},
		{"rgmanager", []string{"CNODE1 DOWN"}, "Service " + demoService + " started"},
	} {
		log, err := os.ReadFile(filepath.Join(x.nodes[0].dir, "var/log/cluster", f.name+".log"))
		if err != nil {
			return err
		}
		x.story.heading("Act 4 in /var/log/cluster/" + f.name + ".log of CNODE2")
		x.printLines(string(log), f.first, f.last)
	}
	lines, err := x.simulator.log(ctx)
	if err != nil {
		return err
	}
	x.story.heading("The operator's log of the simulated z/VM (figure 21)")
	for _, l := range lines {
		fmt.Fprintln(x.env.Stdout, l.Line)
	}
	text, err := x.command(ctx, x.nodes[0], "clustat")
	if err != nil {
		return err
	}
	x.story.heading("clustat on CNODE2")
	fmt.Fprint(x.env.Stdout, text)
	x.story.heading("Timings; the client sent a request every 10 ms, " +
		"with a timeout of " + strconv.Itoa(int(requestLimit.Milliseconds())) + " ms")
	x.story.printResults(x.results)
	fmt.Fprintln(x.env.Stdout)
	return nil
}

// status is what rgmanager of a node says of the service.
func (x *scene) status(ctx context.Context, m *member) (st api.Status, service api.Service, ok bool) {
	answer, err := m.daemons.Status(ctx)
	if err != nil {
		return st, service, false
	}
	st = *answer
	i := slices.IndexFunc(st.Services, func(s api.Service) bool { return s.Name == demoService })
	if i < 0 {
		return st, service, false
	}
	return st, st.Services[i], true
}

// watch notes the changes of what a node's rgmanager shows.
func (x *scene) watch(ctx context.Context, m *member) {
	last := observation{} // 0 is not a state
	for x.env.Clock.Sleep(ctx, pollInterval) == nil {
		st, s, ok := x.status(ctx, m)
		now := observation{at: x.env.Clock.Now(), state: s.State, owner: st.NodeName(s.Owner),
			nodeLost: slices.ContainsFunc(st.Nodes, func(n api.Node) bool {
				working := n.Online && n.RGManager
				return n.Name == x.nodes[1].name && !working
			})}
		if !ok || now.equalButForTime(last) {
			continue
		}
		last = now
		x.mu.Lock()
		x.observations = append(x.observations, now)
		x.mu.Unlock()
	}
}

// awaitObservation waits for the first matching observation after from, and returns its time.
func (x *scene) awaitObservation(
	ctx context.Context, what string, from time.Time, is func(observation) bool,
) (at time.Time, err error) {
	err = x.eventually(ctx, what, func() bool {
		x.mu.Lock()
		defer x.mu.Unlock()
		i := slices.IndexFunc(x.observations, func(s observation) bool { return s.at.After(from) && is(s) })
		if i >= 0 {
			at = x.observations[i].at
		}
		return i >= 0
	})
	return at, err
}

// awaitService waits until the service is started on a node, and a request made
// afterwards was answered. It returns the client's outage since a time.
func (x *scene) awaitService(ctx context.Context, m *member, since time.Time) (lost int, back time.Time, err error) {
	if err := x.eventually(ctx, "ZHA_WEBSERVICE is started on "+m.name, func() bool {
		st, s, ok := x.status(ctx, x.nodes[0])
		return ok && s.State == api.ServiceStarted && st.NodeName(s.Owner) == m.name
	}); err != nil {
		return 0, time.Time{}, err
	}
	started := x.env.Clock.Now()
	err = x.eventually(ctx, "the web server answers", func() bool {
		lost, back = x.client.outage(since, started)
		return !back.IsZero()
	})
	return lost, back, err
}

// awaitFenceDomain waits until all nodes are in the fence domain.
func (x *scene) awaitFenceDomain(ctx context.Context, m *member) error {
	return x.eventually(ctx, fmt.Sprintf("%s sees %d members of the fence domain", m.name, len(x.nodes)), func() bool {
		in, err := m.daemons.FenceDomain(ctx)
		return err == nil && in.Joined && len(in.Members) == len(x.nodes) && in.Wait == api.PhaseIdle
	})
}

// awaitRgmanagers waits until all rgmanagers know of each other.
func (x *scene) awaitRgmanagers(ctx context.Context) error {
	return x.eventually(ctx, "rgmanager runs on all nodes", func() bool {
		for _, m := range x.nodes {
			st, _, ok := x.status(ctx, m)
			knowsAllNodes := ok && len(st.Nodes) == len(x.nodes)
			if !knowsAllNodes || slices.ContainsFunc(st.Nodes, func(n api.Node) bool { return !n.RGManager }) {
				return false
			}
		}
		return true
	})
}

// nodeNames lists the nodes.
func (x *scene) nodeNames() string {
	if len(x.nodes) == 2 {
		return "CNODE1 and CNODE2"
	}
	return "CNODE1, CNODE2 and CNODE3"
}

// printInstructions says how to look at what keeps running.
func (x *scene) printInstructions() {
	on, err := x.writeOnScript()
	if err != nil {
		x.story.log("left out", "the script for running commands on the nodes: %v", err)
	}
	if x.console != nil {
		x.story.log("luci", "%s", x.console.login())
	}
	x.story.heading("It keeps running until you press Ctrl-C. In another terminal:")
	lines := []string{
		"$on CNODE2 clustat -i 1",
		"$on CNODE2 clusvcadm -r ZHA_WEBSERVICE -m CNODE1",
		"$on CNODE2 haobox why ZHA_WEBSERVICE",
		"$on CNODE2 haobox plan kill CNODE1",
		"$on CNODE2 fence_history",
		"$on CNODE1 freeze                  # as #CP SLEEP",
	}
	if x.corosync {
		lines = append(lines, "$on CNODE2 cman_tool nodes")
	}
	if x.inNamespaces {
		lines = append(lines, "$on CNODE2 tail -f /var/log/cluster/rgmanager.log",
			"$on CNODE2 sh                      # a shell there; ip addr, ps")
	} else {
		lines = append(lines, "tail -f "+x.nodes[0].dir+"/var/log/cluster/rgmanager.log")
	}
	for _, l := range append([]string{`on="` + on + `"`}, lines...) {
		fmt.Fprintf(x.env.Stdout, "    %s\n", l)
	}
	fmt.Fprintln(x.env.Stdout)
}

// writeOnScript makes the program that runs others as on a node, and returns the command that calls it.
func (x *scene) writeOnScript() (command string, err error) {
	script := "#!/bin/sh\n# usage: on NODE PROGRAM [ARGUMENT...], or on NODE freeze\nn=$1\ncase $n in\n" +
		"'') echo 'usage: on NODE PROGRAM [ARGUMENT...], or on NODE freeze' >&2; exit 2;;\n"
	for _, m := range x.nodes {
		script += m.name + ") export"
		for _, kv := range x.environ(m) {
			k, v, _ := strings.Cut(kv, "=")
			script += " " + k + "='" + v + "'"
		}
		script += ";;\n"
	}
	script += "*) echo \"on: there is no node '$n'\" >&2; exit 2;;\nesac\nshift\ncase $1 in\n" +
		"'') echo 'usage: on NODE PROGRAM [ARGUMENT...]' >&2; exit 2;;\n" +
		"freeze) exec haobox demo service-freeze '" + x.dir + "' \"$n\";;\nesac\n"
	if x.inNamespaces {
		script += "exec nsenter -t \"$(cat '" + x.dir + "'/\"$n\".pid)\" -m -n -p -- \"$@\"\n"
	} else {
		script += "exec \"$@\"\n"
	}
	file := x.dir + "/on"
	return x.enter + file, os.WriteFile(file, []byte(script), 0o755)
}

// nodeRemoved are the texts that can begin the part of fenced's log about the failed CNODE1. The cluster engine and
// the process group both report the failure, in no fixed order.
var nodeRemoved = []string{"cluster node 1 removed", " join left 1"}

// printLines prints a log from the line with one of first to the next one with
// last.
func (t tool) printLines(log string, first []string, last string) {
	on := false
	for _, l := range strings.Split(strings.TrimSpace(log), "\n") {
		on = on || slices.ContainsFunc(first, func(f string) bool { return strings.Contains(l, f) })
		if on {
			fmt.Fprintln(t.env.Stdout, l)
		}
		if on && strings.Contains(l, last) {
			return
		}
	}
}
