package roll

import (
	"cmp"
	"context"
	"crypto/rand"
	"errors"
	"fmt"
	"slices"

	"github.com/haobox/haobox/internal/admin/drill"
	"github.com/haobox/haobox/internal/admin/maintenance"
	"github.com/haobox/haobox/internal/api"
	"github.com/haobox/haobox/internal/cluster/localnode"
	"github.com/haobox/haobox/internal/config/resource"
	"github.com/haobox/haobox/internal/daemon/health"
	"github.com/haobox/haobox/platform"
)

// ErrNoRoll means that there is no roll to resume, to abort or to wait for.
var ErrNoRoll = errors.New(`no roll is under way; "haobox roll --reboot -- COMMAND" begins one`)

// Plan is a roll that has passed its preflight, and has not begun yet.
type Plan struct {
	// Roll is the record with which it begins. Its Term is still that of the last record.
	Roll *api.Roll `json:"roll"`
	// Steps say in sentences what it will do.
	Steps []string `json:"steps"`
}

// Last returns the record of the last roll, or ErrNoRoll. Only root can ask.
func Last(ctx context.Context, env platform.Env) (*api.Roll, error) {
	r, err := api.NewClient(env.FS).Roll(ctx)
	if err == nil && r == nil {
		err = ErrNoRoll
	}
	return r, err
}

// Prepare checks a new roll on all its nodes, and changes nothing.
func Prepare(ctx context.Context, env platform.Env, q api.RollRequest) (Plan, error) {
	last, err := Last(ctx, env)
	if err != nil && !errors.Is(err, ErrNoRoll) {
		return Plan{}, err
	}
	if last.Unfinished() {
		return Plan{}, inTheWay(last)
	}
	s, err := awaitHealthy(ctx, env)
	if err != nil {
		return Plan{}, err
	}
	r := &api.Roll{
		Cluster: s.st.Cluster, ID: rand.Text()[:8], RollRequest: q, Began: env.Clock.Now(), Log: []string{},
		Services: []api.RollService{}, Failures: s.lastFailures(),
	}
	if last != nil {
		r.Term = last.Term
	}
	r.Nodes, err = order(s.st, q.Only)
	if err != nil {
		return Plan{}, err
	}
	for _, n := range r.Nodes {
		err = mayDrain(ctx, env, s, n.Name)
		if err != nil {
			return Plan{}, fmt.Errorf("%w; repair that, or leave %s out with --nodes", err, n.Name)
		}
		answer, err := ask(ctx, env, n.Name, newRequest(r, verbCheck))
		if err == nil && answer.Running {
			err = fmt.Errorf(`the command of an earlier roll is still running on %s: wait for its end, or run `+
				`"systemctl stop %s" there`, n.Name, commandUnit)
		}
		if err != nil {
			return Plan{}, err
		}
	}
	err = addServices(ctx, env, r, s.st)
	return Plan{r, Describe(r, s.st)}, err
}

func inTheWay(r *api.Roll) error {
	if r.State == api.RollRunning {
		return fmt.Errorf(`%s has begun a roll that is under way; "haobox roll --wait" shows its progress`, r.By)
	}
	return fmt.Errorf("the last roll has stopped: %s; %s", r.Fault, health.RollRemedy)
}

// awaitHealthy waits only for problems that pass by themselves.
func awaitHealthy(ctx context.Context, env platform.Env) (s snapshot, err error) {
	wanted := []api.ProblemKind{health.KindServiceFrozen, health.KindLocked, health.KindDisarmed}
	err = retry(ctx, env.Clock, briefLimit, func() (err error) {
		s, err = look(ctx, env)
		if err != nil {
			return fatal{err}
		}
		x := s.obstacle()
		if x != nil && (x.Level == api.LevelBad || slices.Contains(wanted, x.Kind)) {
			return fatal{s.healthy()}
		}
		return s.healthy()
	})
	return s, err
}

// loadServices reads the services of the active cluster.conf.
func loadServices(ctx context.Context, env platform.Env) (*resource.Set, error) {
	conf, err := localnode.RunningConfig(env)
	if err != nil {
		return nil, err
	}
	return conf.Set(localnode.Rules(ctx, env, conf.Doc, nil)), nil
}

// addServices notes which services run, and finds out where clients can ask them.
func addServices(ctx context.Context, env platform.Env, r *api.Roll, st *api.Status) error {
	set, err := loadServices(ctx, env)
	if err != nil {
		return err
	}
	watched := 0
	add := func(row api.RollService, t *drill.Target) {
		if t != nil {
			watched++
			row.URL, row.Client = cmp.Or(row.URL, t.String()), &api.DrillClient{URL: t.String()}
		}
		r.Services = append(r.Services, row)
	}
	for _, g := range st.Services {
		if g.CopyOf != "" && g.State == api.ServiceStarted && !slices.Contains(r.Copies, g.CopyOf) {
			r.Copies = append(r.Copies, g.CopyOf)
		}
		if g.CopyOf != "" || g.State != api.ServiceStarted {
			continue
		}
		var t *drill.Target
		if watched < maxClients {
			t, err = drill.ChooseTarget(ctx, drill.Targets(set.ByID(g.Name), g.Health))
		}
		if err != nil {
			return err
		}
		add(api.RollService{Name: g.Name, Owner: g.OwnerName}, t)
	}
	for _, text := range r.URLs {
		t, err := drill.TryURL(ctx, text)
		if err != nil {
			return err
		}
		add(api.RollService{URL: t.URL}, t)
	}
	return nil
}

