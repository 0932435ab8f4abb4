package phasim

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"os"
	"path"
	"strconv"
	"strings"
	"sync"
	"time"

	"github.com/haobox/haobox/applets/ksys"
	"github.com/haobox/haobox/platform"
)

// This file keeps a World in a folder, so that real processes can share one simulation. The simulated commands are
// links to haobox in that folder. Each process locks the state file, loads the World, changes it and saves it
// (Dir.With). Special exit statuses tell the caller that a command is missing or hangs, or that its node is down.
//
// The World is a simulated AIX cluster with PowerHA. Its time (World.Now) is virtual, and counts milliseconds.

// The environment of the simulated commands. Only they and phasim read it.
const (
	EnvDir   = "PHASIM_DIR"
	EnvNode  = "PHASIM_NODE"
	EnvSpeed = "PHASIM_SPEED"
)

const (
	stateFile = "state.json"
	stateLock = "state.lock"
	// lockTimeout bounds the wait for the World of another process. Our choice.
	lockTimeout = 30 * time.Second
	lockPause   = time.Millisecond
)

// ErrNodeDown ends the processes of a node that crashed.
var ErrNodeDown = errors.New("the simulated node is down")

// Opener opens a state folder: platform/statedir's Open.
type Opener func(path string) (ksys.Store, error)

// Dir is a World in a folder, shared by processes. Safe for concurrent use.
type Dir struct {
	Path string
	// FS and Clock are the real ones.
	FS    platform.FS
	Clock platform.Clock
	// Speed is how many virtual seconds a real one has; 0 means that the time
	// moves only by what the commands need and the scripts sleep.
	Speed float64

	mu    sync.Mutex
	store ksys.Store
}

// OpenDir returns the World's folder.
func OpenDir(env platform.Env, open Opener, dir string, speed float64) (*Dir, error) {
	store, err := open(env.FS.Path(dir))
	if err != nil {
		return nil, fmt.Errorf("open the simulation in %s: %w", dir, err)
	}
	return &Dir{Path: dir, FS: env.FS, Clock: env.Clock, Speed: speed, store: store}, nil
}

// With calls f with exclusive access to the World, across processes. It saves the World even if f fails.
func (d *Dir) With(f func(w *World) error) error {
	d.mu.Lock()
	defer d.mu.Unlock()
	release, err := d.lock()
	if err != nil {
		return err
	}
	defer release()
	w := &World{}
	data, err := d.FS.ReadFile(path.Join(d.Path, stateFile))
	if err == nil {
		err = json.Unmarshal(data, w)
	}
	if err != nil {
		return fmt.Errorf("read the simulation in %s (phasim init makes one): %w", d.Path, err)
	}
	realNow := d.Clock.Now().UnixMilli()
	if d.Speed > 0 { // The virtual time catches up with the real time that has passed since the last use.
		w.AdvanceTo(w.Now + int64(float64(max(realNow-w.Real, 0))*d.Speed))
		w.Real = realNow
	}
	ferr := f(w)
	if len(w.Trace) > 0 {
		if err := d.put("log/events.log", os.O_APPEND, strings.Join(w.Trace, "\n")+"\n"); err != nil {
			return err
		}
	}
	return errors.Join(ferr, d.save(w))
}

// save replaces the World's file by one rename. It is not synced: a
// simulation need not survive a power cut.
func (d *Dir) save(w *World) error {
	data, err := json.MarshalIndent(w, "", " ")
	if err != nil {
		return err
	}
	const tmp = stateFile + ".new"
	if err := d.put(tmp, os.O_TRUNC, string(data)); err != nil {
		return err
	}
	return d.FS.Rename(path.Join(d.Path, tmp), path.Join(d.Path, stateFile))
}

// lock takes the lock of the state file, and returns the function that releases it.
func (d *Dir) lock() (func(), error) {
	for began := d.Clock.Now(); ; {
		release, err := d.store.Lock(stateLock, "")
		if err == nil {
			return release, nil
		}
		var l interface{ Locked() bool }
		heldByAnother := errors.As(err, &l) && l.Locked()
		if !heldByAnother || d.Clock.Now().Sub(began) > lockTimeout {
			return nil, err
		}
		if err := d.Clock.Sleep(context.Background(), lockPause); err != nil {
			return nil, err
		}
	}
}

