package roll

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"
	"sync"
	"time"

	"github.com/haobox/haobox/internal/admin/status"
	"github.com/haobox/haobox/internal/api"
	"github.com/haobox/haobox/internal/cluster/channel"
	"github.com/haobox/haobox/internal/cluster/localnode"
	"github.com/haobox/haobox/internal/daemon/health"
	"github.com/haobox/haobox/platform"
)

const (
	// lookEvery is the pause between two looks at the cluster. Our choice. The clients measure, so it can be coarse.
	lookEvery = 500 * time.Millisecond
	// lookLimit bounds each question of a look. Our choice.
	lookLimit = 10 * time.Second
	// remindEvery is when a wait first says what it waits for. The pauses then grow up to remindAtLeast. Our choice.
	remindEvery   = 15 * time.Second
	remindAtLeast = 5 * time.Minute
	// briefLimit bounds the waits for what takes seconds: the record, the lock, and problems that pass. Our choice.
	briefLimit = time.Minute
)

var (
	// errSuperseded ends a leader whose record another process has taken over.
	errSuperseded = errors.New("another process has taken the roll over")
	errHalted     = errors.New("a person has stopped it")
	// errBusy is the refusal of a request that may be repeated.
	errBusy = errors.New("the service is busy with another request")
)

// timeout is the error of a wait that has reached its limit.
type timeout struct{ error }

// fatal is an error that ends a wait at once.
type fatal struct{ error }

func (f fatal) Unwrap() error { return f.error }

// progress is the leader's hold on the record. Any goroutine may use it.
type progress struct {
	env     platform.Env
	daemons api.Client
	// supersede is called when another process has taken the record over.
	supersede func()

	mu     sync.Mutex
	record *api.Roll
}

// get returns a copy of the record.
func (p *progress) get() *api.Roll {
	p.mu.Lock()
	defer p.mu.Unlock()
	return clone(p.record)
}

// update changes the record, and gives it to the cluster. After an error the change stays, and goes out with the next.
func (p *progress) update(ctx context.Context, change func(*api.Roll)) error {
	p.mu.Lock()
	defer p.mu.Unlock()
	change(p.record)
	p.record.Serial++
	held, err := p.daemons.PutRoll(ctx, p.record)
	if err != nil {
		return fmt.Errorf("record the progress: %w", err)
	}
	if held == nil || compare(held, p.record) != 0 {
		p.supersede()
		return errSuperseded
	}
	p.record.Halt = held.Halt
	return nil
}

// say adds a line to the progress.
func (p *progress) say(ctx context.Context, format string, args ...any) {
	_ = p.update(ctx, func(r *api.Roll) { note(r, format, args...) }) // Nothing depends on a line.
}

// halt returns what a person has asked for.
func (p *progress) halt(ctx context.Context) api.RollHalt {
	own := p.get()
	held, err := p.daemons.Roll(ctx)
	if err != nil || held == nil {
		return own.Halt
	}
	return merge(own, held).Halt
}

// leader takes the nodes through their steps, until it is its own node's turn.
type leader struct {
	*progress
	local string
	// limit bounds each wait.
	limit time.Duration
	// seen is the last look at which rgmanager has answered, and failing what monitor has found in it.
	seen    snapshot
	failing []failure
	monitor monitor
	clients clients
	// lastMove is when a service was last seen to arrive on another node.
	lastMove time.Time
	// stopping is nil until the roll winds down. From then on a doubt no longer ends a wait.
	stopping *fallback
}

// Lead is the process of a leader's unit. It carries out the roll for one term. When ctx ends, it leaves the rest to
// another node. The outcome of the roll is in the record; the error only says that it could not be put there.
func Lead(ctx context.Context, env platform.Env, term uint64) error {
	working, cancel := context.WithCancelCause(ctx)
	defer cancel(nil)
	l := &leader{progress: &progress{
		env: env, daemons: api.NewClient(env.FS).WithLimit(lookLimit), supersede: func() { cancel(errSuperseded) },
	}, seen: snapshot{st: new(api.Status)}}
	err := l.open(working, term)
	if err != nil {
		return err
	}
	var heartbeat sync.WaitGroup
	beating, stopBeating := context.WithCancel(working)
	heartbeat.Go(func() {
		for env.Clock.Sleep(beating, beatEvery) == nil {
			_ = l.update(beating, func(*api.Roll) {}) // The next one tries again.
		}
	})
	fault := l.work(working)
	l.watch(working, 0)
	stopBeating()
	heartbeat.Wait()
	if errors.Is(context.Cause(working), errSuperseded) {
		return errSuperseded
	}
	return l.end(context.WithoutCancel(ctx), fault, ctx.Err() != nil)
}

