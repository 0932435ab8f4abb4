//go:build linux

// This file has requests and answers in a process group of the engine. Daemons stay in the group and serve. A caller
// joins it, sends a request to all, and collects the answers. All members see messages, joins and leaves in the same
// order, so the caller knows exactly who has got its request, and who has left without answering.

package configapply

import (
	"context"
	"errors"
	"slices"
	"sync"
	"time"

	"github.com/haobox/haobox/internal/cluster"
)

// leaveLimit bounds the wait for the engine to confirm that a groupCaller has left its group. Our choice.
const leaveLimit = 10 * time.Second

const (
	// maxQueuedJobs is how many requests may wait in serveGroup. Further ones are dropped.
	maxQueuedJobs = 16
	// eventBuffer is how many events may wait for a groupCaller before their delivery blocks.
	eventBuffer = 64
)

// errUnanswered means that an exchange ended, by its limit or its context, while answers were missing.
var errUnanswered = errors.New("not all members answered in time")

// groupJob carries out one request, and sends the answer to the group.
type groupJob func(cluster.Group)

// serveGroup joins a group and passes each message to accept, which returns a groupJob or nil. accept also sees the
// messages of this node, but their jobs are dropped. Those of other nodes run one at a time, until stop is called or
// the engine is gone. stop waits for a running job.
func serveGroup(e cluster.Engine, group string, accept func(cluster.Message) groupJob) (stop func(), err error) {
	jobs, ended := make(chan groupJob, maxQueuedJobs), make(chan struct{})
	end := sync.OnceFunc(func() { close(ended) })
	g, err := e.Join(group, func(ev cluster.Event) {
		switch ev := ev.(type) {
		case cluster.Lost:
			end()
		case cluster.Message:
			job := accept(ev)
			if job == nil || ev.From.Node == e.Local().ID {
				return
			}
			select {
			case jobs <- job:
			default: // There are too many requests, and this one gets no answer.
			}
		}
	})
	if err != nil {
		return nil, err
	}
	var worker sync.WaitGroup
	worker.Go(func() {
		for {
			select {
			case job := <-jobs:
				job(g)
			case <-ended:
				return
			}
		}
	})
	return func() {
		end()
		worker.Wait()
		_ = g.Leave() // It fails only if the engine is gone, and the group with it.
	}, nil
}

// groupCaller is a process that has joined a group in order to send requests. It is not safe for concurrent use.
type groupCaller struct {
	cluster.Group
	// Members are the processes in the group that have got the last request and have not left since.
	Members []cluster.Member

	// view is the group as of the last event that was read.
	view   cluster.View
	events <-chan cluster.Event
	// done is closed when events are no longer delivered, which cancel causes.
	done   <-chan struct{}
	cancel func()
}

// joinGroup joins a group. The groupCaller works until ctx ends or Close is called.
func joinGroup(ctx context.Context, e cluster.Engine, group string) (*groupCaller, error) {
	ctx, cancel := context.WithCancel(ctx)
	events := make(chan cluster.Event, eventBuffer)
	g, err := e.Join(group, func(ev cluster.Event) {
		select {
		case events <- ev:
		case <-ctx.Done():
		}
	})
	if err != nil {
		cancel()
		return nil, err
	}
	return &groupCaller{Group: g, events: events, done: ctx.Done(), cancel: cancel}, nil
}

// Exchange sends a request, and passes all messages of the group to receive, which reports whether a message is
// the request itself. Exchange returns when the request has come back and done returns true. The error is
// errUnanswered after limit, or that of the engine.
func (c *groupCaller) Exchange(
	ctx context.Context, limit time.Duration, request []byte,
	receive func(cluster.Message) (isRequest bool), done func() bool,
) error {
	ctx, cancel := context.WithTimeout(ctx, limit)
	defer cancel()
	err := c.Send(request)
	if err != nil {
		return err
	}
	// Once the request has come back, all who are in the view have it. Who joins later has not got it.
	delivered := false
	for !delivered || !done() {
		select {
		case <-ctx.Done():
			return errUnanswered
		case ev := <-c.events:
			switch ev := ev.(type) {
			case cluster.Lost:
				return ev.Err
			case cluster.View:
				c.view = ev
				c.Members = slices.DeleteFunc(c.Members, func(m cluster.Member) bool { return !ev.Has(m) })
			case cluster.Message:
				if receive(ev) {
					delivered, c.Members = true, slices.Clone(c.view.Members)
				}
			}
		}
	}
	return nil
}

// Stay keeps this process in the group without sending requests. It discards the events meanwhile, so that their
// delivery does not block. leave ends that, and calls Close.
func (c *groupCaller) Stay() (leave func()) {
	stop := make(chan struct{})
	var dropping sync.WaitGroup
	dropping.Go(func() {
		for {
			select {
			case <-c.events:
			case <-stop:
				return
			}
		}
	})
	return func() {
		close(stop)
		dropping.Wait()
		c.Close()
	}
}

// Abandon leaves the group, and does not wait until that is done.
func (c *groupCaller) Abandon() {
	c.cancel()
	_ = c.Leave() // It fails only if the engine is gone, and the group with it.
}

// Close leaves the group and waits until that is done, so that this process can join it again.
func (c *groupCaller) Close() {
	defer c.cancel()
	limit := time.NewTimer(leaveLimit)
	defer limit.Stop()
	err := c.Leave()
	if err != nil {
		return
	}
	for {
		select {
		case <-c.done:
			return
		case <-limit.C:
			return
		case ev := <-c.events:
			if c.endsMembership(ev) {
				return
			}
		}
	}
}

// endsMembership reports whether ev is the last event of this process in the group. A transitional view is not,
// because another one follows it at once.
func (c *groupCaller) endsMembership(ev cluster.Event) bool {
	switch ev := ev.(type) {
	case cluster.Lost:
		return true
	case cluster.View:
		return !ev.Has(c.Self()) && !ev.Transitional
	}
	return false
}