// put writes to a file of the simulation. how is os.O_APPEND or os.O_TRUNC.
func (d *Dir) put(name string, how int, text string) error {
	f, err := d.FS.OpenFile(path.Join(d.Path, name), os.O_WRONLY|os.O_CREATE|how, 0o600)
	if err != nil {
		return err
	}
	_, err = io.WriteString(f, text)
	return errors.Join(err, f.Close())
}

// Root is the folder that is / of a node.
func (d *Dir) Root(node string) string { return path.Join(d.Path, "node", node) }

// Read implements Files.
func (d *Dir) Read(node, name string) ([]byte, error) {
	return d.FS.ReadFile(path.Join(d.Root(node), path.Clean("/"+name)))
}

// Write implements Files.
func (d *Dir) Write(node, name string, data []byte) error {
	p := path.Join(d.Root(node), path.Clean("/"+name))
	if err := d.FS.MkdirAll(path.Dir(p), 0o755); err != nil {
		return err
	}
	if path.Dir(name) == ksys.ScriptDir {
		return d.FS.WriteFile(p, data, 0o755)
	}
	return d.FS.WriteFile(p, data, 0o644)
}

// Remove implements Files.
func (d *Dir) Remove(node, name string) error {
	err := d.FS.Remove(path.Join(d.Root(node), path.Clean("/"+name)))
	if errors.Is(err, os.ErrNotExist) {
		return nil
	}
	return err
}

// Init makes a new simulation: the World, the nodes' roots, and links by the
// commands' names to the program haobox.
func Init(env platform.Env, open Opener, dir, haobox string, o Options) error {
	w, err := New(o)
	if err != nil {
		return err
	}
	for _, sub := range []string{"bin", "log", "node"} {
		if err := env.FS.MkdirAll(path.Join(dir, sub), 0o700); err != nil {
			return err
		}
	}
	if _, err := env.FS.Stat(path.Join(dir, stateFile)); err == nil {
		return fmt.Errorf("make a simulation in %s: there is one already", dir)
	}
	d, err := OpenDir(env, open, dir, 0)
	if err != nil {
		return err
	}
	for _, name := range append(Names(), "phasim") {
		if err := env.FS.Symlink(haobox, path.Join(dir, "bin", name)); err != nil {
			return err
		}
	}
	for _, n := range w.Nodes {
		if err := d.Write(n.Name, "/etc/ct_node_id", fmt.Appendf(nil, "%016x\n", n.ID)); err != nil {
			return err
		}
		if err := d.Write(n.Name, "/etc/cluster/rhosts", nil); err != nil {
			return err
		}
		if err := d.Write(n.Name, ksys.ConfigFile, []byte("path = "+path.Join(dir, "bin")+"\n")); err != nil {
			return err
		}
	}
	w.Real = env.Clock.Now().UnixMilli()
	return d.save(w)
}

// NodeEnv is the environment of a process on a node.
func (d *Dir) NodeEnv(node string) []string {
	return append([]string{"PATH=" + path.Join(d.Path, "bin") + ":/usr/bin:/bin", "LC_ALL=C", "HOME=/"},
		d.mark(node)...)
}

// mark returns the environment variables by which a simulated command finds this folder and its node.
func (d *Dir) mark(node string) []string {
	return []string{EnvDir + "=" + d.Path, EnvNode + "=" + node,
		EnvSpeed + "=" + strconv.FormatFloat(d.Speed, 'g', -1, 64)}
}

