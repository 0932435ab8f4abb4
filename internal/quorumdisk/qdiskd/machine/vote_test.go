//go:build linux

package machine

import (
	"context"
	"errors"
	"fmt"
	"strings"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/haobox/haobox/internal/cluster"
	"github.com/haobox/haobox/internal/quorumdisk"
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
	return nil, e.call(context.Background(), "join")
}

// TestVoter: a slow engine holds up nothing but the step that relies on a vote being taken
// back. It hears the newest vote. Only a refusal ends the daemon.
func TestVoter(t *testing.T) {
	t.Parallel()
	const slow, silent = time.Second, time.Hour
	for _, tc := range []struct {
		name  string
		delay time.Duration
		err   error
		// steps are votes; a heartbeat follows one with "!". The last one returns ok, and may wait.
		steps     string
		ok, waits bool
		heard     string
		failed    bool
	}{
		{"given", silent, nil, "yes! yes! yes!", true, false, "", false},
		{"taken back", slow, nil, "yes no!", true, true, "true, false", false},
		{"taken back in an old ring", slow, cluster.ErrWrongRing, "yes no!", true, true, "true, false", false},
		{"taken back without an answer", silent, nil, "yes no!", false, true, "", false},
		{"nothing relies on it", silent, nil, "yes no", true, false, "", false},
		{"it was never given", silent, nil, "no no!", true, false, "", false},
		{"only the newest counts", slow, nil, "no no no yes", true, false, "false, true", false},
		{"the engine dies during the vote before", slow, cluster.ErrLost, "yes no!", false, true, "true, false", true},
		{"the device was taken away", slow, cluster.ErrRefused, "yes end no!", false, true, "true, false", false},
	} {
		synctest.Test(t, func(t *testing.T) {
			e, failed := &engineStub{delay: tc.delay, err: tc.err}, make(chan error, 2)
			v := newVoter(e, "disk", 2*time.Second, func(err error) { failed <- err })
			go v.run(t.Context())
			ok, began := false, time.Now()
			for step := range strings.FieldsSeq(tc.steps) {
				if step == "end" {
					v.end()
					continue
				}
				ok = v.vote(t.Context(), quorumdisk.Poll{Cast: step[0] == 'y'}, strings.HasSuffix(step, "!"))
				synctest.Wait()
			}
			if waits := time.Since(began) > 0; ok != tc.ok || waits != tc.waits {
				t.Errorf("%s: the vote returns %v; waits is %v", tc.name, ok, waits)
			}
			time.Sleep(time.Minute)
			if e.answered() != tc.heard || (len(failed) > 0) != tc.failed ||
				tc.failed && !errors.Is(<-failed, tc.err) {
				t.Errorf("%s: the engine heard %q, want %q; %d failures", tc.name, e.answered(), tc.heard, len(failed))
			}
		})
	}
}

// TestVoter_AtTheEnd: a call that fails because the daemon ends is not a failure of the engine.
func TestVoter_AtTheEnd(t *testing.T) {
	t.Parallel()
	ctx, cancel := context.WithCancel(t.Context())
	cancel()
	v := newVoter(&engineStub{err: context.Canceled}, "disk", time.Second, func(err error) { t.Error(err) })
	v.send(ctx, ballot{accepted: make(chan bool, 1)})
}
