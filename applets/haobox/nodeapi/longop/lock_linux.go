// This file has the lock that allows only one long operation in the cluster at a time. It has two parts:
//  1. A file lock keeps out the other processes and calls of this node.
//  2. A corosync process group keeps out the other nodes. A process joins it, and has the lock once all earlier
//     members have left. The holder sends its title to each newcomer, which then gives up.
//
// A view is corosync's list of the group's members. A transitional view is followed by another at once. A ring is one
// membership of nodes. The title of an operation is the text that describes it to people.

package longop

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"os"
	"path"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"time"
	"unicode"

	"golang.org/x/sys/unix"

	"github.com/haobox/haobox/internal/cluster"
	"github.com/haobox/haobox/internal/cluster/localnode"
	"github.com/haobox/haobox/internal/util/idle"
	"github.com/haobox/haobox/internal/util/phrase"
	"github.com/haobox/haobox/platform"
	"github.com/haobox/haobox/platform/corosync"
)

const (
	// lockFile is the lock among the processes and calls of one node. It contains the title of its holder.
	lockFile = "/run/haobox/operation.lock"
	// lockGroup is the lock among the nodes. It belongs to the process that has been in the group the longest.
	lockGroup = "haobox:exclusive"
	// entryLimit bounds the wait for the first view, which the loss of a node holds up. Our choice.
	entryLimit = time.Minute
	// holderLimit is how long those ahead in the group get to leave, or to say what they are doing. Our choice.
	holderLimit = 3 * time.Second
	// leaveLimit bounds the wait for the engine to confirm that the group is left. Our choice.
	leaveLimit = 10 * time.Second
	// unaskedLimit is how long the lock is waited for while its holder is Unasked, and unaskedPause the time between
	// two attempts. Our choice: such work takes seconds.
	unaskedLimit = time.Minute
	unaskedPause = 300 * time.Millisecond
)

// Unasked begins the title of short work that the cluster does by itself. Nobody can plan for that, so others wait for
// its end instead of being refused.
const Unasked = "an automatic "

// unaskedError is the refusal by a holder that is Unasked.
type unaskedError struct{ error }

func (e unaskedError) Unwrap() error { return e.error }

// lock is the hold of this process on the lock. Both parts end with the process, so it is never left behind.
type lock struct {
	// These undo the file lock, the membership in the group, and the hold that keeps an idle process from exiting.
	unlockNode, leaveGroup, allowExit func()
	// clustered says that it holds the group, too.
	clustered atomic.Bool
}

func (l *lock) release() {
	l.leaveGroup()
	l.unlockNode()
	l.allowExit()
}

// acquire takes the lock, and waits only for a holder that is Unasked. title is for those who are refused. If the
// cluster is not running on this node, the file lock is enough. acquire also returns what it has found out about the
// node and its cluster, even with an error.
func acquire(ctx context.Context, env platform.Env, title string) (l *lock, here nodeView, err error) {
	for waited := time.Duration(0); ; waited += unaskedPause {
		l, here, err = tryAcquire(ctx, env, title)
		if !errors.As(err, new(unaskedError)) || waited >= unaskedLimit || env.Clock.Sleep(ctx, unaskedPause) != nil {
			return l, here, err
		}
	}
}

func tryAcquire(ctx context.Context, env platform.Env, title string) (*lock, nodeView, error) {
	here := locate(ctx, env)
	f, unlock, err := lockPath(env, lockFile, unix.F_OFD_SETLK)
	if errors.Is(err, unix.EAGAIN) {
		holder, _ := env.FS.ReadFile(lockFile) // The refusal also works without it.
		return nil, here, busy(string(holder), cmp.Or(here.local, "this node"))
	}
	if err != nil {
		return nil, here, err
	}
	if here.unknown != nil { // corosync has not answered, although it may be running.
		unlock()
		return nil, here, fmt.Errorf(`take the cluster's lock: %w; run this on another node, `+
			`or see "systemctl status corosync"`, here.unknown)
	}
	_ = f.Truncate(0)
	_, _ = f.WriteString(title) // A full disk must not keep the holder from its work.
	l := &lock{unlockNode: unlock, leaveGroup: func() {}, allowExit: idle.Hold()}
	if here.member(here.local) {
		if err := l.enter(ctx, here, title); err != nil {
			l.release()
			return nil, here, err
		}
	}
	return l, here, nil
}

// lockPath takes an open file description lock, which also keeps out the other goroutines of this process.
// command is F_OFD_SETLK, which fails with EAGAIN if the lock is taken, or F_OFD_SETLKW, which waits.
func lockPath(env platform.Env, name string, command int) (f *os.File, unlock func(), err error) {
	_ = env.FS.MkdirAll(path.Dir(name), 0o755) // The next call says what is wrong.
	f, err = os.OpenFile(env.FS.Path(name), os.O_CREATE|os.O_RDWR|unix.O_NOFOLLOW, 0o600)
	if err != nil {
		return nil, nil, fmt.Errorf("take the lock for operations, which only root can: %w", err)
	}
	if err := unix.FcntlFlock(f.Fd(), command, &unix.Flock_t{Type: unix.F_WRLCK}); err != nil {
		f.Close()
		return nil, nil, fmt.Errorf("lock %s: %w", name, err)
	}
	return f, sync.OnceFunc(func() {
		// Closing is not enough: a child that is being started has a copy of the descriptor.
		_ = unix.FcntlFlock(f.Fd(), unix.F_OFD_SETLK, &unix.Flock_t{Type: unix.F_UNLCK})
		f.Close()
	}), nil
}

