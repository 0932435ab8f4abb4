//go:build linux && lab

package compare

import (
	"bytes"
	"cmp"
	"crypto/sha256"
	"flag"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"strconv"
	"strings"
	"testing"
	"time"

	"github.com/haobox/haobox/applets/feature/pacemaker/convert"
)

var keep = flag.String("keep", "", "a `folder` for the files and logs; Pacemaker does not play again what is in it")

const (
	checkout = "../../../.."
	// calm is how long nothing must change before an act has ended as expected. An unexpected end gets patience, which
	// is longer than haobox's first pause, and than the token timeout. LAB_SLACK multiplies actLimit only.
	calm     = (storyInterval + 2) * time.Second
	patience = 15 * time.Second
	actLimit = 2 * time.Minute
	// fencePatience is patience for a story with a fencing: haobox waits until corosync has missed the node.
	fencePatience = time.Minute
)

// labCorosync has a token timeout that a busy computer keeps.
const labCorosync = `totem {
	version: 2
	cluster_name: lab
	token: 8000
}
quorum {
	provider: corosync_votequorum
}
logging {
	to_syslog: yes
}
nodelist {
	node {
		ring0_addr: n1
		name: n1
		nodeid: 1
	}
	node {
		ring0_addr: n2
		name: n2
		nodeid: 2
	}
	node {
		ring0_addr: n3
		name: n3
		nodeid: 3
	}
}
`

// TestOracle plays stories on three booted nodes, first under Pacemaker 3 and then under haobox with the import of the
// same CIB. Each act must end the same, or as the import has announced. "make oracle" runs it.
func TestOracle(t *testing.T) {
	t.Setenv("LAB_SUITE", "trixie")
	t.Setenv("LAB_PACKAGES", "pacemaker,pacemaker-cli-utils,resource-agents")
	t.Setenv("LAB_NAME", fmt.Sprint("oracle", time.Now().UnixMilli()%1e6))
	t.Setenv("LAB_BUILD", cmp.Or(os.Getenv("LAB_BUILD"), "none"))
	if os.Getenv("LAB_BUILD") == "none" {
		t.Setenv("LAB_BUILD", runLab(t, nil, "build", must(filepath.Abs(checkout))(t)))
	}
	x, folder := newTally(t), cmp.Or(*keep, t.TempDir())
	for _, b := range batches(t, 200, convert.Options{Corosync: []byte(labCorosync)}) {
		files := filepath.Join(folder, fmt.Sprintf("%s-%.4x", b.name(), sha256.Sum256(b.text)))
		writeFile(t, files+"/cib.xml", b.text)
		writeFile(t, files+"/cluster.conf", b.imported.Conf)
		var scenes []scene
		t.Run(b.name()+"/Pacemaker", func(t *testing.T) { scenes = b.underPacemaker(t, files+"/pacemaker") })
		if scenes != nil {
			t.Run(b.name()+"/haobox", func(t *testing.T) { b.underHaobox(t, x, scenes, files+"/haobox") })
		}
	}
}

func (b *batch) name() string {
	return fmt.Sprintf("%d-%d", b.stories[0].seed, b.stories[len(b.stories)-1].seed)
}

func (b *batch) underPacemaker(t *testing.T, files string) []scene {
	if trace, err := os.ReadFile(files + "/acts"); err == nil {
		w, rest := newWorld(nil), strings.Split(string(trace), "\n\n")
		return b.record(func(e event) answer {
			w.begin(e)
			follow(w, rest[0])
			rest = rest[1:]
			return w.answer()
		})
	}
	m := bootMachines(t, files)
	m.everywhere(cibOf(nil), "install -o hacluster -g haclient -m 600 /dev/stdin /var/lib/pacemaker/cib/cib.xml")
	m.everywhere([]byte(labCorosync), "cat >/etc/corosync/corosync.conf")
	// Pacemaker fences a node that has not joined corosync when the first election ends.
	m.everywhere(nil, "systemctl start --no-block corosync")
	m.await("all nodes to join corosync", func() bool {
		return m.succeeds("n1", "corosync-quorumtool -s | grep -q '^Nodes: *3$'")
	})
	m.everywhere(nil, "systemctl start --no-block pacemaker")
	m.idle = func(node string) bool {
		return m.succeeds(node, `crmadmin -q -S "$(crmadmin -q -D 2>&1)" 2>&1 | grep -q S_IDLE`)
	}
	m.await("Pacemaker to start", func() bool { return m.succeeds("n1", "crm_mon -1 | grep -q 'Online: . n1 n2 n3'") })
	t.Log(m.on("n1", nil, "pacemakerd --version | head -n 1"))
	m.on("n1", b.text, "cibadmin --replace --xml-pipe")
	m.standby, m.resume = "crm_standby -N %s -v on", "crm_standby -N %s -D"
	scenes := b.record(func(e event) answer { return m.play(e, b.stories, nil) })
	for _, n := range storyNodes { // It then forgets failures, and is no oracle.
		if m.succeeds(n, "journalctl -b | grep -q S_RECOVERY") {
			t.Fatalf("Pacemaker's controller on %s has restarted; repeat this on a computer with less load", n)
		}
	}
	writeFile(t, files+"/acts", []byte(m.acts))
	return scenes
}

