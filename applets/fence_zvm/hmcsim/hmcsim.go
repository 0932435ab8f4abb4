// Package hmcsim is a simulated Hardware Management Console of IBM Z, with the part of its Web Services API that
// fencing needs. smapid serves it, and connects its partitions with simulated z/VM systems and with nodes.
//
//	hmcsim.go    has the machines, the partitions and their statuses
//	api.go       answers clients
//	operator.go  has what a person or a fault does
//
// A machine is called a CPC, and a partition an LPAR. In classic mode a partition is activated, and then loaded with
// an operating system. In DPM mode one start does both, and the statuses have other names.
//
// Sources: IBM's client zhmcclient, and runs of the Python fence_ibmz. None of it has met a real HMC.
package hmcsim

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"
	"sync"
	"time"

	"github.com/haobox/haobox/platform"
)

// Config describes an HMC and its machines.
type Config struct {
	CPCs  []CPC
	Users []User
	// JobTime is how long an operation takes, and Lag is how much later a new status shows.
	JobTime, Lag time.Duration
	// SessionLimit is how long an idle session lasts. 0 means DefaultSessionLimit.
	SessionLimit time.Duration
}

// DefaultSessionLimit is our choice. On a real HMC it is a setting of the user.
const DefaultSessionLimit = 6 * time.Hour

// CPC is a machine.
type CPC struct {
	Name string
	// DPM says that Dynamic Partition Manager manages it. Otherwise it is in classic mode.
	DPM   bool
	LPARs []LPAR
}

// LPAR is a partition.
type LPAR struct {
	Name string
	// Member is the z/VM system that runs in it. It is "" if the partition holds a node.
	Member string
	// Off says that it is not activated at the start.
	Off bool
	// LoadOnActivate says that its profile loads the operating system.
	LoadOnActivate bool
}

// User is a user of the API.
type User struct {
	Name, Password string
	// Tasks are the operations that the user may start, out of [Tasks].
	Tasks []string
	// Objects are the partitions that the user can see, as CPC/PARTITION. None means all.
	Objects []string
}

// Tasks returns the operations of both modes.
func Tasks() []string { return []string{"activate", "deactivate", "load", "start", "stop"} }

// Validate returns all faults of a configuration.
func (c Config) Validate() error {
	var errs []error
	var seen []string
	unique := func(what, name string) {
		if slices.Contains(seen, what+name) {
			errs = append(errs, fmt.Errorf("%s %q is there twice", what, name))
		}
		seen = append(seen, what+name)
	}
	for _, cpc := range c.CPCs {
		unique("CPC", cpc.Name)
		for _, l := range cpc.LPARs {
			unique("partition", cpc.Name+"/"+l.Name)
			badCPC := cpc.Name == "" || strings.Contains(cpc.Name, "/")
			if badCPC || l.Name == "" {
				errs = append(errs, fmt.Errorf("partition %q is not CPC/PARTITION", cpc.Name+"/"+l.Name))
			}
			if l.Member != "" {
				unique("member", strings.ToUpper(l.Member))
			}
		}
	}
	for _, u := range c.Users {
		unique("user", u.Name)
		for _, task := range u.Tasks {
			if !slices.Contains(Tasks(), task) {
				errs = append(errs, fmt.Errorf("task %q is not one of %s", task, strings.Join(Tasks(), ", ")))
			}
		}
		for _, name := range u.Objects {
			if !slices.Contains(seen, "partition"+name) {
				errs = append(errs, fmt.Errorf("user %s has the object %q, which is not a partition", u.Name, name))
			}
		}
	}
	return errors.Join(errs...)
}

// Effect is what happens to the system in a partition.
type Effect int

// The effects.
const (
	Kill   Effect = iota // Kill ends the system abruptly.
	Boot                 // Boot starts it.
	Freeze               // Freeze stops its processors.
	Thaw                 // Thaw lets them go on.
)

// Contents lets something happen to the system in a partition, and returns when it has happened. After an error, the
// partition keeps its status. It may call [HMC.SetMember].
type Contents func(ctx context.Context, l LPAR, e Effect) error

// HMC is a running simulation. It is safe for concurrent use.
type HMC struct {
	cfg      Config
	clock    platform.Clock
	contents Contents
	// ctx ends the jobs, and running counts them.
	ctx     context.Context
	cancel  context.CancelFunc
	running sync.WaitGroup

	mu       sync.Mutex
	cpcs     []*cpc
	lpars    []*lpar
	sessions map[string]*session
	jobs     map[string]*job
	lastJob  int
	// faults counts how often each of Faults still happens.
	faults map[string]int
	counts Counts
}

type cpc struct {
	CPC
	// status is "" while the machine has its normal one.
	uri, status string
	// lost is when the HMC lost its link to the machine. It is zero while there is one.
	lost time.Time
}

type lpar struct {
	LPAR
	cpc                       *cpc
	uri                       string
	activated, loaded, paused bool
	// task is the operation under way, or "".
	task string
	// forced is a status that the operator has set. It hides the true one until the next task succeeds, or is "".
	forced string
	// history has the statuses, oldest first. It is never empty.
	history []change
}

type change struct {
	at     time.Time
	status string
}

