// Package server is what the node agent ricci does, in two processes. The
// Listener talks to the network and belongs to an unprivileged user. The Worker
// is root's: it knows the password and the batches, runs the functions of the
// table in functions.go and nothing else, and speaks the same protocol on a unix
// socket that only root and the listener can open.
//
// A client sends a batch: a list of modules, each with calls of functions, which run in order. A batch that changes
// something is kept as a file in a directory, the queue, until its result has been reported. After a restart of ricci
// or of the machine, the batch continues with the first module that has not ended.
package server

import (
	"cmp"
	"context"
	"crypto/rand"
	"encoding/binary"
	"errors"
	"fmt"
	"io"
	"net"
	"path"
	"runtime/debug"
	"slices"
	"strconv"
	"strings"
	"sync"
	"time"

	"github.com/haobox/haobox/applets/ricci"
	"github.com/haobox/haobox/internal/api"
	"github.com/haobox/haobox/internal/cluster"
	"github.com/haobox/haobox/internal/cluster/configapply"
	"github.com/haobox/haobox/internal/util/fold"
	"github.com/haobox/haobox/internal/util/idle"
	"github.com/haobox/haobox/internal/util/phrase"
	"github.com/haobox/haobox/internal/util/uptime"
	"github.com/haobox/haobox/internal/util/xmldoc"
	"github.com/haobox/haobox/platform"
	"github.com/haobox/haobox/platform/sizelimit"
)

// These limits of the queue are ours.
const (
	// maxBatches is how many batches there may be, with those whose end nobody has
	// asked for. keepFinished is how long these stay.
	maxBatches   = 256
	keepFinished = 24 * time.Hour
	// staleAfter is how much older than the boot a batch may be. luci gives a
	// reboot 20 minutes.
	staleAfter = time.Hour
	// rebootLimit is how long the machine may take to go down.
	rebootLimit = 30 * time.Minute
	// maxPasswordChecks is how many checks of a password may run at a time.
	maxPasswordChecks = 2
)

// Log is where a daemon writes.
type Log interface {
	Infof(format string, args ...any)
	Warnf(format string, args ...any)
}

// Worker runs batches. It is one process for the life of the unit, and does its work by calling functions: only
// foreign programs and agents become processes. Its exported fields are set before Load.
type Worker struct {
	Env platform.Env
	Log Log
	// Dir holds the queue. Nobody but root may write there.
	Dir string
	// Fence fences another node. It returns nil only if that node is off.
	Fence func(ctx context.Context, node string) error
	// CheckStop fails if this node would leave services running when its cluster stops. It may be nil.
	CheckStop func(ctx context.Context) error
	// ReleaseDatabases lets the administrator start the databases of a node that leaves for good. It may be nil.
	ReleaseDatabases func(env platform.Env) (notes []string)
	// Authenticated is called when a client has given the right password. It must not wait, and may be nil.
	Authenticated func()
	// Hello says what this node is.
	Hello func() ricci.Hello
	// Status is the answer to cluster/status.
	Status func(ctx context.Context) (*xmldoc.Element, error)
	// LockConfig keeps others from changing cluster.conf until release.
	LockConfig func(ctx context.Context) (release func(), err error)
	// ConfigApply checks, stores and activates a cluster.conf.
	ConfigApply *configapply.Node

	mu        sync.Mutex
	jobs      map[int]*job
	passwords chan struct{} // It has an element for each running check of a password, and so bounds their number.
}

// job is a batch and what becomes of it. Worker.mu guards it, except for what never changes after add or Load: the
// batch's ID and Client, stored and done.
type job struct {
	batch ricci.Batch
	// stored says that the batch changes something, and so has a file in the queue.
	stored bool
	// endedAt is zero until the batch has ended.
	endedAt time.Time
	// done is closed when the batch has ended.
	done chan struct{}
}

