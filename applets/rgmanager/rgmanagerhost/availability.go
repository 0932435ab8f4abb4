//go:build linux

package rgmanagerhost

import (
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"io/fs"
	"net/url"
	"slices"
	"sync"
	"time"

	"github.com/haobox/haobox/applets/rgmanager/availability"
	"github.com/haobox/haobox/applets/rgmanager/executor"
	"github.com/haobox/haobox/applets/rgmanager/healthcheck"
	"github.com/haobox/haobox/internal/api"
	"github.com/haobox/haobox/internal/cluster"
	"github.com/haobox/haobox/internal/cluster/localnode"
	"github.com/haobox/haobox/internal/daemon"
	"github.com/haobox/haobox/internal/util/statefile"
	"github.com/haobox/haobox/platform/sizelimit"
)

// This file records when each service was available, as seen from this node, and saves those records in a file. After
// each step of the core it looks at the services that have changed. From time to time it looks at all of them, which
// is called a sweep. The "loop" is the one goroutine that may use the core.

// These limits of the observer are all ours.
const (
	// sweepPause is the least time between two sweeps, for every ten services. A service whose record changes does
	// not have to wait for a sweep.
	sweepPause = 5 * time.Millisecond
	// saveDelay collects changes for one write, and saveAtRest is the time between two writes without a change. Both
	// are multiplied by 1 + file size/bytesPerDelay. A power loss loses the records of that much time.
	saveDelay, saveAtRest = time.Second, time.Minute
	bytesPerDelay         = 128 << 10
	// lastSaveLimit is how long the end of the daemon waits for the disk.
	lastSaveLimit = time.Second
)

// observer feeds an availability.Recorder from the loop, and saves it in a goroutine of its own.
// The core only hears which services have never run here, and decides nothing on that.
type observer struct {
	d         *daemon.Daemon
	file      string
	startedAt time.Time
	// unsaved has an element after a change.
	unsaved chan struct{}

	// mu guards recorder. It is never held during I/O.
	mu       sync.Mutex
	recorder *availability.Recorder

	// The remaining fields belong to the loop. changed has the services whose records have changed in this step. The
	// daemon adds them, and stepped empties it.
	changed   map[string]bool
	nextSweep time.Time
	// neverRan has the services that have never run here, as of the last sweep.
	neverRan []string
	// heardAt has the last sign of life of each node that fenced has ever suspected.
	heardAt map[cluster.NodeID]time.Time
}

// startObserver loads the saved records in the background, and keeps saving until the daemon stops. Observations may
// begin before the load has ended, because the recorder keeps them apart from the loaded ones.
func startObserver(d *daemon.Daemon) *observer {
	now := d.Env.Clock.Now()
	o := &observer{
		d: d, file: "/var/lib/haobox/rgmanager-" + url.PathEscape(d.Conf().Name) + ".availability", startedAt: now,
		unsaved: make(chan struct{}, 1), recorder: availability.NewRecorder(now), changed: map[string]bool{},
		heardAt: map[cluster.NodeID]time.Time{},
	}
	ending, ended := make(chan struct{}), make(chan struct{})
	go func() {
		defer close(ended)
		if err := o.load(); err != nil && !errors.Is(err, fs.ErrNotExist) {
			d.Warnf("read %s: %v; this node's availability records start over", o.file, err)
		}
		o.keepSaving(ending)
	}()
	d.OnStop(func() { close(ending); o.wait(lastSaveLimit, ended, nil) })
	return o
}

// withRecorder calls f with the recorder at the present time.
func (o *observer) withRecorder(f func(*availability.Recorder)) {
	o.mu.Lock()
	defer o.mu.Unlock()
	now, before := o.d.Env.Clock.Now(), o.recorder.Changes()
	o.recorder.Advance(now, now.Sub(o.startedAt))
	f(o.recorder)
	// The send cannot block: the channel holds one element, and this is the only sender, under mu.
	if o.recorder.Changes() != before && len(o.unsaved) == 0 {
		o.unsaved <- struct{}{}
	}
}

// observe records the availability of the services, and tells the core which have never run here.
func (h *daemonHost) observe() {
	if neverRanChanged := h.observer.stepped(h.Core()); neverRanChanged {
		h.d.Loop.Post(func() { h.Step(executor.NeverRan(h.observer.neverRan)) })
	}
}

// observeAttempt is called for each attempt of a health check. Most of them lead to no step of the core.
func (h *daemonHost) observeAttempt(a healthcheck.Attempt) {
	if h.observer.noteAttempt(a) {
		h.observe()
	}
}

