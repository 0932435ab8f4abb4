//go:build linux

package qdiskdhost

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/haobox/haobox/applets/qdiskd/quorumdisk"
	"github.com/haobox/haobox/internal/cluster"
)

var errBroken = errors.New("broken")

// engineStub is an engine with a quorum device. It answers each call after delay, with err.
type engineStub struct {
	cluster.Engine
	delay time.Duration

	mu    sync.Mutex
	err   error
	calls []string // those that it answered
	watch func(cluster.Event)
}

func (e *engineStub) fail(err error) {
	e.mu.Lock()
	defer e.mu.Unlock()
	e.err = err
}

func (e *engineStub) answered() string {
	e.mu.Lock()
	defer e.mu.Unlock()
	return strings.Join(e.calls, ", ")
}

func (e *engineStub) call(ctx context.Context, what string) error {
	if e.delay > 0 {
		select {
		case <-time.After(e.delay):
		case <-ctx.Done():
			return cluster.ErrSilent
		}
	}
	e.mu.Lock()
	defer e.mu.Unlock()
	e.calls = append(e.calls, what)
	return e.err
}

func (e *engineStub) RegisterDevice(ctx context.Context, name string) error {
	return e.call(ctx, "register "+name)
}

func (e *engineStub) UnregisterDevice(ctx context.Context, name string) error {
	return e.call(ctx, "unregister "+name)
}

func (e *engineStub) PollDevice(ctx context.Context, _ string, cast bool, _ cluster.RingID) error {
	return e.call(ctx, fmt.Sprint(cast))
}

func (e *engineStub) Close() error { return e.call(context.Background(), "close") }

func (e *engineStub) Watch(deliver func(cluster.Event)) (func(), error) {
	e.watch = deliver
	deliver(cluster.Membership{Ring: cluster.RingID{Seq: 4}, Members: []cluster.NodeID{1}})
	return func() {}, nil
}

func (e *engineStub) Join(string, func(cluster.Event)) (cluster.Group, error) {
	return stalledGroup{}, e.call(context.Background(), "join")
}

// stalledGroup delivers no message.
type stalledGroup struct{}

func (stalledGroup) Self() cluster.Member { return cluster.Member{} }
func (stalledGroup) Send([]byte) error    { return nil }
func (stalledGroup) Leave() error         { return nil }

// TestVoter: a slow engine holds up nothing, and hears the newest vote. Only what it has taken is confirmed, and
// only a refusal is an error.
func TestVoter(t *testing.T) {
	t.Parallel()
	const slow, silent = time.Second, time.Hour
	type answer struct {
		step   string
		failed bool
	}
	yes, no := answer{step: "yes"}, answer{step: "no"}
	for _, tc := range []struct {
		name         string
		delay        time.Duration
		err          error
		steps, heard string
		answers      []answer
	}{
		{"taken", slow, nil, "yes no", "true, false", []answer{yes, no}},
		{"taken in an old ring", slow, cluster.ErrWrongRing, "yes no", "true, false", []answer{yes, no}},
		{"no answer", silent, nil, "yes no yes no", "", nil},
		{"only the newest counts", slow, nil, "no no no yes", "false, true", []answer{no, yes}},
		{"the engine dies", slow, cluster.ErrLost, "yes no", "true, false",
			[]answer{{step: "yes", failed: true}, {step: "no", failed: true}}},
		{"the device was taken away", slow, cluster.ErrRefused, "yes end no", "true, false", nil},
	} {
		synctest.Test(t, func(t *testing.T) {
			e, answered := &engineStub{delay: tc.delay, err: tc.err}, make(chan answer, 4)
			v := newVoter(e, "disk", 2*time.Second)
			go v.run(t.Context())
			for step := range strings.FieldsSeq(tc.steps) {
				if step == "end" {
					v.end()
					continue
				}
				v.vote(ballot{quorumdisk.Poll{Cast: step == "yes"}, func(err error) {
					answered <- answer{step: step, failed: err != nil}
				}})
				synctest.Wait()
			}
			time.Sleep(time.Minute)
			var answers []answer
			for len(answered) > 0 {
				answers = append(answers, <-answered)
			}
			if e.answered() != tc.heard || !slices.Equal(answers, tc.answers) {
				t.Errorf("%s: the engine heard %q, want %q; the answers are %+v", tc.name, e.answered(), tc.heard,
					answers)
			}
		})
	}
}

// TestVoter_AtTheEnd: a call that fails because the daemon ends is not a failure of the engine.
func TestVoter_AtTheEnd(t *testing.T) {
	t.Parallel()
	ctx, cancel := context.WithCancel(t.Context())
	cancel()
	v := newVoter(&engineStub{err: context.Canceled}, "disk", time.Second)
	v.send(ctx, ballot{done: func(err error) { t.Error(err) }})
}
