//go:build linux

package channel

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"
	"sync"
	"time"
	"unicode"

	"github.com/haobox/haobox/internal/cluster"
	"github.com/haobox/haobox/internal/cluster/localnode"
	"github.com/haobox/haobox/internal/config"
	"github.com/haobox/haobox/platform"
	"github.com/haobox/haobox/platform/corosync"
)

const (
	// exclusiveGroup is a lock: it belongs to the process that was alone when it joined.
	exclusiveGroup = "haobox:exclusive"
	// entryLimit bounds the wait for the first view, which the loss of a node holds up. Our choice.
	entryLimit = time.Minute
	// holderLimit is how long the holder of the lock gets to say what it is doing. Our choice.
	holderLimit = 3 * time.Second
)

// ErrBusy means that another command holds the lock of Exclusive.
var ErrBusy = errors.New("try again when it has ended")

// Exclusive takes the cluster's lock for work that takes a node away. It does not wait for another holder. what
// names the work for those who are refused: "a drill of web". The lock ends with release or with this process, so it
// is never left behind. Without a running cluster on this node, the error is cluster.ErrNotRunning.
func Exclusive(ctx context.Context, env platform.Env, conf *config.Config, what string) (release func(), err error) {
	// On the embedded engine, joining would make a member of a node that is stopped.
	e, err := localnode.Observe(ctx, env, conf, corosync.Config{})
	if err != nil {
		return nil, err
	}
	s, err := e.Status(ctx)
	e.Close()
	if err != nil {
		return nil, err
	}
	if !slices.Contains(s.Members(), s.Local) {
		return nil, cluster.ErrNotRunning
	}
	// The lock outlasts an interruption, because its holder has to clean up then.
	lasting := context.WithoutCancel(ctx)
	if e, err = localnode.OpenEngine(lasting, env, conf, corosync.Config{}); err != nil {
		return nil, err
	}
	c, err := JoinGroup(lasting, e, exclusiveGroup)
	if err != nil {
		e.Close()
		return nil, err
	}
	leave := func() { c.Close(); e.Close() }
	if err := c.awaitAlone(ctx, env.Clock, conf); err != nil {
		leave()
		return nil, err
	}
	stop := make(chan struct{})
	var holder sync.WaitGroup
	holder.Go(func() {
		for {
			select {
			case ev := <-c.events:
				if v, is := ev.(cluster.View); is && len(v.Joined) > 0 {
					_ = c.Send([]byte(what)) // The other one is refused without it, too.
				}
			case <-stop:
				return
			}
		}
	})
	return sync.OnceFunc(func() { close(stop); holder.Wait(); leave() }), nil
}

// awaitAlone returns nil once this process is the only member of its group. The others in its first view may be
// about to leave, so it refuses only when one of them says that it holds the lock, or after holderLimit.
func (c *Caller) awaitAlone(ctx context.Context, clock platform.Clock, conf *config.Config) error {
	late, stop := clock.After(entryLimit)
	defer func() { stop() }()
	refusal := fmt.Errorf("the cluster has not answered in %v: \"haobox status\" tells more", entryLimit)
	for {
		select {
		case <-ctx.Done():
			return ctx.Err()
		case <-late:
			return refusal
		case ev := <-c.events:
			switch ev := ev.(type) {
			case cluster.Lost:
				return ev.Err
			case cluster.Message:
				return busy(conf, ev.From.Node, string(ev.Payload))
			case cluster.View:
				other := slices.IndexFunc(ev.Members, func(m cluster.Member) bool { return m != c.Self() })
				if other < 0 && !ev.Transitional {
					return nil
				}
				if other >= 0 && !errors.Is(refusal, ErrBusy) {
					refusal = busy(conf, ev.Members[other].Node, "a drill, a roll or the removal of a node")
					stop()
					late, stop = clock.After(holderLimit)
				}
			}
		}
	}
}

func busy(conf *config.Config, holder cluster.NodeID, what string) error {
	node := fmt.Sprint("node ", holder)
	if n := conf.NodeByID(int(holder)); n != nil {
		node = n.Name
	}
	what = strings.Join(strings.FieldsFunc(what, unicode.IsControl), " ")
	return fmt.Errorf("%.200s is under way on %s: %w", what, node, ErrBusy)
}
