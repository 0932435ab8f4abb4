package local

import (
	"math/rand/v2"
	"reflect"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/haobox/haobox/applets/rgmanager/state"
	"github.com/haobox/haobox/conf/config"
	"github.com/haobox/haobox/conf/resource"
	"github.com/haobox/haobox/internal/api"
)

func newTree(t *testing.T) *resource.Node {
	t.Helper()
	doc, err := config.Parse("cluster.conf", []byte(`<cluster name="c" config_version="1">
<rm><service name="web"><script name="s" file="/s"/></service></rm></cluster>`))
	if err != nil {
		t.Fatal(err)
	}
	return config.Decode(doc).Set(resource.Builtin()).Tree[0]
}

// step is one call of a method of Service.
type step struct {
	method        string
	ok            bool // It is the value of all boolean arguments.
	before, after Service
}

// is reports whether the method is one of a list of words.
func (x *step) is(methods string) bool { return slices.Contains(strings.Fields(methods), x.method) }

// violation says how a step breaks an invariant or the promise of its transition, or returns "".
func (x *step) violation() string {
	was, s := &x.before, &x.after
	goodStop := x.is("EndStop") && x.ok || x.is("ConfirmStop")
	gone := goodStop || x.is("MigrateOut FoundStopped Abandon") || x.is("BeginAdoption") && !x.ok
	whole := x.is("EndStart Restore") && x.ok || x.is("Adopt FoundRunning MigrateIn PresumeMigrated") ||
		x.is("ClaimForEmergency") && !was.claimed
	demoted := goodStop || x.is("FoundRole") && !x.ok
	switch {
	case (s.Started() || x.is("BeginStart Restore")) && !s.PossiblyRunning():
		return "it does not count as possibly running"
	case s.Started() && (x.is("BeginStop EndStop Degrade LeaveToAdmin") || x.is("EndStart") && !x.ok):
		return "it is still started"
	case (whole || !was.Started()) && s.Started() != whole:
		return "it must become started exactly when all parts are running"
	case (gone || was.PossiblyRunning()) && s.PossiblyRunning() == gone:
		return "it must become stopped exactly when nothing is left"
	case was.PossiblyRunning() && s.Tree() != was.Tree() && !x.is("CommitUpdate PrepareStart Abandon"):
		return "it has lost the tree that started it"
	case (demoted || was.Promoted() || x.is("BeginPromotion")) && s.Promoted() == demoted:
		return "it must stay promoted exactly until the opposite is proved"
	case x.is("EndStop") && s.StopFailed() == x.ok:
		return "the result of the stop is lost"
	case x.is("Initialize") && s.StopFailed() != (was.StopFailed() && was.PossiblyRunning()):
		return "a failed first stop must count exactly when something may be running"
	case s.LeftToAdmin() && (goodStop || !was.LeftToAdmin() && !was.StopFailed()):
		return "it is left to an administrator without a failed stop"
	case s.ReportInFlight() && (!s.HasReport() || s.Report() != was.Report() && !x.is("Rename")):
		return "a report is on its way that was not sent"
	case x.is("PrepareStart BeginTask EndStrayStop") && s.StopFailed(),
		x.is("BeginStart") && (s.LeftToAdmin() || s.StoppedForShutdown()):
		return "an earlier stop still counts"
	case x.is("AbortUpdate CommitUpdate Degrade") && s.NextTree() != nil:
		return "the update has not ended"
	case x.is("ForgetTasks Join") && s.HasReport(), x.is("Join") && s.claimed:
		return "something is left of the earlier tasks"
	}
	return ""
}

