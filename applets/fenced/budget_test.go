package fenced

import (
	"bytes"
	"fmt"
	"math/rand/v2"
	"slices"
	"testing"
	"time"

	"github.com/haobox/haobox/applets/fenced/fencing"
	"github.com/haobox/haobox/applets/fenced/method"
	"github.com/haobox/haobox/conf/config"
	"github.com/haobox/haobox/internal/api"
	"github.com/haobox/haobox/internal/cluster"
	"github.com/haobox/haobox/internal/cluster/clustersim"
	"github.com/haobox/haobox/internal/cluster/fence"
)

// site is a cluster whose nodes share one fence device, with one user.
type site struct {
	t     *testing.T
	sim   *clustersim.Sim
	conf  *config.Config
	nodes []*guest
	// accepted is the password that the device accepts, and configured the one that the nodes send.
	accepted, configured string
	// wrong counts the wrong passwords in a row, as RACF does.
	wrong int
	// away says that the device takes no connection.
	away bool
}

// guest is a node of a site. Its agents log in when the daemon lets them.
type guest struct {
	*node
	site     *site
	turns    map[int]func(ok bool)
	refusals fencing.Refusals
	// logins counts those that have reached the device, and busy those that are under way.
	logins, busy int
	// fullProofs, savedProofs and sent count what a proof costs besides its login.
	fullProofs, savedProofs, sent int
}

func newSite(t *testing.T, size int) *site {
	nodes, cfg := "", clustersim.Config{TwoNode: size == 2, Token: 3 * time.Second}
	for i := 1; i <= size; i++ {
		nodes += fmt.Sprintf(`<clusternode name="n%d" nodeid="%d">%s</clusternode>`, i, i, oneDevice)
		cfg.Nodes = append(cfg.Nodes, clustersim.NodeConfig{ID: cluster.NodeID(i), Name: fmt.Sprint("n", i)})
	}
	doc, err := config.Parse("cluster.conf", []byte(`<cluster name="c" config_version="1">`+
		`<fence_daemon clean_start="1"/><clusternodes>`+nodes+`</clusternodes><fencedevices>`+
		`<fencedevice name="d" agent="fence_zvmip" ipaddr="vm" passwd="p"/></fencedevices></cluster>`))
	if err != nil {
		t.Fatal(err)
	}
	s := &site{t: t, sim: clustersim.New(cfg), conf: config.Decode(doc), accepted: "old", configured: "old"}
	for _, n := range cfg.Nodes {
		s.sim.Start(n.ID)
		s.nodes = append(s.nodes, s.startDaemon(n.ID, nil, nil))
	}
	s.sim.Run(2 * time.Minute)
	return s
}

func (s *site) startDaemon(id cluster.NodeID, domain []cluster.NodeID, refusals fencing.Refusals) *guest {
	engine, err := s.sim.Engine(id)
	if err != nil {
		s.t.Fatal(err)
	}
	g := &guest{node: &node{sim: s.sim, conf: s.conf}, site: s, turns: map[int]func(bool){}, refusals: refusals}
	g.engine = cluster.Via{Engine: engine, Pass: func(ev cluster.Event, deliver func(cluster.Event)) {
		if m, is := ev.(cluster.Message); is && m.From.Node == id {
			g.sent++
		}
		deliver(ev)
	}}
	g.Daemon = New(g, nil)
	if err := g.Start(domain); err != nil {
		s.t.Fatal(err)
	}
	g.Step(refusals)
	g.Step(fencing.Join{})
	return g
}

