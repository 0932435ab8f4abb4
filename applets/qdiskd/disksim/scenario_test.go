package disksim_test

import (
	"fmt"
	"strconv"
	"strings"
	"testing"
	"time"

	"github.com/haobox/haobox/applets/feature/simulate/sim"
	"github.com/haobox/haobox/applets/qdiskd/disksim"
	"github.com/haobox/haobox/applets/qdiskd/quorumdisk"
	"github.com/haobox/haobox/internal/cluster"
	"github.com/haobox/haobox/internal/util/goldentest"
)

// TestScenarios plays the files of testdata/scenarios: what happens to a small
// cluster with a quorum disk, one line each, and in the golden file what its qdiskds
// said, and where the disk's votes counted. "go test -run TestScenarios -update"
// writes them. The lines:
//
//	nodes COUNT [OPTION...]         the cluster, down; the first line
//	up COUNT [OPTION...]            the same, after 20 quiet seconds with all nodes
//	boot 1 2 | crash 2 | freeze 2 | thaw 2 | split 1 2 | heal
//	kill 2 | stop 2 | start 2       qdiskd
//	hangs 2 | fails 2 | works 2     the way to the disk
//	deaf 2                          its corosync does not answer for a minute
//	unfit 2 | fit 2                 what the heuristics say
//	wait TIME
func TestScenarios(t *testing.T) {
	t.Parallel()
	goldentest.Scenarios(t, func(t *testing.T, text string) string {
		p := play{t: t, seen: map[cluster.NodeID]string{}, told: map[cluster.NodeID]string{}}
		goldentest.Lines(text, &p.out, p.do)
		if len(p.Result.Violations) > 0 {
			t.Error(strings.Join(p.Result.Violations, "\n"))
		}
		return p.out.String()
	})
}

// play is a scenario that is played.
type play struct {
	*sim.DiskCluster
	t    *testing.T
	out  strings.Builder
	seen map[cluster.NodeID]string // of each node
	told map[cluster.NodeID]string
}

// lines are what happens to a node.
var lines = map[string]func(sim.DiskNode){
	"boot":   sim.DiskNode.Boot,
	"crash":  sim.DiskNode.Crash,
	"freeze": sim.DiskNode.Freeze,
	"thaw":   sim.DiskNode.Thaw,
	"kill":   func(n sim.DiskNode) { n.Kill(0) },
	"stop":   func(n sim.DiskNode) { n.Daemon().Deliver(quorumdisk.Stop{}) },
	"start":  func(n sim.DiskNode) { n.Launch(0) },
	"hangs":  func(n sim.DiskNode) { n.Port.SetPath(disksim.PathHangs) },
	"fails":  func(n sim.DiskNode) { n.Port.SetPath(disksim.PathFails) },
	"works":  func(n sim.DiskNode) { n.Port.SetPath(disksim.PathGood) },
	"deaf":   func(n sim.DiskNode) { n.HangEngine(time.Minute) },
	"unfit":  func(n sim.DiskNode) { n.Daemon().Deliver(quorumdisk.Score{Score: 0, Max: 1}) },
	"fit":    func(n sim.DiskNode) { n.Daemon().Deliver(quorumdisk.Score{Score: 1, Max: 1}) },
}

// printLines moves the new lines of the timeline to the output. Without logs, it stops at the first line of a daemon.
func (p *play) printLines(logs bool) {
	for len(p.Result.Lines) > 0 && (logs || p.Result.Lines[0].Fault) {
		l := p.Result.Lines[0]
		p.Result.Lines = p.Result.Lines[1:]
		name, why, off := strings.Cut(l.Text, " is off: ")
		reason, reboots := strings.CutPrefix(why, "its qdiskd reboots it: ")
		switch {
		case reboots:
			fmt.Fprintf(&p.out, "%s reboots: %s\n%[1]s is down\n", name, reason)
		case off:
			fmt.Fprintln(&p.out, name, "is down")
		case strings.HasPrefix(l.Text, "the clock of "): // Every boot may set it.
			continue
		case l.Fault:
			fmt.Fprintln(&p.out, l.Text)
		case !strings.Contains(l.Text, "missed an update"):
			fmt.Fprintln(&p.out, p.Nodes[l.Node-1].Name+strings.TrimPrefix(l.Text, "qdiskd"))
		}
	}
}

func (p *play) do(w []string) {
	defer p.printLines(w[0] != "thaw") // a thawed daemon runs when time passes
	switch w[0] {
	case "nodes":
		p.start(w[1:])
		return
	case "up":
		p.start(w[1:])
		for _, n := range p.Nodes {
			n.Boot()
		}
		p.Run(20 * time.Second)
		p.Result.Lines = nil
		p.wait(2 * lookEvery)
		return
	case "wait":
		d, err := time.ParseDuration(w[1])
		if err != nil {
			p.t.Fatal(err)
		}
		p.wait(d)
		return
	case "heal":
		p.Sim.Heal()
		return
	}
	var ids []cluster.NodeID
	for _, word := range w[1:] {
		ids = append(ids, cluster.NodeID(p.number(word)))
	}
	if w[0] == "split" {
		p.Sim.Partition(ids)
		return
	}
	for _, id := range ids {
		lines[w[0]](p.Nodes[id-1])
	}
}

func (p *play) number(word string) int {
	n, err := strconv.Atoi(word)
	if err != nil {
		p.t.Fatal(err)
	}
	return n
}

func (p *play) start(w []string) {
	cfg := quorumdisk.Config{
		Interval: time.Second, TKO: 4, TKOUp: 2, UpgradeWait: 2, MasterWait: 3, AllowKill: true,
		VoteTimeout: 10 * time.Second, SyncTimeout: 3 * time.Second,
	}
	var watchdog, oneVote bool
	options := map[string]*bool{"master_wins": &cfg.MasterWins, "reboot": &cfg.Reboot, "io_timeout": &cfg.IOTimeout,
		"watchdog": &watchdog, "one_vote": &oneVote}
	for _, word := range w[1:] {
		*options[word] = true
	}
	nodes, consensus := p.number(w[0]), 2*time.Second // the defaults of cman
	if nodes > 2 {
		consensus = 12 * time.Second
	}
	if watchdog {
		cfg.Watchdog = 10*time.Second + consensus + cfg.SyncTimeout
	}
	world := sim.DiskOnly{Nodes: nodes, Quorumdisk: cfg, Consensus: consensus}
	if oneVote {
		world.Votes = 1
	}
	p.DiskCluster = world.Build()
}

const lookEvery = 100 * time.Millisecond

func (p *play) wait(d time.Duration) {
	for ; d > 0; d -= lookEvery {
		p.Run(lookEvery)
		p.printLines(true)
		for _, n := range p.Nodes {
			p.look(n)
		}
	}
}

// look says what the engine of a node tells its programs, if that is news and no
// matter of a moment.
func (p *play) look(n sim.DiskNode) {
	text := ""
	if n.Host.Executes() {
		e, err := p.Sim.Engine(n.ID)
		if err != nil {
			p.t.Fatal(err)
		}
		st, err := e.Status(p.t.Context())
		_, votes := p.Sim.Votes(n.ID)
		switch {
		case err != nil || !st.Quorate:
			text = "has no quorum"
		case votes:
			text = "has quorum and the disk's votes"
		default:
			text = "has quorum"
		}
		e.Close()
	}
	if text == p.seen[n.ID] && text != p.told[n.ID] {
		p.told[n.ID] = text
		if text != "" {
			fmt.Fprintf(&p.out, "    %s %s\n", n.Name, text)
		}
	}
	p.seen[n.ID] = text
}
