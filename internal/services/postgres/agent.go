package postgres

import (
	"cmp"
	"context"
	"sync"
	"time"

	"github.com/haobox/haobox/internal/config/resource"
	"github.com/haobox/haobox/internal/services/agents"
)

// These limits are our choice.
const (
	// startWait is how long a start waits for the first connection. A server may need longer, for its recovery or
	// for WAL that only a primary has. It counts as started all the same.
	startWait = 10 * time.Second
	// answerLimit is how long a server may take to answer a command of a person.
	answerLimit = 25 * time.Second
)

// Agent runs one instance of a PostgreSQL database with streaming replication. It always
// starts as a standby. All actions run in rgmanager's process, and keep a session with the server.
func Agent(m agents.Machine) *agents.Agent {
	var idle sync.Map    // the *sessionState of each resource on which no action is running
	var watches sync.Map // the *livenessState of each resource
	takeIdle := func(key string) *sessionState {
		kept, _ := idle.LoadAndDelete(key)
		cache, _ := kept.(*sessionState)
		return cmp.Or(cache, &sessionState{})
	}
	// with turns a function into an action. The action takes the SQL session of the resource out of idle, so that no
	// other action uses it meanwhile, and puts it back at its end. If another action has put one there by then, this
	// one is closed.
	with := func(do func(context.Context, instance) error) agents.Action {
		return func(ctx context.Context, c *agents.Call) error {
			if err := agents.CheckName(c); err != nil {
				if c.Action == "stop" {
					return agents.NeverStarted(c, err)
				}
				return err
			}
			sql := newSession(newAction(ctx, m, c))
			sql.avoidsLocks = true
			key := c.Env.FS.Path(sql.run) + "\n" + sql.data
			watched, _ := watches.LoadOrStore(key, sql.watch)
			sql.watch, _ = watched.(*livenessState)
			sql.cache = takeIdle(key)
			defer func() {
				sql.closeSpare()
				if sql.isOpen() {
					sql.watchShutdown(func() { session{cache: takeIdle(key)}.close() })
				}
				if _, other := idle.LoadOrStore(key, sql.cache); other {
					sql.close()
				}
			}()
			if err := newServer(sql).awaitDisk(ctx); err != nil {
				return err
			}
			return do(ctx, newInstance(sql))
		}
	}
	named := func(name string, do func(context.Context, instance) error) agents.NamedAction {
		return agents.NamedAction{Name: name, Do: with(do)}
	}
	return &agents.Agent{
		Type: "postgres", InProcess: func(*agents.Call) bool { return true },
		Validate: with(func(ctx context.Context, p instance) error { return p.conf.validateAll(ctx) }),
		Start:    with(func(ctx context.Context, p instance) error { return p.start(ctx) }),
		Stop:     with(func(ctx context.Context, p instance) error { return p.stop(ctx) }),
		Status:   with(func(ctx context.Context, p instance) error { return p.checker.status(ctx) }),
		Reload:   with(func(ctx context.Context, p instance) error { return p.conf.reload(ctx) }),
		More: []agents.NamedAction{
			named(resource.ActionPromote, func(ctx context.Context, p instance) error {
				defer p.procs.watchProgress(ctx).stop() // It may wait for a checkpoint, too.
				return p.primary.promoteWithLimits(ctx)
			}),
			named(resource.ActionDemote, func(ctx context.Context, p instance) error { return p.primary.demote(ctx) }),
			named(resource.ActionFollow, func(ctx context.Context, p instance) error { return p.standby.follow(ctx) }),
			named(resource.ActionFollowers, func(ctx context.Context, p instance) error {
				return p.replication.reportFollowers(ctx)
			}),
			named(resource.ActionSync, func(ctx context.Context, p instance) error { return p.replication.sync(ctx) }),
			named(resource.ActionReach, func(ctx context.Context, p instance) error { return p.replay.reach(ctx) }),
		},
	}
}