// Load takes up the batches of the queue, and runs them until ctx ends. It must come before Serve. It fills w.jobs
// without the lock, because the batches that it starts do not use that map.
func (w *Worker) Load(ctx context.Context) error {
	w.jobs, w.passwords = map[int]*job{}, make(chan struct{}, maxPasswordChecks)
	err := w.Env.FS.MkdirAll(path.Dir(w.Dir), 0o755)
	if err == nil {
		err = w.Env.FS.MkdirAll(w.Dir, 0o700)
	}
	if err != nil {
		return fmt.Errorf("create the queue directory: %w", err)
	}
	files, err := w.Env.FS.ReadDir(w.Dir)
	if err != nil {
		return fmt.Errorf("read the queue: %w", err)
	}
	for _, f := range files {
		id, err := strconv.ParseInt(f.Name(), 10, 32)
		if err != nil || len(w.jobs) >= maxBatches {
			continue // The worker has not written this file: add names each by its ID, and keeps to maxBatches.
		}
		name := path.Join(w.Dir, f.Name())
		b, err := w.read(name)
		if err == nil && b.ID != int(id) {
			err = errors.New("its ID does not match")
		}
		if err != nil {
			w.Log.Warnf("removing batch %s, which cannot be read: %v", f.Name(), err)
			_ = w.Env.FS.Remove(name) // If the file stays, the next Load refuses it again.
			continue
		}
		j := &job{batch: *b, stored: true, done: make(chan struct{})}
		w.jobs[b.ID] = j
		if b.Status.Ended() {
			j.endedAt = w.Env.Clock.Now()
			close(j.done)
			continue
		}
		w.Log.Infof("batch %d resumed; %s", b.ID, b.Client)
		w.start(ctx, j)
	}
	return nil
}

// read reads a batch from the queue. It refuses a batch that was last written more than staleAfter before the boot,
// because its client has given up.
func (w *Worker) read(name string) (*ricci.Batch, error) {
	info, err := w.Env.FS.Stat(name)
	if err != nil {
		return nil, err
	}
	if up, err := uptime.Read(w.Env.FS); err == nil && info.ModTime().Before(w.Env.Clock.Now().Add(-up-staleAfter)) {
		return nil, fmt.Errorf("it is from %v, long before the boot", info.ModTime().Format(time.DateTime))
	}
	f, err := w.Env.FS.Open(name)
	if err != nil {
		return nil, err
	}
	defer f.Close()
	e, err := ricci.NewConn(f).Receive(sizelimit.OtherFile) // It has the responses as well as the requests.
	if err != nil {
		return nil, err
	}
	return ricci.ParseBatch(e), nil
}

// Serve answers one client until it ends the connection.
func (w *Worker) Serve(ctx context.Context, conn net.Conn) error {
	c := ricci.NewConn(conn)
	hello := w.Hello()
	if err := c.Send(hello.Element()); err != nil {
		return err
	}
	for {
		e, err := c.Receive(sizelimit.RicciMessage)
		if errors.Is(err, io.EOF) {
			return nil
		} else if err != nil {
			return err
		}
		r, code := ricci.ParseRequest(e)
		if code == ricci.OK {
			code = w.checkCluster(ctx, hello.Cluster, r)
		}
		a := &ricci.Answer{Code: code}
		if code == ricci.OK {
			a = w.answer(ctx, r)
		}
		a.Hello = hello
		if err := c.Send(a.Element()); err != nil {
			return err
		}
	}
}

func (w *Worker) answer(ctx context.Context, r *ricci.Request) *ricci.Answer {
	switch r.Function {
	case ricci.Authenticate:
		right, err := w.checkPassword(ctx, r.Password)
		switch {
		case err != nil:
			w.Log.Warnf("cannot check a password: %v", err)
			return &ricci.Answer{Code: ricci.InternalError}
		case !right:
			return &ricci.Answer{Code: ricci.AuthenticationFailed}
		case w.Authenticated != nil:
			w.Authenticated()
		}
		return &ricci.Answer{}
	case ricci.ListModules:
		return &ricci.Answer{Modules: modules()}
	case ricci.ProcessBatch:
		return w.process(ctx, r)
	case ricci.BatchReport:
		return w.takeReport(r.BatchID)
	}
	return &ricci.Answer{Code: ricci.FunctionUnknown}
}