// login sends the configured password if the daemon allows it.
func (g *guest) login(urge api.LoginUrge, ended func(method.Ended)) (kill func()) {
	s, killed := g.site, false
	l := fencing.Login{ID: len(g.turns) + 1, PasswordID: s.configured, ConfigVersion: 1, Servers: "vm"}
	g.busy++
	g.turns[l.ID] = func(ok bool) {
		verdict, end := api.VerdictUnknown, method.Ended{Exit: 1, Cause: fence.CauseBadPassword}
		switch {
		case !ok: // The cause says why.
			end.Failure = method.CannotExec
		case s.away:
			end.Cause = fence.CauseConnectionRefused
		case l.PasswordID == s.accepted:
			verdict, end, s.wrong = api.VerdictAccepted, method.Ended{}, 0
			g.logins++
		default:
			verdict = api.VerdictRefused
			s.wrong++
		}
		g.After(500*time.Millisecond, func() {
			g.busy--
			g.Step(fencing.LoginEnded{Login: l, Verdict: verdict})
			if !killed {
				ended(end)
			}
		})
	}
	g.Step(fencing.WantLogin{Login: l, Urge: urge})
	return func() { killed = true }
}

func (g *guest) Run(s method.Start, ended func(method.Ended)) (kill func()) {
	return g.login(s.Urge, ended)
}

func (g *guest) AskStatus(s method.Start, ended func(method.Ended)) (kill func()) {
	if bytes.HasSuffix(s.Stdin, []byte("verify_plug=device\n")) {
		g.fullProofs++
	}
	return g.login(api.UrgeRoutine, ended)
}

func (g *guest) Do(a fencing.Action) {
	switch a := a.(type) {
	case fencing.MayLogin:
		g.turns[a.ID](a.OK)
	case fencing.Refusals:
		g.refusals = a
	case fencing.Proofs:
		g.savedProofs++
	}
}

// proven returns how many nodes this one calls proven.
func (g *guest) proven() (n int) {
	for _, s := range g.Core().ProofStatuses(g.Now()) {
		if s.Proven() {
			n++
		}
	}
	return n
}

// disturb does one of the things that make nodes log in.
func (s *site) disturb(rng *rand.Rand) {
	i := rng.IntN(len(s.nodes))
	switch g := s.nodes[i]; rng.IntN(5) {
	case 0: // SMAPI has restarted.
		for _, g := range s.nodes {
			g.Step(fencing.ProveAgain{})
			g.login(api.UrgeRoutine, func(method.Ended) {})
		}
	case 1:
		s.away = true
		s.sim.Run(time.Duration(rng.IntN(60)) * time.Second)
		s.away = false
	case 2:
		if g.busy == 0 { // Nobody can count the login of a process that is killed.
			g.Close()
			s.sim.Kill(g.engine.(cluster.Via).Engine)
			s.sim.Run(time.Second)
			s.nodes[i] = s.startDaemon(g.Self().Node, g.saved, g.refusals)
			s.sim.Run(5 * time.Second)
		}
	case 3: // A person runs a check.
		g.login(api.UrgeCheck, func(method.Ended) {})
	}
	s.sim.Run(time.Duration(rng.IntN(40_000)) * time.Millisecond)
}

// TestBudget: the password changes at the device, and a node fails at some time. Whatever else happens, the cluster
// does not get the user revoked. The fencing goes on when the password is repaired.
func TestBudget(t *testing.T) {
	t.Parallel()
	for seed := range uint64(60) {
		rng := rand.New(rand.NewPCG(seed, 0))
		s := newSite(t, 2+rng.IntN(4))
		s.sim.Run(time.Duration(rng.IntN(60_000)) * time.Millisecond)
		s.accepted = "new"
		for range rng.IntN(6) {
			s.disturb(rng)
		}
		i := rng.IntN(len(s.nodes))
		s.nodes[i].Close()
		s.sim.Crash(s.nodes[i].Self().Node)
		s.nodes = slices.Delete(s.nodes, i, i+1)
		s.sim.Run(10 * time.Second)
		for range rng.IntN(6) {
			if len(s.nodes) > 2 { // The others keep the fence domain meanwhile.
				s.disturb(rng)
			}
		}
		s.sim.Run(5 * time.Minute)
		g := s.nodes[rng.IntN(len(s.nodes))]
		if s.wrong > 2 || len(g.Core().Info().Victims) != 1 {
			t.Fatalf("seed %d breaks a safety rule: %d wrong logins, victims %v",
				seed, s.wrong, g.Core().Info().Victims)
		}
		if rng.IntN(2) == 0 {
			s.configured = s.accepted
			for _, g := range s.nodes {
				g.Step(fencing.PasswordChanged{})
			}
		} else {
			s.accepted = s.configured
			g.login(api.UrgeInsist, func(method.Ended) {})
		}
		s.sim.Run(5 * time.Second)
		if victims := g.Core().Info().Victims; len(victims) > 0 {
			t.Fatalf("seed %d: %v is not fenced after the repair", seed, victims)
		}
	}
}

