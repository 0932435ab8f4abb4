package server

import (
	"context"
	"crypto/sha256"
	"encoding/hex"
	"encoding/json"
	"errors"
	"fmt"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"github.com/haobox/haobox/internal/admin/status"
	"github.com/haobox/haobox/internal/api"
	"github.com/haobox/haobox/internal/config"
	"github.com/haobox/haobox/internal/config/sensitive"
	"github.com/haobox/haobox/internal/console/modclusterd"
	"github.com/haobox/haobox/internal/console/ricci"
	"github.com/haobox/haobox/internal/console/ricci/client"
	"github.com/haobox/haobox/internal/daemon/health"
	"github.com/haobox/haobox/internal/util/version"
	"github.com/haobox/haobox/platform"
)

// These times of the monitor are ours. A change has 0.5 s to reach the screen.
const (
	// samplePause bounds how often busy daemons are asked.
	samplePause = 100 * time.Millisecond
	// redialPause is the time between two attempts to reach a daemon.
	redialPause = 300 * time.Millisecond
	// recheckPause finds what no daemon announces, such as an edited cluster.conf.
	// It applies only while a client waits.
	recheckPause = 2 * time.Second
)

// monitor keeps the status of this node for any number of clients. It asks the
// daemons when one of them announces a change.
type monitor struct {
	// wake has an element if a new sample is wanted.
	wake chan struct{}
	// changeCount counts the changes that the daemons have announced.
	changeCount atomic.Uint64

	mu     sync.Mutex
	latest *sample

	// These belong to the goroutine that samples.
	file, running confCache
	bootedAt      time.Time
}

// sample is the node at a moment. It is never changed.
type sample struct {
	status    *status.Status
	json, tag string
	conf      *config.Config // the one in use, or nil
	events    []status.Mark
	beganAt   time.Time
	replaced  chan struct{}
}

// confCache parses a configuration only when it has changed.
type confCache struct {
	sum  string
	conf *config.Config // nil if there is none that can be read
}

func checksum(text []byte) string {
	sum := sha256.Sum256(text)
	return hex.EncodeToString(sum[:12])
}

func (c *confCache) read(fsys platform.FS, name string) {
	text, err := config.Read(fsys, name)
	if err != nil {
		*c = confCache{}
	} else if sum := checksum(text); sum != c.sum {
		*c = confCache{sum: sum}
		if doc, err := config.Parse(name, text); err == nil {
			c.conf = config.Decode(doc)
		}
	}
}

// startMonitor starts goroutines that end with ctx.
func (w *Worker) startMonitor(ctx context.Context) {
	m := &w.monitor
	m.wake, m.latest = make(chan struct{}, 1), &sample{replaced: make(chan struct{})}
	if text, err := w.Env.FS.ReadFile("/proc/uptime"); err == nil {
		if up, err := modclusterd.Uptime(text); err == nil {
			m.bootedAt = w.Env.Clock.Now().Add(-up).Round(time.Second)
		}
	}
	w.resample()
	daemons := w.daemons(QuestionLimit)
	go w.follow(ctx, func(news func()) error { return daemons.WatchStatus(ctx, news) })
	go w.follow(ctx, func(news func()) error {
		return daemons.WatchFenceNodes(ctx, func(api.FenceNode) error { news(); return nil })
	})
	go w.follow(ctx, func(news func()) error {
		return daemons.WatchFenceHistory(ctx, func(api.FenceOp) error { news(); return nil })
	})
	go func() {
		for {
			select {
			case <-m.wake:
				w.takeSample(ctx)
				_ = w.Env.Clock.Sleep(ctx, samplePause)
			case <-ctx.Done():
				return
			}
		}
	}()
}

// resample asks for a new sample, and does not wait.
func (w *Worker) resample() {
	select {
	case w.monitor.wake <- struct{}{}:
	default:
	}
}

// follow takes each line of a daemon's stream, and its end, as news.
func (w *Worker) follow(ctx context.Context, watch func(news func()) error) {
	for ctx.Err() == nil {
		announced := false
		_ = watch(func() { // the sample reports what is wrong
			announced = true
			w.monitor.changeCount.Add(1)
			w.resample()
		})
		if announced {
			w.resample()
		}
		_ = w.Env.Clock.Sleep(ctx, redialPause)
	}
}