// open waits until this node's fenced has the record of the term.
func (l *leader) open(ctx context.Context, term uint64) error {
	err := retry(ctx, l.env.Clock, briefLimit, func() error {
		r, err := l.daemons.Roll(ctx)
		switch {
		case err != nil:
			return err
		case r == nil || r.Term < term:
			return errors.New("fenced does not know of the roll")
		case r.Term > term || r.State != api.RollRunning:
			return fatal{errSuperseded}
		}
		l.record, l.local, l.limit = r, r.Leader, time.Duration(r.TimeoutSeconds)*time.Second
		return nil
	})
	if err != nil {
		return err
	}
	conf, err := localnode.RunningConfig(l.env)
	if err != nil {
		return err
	}
	local, err := localnode.LocalName(ctx, l.env, conf)
	if err == nil && local != l.local {
		return errSuperseded
	}
	return err
}

// work returns nil if all nodes are done, or if it is this node's turn. After a fault it has wound the roll down.
func (l *leader) work(ctx context.Context) error {
	inherited := l.get().Fault
	if inherited != "" {
		return l.windDown(ctx, errors.New(inherited))
	}
	var release func()
	err := retry(ctx, l.env.Clock, briefLimit, func() (err error) {
		release, err = lock(ctx, l.env)
		return err
	})
	if err != nil {
		return err
	}
	defer release()
	for _, n := range l.get().Nodes {
		if n.Step == api.RollFinished { // The last attempt may have put it back on standby.
			err = cmp.Or(err, l.endStandby(ctx, n.Name))
		}
	}
	if err != nil {
		return err
	}
	for n := l.get().Current(); n != nil && n.Name != l.local; n = l.get().Current() {
		if n.Step == api.RollPending && l.halt(ctx) != 0 {
			return errHalted
		}
		err = l.rollNode(ctx, n.Name)
		if err != nil {
			return l.windDown(ctx, err)
		}
	}
	return nil
}

// lock keeps out drills, removals of nodes and other rolls.
func lock(ctx context.Context, env platform.Env) (release func(), err error) {
	conf, err := localnode.RunningConfig(env)
	if err != nil {
		return nil, err
	}
	if !localnode.HasSecret(env, conf) {
		return nil, localnode.ErrNoSecret
	}
	return channel.Exclusive(ctx, env, conf, "a roll")
}

// end records the outcome of the term, or passes the roll on.
func (l *leader) end(ctx context.Context, fault error, interrupted bool) error {
	r := l.get()
	switch {
	case interrupted:
		next := successor(r, "") // The other nodes take over at once.
		next.Fault = cmp.Or(r.Fault, "its leader on "+l.local+" was stopped")
		return put(ctx, l.env, next)
	case fault != nil:
		return put(ctx, l.env, stopped(r, fault.Error()))
	case r.Current() != nil:
		return handOver(ctx, l.env, r)
	}
	done := successor(r, "")
	done.State = api.RollDone
	return put(ctx, l.env, done)
}

// put gives the cluster the record of a new term. It waits for a fenced that is restarting.
func put(ctx context.Context, env platform.Env, r *api.Roll) error {
	return retry(ctx, env.Clock, briefLimit, func() error {
		held, err := api.NewClient(env.FS).PutRoll(ctx, r)
		if err == nil && (held == nil || compare(held, r) != 0) {
			return fatal{errSuperseded}
		}
		return err
	})
}

// handOver starts the next term on a node whose turn it is not. If that fails, the roll is stopped.
func handOver(ctx context.Context, env platform.Env, r *api.Roll) error {
	s, err := look(ctx, env)
	node := ""
	if err == nil {
		node = chooseLeader(r, s.st)
	}
	if node == "" {
		return put(ctx, env, stopped(r, cmp.Or(err, errors.New("no other node is online")).Error()))
	}
	next := successor(r, node)
	err = put(ctx, env, next)
	if err != nil {
		return err
	}
	_, err = ask(ctx, env, node, newRequest(next, verbLead))
	if err != nil {
		return put(ctx, env, stopped(next, "start its leader: "+err.Error()))
	}
	return nil
}

// look asks this node's daemons for the state of the cluster.
func look(ctx context.Context, env platform.Env) (snapshot, error) {
	f, err := status.Facts(ctx, env, lookLimit)
	if err != nil || f.Status == nil {
		return snapshot{}, cmp.Or(err, f.Engine, f.RGManager)
	}
	return snapshot{f.Status, health.Judge(f)}, nil
}

// retry calls try until it returns nil or a fatal error, or until limit has passed.
func retry(ctx context.Context, clock platform.Clock, limit time.Duration, try func() error) (err error) {
	for range platform.Poll(ctx, clock, lookEvery, limit) {
		err = try()
		if err == nil {
			return nil
		}
		if end, isFatal := errors.AsType[fatal](err); isFatal && ctx.Err() == nil {
			return end.error
		}
	}
	if ctx.Err() != nil {
		return context.Cause(ctx)
	}
	return timeout{fmt.Errorf("after %v, %w", limit, err)}
}

