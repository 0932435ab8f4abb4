package quorumdisk

import (
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/google/go-cmp/cmp"

	"github.com/haobox/haobox/conf/config"
	"github.com/haobox/haobox/internal/cluster"
)

func withWatchdog(c *Config) { c.Watchdog = 15 * time.Second }

// twoOfThree is two members with a vote each, and a disk that does not vote.
func twoOfThree() cluster.Status {
	return cluster.Status{Quorate: true, Total: 2, Needed: 2,
		Nodes: []cluster.NodeStatus{{State: cluster.NodeMember, Votes: 1}, {State: cluster.NodeMember, Votes: 1}}}
}

// A node pings the ring once a cycle from the second missing heartbeat on, and only if it has a watchdog.
func TestWatchdog_Pings(t *testing.T) {
	t.Parallel()
	for _, tc := range []struct {
		name       string
		config     func(*Config)
		hang, fail bool
		want       []int // seconds after the last heartbeat
	}{
		{"the disk works", withWatchdog, false, false, nil},
		{"it hangs", withWatchdog, true, false, []int{2, 3, 4, 5}},
		{"it fails", withWatchdog, false, true, []int{2, 3, 4, 5}},
		{"no watchdog", nil, false, true, nil},
	} {
		b := follow(t, tc.config)
		began := b.now.Mono
		b.hang, b.fail = tc.hang, tc.fail
		b.until(func() bool { return b.now.Mono >= began+5*time.Second })
		var got []int
		for _, a := range b.all {
			if p, is := a.(Ping); is {
				got = append(got, int((p.Sent-began)/time.Second))
			}
		}
		if diff := cmp.Diff(tc.want, got); diff != "" {
			t.Errorf("%s (-want +got):\n%s", tc.name, diff)
		}
	}
}

// Only a timely proof that the nodes' own votes are enough feeds the watchdog.
func TestWatchdog_Proof(t *testing.T) {
	t.Parallel()
	const limit = 5 * time.Second
	for _, tc := range []struct {
		name   string
		age    time.Duration
		change func(*cluster.Status)
		feeds  bool
	}{
		{"just in time", limit, func(*cluster.Status) {}, true},
		{"too late", limit + 1, func(*cluster.Status) {}, false},
		{"no quorum", 0, func(s *cluster.Status) { s.Quorate = false }, false},
		{"quorum only with the disk", 0, func(s *cluster.Status) { s.Nodes[0].State = cluster.NodeDead }, false},
		{"an old list of members", 0, func(s *cluster.Status) { s.Total = 1 }, false},
		{"a node with two votes", 0,
			func(s *cluster.Status) { s.Nodes[0].State, s.Nodes[1].Votes = cluster.NodeDead, 2 }, true},
	} {
		b := follow(t, withWatchdog)
		b.did()
		sent, status := b.now.Mono-tc.age, twoOfThree()
		tc.change(&status)
		b.tell(Echo{sent})
		if counts := slices.Contains(b.all, Action(Count{sent})); counts != (tc.age <= limit) || b.did() != "" {
			t.Errorf("%s: the echo is followed by a count: %v", tc.name, counts)
		}
		b.tell(Counted{sent, NodeQuorum(status)})
		if feeds := b.did() == "Alive"; feeds != tc.feeds {
			t.Errorf("%s: it feeds: %v", tc.name, feeds)
		}
	}
}

// The daemon outlasts max_error_cycles. Its log says once what feeds the watchdog, and once that nothing does.
func TestWatchdog_Log(t *testing.T) {
	t.Parallel()
	b := follow(t, func(c *Config) { withWatchdog(c); c.MaxErrorCycles = 2 })
	b.fail = true
	for range 2 {
		for range 3 {
			b.cycles(1)
			b.tell(Counted{b.now.Mono, true})
		}
		b.cycles(10)
	}
	const (
		feeds  = "No heartbeat reaches the quorum disk, but the nodes have quorum without it: feeding the watchdog"
		resets = "This node has neither the quorum disk nor a proven quorum; " +
			"unless one returns, the watchdog resets it in 7 seconds"
	)
	got := slices.DeleteFunc(b.log, func(line string) bool { return !strings.Contains(line, "watchdog") })
	if diff := cmp.Diff([]string{feeds, resets, feeds, resets}, got); diff != "" || b.exit != nil {
		t.Errorf("exit %v; the log (-want +got):\n%s", b.exit, diff)
	}
}