func (m *monitor) current() *sample {
	m.mu.Lock()
	defer m.mu.Unlock()
	return m.latest
}

func (w *Worker) takeSample(ctx context.Context) {
	m := &w.monitor
	old := m.current()
	s := &sample{beganAt: w.Env.Clock.Now(), replaced: make(chan struct{})}
	s.status, s.conf = w.readStatus(ctx)
	s.events = status.Observe(slices.Clip(old.events), w.Env.Clock.Now(), old.status, s.status, s.conf)
	text, _ := json.Marshal(s.status) // it has nothing that cannot be encoded
	s.json, s.tag = string(text), checksum(text)
	m.mu.Lock()
	m.latest = s
	m.mu.Unlock()
	close(old.replaced)
}

// readStatus asks the daemons. It also returns the configuration that they use.
func (w *Worker) readStatus(ctx context.Context) (*status.Status, *config.Config) {
	m := &w.monitor
	m.file.read(w.Env.FS, config.Path)
	m.running.read(w.Env.FS, config.RunningPath)
	s := &status.Status{
		Release: version.String(), Booted: m.bootedAt, ConfigSum: m.file.sum, Events: m.changeCount.Load(),
	}
	conf := m.file.conf
	facts := w.Node.Facts(ctx)
	if conf != nil {
		s.ConfigVersion = conf.Version
	}
	// The embedded engine also answers a node that has left.
	if st := facts.Status; w.Embedded && st != nil &&
		!slices.ContainsFunc(st.Nodes, func(n api.Node) bool { return n.ID == st.Local && n.Online }) {
		facts.Status, facts.Engine = nil, errors.New("this node is not a member of the cluster")
	}
	if facts.Status != nil && m.running.conf != nil {
		conf, s.RunningVersion = m.running.conf, m.running.conf.Version
	}
	if conf == nil {
		s.Page = *health.Judge(health.Facts{Engine: fmt.Errorf("%w that can be read", ricci.ErrNoConfig)})
		return s, nil
	}
	view := modclusterd.View(modclusterd.Facts{Conf: conf, Status: facts.Status})
	s.Page = *health.Judge(facts)
	s.Cluster, s.Node = conf.Name, w.Node.Name(conf)
	s.Votes, s.Quorum, s.Expected = view.Votes, view.Quorum, conf.NodeVotes()+conf.DeviceVotes()
	if facts.Status == nil {
		return s, conf
	}
	s.Member, s.Ring, s.Node = true, facts.Status.Generation, facts.Status.NodeName(facts.Status.Local)
	for _, n := range facts.Status.Nodes {
		if n.QDisk {
			s.Disk = &status.Disk{Name: n.Name, Online: n.Online}
		} else if n.Standby {
			s.Standby = append(s.Standby, n.Name)
		}
	}
	return s, conf
}

// liveStatus answers as soon as the status differs from the one with the tag
// "known". After client.WatchWait without a change, the answer is empty.
func (w *Worker) liveStatus(ctx context.Context, in ricci.Vars) (ricci.Vars, error) {
	known, asked := in.String("known"), w.Env.Clock.Now()
	over, stop := w.Env.Clock.After(client.WatchWait)
	defer stop()
	if known == "" { // nobody may have watched for a long time
		w.resample()
	}
	for {
		s := w.monitor.current()
		if s.status != nil && s.tag != known && (known != "" || !s.beganAt.Before(asked)) {
			return ricci.Vars{ricci.String("tag", s.tag), ricci.String(client.Result, s.json),
				ricci.Strings("sensitive", sensitive.Known()...)}, nil
		}
		recheck, stop := w.Env.Clock.After(recheckPause)
		select {
		case <-s.replaced:
			stop()
		case <-recheck:
			w.resample()
		case <-over:
			stop()
			return nil, nil
		case <-ctx.Done():
			stop()
			return nil, ctx.Err()
		}
	}
}