// await is retry for a check of the cluster. It says what it waits for. Before each check it looks for a reason to
// stop, so no step follows one.
func (l *leader) await(ctx context.Context, limit time.Duration, check func(snapshot) error) error {
	began, reminder := l.env.Clock.Now(), remindEvery
	return retry(ctx, l.env.Clock, limit, func() error {
		s, err := l.observe(ctx)
		if err == nil {
			err = check(s)
		}
		if err != nil && !errors.As(err, new(fatal)) && l.env.Clock.Now().Sub(began) > reminder {
			l.say(ctx, "  Still waiting after %v: %s.", reminder, strings.TrimSuffix(err.Error(), "."))
			reminder += min(reminder, remindAtLeast)
		}
		return err
	})
}

// whileLooking makes a request that may block, and keeps looking at the cluster. A reason to stop cancels the request,
// and is returned as a fatal error.
func (l *leader) whileLooking(ctx context.Context, request func(context.Context) error) error {
	asking, cancel := context.WithCancel(ctx)
	defer cancel()
	done := make(chan error, 1)
	go func() {
		defer cancel()
		done <- request(asking)
	}()
	for l.env.Clock.Sleep(asking, lookEvery) == nil {
		_, err := l.observe(ctx)
		if errors.As(err, new(fatal)) {
			cancel()
			<-done
			return err
		}
	}
	return <-done
}

// observe looks at the cluster, and returns a fatal error if there is a reason to stop. If the roll is stopping
// already, it moves the services back that have failed.
func (l *leader) observe(ctx context.Context) (snapshot, error) {
	if l.halt(ctx) == api.RollHaltNow {
		return snapshot{}, fatal{errHalted}
	}
	s, err := look(ctx, l.env)
	if err != nil {
		return s, err
	}
	doubt := s.othersOnline(l.get().Current().Name)
	if s.page.Complete {
		err = l.follow(ctx, s)
		if err != nil {
			return s, err
		}
		r := l.get()
		l.failing = l.monitor.failing(l.env.Clock.Now(), s, r, l.unserved(s))
		for _, f := range slices.Concat(l.failing, s.counted(r)) {
			doubt = cmp.Or(doubt, f.error)
			l.blame(ctx, f.services...)
		}
	}
	if l.stopping != nil {
		l.stopping.unfinished = l.fallBack(ctx, s)
	} else if doubt != nil {
		return s, fatal{doubt}
	}
	return s, nil
}

// follow notes the moves of services, and gives the clients and the monitor each new version of cluster.conf.
func (l *leader) follow(ctx context.Context, s snapshot) error {
	if l.monitor.set == nil || s.st.ConfigVersion != l.seen.st.ConfigVersion {
		set, err := loadServices(ctx, l.env)
		if err != nil {
			return err
		}
		l.monitor.set, l.seen = set, s
		l.watch(ctx, idlePause)
	}
	l.seen = s
	if slices.ContainsFunc(s.st.Services, func(g api.Service) bool { return g.Health.State == api.HealthPending }) &&
		l.stopping == nil {
		l.lastMove = l.env.Clock.Now() // A slow start must not use up the time for which a service is watched.
	}
	r := l.get()
	n := r.Current()
	for i, was := range r.Services {
		g := s.st.Service(was.Name)
		if g == nil || g.OwnerName == was.Owner {
			continue
		}
		// These changes go out with the next line at the latest.
		if n.Step == api.RollRejoin && g.OwnerName == n.Name && was.Prefers != n.Name {
			_ = l.update(ctx, func(r *api.Roll) { r.Services[i].Prefers = n.Name })
		}
		if g.State == api.ServiceStarted || g.Wait.For == api.WaitForHealth {
			l.lastMove = l.env.Clock.Now()
			_ = l.update(ctx, func(r *api.Roll) {
				r.Services[i].Owner, r.Services[i].Moves = g.OwnerName, was.Moves+1
			})
			l.say(ctx, "  %s has moved from %s to %s.", status.Short(g.Name), was.Owner, g.OwnerName)
		}
	}
	return nil
}

// commit changes the record of the node whose turn it is. What is about to be done to a node is recorded first.
func (l *leader) commit(ctx context.Context, change func(*api.RollNode)) error {
	err := l.update(ctx, func(r *api.Roll) { change(r.Current()) })
	if err == nil {
		return nil
	}
	return retry(ctx, l.env.Clock, briefLimit, func() error { return l.update(ctx, func(*api.Roll) {}) })
}