// The watchdog's time counts from the start of the daemon, and not from the boot of the machine.
func TestWatchdog_FirstHeartbeatHangs(t *testing.T) {
	t.Parallel()
	cfg := testConfig(1)
	withWatchdog(&cfg)
	b := newBed(t, cfg)
	b.now.Mono += time.Hour
	b.hang = true
	b.tell(Start{})
	b.until(func() bool { return strings.Contains(strings.Join(b.log, "\n"), "the watchdog resets it") })
	if log := strings.Join(b.log, "\n"); !strings.Contains(log, "resets it in 7 seconds") {
		t.Errorf("the warning does not come when half of timed out:\n%s", log)
	}
}

// The default timeout outlasts a new membership, and diag288 takes it. A change needs a restart.
func TestWatchdog_Setup(t *testing.T) {
	t.Parallel()
	conf := func(totem, quorumd, node string) *config.Config {
		doc, err := config.Parse("c",
			[]byte(`<cluster name="c" config_version="1"><totem `+totem+`/><quorumd label="q" `+quorumd+`/>
			<clusternodes><clusternode name="a" nodeid="1"/><clusternode name="b" nodeid="2"/>`+node+
				`</clusternodes></cluster>`))
		if err != nil {
			t.Fatal(err)
		}
		return config.Decode(doc)
	}
	const dog = `watchdog="/dev/watchdog" `
	for _, tc := range []struct {
		totem, quorumd, node string
		want                 time.Duration // seconds
		refused              bool
		late                 string // what a change to the first row needs a restart for
	}{
		{"", dog, "", 15, false, ""},
		{"", "", "", 0, false, "watchdog"},
		{`consensus="200"`, dog, "", 15, false, ""},
		{`token="10500"`, dog, "", 16, false, "watchdog_timeout"},
		{"", dog, `<clusternode name="c" nodeid="3"/>`, 25, false, "watchdog_timeout"},
		{"", dog + `watchdog_timeout="4"`, "", 4, false, "watchdog_timeout"},
		{"", dog + `watchdog_timeout="3"`, "", 3, true, "watchdog_timeout"},
	} {
		s, _, err := Prepare(conf(tc.totem, tc.quorumd, tc.node), 1)
		late := strings.Join(s.needRestart(conf("", dog, "").Quorumd, s.MasterWins), " ")
		if s.Watchdog != tc.want*time.Second || (err != nil) != tc.refused || late != tc.late {
			t.Errorf("%+v: %v, %v, restart for %q", tc, s.Watchdog, err, late)
		}
	}
}

// A late feeding matters only if another node may use the shorter wait.
func TestWatchdog_FedLate(t *testing.T) {
	t.Parallel()
	start := func() *Core {
		c := fencer()
		c.cfg.WatchdogKeptOpen = true
		c.feed(c.now.Mono - 6250*time.Millisecond - 1)
		return c
	}
	checkRules(t, start, func(c *Core) bool { return c.FedLate(c.now) }, []rule[bool]{
		{"too late", nil, true},
		{"just in time", func(c *Core) { c.now.Mono-- }, false},
		{"not kept open", func(c *Core) { c.cfg.WatchdogKeptOpen = false }, false},
		{"no witnesses", func(c *Core) { c.guarantee.witnesses = 0 }, false},
	})
}

// With fence_qdisk, heartbeats without renewals do not put off the proof through the ring.
func TestWatchdog_NextPing(t *testing.T) {
	t.Parallel()
	checkRules(t, fencer, (*Core).nextPing, []rule[time.Duration]{
		{"all is well", nil, 102 * time.Second},
		{"a renewal is missing", func(c *Core) { c.fenceDisk.renewedAt -= time.Second }, 101 * time.Second},
		{"no watchdog", func(c *Core) { c.cfg.Watchdog = 0 }, 0},
	})
}

// With a lease, an echo is enough, and the log does not claim a quorum of nodes.
func TestWatchdog_Lease(t *testing.T) {
	t.Parallel()
	c := fencer()
	c.pause.leaseEnd = time.Hour
	c.handleEcho(Echo{c.now.Mono})
	if !slices.Equal(c.out, []Action{Alive{}}) {
		t.Errorf("it does %#v", c.out)
	}
}