// New returns an HMC for a valid configuration. Call [HMC.Close] at the end.
func New(cfg Config, clock platform.Clock, contents Contents) *HMC {
	h := &HMC{cfg: cfg, clock: clock, contents: contents,
		sessions: map[string]*session{}, jobs: map[string]*job{}, faults: map[string]int{}}
	h.ctx, h.cancel = context.WithCancel(context.Background())
	for i, c := range cfg.CPCs {
		m := &cpc{CPC: c, uri: fmt.Sprint("/api/cpcs/cpc-", i+1)}
		h.cpcs = append(h.cpcs, m)
		for _, l := range c.LPARs {
			p := &lpar{LPAR: l, cpc: m, activated: !l.Off, loaded: !l.Off,
				uri: fmt.Sprintf("/api/%s/lpar-%d", m.kind(), len(h.lpars)+1)}
			p.history = []change{{status: p.status()}}
			h.lpars = append(h.lpars, p)
		}
	}
	return h
}

// Close ends the jobs, and waits for them.
func (h *HMC) Close() {
	// Jobs begin with mu held, and only while ctx has not ended. So none can be added during the wait.
	h.mu.Lock()
	h.cancel()
	h.mu.Unlock()
	h.running.Wait()
}

// kind returns what the API calls the partitions of a machine.
func (c *cpc) kind() string {
	if c.DPM {
		return "partitions"
	}
	return "logical-partitions"
}

// shown returns the status of a machine.
func (c *cpc) shown() string {
	if c.DPM {
		return cmp.Or(c.status, "active")
	}
	return cmp.Or(c.status, "operating")
}

func (l *lpar) plug() string { return l.cpc.Name + "/" + l.Name }

// status returns the status that a partition has now.
func (l *lpar) status() string {
	classic, dpm := "operating", "active"
	switch {
	case l.forced != "":
		return l.forced
	case l.task == "start":
		dpm = "starting"
	case l.task == "stop":
		dpm = "stopping"
	case !l.activated:
		classic, dpm = "not-activated", "stopped"
	case !l.loaded:
		classic, dpm = "not-operating", "terminated"
	case l.paused:
		classic, dpm = "not-operating", "paused"
	}
	if l.cpc.DPM {
		return dpm
	}
	return classic
}

// shown brings the history of a partition up to date, and returns the status that clients see. It is called with mu
// held.
func (h *HMC) shown(l *lpar) string {
	h.trimHistory(l)
	return l.history[0].status
}

// trimHistory drops the statuses before the one that clients see now. That status lags by Config.Lag, and stands still
// while the link to the machine is lost. It is called with mu held.
func (h *HMC) trimHistory(l *lpar) {
	at := h.clock.Now()
	if !l.cpc.lost.IsZero() {
		at = l.cpc.lost
	}
	for len(l.history) > 1 {
		next := l.history[1].at
		if next.Add(h.cfg.Lag).After(at) {
			break
		}
		if !l.cpc.lost.IsZero() && !next.Before(at) {
			break // The change came too late to be seen.
		}
		l.history = l.history[1:]
	}
}

// note records the status of a partition after a change. It is called with mu held.
func (h *HMC) note(l *lpar) {
	h.trimHistory(l)
	l.history = append(l.history, change{h.clock.Now(), l.status()})
}

// SetMember says whether a z/VM system runs. One that has ended leaves its partition activated.
func (h *HMC) SetMember(member string, runs bool) {
	h.mu.Lock()
	defer h.mu.Unlock()
	for _, l := range h.lpars {
		if strings.EqualFold(l.Member, member) && l.loaded != runs {
			l.activated, l.loaded, l.paused = l.activated || runs, runs, false
			h.note(l)
		}
	}
}

// begin reserves a partition for a task. It is called with mu held.
func (h *HMC) begin(l *lpar, task string) {
	l.task = task
	h.note(l)
}

// release ends the reservation of a partition. It is called with mu held.
func (h *HMC) release(l *lpar) { h.begin(l, "") }

// finish does the task that begin has reserved a partition for. It is called without mu.
func (h *HMC) finish(ctx context.Context, l *lpar) error {
	// The effects run without the lock, because they may call SetMember. So the task is worked out on a copy, which
	// takes effect only if they all succeed.
	h.mu.Lock()
	next := *l
	h.mu.Unlock()
	effects, err := next.plan()
	for _, e := range effects {
		if err == nil {
			err = h.contents(ctx, l.LPAR, e)
		}
	}
	h.mu.Lock()
	defer h.mu.Unlock()
	if err == nil {
		next.activated = next.activated || l.task == "stop" && h.happens(faultTerminated)
		l.activated, l.loaded, l.paused, l.forced = next.activated, next.loaded, next.paused, ""
	}
	h.release(l)
	return err
}

// plan changes a copy of a partition as its task will, and returns what that does to the system in it.
func (l *lpar) plan() (effects []Effect, err error) {
	activates := l.task == "activate" || l.task == "start"
	switch {
	case !l.activated && !activates:
		return nil, errors.New("the partition is not activated")
	case l.task == "pause" || l.task == "resume":
		if !l.loaded {
			return nil, errors.New("no system is loaded in the partition")
		}
		l.paused = l.task == "pause"
		if l.paused {
			return []Effect{Freeze}, nil
		}
		return []Effect{Thaw}, nil
	}
	// Every other task ends what runs in the partition. A z/VM system gets the Kill even if it has ended by itself,
	// because its guests may still be running: it is the Kill that runs their logoff hooks in smapid.
	if l.loaded || l.Member != "" {
		effects = []Effect{Kill}
	}
	l.activated = l.task != "deactivate" && l.task != "stop"
	l.paused = false
	l.loaded = l.task == "load" || l.task == "start"
	if l.task == "activate" {
		l.loaded = l.LoadOnActivate
	}
	if l.loaded {
		effects = append(effects, Boot)
	}
	return effects, nil
}