// Machine returns copies of env and m that make a script of package ksys run on a simulated node: with the World's
// clock, the node's files, and the simulated commands and faults. It returns an error if the node is unknown or down,
// or the World cannot be read. The other results must not be used then.
func (d *Dir) Machine(env platform.Env, m ksys.Machine, node string) (platform.Env, ksys.Machine, error) {
	var boot string
	err := d.With(func(w *World) error {
		n := w.Node(node)
		switch {
		case n == nil:
			return fmt.Errorf("no node %s", node)
		case !n.Up:
			return fmt.Errorf("node %s is down", node)
		}
		node, boot = n.Name, n.BootID()
		return nil
	})
	c := &clock{dir: d, node: node}
	env.Hostname = func() (string, error) { return node, nil }
	env.Clock = c
	env.Runner = &runner{Runner: env.Runner, clock: c}
	env.FS = nodeFS{platform.Below(env.FS, d.Root(node)), boot}
	open := m.OpenStore
	m.OpenStore = func(p string) (ksys.Store, error) {
		s, err := open(p)
		if err != nil || p == env.FS.Path(ksys.SpareDir) { // The faults are those of /var.
			return s, err
		}
		return &faultyStore{Store: s, clock: c}, nil
	}
	m.Resolve, m.Root = Resolve, true
	return env, m, err
}

// clock is the World's time.
type clock struct {
	dir  *Dir
	node string
	// jump is World.Jump, the simulated offset of the wall clock, at the first call of Now. Later jumps are hidden,
	// because a real process measures intervals with a monotonic clock.
	once sync.Once
	jump time.Duration
}

// Now cannot return an error, so it shows the real time if the World cannot be read. Sleep and the simulated commands
// need the World too, and report that.
func (c *clock) Now() time.Time {
	var now time.Time
	err := c.dir.With(func(w *World) error {
		c.once.Do(func() { c.jump = time.Duration(w.Jump) * time.Millisecond })
		now = w.Clock().Add(c.jump - time.Duration(w.Jump)*time.Millisecond)
		return nil
	})
	if err != nil {
		return c.dir.Clock.Now()
	}
	return now
}

func (c *clock) Sleep(ctx context.Context, d time.Duration) error {
	if c.dir.Speed > 0 {
		if err := c.dir.Clock.Sleep(ctx, time.Duration(float64(d)/c.dir.Speed)); err != nil {
			return err
		}
	}
	if err := ctx.Err(); err != nil {
		return err
	}
	return c.dir.With(func(w *World) error {
		if c.dir.Speed == 0 {
			w.AdvanceTo(w.Now + d.Milliseconds())
		}
		if n := w.Node(c.node); n != nil && !n.Up {
			return ErrNodeDown
		}
		return nil
	})
}

// After never delivers: otherwise the wait for a command would move the virtual time.
func (c *clock) After(time.Duration) (<-chan time.Time, func()) { return nil, func() {} }

// hangCode is the exit status by which a simulated command says that it
// hangs, when the time is virtual.
const hangCode = 213

// runner turns the statuses of simulated commands into what they stand for.
type runner struct {
	platform.Runner
	clock *clock
}

func (r *runner) Run(ctx context.Context, cmd platform.Cmd) (platform.Result, error) {
	limit := cmd.Limit
	if speed := r.clock.dir.Speed; speed > 0 {
		cmd.Limit = time.Duration(float64(limit) / speed)
	}
	cmd.Env = append(cmd.Env, r.clock.dir.mark(r.clock.node)...)
	res, err := r.Runner.Run(ctx, cmd)
	if err != nil {
		return res, err
	}
	switch res.ExitCode {
	case codeMissing:
		return platform.Result{ExitCode: -1}, fmt.Errorf("start %s: %w", cmd.Path, fs.ErrNotExist)
	case codeDown:
		return platform.Result{ExitCode: -1, Signal: 9}, nil // SIGKILL, as if the process had died with its node.
	case hangCode: // The command would have got SIGTERM at its limit, so that much virtual time passes.
		return platform.Result{ExitCode: -1, Signal: 15, TimedOut: true}, r.clock.Sleep(ctx, limit)
	}
	return res, nil
}

// faultyStore is a state folder on a disk with faults.
type faultyStore struct {
	ksys.Store
	clock *clock
}

var (
	errReadOnly = errors.New("read-only file system (simulated)")
	errNoSpace  = errors.New("no space left on device (simulated)")
)