// process takes a batch, and waits for its end unless it is asynchronous.
func (w *Worker) process(ctx context.Context, r *ricci.Request) *ricci.Answer {
	j, err := w.add(*r.Batch)
	if err != nil {
		w.Log.Warnf("refusing a batch: %v", err)
		return &ricci.Answer{Code: ricci.InternalError}
	}
	w.start(context.WithoutCancel(ctx), j)
	if r.Async {
		return &ricci.Answer{Batch: w.snapshot(j)}
	}
	select {
	case <-j.done:
		return w.takeReport(j.batch.ID)
	case <-ctx.Done():
		return &ricci.Answer{Batch: w.snapshot(j)}
	}
}

// takeReport returns the state of a batch. If the batch has ended, it also removes the batch from the queue, so each
// result is reported only once.
func (w *Worker) takeReport(id int) *ricci.Answer {
	w.mu.Lock()
	j := w.jobs[id]
	if j == nil {
		w.mu.Unlock()
		return &ricci.Answer{Code: ricci.BatchUnknown}
	}
	if !j.endedAt.IsZero() {
		w.forget(j)
	}
	w.mu.Unlock()
	return &ricci.Answer{Batch: w.snapshot(j)}
}

// forget removes a batch from the queue. The caller holds w.mu.
func (w *Worker) forget(j *job) {
	delete(w.jobs, j.batch.ID)
	if j.stored {
		// If the file stays, the next Load finds a batch that has ended, and forgets it after keepFinished.
		_ = w.Env.FS.Remove(w.file(j))
	}
}

func (w *Worker) file(j *job) string { return path.Join(w.Dir, strconv.Itoa(j.batch.ID)) }

func (w *Worker) snapshot(j *job) *ricci.Batch {
	w.mu.Lock()
	defer w.mu.Unlock()
	b := j.batch
	b.Modules = slices.Clone(b.Modules)
	return &b
}

// add gives a batch a number and stores it.
func (w *Worker) add(b ricci.Batch) (*job, error) {
	w.mu.Lock()
	defer w.mu.Unlock()
	now := w.Env.Clock.Now()
	for _, j := range w.jobs {
		if !j.endedAt.IsZero() && now.Sub(j.endedAt) > keepFinished {
			w.forget(j)
		}
	}
	if len(w.jobs) >= maxBatches {
		return nil, fmt.Errorf("there are already %d", len(w.jobs))
	}
	for b.ID == 0 || w.jobs[b.ID] != nil {
		var random [4]byte
		_, _ = rand.Read(random[:]) // which never fails
		// The shift makes it fit into a positive int32.
		b.ID = int(binary.BigEndian.Uint32(random[:]) >> 1)
	}
	b.Status = ricci.Scheduled
	j := &job{done: make(chan struct{})}
	for i := range b.Modules {
		m := &b.Modules[i]
		m.Status, m.Responses = ricci.Scheduled, nil
		for _, c := range m.Requests {
			if find(m.Name, c.Function).changesNode() {
				j.stored = true
			}
		}
	}
	j.batch = b
	if err := w.store(j); err != nil {
		return nil, err
	}
	w.jobs[b.ID] = j
	return j, nil
}

// store writes a batch to the disk; it is called with mu held.
func (w *Worker) store(j *job) error {
	if !j.stored {
		return nil
	}
	return w.Env.FS.WriteFile(w.file(j), xmldoc.New("", j.batch.Element()).Bytes(), 0o600)
}

// change has f change a module of a batch, and stores the batch.
func (w *Worker) change(j *job, at int, f func(m *ricci.Module)) error {
	w.mu.Lock()
	defer w.mu.Unlock()
	f(&j.batch.Modules[at])
	err := w.store(j)
	if err != nil {
		w.Log.Warnf("after a restart, batch %d would continue from an earlier step: %v", j.batch.ID, err)
	}
	return err
}

// start runs a batch in the background. The worker is not idle meanwhile.
func (w *Worker) start(ctx context.Context, j *job) {
	release := idle.Hold()
	go func() {
		defer release()
		w.run(ctx, j)
	}()
}