// The methods are found by reflection, so a new transition is tested too.
func TestService_Invariants(t *testing.T) {
	t.Parallel()
	const needTree = "BeginStop MigrateOut Adopt FoundRunning FoundStopped"
	trees := []*resource.Node{nil, newTree(t), newTree(t)}
	methods := slices.Collect(reflect.TypeFor[*Service]().Methods())
	for seed := range uint64(200) {
		random, s := rand.New(rand.NewPCG(seed, 0)), New("service:web")
		join, retried := uint32(1), false
		for range 500 {
			m := methods[random.IntN(len(methods))]
			x := step{method: m.Name, ok: random.IntN(2) == 0, before: s}
			if x.is(needTree) && s.Tree() == nil || x.is("CommitUpdate") && s.NextTree() == nil {
				continue
			}
			epoch, kind := random.Uint64N(3), state.ReportKind(random.IntN(3))
			values := []any{&s, x.ok, epoch, kind, join, trees[random.IntN(3)], time.Unix(random.Int64N(3), 0),
				state.ReportMsg{Kind: kind, Epoch: epoch}, api.SavedService{Started: x.ok, Epoch: epoch},
				"service:new"}
			args := make([]reflect.Value, m.Type.NumIn())
			for i := range args {
				fits := func(v any) bool { return reflect.TypeOf(v) == m.Type.In(i) }
				args[i] = reflect.ValueOf(values[slices.IndexFunc(values, fits)])
			}
			results := m.Func.Call(args)
			x.after = s
			if v := x.violation(); v != "" {
				t.Fatalf("seed %d: %s: %+v", seed, v, x)
			}
			switch x.method {
			case "Join":
				join, retried = join+1, false
			case "LeaveToAdmin":
				retried = false
			case "RetryStop":
				if want := s.LeftToAdmin() && !retried; results[0].Bool() != want {
					t.Fatalf("seed %d: the stop is repeated: %t: %+v", seed, !want, x)
				}
				retried = retried || results[0].Bool()
			}
		}
	}
}

func TestService_Adoption(t *testing.T) {
	t.Parallel()
	s, now := New("service:web"), time.Unix(1e9, 0)
	s.Configure(newTree(t))
	shell := resource.Shell{Now: func() time.Time { return now }, Run: func(resource.Call) int { return 0 }}
	resource.OperateNode(resource.Start, s.Tree(), shell)
	resource.OperateNode(resource.Status, s.Tree(), shell)
	s.Restore(api.SavedService{Epoch: 7})
	s.BeginAdoption(true)
	s.FoundRunning()
	if due, _ := s.Tree().Due(now); due > 0 || !s.CheckRequested() || !s.Initialized() || s.Epoch() != 7 {
		t.Errorf("a check is due in %v: %+v", due, s)
	}
	s.FoundStopped()
	if got := s.Tree().Children[0].State; got != resource.Stopped {
		t.Errorf("after it was found stopped, its script is %v", got)
	}
}

// Only the return of the pending report lets it be sent again.
func TestService_ReportReturned(t *testing.T) {
	t.Parallel()
	for _, tc := range []struct {
		kind     state.ReportKind
		epoch    uint64
		inFlight bool
	}{{state.ReportCheckFailed, 2, false}, {state.ReportCheckFailed, 1, true}, {state.ReportDone, 2, true}} {
		s := New("service:web")
		s.BeginTask(2)
		s.FailCheck(state.ReportMsg{})
		m := s.SendReport()
		s.ReportReturned(tc.kind, tc.epoch)
		if s.ReportInFlight() != tc.inFlight || m.Service != s.Name() || !s.CheckFailed() {
			t.Errorf("%+v: %+v", tc, s)
		}
	}
}

func TestService_WhenChecksAreDue(t *testing.T) {
	t.Parallel()
	s := New("service:web")
	for _, by := range []int64{7, 5, 9} {
		s.ScheduleCheck(time.Unix(by, 0))
	}
	s.RequestCheck()
	got := []bool{s.BeginCheck(time.Unix(3, 0)), s.BeginCheck(time.Unix(4, 0)), s.BeginCheck(time.Unix(5, 0))}
	if !slices.Equal(got, []bool{true, false, true}) {
		t.Errorf("on request, after that, and at the earliest time: %v", got)
	}
}
