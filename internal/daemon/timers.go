//go:build linux

package daemon

import (
	"slices"
	"sync"
	"time"

	"github.com/haobox/haobox/platform/host"
)

// timers are what a Loop is to run later, on the machine's clock. One alarm
// serves them all: daemons at rest do little but wait for a time. The goroutine
// that waits for it begins with the first timer and ends with close.
type timers struct {
	// post queues a function for the Loop. It neither waits nor runs the function, so it may be called with mu held.
	post func(func())

	mu     sync.Mutex // guards the fields below, and what the alarm is set to
	alarm  *host.Alarm
	failed bool // there is no alarm, and never will be
	closed bool
	// ringing says that the loop is running what was due. It sets the alarm afterwards, so that a timer which plans
	// its next run costs one system call and not two.
	ringing bool
	all     []*timer      // in the order in which they are due
	ended   chan struct{} // closed when wait has returned
}

type timer struct {
	at  time.Time
	run func()
}

// add arranges for run to be posted after d. ok is false if the alarm does not work, and the caller must then use
// another timer. stop drops the timer, unless it is posted already. After close, add succeeds, but run is never
// posted.
func (t *timers) add(d time.Duration, run func()) (stop func(), ok bool) {
	t.mu.Lock()
	defer t.mu.Unlock()
	if t.closed {
		return func() {}, true
	}
	if t.alarm == nil && !t.failed {
		a, err := host.NewAlarm()
		t.failed = err != nil
		if err == nil {
			t.alarm, t.ended = a, make(chan struct{})
			go t.wait(a)
		}
	}
	if t.failed {
		return nil, false
	}
	x := &timer{time.Now().Add(d), run}
	// The comparison never reports a match, so the new timer goes behind those that are due at the same time.
	i, _ := slices.BinarySearchFunc(t.all, x.at, func(o *timer, at time.Time) int {
		if o.at.After(at) {
			return 1
		}
		return -1
	})
	if i == 0 && !t.ringing {
		err := t.alarm.Set(d)
		if err != nil {
			return nil, false
		}
	}
	t.all = slices.Insert(t.all, i, x)
	return func() { t.drop(x) }, true
}

// drop leaves the alarm as it is: it may ring for nothing.
func (t *timers) drop(x *timer) {
	t.mu.Lock()
	defer t.mu.Unlock()
	if i := slices.Index(t.all, x); i >= 0 {
		t.all = slices.Delete(t.all, i, i+1)
	}
}

// wait posts what is due, until close. If the alarm fails, it hands the remaining timers to package time, because a
// daemon without its timers would miss its deadlines.
func (t *timers) wait(a *host.Alarm) {
	defer close(t.ended)
	setNext := t.setNext // The method value is allocated once, and not for each ring.
	for a.Wait() == nil {
		t.mu.Lock()
		now, n := time.Now(), 0
		for n < len(t.all) && !t.all[n].at.After(now) {
			t.post(t.all[n].run)
			n++
		}
		t.all = slices.Delete(t.all, 0, n)
		t.ringing = true
		t.post(setNext)
		t.mu.Unlock()
	}
	t.mu.Lock()
	defer t.mu.Unlock()
	t.failed = true
	for _, x := range t.all {
		time.AfterFunc(time.Until(x.at), func() { t.post(x.run) })
	}
	t.all = nil
}

// setNext sets the alarm for the first timer. If that fails, the end of the alarm makes wait use package time.
func (t *timers) setNext() {
	t.mu.Lock()
	t.ringing = false
	failed := len(t.all) > 0 && t.alarm.Set(time.Until(t.all[0].at)) != nil
	t.mu.Unlock()
	if failed {
		t.alarm.Close()
	}
}

// close drops all timers.
func (t *timers) close() {
	t.mu.Lock()
	t.closed, t.all = true, nil
	a := t.alarm
	t.mu.Unlock()
	if a != nil {
		a.Close()
		<-t.ended
	}
}
