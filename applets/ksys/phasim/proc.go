package phasim

import (
	"context"
	"io"
	"io/fs"
	"iter"
	"log/slog"
	"strings"
	"time"

	"github.com/haobox/haobox/applets/ksys"
	"github.com/haobox/haobox/platform"
)

// proc is a script that runs in a Sim. It is the machine that the script sees:
// its clock, the commands that it runs and its state folder.
//
// The script is a coroutine. When it sleeps, it yields the duration to the Sim, which resumes it at that virtual time.
type proc struct {
	// Both are nil, and only complete the interfaces. The scripts call nothing but Now, Sleep and Run, which proc
	// defines.
	platform.Clock
	platform.Runner

	sim    *Sim
	node   *Node
	script string
	id     int   // the ID of PowerHA's request to run it
	epoch  int   // PowerHA.Epoch at its start
	boots  int   // how often the node had booted at its start
	jump   int64 // how far the wall clock had been set at its start, in milliseconds
	ended  bool  // it has returned, or was killed
	code   int   // its exit status
	out    strings.Builder

	// next runs the script up to its next wait, stop ends it. yield is the
	// script's side of next.
	next  func() (wait time.Duration, more bool)
	stop  func()
	yield func(wait time.Duration) bool
}

func newProc(sim *Sim, n *Node, r RunScript) *proc {
	p := &proc{
		sim: sim, node: n, script: r.Script, id: r.ID, epoch: sim.PowerHA.Epoch, boots: n.Boots, jump: sim.World.Jump,
	}
	env := platform.Env{Stdout: &p.out, Stderr: io.Discard, Clock: p, FS: noFiles{}}
	s := &ksys.Script{
		Name: r.Script, Config: sim.Config, Env: env,
		Commands: ksys.Commands{Runner: p, Dirs: []string{"/"}}, Store: p, Spare: spareDisk{p},
		Self: ksys.Identity{Names: []string{n.Name}}, Boot: n.BootID(), PID: 10000 + r.ID,
		Log: func(slog.Level, string) {},
	}
	p.next, p.stop = iter.Pull(func(yield func(time.Duration) bool) {
		p.yield = yield
		p.code = sim.scripts[r.Script](s, context.Background())
	})
	return p
}

// kill ends the script without a result. What it still tries has no effect.
func (p *proc) kill() {
	if !p.ended {
		p.ended = true
		p.stop()
	}
}

// Now leaves out the jumps of the wall clock since the script began, so that it measures intervals as a monotonic
// clock does.
func (p *proc) Now() time.Time {
	return p.sim.World.Clock().Add(time.Duration(p.jump-p.sim.World.Jump) * time.Millisecond)
}

// Sleep suspends the script for d. It fails if the script has been killed.
func (p *proc) Sleep(_ context.Context, d time.Duration) error {
	if p.ended || !p.yield(d) {
		return ErrNodeDown
	}
	return nil
}

// Run runs a simulated command. A command dies of SIGKILL (9) with its script, and of SIGTERM (15) at its limit. The
// management scope "2" selects the peer domain.
func (p *proc) Run(ctx context.Context, cmd platform.Cmd) (platform.Result, error) {
	if p.ended {
		return platform.Result{ExitCode: -1, Signal: 9}, nil
	}
	argv := append([]string{cmd.Path}, cmd.Args[1:]...)
	answer := p.sim.World.Exec(Call{Node: p.node.Name, Argv: argv, Scope: "2"})
	if answer.Hang || answer.Took > cmd.Limit {
		return platform.Result{ExitCode: -1, Signal: 15, TimedOut: true}, p.Sleep(ctx, cmd.Limit)
	}
	if err := p.Sleep(ctx, answer.Took); err != nil {
		return platform.Result{ExitCode: -1, Signal: 9}, nil // The script was killed while it waited.
	}
	if answer.Program != nil { // All nodes have the same scripts and settings, so only a disk can be at fault.
		if err := p.sim.World.writeFault(p.sim.World.Node(answer.Program.Node)); err != nil {
			answer = Answer{Stdout: err.Error() + "\n", Code: 1}
		}
	}
	io.WriteString(cmd.Stdout, answer.Stdout)
	io.WriteString(cmd.Stderr, answer.Stderr)
	if answer.Code == codeMissing {
		return platform.Result{ExitCode: -1}, fs.ErrNotExist
	}
	return platform.Result{ExitCode: answer.Code}, nil
}

// disk is a node's state folder. A lock is a file with a holder.
type disk map[string]simFile

func (d disk) read(name string) ([]byte, time.Time, error) {
	f, ok := d[name]
	if !ok {
		return nil, time.Time{}, fs.ErrNotExist
	}
	return f.data, f.changed, nil
}

type simFile struct {
	data    []byte
	changed time.Time
	holder  *proc
}

func (f simFile) held() bool { return f.holder != nil && !f.holder.ended }

// writeError returns the error that a write of the script would get now, or nil.
func (p *proc) writeError() error {
	if p.ended {
		return ErrNodeDown
	}
	return p.sim.World.writeFault(p.node)
}

func (p *proc) files() disk { return p.sim.files[p.node.Name] }

// Read and the methods below implement ksys.Store.
func (p *proc) Read(name string) ([]byte, time.Time, error) { return p.files().read(name) }

func (p *proc) Create(name string, data []byte) error {
	if _, ok := p.files()[name]; ok {
		return fs.ErrExist
	}
	return p.Replace(name, data)
}

func (p *proc) Replace(name string, data []byte) error {
	if err := p.writeError(); err != nil {
		return err
	}
	p.files()[name] = simFile{data: data, changed: p.Now()}
	return nil
}

// Remove works on a full disk, but not on a read-only one.
func (p *proc) Remove(name string) error {
	if err := p.writeError(); err != nil && err != errNoSpace {
		return err
	}
	delete(p.files(), name)
	return nil
}

func (p *proc) Lock(name, note string) (func(), error) {
	if p.files()[name].held() {
		return nil, lockedError{}
	}
	// A full disk still locks a file that exists.
	_, exists := p.files()[name]
	if err := p.writeError(); err != nil && (err != errNoSpace || !exists) {
		return nil, err
	}
	p.files()[name] = simFile{data: []byte(note), holder: p}
	return func() { p.files()[name] = simFile{} }, nil
}

func (p *proc) Holder(name string) (string, bool, error) {
	f := p.files()[name]
	return string(f.data), f.held(), nil
}

// spareDisk is a node's ksys.SpareDir, which the faults of /var do not reach.
type spareDisk struct{ p *proc }

func (d spareDisk) files() disk { return d.p.sim.spare[d.p.node.Name] }

func (d spareDisk) Read(name string) ([]byte, time.Time, error) { return d.files().read(name) }

func (d spareDisk) Replace(name string, data []byte) error {
	if d.p.ended {
		return ErrNodeDown
	}
	d.files()[name] = simFile{data: data, changed: d.p.Now()}
	return nil
}

func (d spareDisk) Remove(name string) error {
	if d.p.ended {
		return ErrNodeDown
	}
	delete(d.files(), name)
	return nil
}

// noFiles is the rest of a node's files. The scripts only look there for their own texts, to compare them.
type noFiles struct{ platform.FS }

func (noFiles) ReadFile(string) ([]byte, error)  { return nil, fs.ErrNotExist }
func (noFiles) Stat(string) (fs.FileInfo, error) { return nil, fs.ErrNotExist }

// lockedError says that another process holds a lock.
type lockedError struct{}

func (lockedError) Error() string { return "locked by another process" }
func (lockedError) Locked() bool  { return true }