func (b *batch) underHaobox(t *testing.T, x *tally, scenes []scene, files string) {
	m := bootMachines(t, files)
	m.everywhere(b.imported.Conf, "install -D -m 640 /dev/stdin /etc/cluster/cluster.conf")
	m.everywhere(nil, "systemctl start --no-block haobox-cluster.target")
	m.idle = func(string) bool { return true }
	m.await("haobox to start something", func() bool { return len(m.files("up")) > 0 })
	m.arrange(b, scenes[0].end)
	// The command fails if a story keeps its service from moving, but the node must be on standby even then.
	m.standby = `haobox node standby --yes --wait 20s %s || haobox node list --json | grep -q '"standby": true'`
	m.resume = "haobox node standby --off %s"
	b.replay(t, x, scenes, func(s scene, left []*story) answer { return m.play(s.event, left, &s.end) })
	writeFile(t, files+"/acts", []byte(m.acts))
}

// arrange gives haobox the cluster that Pacemaker had before the first fault, as an adoption would.
func (m *machines) arrange(b *batch, start answer) {
	for _, n := range b.cib.Nodes {
		script := "set -e"
		for _, score := range n.Permanent {
			script += fmt.Sprintf("; haobox node attribute set %s %s", score.Name, score.Value)
		}
		m.on(n.Name, nil, script)
	}
	ours := m.play(event{}, b.stories, nil)
	m.on("n1", nil, "haobox cluster maintenance on --for 10m")
	script := "cd /lab/oracle; rm -f up/* promoted/*\n"
	for id, places := range ours.runs {
		for _, p := range places {
			script += fmt.Sprintf("echo %s %s stop >>trace\n", id, p.Node)
		}
	}
	for id, places := range start.runs {
		for _, p := range places {
			script += fmt.Sprintf(": >up/%s.%s; echo %[1]s %[2]s start >>trace\n", id, p.Node)
			if p.Promoted {
				script += fmt.Sprintf(": >promoted/%s.%s; echo %[1]s %[2]s promote >>trace\n", id, p.Node)
			}
		}
	}
	m.on("n1", []byte(script), "sh")
	m.look()
	m.on("n1", nil, "haobox cluster maintenance off")
}

// machines are the booted nodes. No boot starts the cluster, so a node that was fenced stays away.
type machines struct {
	t   *testing.T
	dir string
	// world follows the agents. read is how much of their trace it has got, and acts has that with an empty line
	// after each act.
	world *world
	read  int
	acts  string
	// idle reports whether the cluster manager has nothing to do. standby and resume are its commands.
	idle            func(node string) bool
	standby, resume string
}

func runLab(t *testing.T, input []byte, args ...string) string {
	t.Helper()
	var complaint bytes.Buffer
	cmd := exec.Command(checkout+"/tools/lab/lab", args...)
	cmd.Stdin, cmd.Stderr = bytes.NewReader(input), &complaint
	out, err := cmd.Output()
	if err != nil {
		t.Fatalf("lab %q: %v: %s%s", args, err, out, &complaint)
	}
	return strings.TrimSpace(string(out))
}

func writeFile(t *testing.T, name string, text []byte) {
	t.Helper()
	err := cmp.Or(os.MkdirAll(filepath.Dir(name), 0o755), os.WriteFile(name, text, 0o644))
	if err != nil {
		t.Fatal(err)
	}
}

// bootMachines boots new ones, which last until the end of the test. Their journals go to a folder then.
func bootMachines(t *testing.T, files string) *machines {
	m := &machines{t: t, dir: runLab(t, nil, "dir"), world: newWorld(nil)}
	t.Cleanup(func() {
		defer runLab(t, nil, "down")
		for _, n := range storyNodes {
			journal, _ := exec.Command(checkout+"/tools/lab/lab", "log", n).Output() // it may be booting
			writeFile(t, files+"/"+n+".journal", journal)
		}
	})
	t.Setenv("LAB_UNWATCHED", "1")
	runLab(t, nil, "up", "3")
	m.on("n1", nil, "cd /lab && mkdir oracle && cd oracle && mkdir up promoted faults unseen && : >trace")
	m.everywhere(must(os.ReadFile("testdata/part"))(t), "install -D /dev/stdin /usr/lib/ocf/resource.d/lab/part")
	return m
}

