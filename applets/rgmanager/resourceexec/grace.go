// This file applies the grace period of a starting resource (resource.WarmUp). It is here, below all reasons for a
// check, so that none of them can shorten it, and so that it also holds for an agent that is not ours.

package resourceexec

import (
	"context"
	"encoding/json"
	"errors"
	"io/fs"
	"log/slog"
	"net/url"
	"sync"
	"sync/atomic"
	"time"

	"github.com/haobox/haobox/applets/rgmanager/agents"
	"github.com/haobox/haobox/applets/rgmanager/agents/initsys"
	"github.com/haobox/haobox/conf/resource"
	"github.com/haobox/haobox/internal/api"
	"github.com/haobox/haobox/internal/util/uptime"
	"github.com/haobox/haobox/platform"
)

// startsDir has a startRecord for each resource that is starting, so that the next rgmanager knows it too.
const startsDir = api.SocketDir + "/starting"

// startRecord is the start of a resource that has passed no check since. It is zero for any other resource.
type startRecord struct {
	At    time.Time    `json:"at"`
	Stamp uptime.Stamp `json:"stamp,omitzero"`
	// HadProcesses is that of resource.WarmUp.
	HadProcesses bool `json:"had_processes,omitempty"`
}

func (j Job) startFile() string { return startsDir + "/" + url.PathEscape(j.Type+":"+j.Name) }

// runWithGrace is runOnce for a job that has a grace period.
func (r *Runner) runWithGrace(ctx context.Context, j Job) Result {
	switch j.Action {
	case "status":
		return r.checkWithGrace(ctx, j)
	case "stop":
		r.forgetStart(j)
	}
	res := r.runOnce(ctx, j)
	if j.Action == "start" && res.Exit == agents.OK {
		s := r.newStart()
		// The first check would be too late for a server that dies at once.
		s.HadProcesses = r.hasProcesses(j, false)
		r.saveStart(j, s)
		res.Report.Starting = true
	}
	return res
}

// checkWithGrace runs a check. If the grace period excuses a failure, the result is a success with Report.Starting.
func (r *Runner) checkWithGrace(ctx context.Context, j Job) Result {
	s, w := r.loadStart(j), resource.WarmUp{Age: j.Grace, Grace: j.Grace}
	if !s.At.IsZero() {
		w.Age = s.Stamp.Age(r.Env.FS, s.At, r.Env.Clock.Now())
	}
	j.starting = w.Age < w.Grace
	res := r.runOnce(ctx, j)
	if res.Report.Restarted { // Somebody has restarted its unit, and the new server needs its time too.
		s, w.Age = r.newStart(), 0
		r.saveStart(j, s)
	}
	switch {
	case s.At.IsZero(), res.Unknown, res.Canceled:
		return res
	case res.Exit == agents.OK:
		r.forgetStart(j)
		return res
	}
	w.Report, w.HadProcesses, w.HasProcesses = res.Report, s.HadProcesses, r.hasProcesses(j, s.HadProcesses)
	if !w.Excuses() {
		return r.failStarting(j, res)
	}
	if w.HasProcesses && !s.HadProcesses {
		s.HadProcesses = true
		r.saveStart(j, s)
	}
	res.Report.Starting = true
	return Result{Exit: agents.OK, InProcess: res.InProcess, Elapsed: res.Elapsed, Report: res.Report}
}

// failStarting returns the failed check of a resource that has never passed one.
func (r *Runner) failStarting(j Job, res Result) Result {
	if res.Report.Fault.OnPurpose() {
		return res
	}
	if res.Report.Fault == resource.Lasting {
		res.Report.Restarted = false // With it, rgmanager would count the outage as requested.
	}
	if !j.starting || !j.shouldSucceed() {
		return res
	}
	// The lines of the check were logged for debugging only. Now that it counts, the log must read as for any other.
	exitText := j.exitText(res.Exit)
	if res.Reason != exitText { // That is the reason of an agent that has said nothing.
		r.Log(j, slog.LevelError, res.Reason)
	}
	r.Log(j, platform.LevelNotice, exitText)
	return res
}

// subject returns the resource of a job, for questions about its processes.
func (r *Runner) subject(j Job) *agents.Call {
	return &agents.Call{Env: r.Env, Type: j.Type, Name: j.Name}
}

// goesByProcesses reports whether the end of its processes shows that a resource has ended. For a unit, also that of
// an init script, systemd says so.
func (r *Runner) goesByProcesses(j Job) bool {
	if j.Type != "script" {
		return false
	}
	for _, p := range j.Params {
		if p.Name == "file" {
			return initsys.StartedUnit(r.Env.FS, p.Value) == ""
		}
	}
	return true
}

// hasProcesses reports whether a resource that goesByProcesses has any. If that is unknown, it returns before.
func (r *Runner) hasProcesses(j Job, before bool) bool {
	if !r.goesByProcesses(j) {
		return false
	}
	if len(r.subject(j).CgroupMembers()) > 0 {
		return true
	}
	all, err := r.search.after(r.Processes)
	if err != nil {
		return before
	}
	return len(all[j.Type+":"+j.Name]) > 0
}

// sharedSearch lets a wave of starts share its scans of /proc, which it needs without control groups.
type sharedSearch struct {
	begun atomic.Int64 // counts the scans

	mu    sync.Mutex
	found map[string][]int
	err   error
}

// after returns the result of a scan that has begun during this call. The map must not be changed.
func (s *sharedSearch) after(scan func() (map[string][]int, error)) (map[string][]int, error) {
	asked := s.begun.Load()
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.begun.CompareAndSwap(asked, asked+1) {
		s.found, s.err = scan()
	}
	return s.found, s.err
}

func (r *Runner) newStart() startRecord {
	return startRecord{At: r.Env.Clock.Now(), Stamp: uptime.Now(r.Env.FS)}
}

// loadStart reads the file of a resource only once. One that is missing or damaged means that it is not starting.
func (r *Runner) loadStart(j Job) (s startRecord) {
	if known, found := r.starts.Load(j.startFile()); found {
		return known.(startRecord)
	}
	text, err := r.Env.FS.ReadFile(j.startFile())
	if err != nil || json.Unmarshal(text, &s) != nil {
		s = startRecord{}
	}
	r.starts.Store(j.startFile(), s)
	return s
}

func (r *Runner) saveStart(j Job, s startRecord) {
	r.starts.Store(j.startFile(), s)
	text, _ := json.Marshal(s) // It has only a time, a text, a number and a flag.
	err := r.Env.FS.MkdirAll(startsDir, 0o755)
	if err == nil {
		err = r.Env.FS.WriteFile(j.startFile(), text, 0o644)
	}
	if err != nil {
		r.Log(j, slog.LevelWarn, err.Error()+"; a restart of rgmanager would end the grace period of "+j.Name)
	}
}

func (r *Runner) forgetStart(j Job) {
	r.starts.Store(j.startFile(), startRecord{})
	if err := r.Env.FS.Remove(j.startFile()); err != nil && !errors.Is(err, fs.ErrNotExist) {
		r.Log(j, slog.LevelWarn, err.Error())
	}
}