// PrepareResume is Prepare for the roll that has stopped. by names the person. The leader checks the rest, because
// the node whose turn it is may still be on its way back.
func PrepareResume(ctx context.Context, env platform.Env, by string) (Plan, error) {
	r, err := Last(ctx, env)
	switch {
	case err != nil:
		return Plan{}, err
	case !r.Unfinished():
		return Plan{}, ErrNoRoll
	case r.State == api.RollRunning:
		return Plan{}, inTheWay(r)
	}
	s, err := look(ctx, env)
	if err != nil {
		return Plan{}, err
	}
	r.By, r.Failures, r.Failed = by, s.lastFailures(), nil
	r.Nodes = slices.DeleteFunc(r.Nodes, func(n api.RollNode) bool { return s.st.Node(n.Name) == nil })
	if r.Current() == nil {
		return Plan{}, errors.New(`no node of the roll is left to do; "haobox roll --abort" ends it`)
	}
	err = s.othersOnline(r.Current().Name)
	if err != nil {
		return Plan{}, fmt.Errorf("%w; bring it back first", err)
	}
	for _, g := range s.st.Services {
		if g.Health.State == api.HealthFailing {
			return Plan{}, fmt.Errorf("%w; fix that first", drill.Serves(&g))
		}
	}
	return Plan{r, Describe(r, s.st)}, nil
}

// Begin starts the leader of a plan, and returns the record as it was just before. From then on the roll no longer
// depends on this process. It refuses if another roll has begun since the plan was made.
func Begin(ctx context.Context, env platform.Env, p Plan) (*api.Roll, error) {
	release, err := lock(ctx, env)
	if err != nil {
		return nil, err
	}
	defer release()
	last, err := Last(ctx, env)
	if err == nil && last.Term != p.Roll.Term {
		return nil, errors.New("somebody else has begun or ended a roll meanwhile; try again")
	}
	if err != nil && !errors.Is(err, ErrNoRoll) {
		return nil, err
	}
	r := clone(p.Roll)
	r.State, r.Attempt, r.Fault, r.Halt, r.Takeovers = api.RollRunning, r.Attempt+1, "", 0, 0
	return r, handOver(context.WithoutCancel(ctx), env, r)
}

// Halt asks a running roll to stop. It does not wait for that.
func Halt(ctx context.Context, env platform.Env, how api.RollHalt) error {
	r, err := Last(ctx, env)
	if err != nil || r.State != api.RollRunning {
		return err
	}
	r.Halt = how
	_, err = api.NewClient(env.FS).PutRoll(ctx, r)
	return err
}

// Follow calls each with the lines of progress that come after those of from, until the roll no longer runs. It
// returns the last record that it has seen. It waits for a fenced that restarts.
func Follow(ctx context.Context, env platform.Env, from *api.Roll, each func(line string)) (*api.Roll, error) {
	r, said := from, from.Dropped+len(from.Log)
	for {
		err := retry(ctx, env.Clock, briefLimit, func() error {
			now, err := Last(ctx, env)
			if err == nil && now.ID != from.ID {
				return fatal{errors.New("another roll has begun meanwhile")}
			}
			if err == nil {
				r = now
			}
			return err
		})
		if err != nil {
			return r, err
		}
		for said = max(said, r.Dropped); said < r.Dropped+len(r.Log); said++ {
			each(r.Log[said-r.Dropped])
		}
		if r.State != api.RollRunning {
			return r, nil
		}
		err = env.Clock.Sleep(ctx, lookEvery)
		if err != nil {
			return r, err
		}
	}
}

// Abort gives up a roll that has stopped, and ends the standby that it has begun. It refuses while the command runs,
// because the node would get services in the middle of it.
func Abort(ctx context.Context, env platform.Env, by string) (*api.Roll, error) {
	r, err := Last(ctx, env)
	switch {
	case err != nil:
		return nil, err
	case !r.Unfinished():
		return nil, ErrNoRoll
	case r.State == api.RollRunning:
		return nil, inTheWay(r)
	}
	st, err := api.NewClient(env.FS).Status(ctx)
	if err != nil {
		return nil, err
	}
	next := successor(r, "")
	next.State, next.By = api.RollAborted, by
	for i := range slices.Backward(next.Nodes) { // Only the last one on standby can be running the command.
		n := &next.Nodes[i]
		if !n.Standby || st.Node(n.Name) == nil {
			continue
		}
		answer, err := ask(ctx, env, n.Name, newRequest(r, verbLook))
		if answer.Running {
			err = fmt.Errorf(`the command is still running on %s: wait for its end, or run "systemctl stop %s" there`,
				n.Name, commandUnit)
		}
		if err == nil || !st.Node(n.Name).Online {
			_, err = maintenance.EndStandby(ctx, env, st.Node(n.Name))
		}
		if err != nil {
			return nil, err
		}
		n.Standby = false
	}
	return next, put(ctx, env, next)
}

// Outcome returns nil for a roll that is done. Otherwise it says why not, and how to go on.
func Outcome(r *api.Roll) error {
	node := cmp.Or(r.Current(), &api.RollNode{Name: "its end"}).Name
	switch r.State {
	case api.RollDone:
		return nil
	case api.RollAborted:
		return fmt.Errorf("%s has aborted the roll at %s", r.By, node)
	case api.RollStopped:
		return fmt.Errorf("the roll has stopped at %s: %s; %s", node, r.Fault, health.RollRemedy)
	}
	return fmt.Errorf(`the roll goes on, and is at %s; "haobox roll --wait" on any node shows its progress`, node)
}