func (m *machines) on(node string, input []byte, command string) string {
	m.t.Helper()
	return runLab(m.t, input, "exec", node, "sh", "-c", command)
}

func (m *machines) everywhere(input []byte, command string) {
	m.t.Helper()
	for _, n := range storyNodes {
		m.on(n, input, command)
	}
}

func (m *machines) succeeds(node, command string) bool {
	return exec.Command(checkout+"/tools/lab/lab", "exec", node, "sh", "-c", command).Run() == nil
}

func (m *machines) await(what string, done func() bool) {
	m.t.Helper()
	slack, _ := strconv.Atoi(os.Getenv("LAB_SLACK"))
	for end := time.Now().Add(actLimit * time.Duration(max(slack, 1))); !done(); time.Sleep(time.Second) {
		if time.Now().After(end) {
			m.t.Fatalf("waited in vain for %s; -keep saves the logs", what)
		}
	}
}

func (m *machines) path(name ...string) string {
	return filepath.Join(m.dir, "shared/oracle", filepath.Join(name...))
}

func (m *machines) files(folder string) []os.DirEntry { return must(os.ReadDir(m.path(folder)))(m.t) }

// follow tells a world the lines of a trace. "NODE fenced" is one, too.
func follow(w *world, trace string) {
	for line := range strings.Lines(trace) {
		switch f := strings.Fields(line); len(f) {
		case 2:
			w.fence(f[0])
		case 3:
			w.do(f[2], instance{f[0], f[1]})
		}
	}
}

// look brings the world up to date.
func (m *machines) look() answer {
	trace := must(os.ReadFile(m.path("trace")))(m.t)
	news := string(trace[m.read : bytes.LastIndexByte(trace, '\n')+1])
	m.read += len(news)
	power, _ := os.ReadFile(m.dir + "/power.log") // it exists once z/VM has done something
	for _, n := range storyNodes {
		if bytes.Contains(power, []byte(strings.ToUpper(n)+" logoff")) && !strings.Contains(m.acts, n+" fenced") {
			news += n + " fenced\n"
		}
	}
	m.acts += news
	follow(m.world, news)
	return m.world.answer()
}

// inject makes the faults of an event happen: first those that last.
func (m *machines) inject(e event) {
	m.world.begin(e)
	for _, f := range e.faults {
		if f.Trouble != convert.FailedCheck {
			writeFile(m.t, m.path("faults", strings.ReplaceAll(f.String(), " ", ".")), nil)
		}
	}
	for _, f := range e.faults {
		name := f.resource + "." + f.node
		if f.Trouble == convert.FailedCheck {
			_ = os.Remove(m.path("up", name)) // haobox may have it elsewhere
		}
		if f.Trouble == convert.FailedCheck || f.Trouble == convert.LostRole {
			_ = os.Remove(m.path("promoted", name))
			writeFile(m.t, m.path("unseen", name), nil)
		}
	}
	if e.standby != "" {
		m.on("n2", nil, fmt.Sprintf(m.standby, e.standby))
	}
	if e.resumes != "" {
		m.on("n2", nil, fmt.Sprintf(m.resume, e.resumes))
	}
}

// play lets an event happen, and returns where it ends. That is when each of the stories is in a state that it has
// kept for a while before: haobox's retries never end. expected is nil under Pacemaker.
func (m *machines) play(e event, stories []*story, expected *answer) (end answer) {
	m.inject(e)
	type progress struct {
		now, kept string
		since     time.Time
	}
	seen := make([]progress, len(stories))
	m.await("the end of an act", func() bool {
		end = m.look()
		done := true
		for i, s := range stories {
			p, wait := &seen[i], calm
			if now := fmt.Sprint(s.own(end)); now != p.now {
				p.now, p.since = now, time.Now()
			}
			unseen, _ := filepath.Glob(m.path("unseen", s.id("*"))) // nobody checks what a failed stop has left
			if len(unseen) > 0 || expected != nil && p.now != fmt.Sprint(s.own(*expected)) {
				wait = patience
			}
			if wait == patience && s.fences() {
				wait = fencePatience
			}
			if time.Since(p.since) >= wait {
				p.kept = p.now
			}
			done = done && p.kept == p.now
		}
		if !done {
			return false
		}
		survivor := map[bool]string{false: "n1", true: "n2"}[strings.Contains(m.acts, "n1 fenced")]
		return m.idle(survivor) && fmt.Sprint(m.look()) == fmt.Sprint(end)
	})
	m.acts += "end\n\n"
	return end
}