func (s *faultyStore) fault() error {
	return s.clock.dir.With(func(w *World) error { return w.writeFault(w.Node(s.clock.node)) })
}

func (s *faultyStore) Create(name string, data []byte) error {
	if err := s.fault(); err != nil {
		return err
	}
	return s.Store.Create(name, data)
}

func (s *faultyStore) Replace(name string, data []byte) error {
	if err := s.fault(); err != nil {
		return err
	}
	return s.Store.Replace(name, data)
}

// Lock fails only on a read-only disk. A full one would refuse only the first lock, which creates the file.
func (s *faultyStore) Lock(name, note string) (func(), error) {
	if err := s.fault(); errors.Is(err, errReadOnly) {
		return nil, err
	}
	return s.Store.Lock(name, note)
}

// Remove fails only on a read-only disk, because a full one can still delete files.
func (s *faultyStore) Remove(name string) error {
	if err := s.fault(); errors.Is(err, errReadOnly) {
		return err
	}
	return s.Store.Remove(name)
}

// Command runs one simulated command as a program and returns its status.
func Command(ctx context.Context, env platform.Env, open Opener, args []string) int {
	dir := env.Getenv(EnvDir)
	if dir == "" {
		fmt.Fprintf(env.Stderr, "%s: simulated; it works only below phasim (PHASIM_DIR is not set)\n", args[0])
		return codeMissing
	}
	speed, _ := strconv.ParseFloat(env.Getenv(EnvSpeed), 64) // Without a number it is 0: purely virtual time.
	d, err := OpenDir(env, open, dir, speed)
	if err != nil {
		fmt.Fprintln(env.Stderr, err)
		return codeMissing
	}
	var a Answer
	node := env.Getenv(EnvNode)
	asksPowerHA := false
	err = d.With(func(w *World) error {
		before := len(w.Events)
		a = w.Exec(Call{Node: node, Argv: args, Scope: env.Getenv("CT_MANAGEMENT_SCOPE"), Files: d})
		asksPowerHA = len(w.Events) > before
		at := w.Now
		if speed == 0 {
			w.AdvanceTo(w.Now + a.Took.Milliseconds())
		}
		if n := w.Node(node); n != nil && !n.Up {
			a = Answer{Code: codeDown}
		}
		code := strconv.Itoa(a.Code)
		if a.Hang {
			code = "hang"
		}
		return d.put("log/calls.log", os.O_APPEND,
			fmt.Sprintf("T+%06d %s %s rc=%s %q\n",
				at/1000, node, strings.Join(args, " "), code, ksys.FirstLine(a.Stdout+a.Stderr)))
	})
	if err == nil && asksPowerHA {
		err = d.settle(ctx, env)
	}
	if err == nil && a.Program != nil {
		a.Code, err = d.runProgram(ctx, env, *a.Program, env.Stdout)
	}
	if err != nil {
		fmt.Fprintln(env.Stderr, err)
		return codeMissing
	}
	if a.Hang {
		if speed == 0 {
			return hangCode
		}
		// Forever; the caller's limit ends the process.
		<-ctx.Done()
		return codeDown
	}
	if speed > 0 {
		_ = env.Clock.Sleep(ctx, time.Duration(float64(a.Took)/speed)) // An interrupt only shortens the wait.
	}
	io.WriteString(env.Stdout, a.Stdout)
	io.WriteString(env.Stderr, a.Stderr)
	return a.Code
}

// nodeFS has a node's files, and the kernel's name for its current boot.
type nodeFS struct {
	platform.FS
	boot string
}

func (n nodeFS) ReadFile(name string) ([]byte, error) {
	if name == "/proc/sys/kernel/random/boot_id" {
		return []byte(n.boot), nil
	}
	return n.FS.ReadFile(name)
}

// Resolve gives every name a fixed address in 10.40.0.0/24, from a hash of the name.
func Resolve(_ context.Context, name string) ([]string, error) {
	sum := 0
	for i := range len(name) {
		sum = (sum*31 + int(name[i])) % 250
	}
	return []string{fmt.Sprintf("10.40.0.%d", 1+sum)}, nil
}