// run runs the modules of a batch that have not ended yet. After the first failure, it marks the remaining modules as
// Removed. When ctx ends, the batch stays in the queue as it is, and the next Load continues it.
//
// The errors of w.change are ignored here: change logs them, and the batch in memory is still right.
func (w *Worker) run(ctx context.Context, j *job) {
	w.mu.Lock()
	j.batch.Status = ricci.Running
	ctx = context.WithValue(ctx, originKey{}, originOfBatch(&j.batch))
	ctx = api.WithRequester(ctx, api.Requester(cmp.Or(j.batch.User, "a client")+" through ricci"))
	w.mu.Unlock()
	failed := false
	for i, m := range w.snapshot(j).Modules {
		if m.Status == ricci.Done || m.Status == ricci.Removed {
			continue // The module has ended before a restart.
		}
		switch {
		case m.Status == ricci.Broken || m.Status == ricci.Failed:
			failed = true
		case failed:
			_ = w.change(j, i, func(m *ricci.Module) { m.Status = ricci.Removed })
		default:
			status, answers := w.runModule(ctx, j, i, m)
			if status == ricci.Running {
				return
			}
			failed = status != ricci.Done
			// The protocol has its own status for calls to a module that does not exist.
			if !isModule(m.Name) && len(m.Requests) > 0 {
				status = ricci.Broken
			}
			_ = w.change(j, i, func(m *ricci.Module) { m.Status, m.Requests, m.Responses = status, nil, answers })
		}
	}
	w.mu.Lock()
	defer w.mu.Unlock()
	j.batch.Status = ricci.Done
	if failed {
		j.batch.Status = ricci.Failed
	}
	j.endedAt = w.Env.Clock.Now()
	if err := w.store(j); err != nil {
		w.Log.Warnf("the result of batch %d would be lost in a restart: %v", j.batch.ID, err)
	}
	close(j.done)
}

// runModule runs the calls of module m, which has the index at in its batch. It returns Done, or Failed after the
// first call that fails. It returns Running if ctx has ended, because the next Load must then take up the module.
func (w *Worker) runModule(ctx context.Context, j *job, at int, m ricci.Module) (ricci.Status, []ricci.Response) {
	// m is a copy from before this run, so Running means that an earlier process has begun the module.
	interrupted := m.Status == ricci.Running
	var answers []ricci.Response
	for _, c := range m.Requests {
		// f is nil if there is no such function. Its methods accept that, and w.call reports it.
		f, what := find(m.Name, c.Function), describeArguments(c.Vars)
		if f.changesNode() {
			w.Log.Infof("batch %d: %s: %s%s: begins; %s", j.batch.ID, m.Name, c.Function, what, j.batch.Client)
		}
		var a ricci.Response
		switch {
		case interrupted && f.is(atMostOnce):
			a = failure(c, errors.New("ricci exited while this was running, so the result is unknown"))
		case f.is(reboots):
			a = w.reboot(ctx, j, at, c)
		default:
			// Store that the module has begun, so that the next process can tell that it was interrupted.
			err := w.change(j, at, func(m *ricci.Module) { m.Status = ricci.Running })
			if err != nil && f.is(atMostOnce) {
				a = failure(c, fmt.Errorf("not done, because a restart of ricci would do it again: %w", err))
			} else {
				a = w.call(ctx, f, m.Name, c)
			}
		}
		if ctx.Err() != nil {
			return ricci.Running, nil
		}
		answers = append(answers, a)
		if err := a.Err(); err != nil {
			w.Log.Warnf("batch %d: %s; %s",
				j.batch.ID, fold.Short(m.Name+": "+api.WithoutAnswers(err.Error()), maxObject), j.batch.Client)
			return ricci.Failed, answers
		}
		if f.changesNode() {
			w.Log.Infof("batch %d: %s: %s%s: done; %s", j.batch.ID, m.Name, c.Function, what, j.batch.Client)
		}
	}
	return ricci.Done, answers
}