// lockedHere reports whether a process of this node holds the lock, without getting in the way of one that wants it.
func lockedHere(env platform.Env) bool {
	f, err := os.Open(env.FS.Path(lockFile))
	if err != nil {
		return false
	}
	defer f.Close()
	probe := unix.Flock_t{Type: unix.F_WRLCK}
	return unix.FcntlFlock(f.Fd(), unix.F_OFD_GETLK, &probe) == nil && probe.Type != unix.F_UNLCK
}

// enter joins the group, and returns nil once this process holds it. The caller calls leaveGroup in any case.
func (l *lock) enter(ctx context.Context, here nodeView, title string) error {
	engine, err := localnode.OpenEngine(context.WithoutCancel(ctx), here.env, here.conf, corosync.Config{})
	if err != nil {
		return err
	}
	events, holdEnded := make(chan cluster.Event, 64), make(chan struct{})
	// The membership outlasts ctx. Only leaveGroup ends it.
	inGroup, stop := context.WithCancel(context.WithoutCancel(ctx))
	g, err := engine.Join(lockGroup, func(ev cluster.Event) {
		select {
		case events <- ev:
		case <-inGroup.Done():
		}
	})
	if err != nil {
		stop()
		return errors.Join(err, engine.Close())
	}
	l.leaveGroup = sync.OnceFunc(func() {
		l.clustered.Store(false)
		timeout, cancel := here.env.Clock.After(leaveLimit)
		defer cancel()
		if g.Leave() == nil {
			select {
			case <-holdEnded: // Only now can this process join again.
			case <-timeout:
			}
		}
		stop()
		engine.Close()
	})
	err = awaitTurn(ctx, here, g.Self(), events)
	l.clustered.Store(err == nil)
	// hold also runs after a refusal, because leaveGroup waits for it to see that this process has left.
	go func() {
		defer close(holdEnded)
		l.hold(inGroup, g, events, title)
	}()
	return err
}

// hold tells each process that joins who has the lock, until this one is no longer in the group.
func (l *lock) hold(ctx context.Context, g cluster.Group, events <-chan cluster.Event, title string) {
	defer l.clustered.Store(false)
	for {
		select {
		case <-ctx.Done():
			return
		case ev := <-events:
			view, isView := ev.(cluster.View)
			_, lost := ev.(cluster.Lost)
			left := isView && !view.Transitional && !view.Has(g.Self())
			if lost || left {
				return
			}
			if len(view.Joined) > 0 && l.clustered.Load() {
				_ = g.Send([]byte(title)) // If this fails, the newcomer is refused after holderLimit.
			}
		}
	}
}

// awaitTurn returns nil once all who were in the group before this process have left. Those who have joined later wait
// for this one, so one of several that come at once gets the lock.
func awaitTurn(ctx context.Context, here nodeView, self cluster.Member, events <-chan cluster.Event) error {
	timeout, stop := here.env.Clock.After(entryLimit)
	defer func() { stop() }() // Each view replaces the timer, and stop with it.
	var q queue
	for {
		select {
		case <-ctx.Done():
			return ctx.Err()
		case <-timeout:
			if len(q.ahead) > 0 {
				return busy("", here.name(q.ahead[0].Node))
			}
			return fmt.Errorf(`the cluster has not answered in %v: "haobox status" has details`,
				phrase.Duration(entryLimit))
		case ev := <-events:
			switch ev := ev.(type) {
			case cluster.Lost:
				return ev.Err
			case cluster.Message: // Only the holder sends, and the message is its title.
				return busy(string(ev.Payload), here.name(ev.From.Node))
			case cluster.View:
				if q.advance(self, ev) {
					return nil
				}
				stop()
				timeout, stop = here.env.Clock.After(holderLimit)
			}
		}
	}
}

// queue is the place of a process in the group.
type queue struct {
	entered bool
	ring    cluster.RingID
	ahead   []cluster.Member
}

// advance updates the queue with a view, and reports whether no process is ahead of self. A new ring may merge two
// partitions that each had a holder, so all other members of the group count as ahead then.
func (q *queue) advance(self cluster.Member, v cluster.View) bool {
	if v.Transitional {
		return false
	}
	if !q.entered || v.Ring != q.ring {
		*q = queue{entered: true, ring: v.Ring, ahead: slices.Clone(v.Members)}
	}
	q.ahead = slices.DeleteFunc(q.ahead, func(m cluster.Member) bool { return m == self || !v.Has(m) })
	return len(q.ahead) == 0
}

// busy returns the error for a lock that is taken. The title comes from another process, so it is cleaned and cut.
func busy(title, node string) error {
	title = strings.Join(strings.FieldsFunc(title, unicode.IsControl), " ")
	err := fmt.Errorf("%.200s is in progress on %s: %w", cmp.Or(title, "another operation"), node, ErrBusy)
	if strings.HasPrefix(title, Unasked) {
		return unaskedError{err}
	}
	return err
}