// stepped records what the core sees after a step. It reports whether neverRan has changed.
func (o *observer) stepped(core *executor.Core) (neverRanChanged bool) {
	now := o.d.Env.Clock.Now()
	o.withRecorder(func(r *availability.Recorder) { // Even without a view, that tells it that this node is running.
		if !core.CanObserve() {
			return
		}
		if !now.Before(o.nextSweep) {
			r.ObserveAll(core.ObserveAll(), core.Ready())
			names := r.NeverRan()
			neverRanChanged = !slices.Equal(names, o.neverRan)
			o.neverRan = names
			// The recorder counts a gap of more than MaxGap as unobserved, so the pause stays well below that.
			pause := min(time.Duration(core.RecordCount()/10)*sweepPause, availability.MaxGap/2)
			o.nextSweep = now.Add(pause)
			return
		}
		for name := range o.changed {
			if seen, exists := core.Observe(name); exists {
				r.Observe(seen)
			}
		}
	})
	if len(o.changed) > 0 && core.CanObserve() {
		o.changed = map[string]bool{} // clear would keep its size, and slow down every later range over it.
	}
	return neverRanChanged
}

// noteEngine records the nodes that have left or joined. It is called before the core gets the event. A lost node
// counts as silent since before corosync began to wait for it.
func (o *observer) noteEngine(ev cluster.Event) {
	m, is := ev.(cluster.Membership)
	if !is {
		return
	}
	conf := o.d.Conf()
	silence := localnode.StackOf(o.d.Env).DetectionDelay(conf)
	o.withRecorder(func(r *availability.Recorder) {
		for _, id := range m.Left {
			if slices.Contains(m.Joined, id) { // Its return has cut the wait short.
				sinceHeard := o.d.Env.Clock.Now().Sub(o.heardAt[id])
				r.NodeRestarted(id, api.NodeName(conf, id), min(silence, sinceHeard))
			} else {
				r.NodeLost(id, api.NodeName(conf, id), silence)
			}
		}
		for _, id := range m.Joined {
			if !slices.Contains(m.Left, id) {
				r.NodeJoined(id)
			}
		}
	})
}

// noteFenced records the loss of a node that a hypervisor has seen go off. One that has hung before was lost earlier.
func (o *observer) noteFenced(n api.FenceNode) {
	if n.HeardAt != 0 {
		o.heardAt[n.ID] = time.UnixMilli(n.HeardAt)
	}
	if n.ProvenOffAt != 0 {
		ago := o.d.Env.Clock.Now().Sub(time.UnixMilli(min(n.ProvenOffAt, cmp.Or(n.HeardAt, n.ProvenOffAt))))
		o.withRecorder(func(r *availability.Recorder) { r.NodeLost(n.ID, n.Name, ago) })
	}
}

// noteAttempt takes an attempt of a health check, and reports whether the service has to be observed again. An
// instance of a clone does not count, because another one may have served meanwhile.
func (o *observer) noteAttempt(a healthcheck.Attempt) (news bool) {
	o.withRecorder(func(r *availability.Recorder) { news = r.Attempted(a) })
	if news {
		o.changed[a.Service] = true
	}
	return news
}

// answer serves the records of a service. It also works before the daemon has joined the cluster.
func (o *observer) answer(_ context.Context, service string) (out api.Observations, _ error) {
	o.withRecorder(func(r *availability.Recorder) { out = r.Of(service) })
	return out, nil
}

func (o *observer) load() error {
	f, err := o.d.Env.FS.Open(o.file)
	if err != nil {
		return err
	}
	defer f.Close()
	var saved availability.Saved
	if err := json.NewDecoder(sizelimit.OtherFile.Reader(f)).Decode(&saved); err != nil {
		return err
	}
	o.withRecorder(func(r *availability.Recorder) { r.Load(saved) })
	return nil
}

// keepSaving returns after the write that follows the closing of ending.
func (o *observer) keepSaving(ending <-chan struct{}) {
	factor := time.Duration(1) // A larger file is written less often.
	failing := false
	for last := false; !last; {
		o.wait(factor*saveAtRest, ending, o.unsaved)
		last = o.wait(factor*saveDelay, ending, nil)
		var saved availability.Saved
		o.withRecorder(func(r *availability.Recorder) { saved = r.Save() })
		text, _ := json.Marshal(saved) // It has only strings and integers.
		err := statefile.File{Path: o.file, Mode: statefile.Private}.Write(o.d.Env.FS, text)
		if err != nil && !failing {
			o.d.Warnf("save the availability records: %v; retrying in the background", err)
		}
		factor = time.Duration(1 + len(text)/bytesPerDelay)
		failing = err != nil
	}
}

// wait returns after the limit, or when done or wake is ready. It reports true only if done has ended the wait.
func (o *observer) wait(limit time.Duration, done, wake <-chan struct{}) bool {
	over, stop := o.d.Env.Clock.After(limit)
	defer stop()
	select {
	case <-done:
		return true
	case <-wake:
	case <-over:
	}
	return false
}