// reboot reboots the machine in the middle of a batch:
//  1. It stores the module as Done. Otherwise the batch would reboot the machine again after each boot.
//  2. It runs "systemctl reboot", and waits until the shutdown ends ctx. After the boot, Load continues the batch.
//  3. If the machine does not go down, it restores the module, and returns a failure.
func (w *Worker) reboot(ctx context.Context, j *job, at int, c ricci.Call) ricci.Response {
	if err := w.checkStop(ctx); err != nil {
		return failure(c, err)
	}
	done := ricci.Response{Sequence: c.Sequence, Function: c.Function, Vars: ricci.Vars{ricci.Bool("success", true)}}
	w.mu.Lock()
	m := &j.batch.Modules[at]
	before := *m
	m.Status, m.Requests, m.Responses = ricci.Done, nil, []ricci.Response{done}
	err := w.store(j)
	w.mu.Unlock()
	if err == nil {
		w.Log.Infof("batch %d reboots this node", j.batch.ID)
		err = w.systemctl(ctx, "reboot")
		if err == nil {
			_ = w.Env.Clock.Sleep(ctx, rebootLimit) // The end of ctx is handled below.
			err = fmt.Errorf("the machine did not go down within %v", phrase.Duration(rebootLimit))
		}
		if ctx.Err() != nil { // The machine is going down. The shutdown may have killed systemctl, so ignore err.
			return done
		}
	}
	_ = w.change(j, at, func(m *ricci.Module) { *m = before })
	return failure(c, err)
}

// call runs the function f within its time limit, and returns the response. f is nil if there is no such function.
func (w *Worker) call(ctx context.Context, f *function, module string, c ricci.Call) ricci.Response {
	if c.API != "" && c.API != ricci.Version {
		return ricci.Response{Sequence: c.Sequence, Function: c.Function, APIError: "unsupported API version"}
	}
	if f == nil {
		if !isModule(module) {
			return failure(c, fmt.Errorf("there is no module %.40q", module))
		}
		return ricci.Response{
			Sequence: c.Sequence, Function: c.Function, APIError: fmt.Sprintf(ricci.NoFunction+" %.40q", c.Function),
		}
	}
	ctx, cancel := context.WithTimeout(ctx, f.limit)
	defer cancel()
	out, err := w.runHandler(ctx, f, c.Vars)
	var missing missingError
	switch {
	case errors.As(err, &missing):
		return ricci.Response{Sequence: c.Sequence, Function: c.Function, APIError: err.Error()}
	case err != nil:
		return failure(c, err)
	}
	return ricci.Response{Sequence: c.Sequence, Function: c.Function, Vars: append(out, ricci.Bool("success", true))}
}

// runHandler calls a function's handler, and turns a panic into an error. Otherwise the restarted worker would load
// the stored batch, run it, and crash again, forever.
func (w *Worker) runHandler(ctx context.Context, f *function, in ricci.Vars) (out ricci.Vars, err error) {
	defer func() {
		if cause := recover(); cause != nil {
			w.Log.Warnf("%s/%s has crashed: %v\n%s", f.module, f.name, cause, debug.Stack())
			out, err = nil, errors.New("ricci has an internal error: see its log")
		}
	}()
	return f.run(w, ctx, in)
}

func failure(c ricci.Call, err error) ricci.Response {
	vars := ricci.Vars{
		ricci.Bool("success", false), ricci.Int("error_code", -1),
		ricci.String("error_description", strings.Join(strings.Fields(err.Error()), " ")),
	}
	if code := codeOf(err); code != "" {
		vars = append(vars, ricci.String(ricci.ErrorCodeVar, string(code)))
	}
	return ricci.Response{Sequence: c.Sequence, Function: c.Function, Vars: vars}
}

// codeOf returns the code of an error that clients act on, or "".
func codeOf(err error) ricci.ErrorCode {
	var engine interface{ EngineStopped() bool } // a *localnode.ConnectError
	switch {
	case errors.Is(err, ricci.ErrNoConfig):
		return ricci.CodeNoConfig
	case errors.Is(err, cluster.ErrNotRunning), api.IsNotRunning(err):
		return ricci.CodeNotRunning
	case errors.As(err, &engine) && engine.EngineStopped():
		return ricci.CodeNotRunning
	}
	return ""
}

// missingError names an argument of a function that is missing or invalid.
type missingError string

func (e missingError) Error() string { return "missing or invalid argument: " + string(e) }