// TestMonitor_AtRest: one node logs in each minute. The others, the group and the disks are seldom troubled.
func TestMonitor_AtRest(t *testing.T) {
	t.Parallel()
	s := newSite(t, 3)
	for _, g := range s.nodes {
		g.logins, g.fullProofs, g.savedProofs, g.sent = 0, 0, 0, 0
	}
	for range 60 {
		s.sim.Run(time.Minute)
		if got := s.nodes[2].proven(); got != 3 {
			t.Fatalf("only %d nodes are proven at %v", got, s.sim.Now())
		}
	}
	// n1 proves n2 each minute, and n3 every five. n2 proves n1. A login takes two messages, for its turn.
	const others = 72 // Each daemon sends so many for the cluster time and the comparison of states.
	for i, limit := range []struct{ logins, full, sent int }{
		{60 + 12, 2, others + 2*72 + 15 + 12 + 60}, {12, 1, others + 3*12}, {0, 0, others},
	} {
		g := s.nodes[i]
		if g.logins > limit.logins || g.logins < limit.logins-2 || g.fullProofs > limit.full || g.sent > limit.sent ||
			g.savedProofs > 3 {
			t.Errorf("n%d: %d logins, %d full proofs, %d messages, %d writes",
				i+1, g.logins, g.fullProofs, g.sent, g.savedProofs)
		}
	}
}

// TestMonitor_Faults: a fault shows on all nodes within two minutes, unless it passes in a moment.
func TestMonitor_Faults(t *testing.T) {
	t.Parallel()
	for name, tc := range map[string]struct {
		fault func(*site)
		shows bool
	}{
		"the password expires": {func(s *site) { s.accepted = "" }, true},
		"it expires after the node that logs in has left": {func(s *site) {
			s.nodes[0].Step(fencing.Leave{})
			s.sim.Run(time.Minute)
			s.accepted = ""
		}, true},
		"the device is away": {func(s *site) { s.away = true }, true},
		"it restarts": {func(s *site) {
			s.away = true
			s.nodes[0].Step(fencing.ProveAgain{})
			s.sim.After(15*time.Second, func() { s.away = false })
		}, false},
	} {
		s := newSite(t, 3)
		tc.fault(s)
		failed := map[string]bool{}
		for range 120 {
			s.sim.Run(time.Second)
			for _, x := range s.nodes[2].Core().ProofStatuses(s.nodes[2].Now())[1:] {
				if x.Proof.Failure() != nil {
					failed[x.Name] = true
				}
			}
		}
		if want := map[bool]int{true: 2}[tc.shows]; len(failed) != want {
			t.Errorf("%s: the proofs of %v have failed", name, failed)
		}
	}
}

// TestMonitor_Stale: a proof that nobody renews stops counting within minutes.
func TestMonitor_Stale(t *testing.T) {
	t.Parallel()
	g := newSite(t, 2).nodes[0]
	for _, s := range g.Core().ProofStatuses(g.Now().Add(api.RoutineProofMaxAge)) {
		if s.Proven() || !s.Expired {
			t.Errorf("%+v", s)
		}
	}
}
