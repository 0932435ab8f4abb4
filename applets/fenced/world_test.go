package fenced

import (
	"cmp"
	"errors"
	"fmt"
	"log/slog"
	"slices"
	"strconv"
	"strings"
	"testing"
	"time"

	"github.com/haobox/haobox/applets/fenced/fencing"
	"github.com/haobox/haobox/applets/fenced/method"
	"github.com/haobox/haobox/conf/config"
	"github.com/haobox/haobox/internal/cluster"
	"github.com/haobox/haobox/internal/cluster/clustersim"
)

// node is a daemon and its world, in virtual time.
type node struct {
	*Daemon
	sim    *clustersim.Sim
	conf   *config.Config
	engine cluster.Engine
	// answers are given in turn; the last one stays. Without one, the answer is 0.
	answers map[Question][]answer
	// story is what the daemon has asked, said and done since begun, without repetitions.
	story  []string
	begun  time.Duration
	status string
	logged string // the last line
	saved  []cluster.NodeID
	// exits has the exit status of agents by their action, or "hangs". did has each agent and what came of it.
	exits map[string]string
	did   []string
	// lines are the log, and shown is the state of the nodes when the daemon last said that it had changed.
	lines   []string
	shown   string
	checker int
	// agentReplaced says that a third-party program has the name of our agent.
	agentReplaced bool
	// onLog is called once, from the next line of the log.
	onLog func()
}

// answer is given for a time, counted from the signal.
type answer struct {
	until time.Duration
	n     uint32
	err   error
	takes time.Duration // It is 0 for an answer that comes at once.
}

func (n *node) tell(what string) {
	if !slices.ContainsFunc(n.story, func(s string) bool { return strings.HasSuffix(s, " "+what) }) {
		n.story = append(n.story, fmt.Sprint((n.sim.Now()-n.begun).Truncate(time.Second), " ", what))
	}
}

func (n *node) Now() time.Time                   { return time.Unix(1000, 0).Add(n.sim.Now()) }
func (n *node) After(d time.Duration, do func()) { n.sim.After(d, do) }
func (n *node) Engine() cluster.Engine           { return n.engine }
func (n *node) Conf() *config.Config             { return n.conf }
func (n *node) Save(domain []cluster.NodeID)     { n.saved = domain }

func (n *node) IsBuiltin(string) bool { return !n.agentReplaced }

func (n *node) Checker() int { return n.checker }

func (n *node) Run(s method.Start, ended func(method.Ended)) (kill func()) {
	action := "reboot"
	if _, rest, has := strings.Cut(string(s.Stdin), "action="); has {
		action = strings.Fields(rest)[0]
	}
	n.did = append(n.did, action)
	if exit, err := strconv.Atoi(cmp.Or(n.exits[action], "0")); err == nil {
		n.After(time.Second, func() { ended(method.Ended{Exit: exit}) })
	}
	return func() { n.did = append(n.did, "killed") }
}

func (n *node) Do(a fencing.Action) {
	switch a := a.(type) {
	case Attempted:
		word := "FAILED"
		switch {
		case a.Canceled:
			word = "CANCELED"
		case a.Result.OK:
			word = "OK"
		case a.Result.Linked:
			word = "LINKED"
		}
		n.did = append(n.did, word)
	case fencing.StopCheck:
		n.did = append(n.did, "stops fence_check")
	}
}

func (n *node) Log(level slog.Level, text string) {
	n.lines = append(n.lines, level.String()+" "+text)
	if do := n.onLog; do != nil {
		n.onLog = nil
		do()
	}
	if level >= slog.LevelInfo && text == n.logged {
		n.tell("repeats " + text)
	}
	n.logged = text
	if level >= slog.LevelWarn {
		n.tell(level.String())
	}
}

func (n *node) states() string {
	var all []string
	for _, v := range n.Core().Nodes() {
		all = append(all, string(v.State))
	}
	return strings.Join(all, " ")
}

func (n *node) Changed() {
	n.shown = n.states()
	if n.status != n.ShutdownStatus() && n.ShutdownStatus() != "" {
		n.status = n.ShutdownStatus()
		n.tell("(" + strings.Join(strings.Fields(n.status)[:3], " ") + ")")
	}
}

func (n *node) Ask(q Question, then func(uint32, error)) (cancel func()) {
	if _, is := q.(Weight); is || q == (Idle{}) && n.answers[q] == nil {
		then(0, nil)
		return func() {}
	}
	n.tell(strings.TrimPrefix(fmt.Sprintf("%T", q), "fenced."))
	var a answer
	for _, a = range n.answers[q] {
		if n.sim.Now()-n.begun < a.until {
			break
		}
	}
	if a.takes > 0 {
		n.After(a.takes, func() { then(a.n, a.err) })
	} else {
		then(a.n, a.err)
	}
	return func() {}
}

func (n *node) End(silently bool) {
	if silently {
		n.tell("ends silently")
		n.After(0, func() { n.sim.Kill(n.engine) })
		return
	}
	n.tell("ends")
	n.After(0, func() { _ = n.engine.Close() })
}

// setup says how the first node of a pair differs.
type setup struct {
	stranger bool // it does not join the fence domain
	// own and other are the children of the two nodes in its cluster.conf. There is a fence device "d".
	own, other string
	adjust     func(fencing.Config) fencing.Config
	exits      map[string]string
}

func configure(t *testing.T, own, other string) *config.Config {
	doc, err := config.Parse("cluster.conf",
		[]byte(`<cluster name="c" config_version="1"><fence_daemon clean_start="1" fence_events="1"/>
<clusternodes><clusternode name="n1" nodeid="1">`+own+`</clusternode><clusternode name="n2" nodeid="2">`+other+
			`</clusternode>
</clusternodes><fencedevices><fencedevice name="d" agent="a"/></fencedevices></cluster>`))
	if err != nil {
		t.Fatal(err)
	}
	return config.Decode(doc)
}

// newSim has machines whose names are not those of cluster.conf.
func newSim() *clustersim.Sim {
	return clustersim.New(clustersim.Config{TwoNode: true, Token: time.Minute,
		Nodes: []clustersim.NodeConfig{{ID: 1, Name: "host1"}, {ID: 2, Name: "host2"}}})
}

// newNode boots a node. Its daemon is not started yet.
func newNode(t *testing.T, sim *clustersim.Sim, id cluster.NodeID, s setup) *node {
	sim.Start(id)
	engine, err := sim.Engine(id)
	if err != nil {
		t.Fatal(err)
	}
	n := &node{sim: sim, engine: engine, conf: configure(t, s.own, s.other), exits: s.exits}
	n.Daemon = New(n, s.adjust)
	return n
}

// pair starts two daemons, and lets them settle.
func pair(t *testing.T, s setup) (first, second *node) {
	sim := newSim()
	first, second = newNode(t, sim, 1, s), newNode(t, sim, 2, setup{})
	if !s.stranger {
		first.Step(fencing.Join{}) // it waits for the start
	}
	if err := errors.Join(first.Start(nil), second.Start(nil)); err != nil {
		t.Fatal(err)
	}
	second.Step(fencing.Join{})
	sim.Run(2 * time.Minute)
	first.story, first.begun = nil, sim.Now()
	return first, second
}
