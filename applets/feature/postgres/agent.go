package postgres

import (
	"cmp"
	"context"
	"sync"
	"time"

	"github.com/haobox/haobox/applets/rgmanager/agents"
	"github.com/haobox/haobox/conf/resource"
)

// Kind is the row of this agent in the catalog.
var Kind = agents.Kind{
	Type: "postgres", Summary: "a replicated PostgreSQL server", New: Agent, Diagnose: diagnose, Guarded: ListGuarded,
}

// These limits are our choice.
const (
	// startWait is how long a start waits for the first connection. A server may need longer, for its recovery or
	// for WAL that only a primary has. It counts as started all the same.
	startWait = 10 * time.Second
	// answerLimit is how long a server may take to answer a command of a person.
	answerLimit = 25 * time.Second
)

// sessionPool keeps the SQL session of each resource between its actions. An action takes the session out of idle, so
// that no other action uses it meanwhile. Both maps have a key that identifies the resource.
type sessionPool struct {
	// idle has the *sessionState of each resource on which no action is running.
	idle sync.Map
	// watches has the *livenessState of each resource, which all its actions share.
	watches sync.Map
}

// takeIdle removes the idle session of a resource and returns it. Without one, it returns one that is not open yet.
func (pool *sessionPool) takeIdle(key string) *sessionState {
	kept, _ := pool.idle.LoadAndDelete(key)
	cache, _ := kept.(*sessionState)
	return cmp.Or(cache, &sessionState{})
}

// putBack keeps a session for the next action. If another action has put one there meanwhile, this one is closed.
func (pool *sessionPool) putBack(key string, sql session) {
	sql.closeSpare() // A connection to the spare database lasts for one action only.
	if sql.isOpen() {
		// A smart shutdown of the server would wait for the idle session, so it is closed when one begins.
		sql.watchShutdown(func() { session{cache: pool.takeIdle(key)}.close() })
	}
	if _, other := pool.idle.LoadOrStore(key, sql.cache); other {
		sql.close()
	}
}

// action turns a function into an action of the agent, which runs it with the session of the resource.
func (pool *sessionPool) action(m agents.Machine, do func(context.Context, instance) error) agents.Action {
	return func(ctx context.Context, c *agents.Call) error {
		if err := agents.CheckName(c); err != nil {
			if c.Action == "stop" {
				return agents.NeverStarted(c, err) // Nothing can have started under that name, so the stop succeeds.
			}
			return err
		}
		sql := newSession(newAction(ctx, m, c))
		sql.avoidsLocks = true                          // The session may turn to the spare database.
		key := c.Env.FS.Path(sql.run) + "\n" + sql.data // These are the resource's runtime and data folders.
		watched, _ := pool.watches.LoadOrStore(key, sql.watch)
		sql.watch, _ = watched.(*livenessState)
		sql.cache = pool.takeIdle(key)
		defer pool.putBack(key, sql)
		// An action that changes the data is refused while the disk hangs, because it could not be interrupted.
		if err := newServer(sql).awaitDisk(ctx); err != nil {
			return err
		}
		return do(ctx, newInstance(sql))
	}
}

// Agent runs one instance of a PostgreSQL database with streaming replication. It always
// starts as a standby. All actions run in rgmanager's process, and keep a session with the server.
func Agent(m agents.Machine) *agents.Agent {
	pool := &sessionPool{}
	with := func(do func(context.Context, instance) error) agents.Action { return pool.action(m, do) }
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
