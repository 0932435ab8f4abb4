package ksys

import (
	"context"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"log/slog"
	"path"
	"strings"
	"testing"
	"time"

	"github.com/haobox/haobox/platform"
	"github.com/haobox/haobox/platform/platformtest"
)

// system is a fake of SRC and RSCT: a daemon and a leader that change with
// the time of the fake clock, and a record of the commands.
type system struct {
	platform.Runner
	clock *platformtest.Clock
	began time.Time
	// state and pid are the daemon's; stopTakes and startTakes delay it.
	state      string
	pid        int
	until      time.Time
	next       string
	stopTakes  time.Duration
	startTakes time.Duration
	// stuck never leaves "stopping"; failStarts is how many starts end
	// inoperative; respawn lets RMC start it again at once.
	stuck      bool
	failStarts int
	respawn    bool
	statusErr  error
	// leader is what GroupLeader answers at a time since the beginning.
	leader    func(since time.Duration) (string, uint64, error)
	offline   bool
	probes    []error
	calls     []string
	onCall    func(call string)
	startErr  error
	queryTook time.Duration
	// processes is the output of ps, and powerHA that of both clRGinfo and clmgr, if they are installed.
	processes, powerHA string
}

func newSystem(clock *platformtest.Clock) *system {
	return &system{clock: clock, began: clock.Now(), state: "active", pid: 100, stopTakes: 2 * time.Second,
		leader: func(time.Duration) (string, uint64, error) { return "n1", 0, nil }}
}

func (s *system) call(text string) {
	s.calls = append(s.calls, text)
	if s.onCall != nil {
		s.onCall(text)
	}
	if s.queryTook > 0 {
		s.clock.Advance(s.queryTook)
	}
	if !s.until.IsZero() && !s.clock.Now().Before(s.until) {
		s.until = time.Time{}
		s.become(s.next)
	}
}

func (s *system) become(state string) {
	s.state = state
	switch {
	case state == "inoperative" && s.respawn:
		s.state = "active"
		s.pid += 2
	case state == "inoperative":
		s.pid = 0
	case state == "active" && s.failStarts > 0:
		s.failStarts--
		s.state, s.pid = "inoperative", 0
	case state == "active":
		s.pid = 200 + 2*len(s.calls)
	}
}

// Run is a command of SRC or RSCT.
func (s *system) Run(_ context.Context, cmd platform.Cmd) (platform.Result, error) {
	argv := strings.Join(append([]string{path.Base(cmd.Path)}, cmd.Args[1:]...), " ")
	out, err := "", error(nil)
	switch argv {
	case "lssrc -s IBM.VMR":
		s.call("status")
		out, err = fmt.Sprintf(" IBM.VMR          rsct_rm          %-12d %s\n", s.pid, s.state), s.statusErr
		if s.state == "absent" {
			out = "0513-085 The IBM.VMR Subsystem is not on file.\n"
		}
	case "lssrc -ls IBM.ConfigRM":
		s.call("leader")
		var name string
		var id uint64
		name, id, err = s.leader(s.clock.Now().Sub(s.began))
		out = fmt.Sprintf("   GroupLeader: %s, %#x, 1\n", name, id)
	case "lsrpdomain":
		s.call("domain")
		out = "Name OpState RSCTActiveVersion MixedVersions TSPort GSPort\nd " +
			map[bool]string{false: "Online", true: "Offline"}[s.offline] + " 3 No 1 2\n"
	case "startsrc -s IBM.VMR":
		s.call("start")
		err = s.startErr
		if err != nil {
			break
		}
		if s.startTakes > 0 {
			s.until, s.next = s.clock.Now().Add(s.startTakes), "active"
		} else {
			s.become("active")
		}
	case "stopsrc -s IBM.VMR", "stopsrc -f -s IBM.VMR", "stopsrc -c -s IBM.VMR":
		s.call(strings.TrimSuffix(strings.Replace(argv, "stopsrc", "stop", 1), " -s IBM.VMR"))
		if s.state == "active" {
			s.state = "stopping"
		}
		if !s.stuck && s.until.IsZero() {
			s.until, s.next = s.clock.Now().Add(s.stopTakes), "inoperative"
		}
	case "lssrc -ls IBM.VMR":
		s.call("probe")
		if len(s.probes) > 0 {
			err, s.probes = s.probes[0], s.probes[1:]
		}
	case "ps -A -o pid,ppid,time":
		out = s.processes
	case "clRGinfo -c", "clmgr query application_monitor ksysmonlongrun":
		s.call(path.Base(cmd.Path))
		out = s.powerHA
		if out == "" {
			err = fs.ErrNotExist
		}
	default:
		return platform.Result{}, fmt.Errorf("unexpected command %q", argv)
	}
	switch {
	case errors.Is(err, errGarbage):
		out = err.Error()
	case errors.Is(err, context.DeadlineExceeded):
		return platform.Result{ExitCode: -1, TimedOut: true}, nil
	case err != nil:
		return platform.Result{}, err
	}
	io.WriteString(cmd.Stdout, out)
	return platform.Result{}, nil
}

// errGarbage is printed by a command instead of its output.
var errGarbage = errors.New("no known form")

// memory is a state folder in memory.
type memory struct {
	clock   *platformtest.Clock
	files   map[string][]byte
	changed map[string]time.Time
	// unsafe files give an error on Read; full refuses to write.
	unsafe map[string]bool
	full   bool
	// holder is the note of another process that holds the lock.
	holder string
	onLock func()
	// canceller: another process holds the request to give up.
	canceller bool
}

func newMemory(clock *platformtest.Clock) *memory {
	return &memory{
		clock: clock, files: map[string][]byte{}, changed: map[string]time.Time{}, unsafe: map[string]bool{},
	}
}

type kindError struct{ unsafe, locked bool }

func (e kindError) Error() string { return "refused" }
func (e kindError) Unsafe() bool  { return e.unsafe }
func (e kindError) Locked() bool  { return e.locked }

var errFull = errors.New("no space left on device")

func (m *memory) Read(name string) ([]byte, time.Time, error) {
	if m.unsafe[name] {
		return nil, time.Time{}, kindError{unsafe: true}
	}
	data, ok := m.files[name]
	if !ok {
		return nil, time.Time{}, fs.ErrNotExist
	}
	return data, m.changed[name], nil
}

func (m *memory) Create(name string, data []byte) error {
	if _, ok := m.files[name]; ok || m.unsafe[name] {
		return fs.ErrExist
	}
	return m.Replace(name, data)
}

func (m *memory) Replace(name string, data []byte) error {
	if m.full {
		return errFull
	}
	m.files[name], m.changed[name] = data, m.clock.Now()
	delete(m.unsafe, name)
	return nil
}

func (m *memory) Remove(name string) error {
	if _, ok := m.files[name]; !ok && !m.unsafe[name] {
		return fs.ErrNotExist
	}
	delete(m.files, name)
	delete(m.unsafe, name)
	return nil
}

func (m *memory) Lock(name, note string) (func(), error) {
	if name == CancelFile {
		if m.canceller {
			return nil, kindError{locked: true}
		}
		if err := m.Replace(name, []byte(note)); err != nil {
			return nil, err
		}
		return func() {}, nil
	}
	if m.onLock != nil {
		m.onLock()
	}
	if m.holder != "" {
		return nil, kindError{locked: true}
	}
	return func() {}, nil
}

func (m *memory) Holder(name string) (string, bool, error) {
	if name == CancelFile {
		return "", m.canceller, nil
	}
	return m.holder, m.holder != "", nil
}

// rig is a Script over fakes.
type rig struct {
	*Script
	sys *system
	mem *memory
	env *platformtest.Env
	log []string
}

func newRig(t *testing.T) *rig {
	t.Helper()
	env := platformtest.NewEnv(t)
	g := &rig{env: env, sys: newSystem(env.Clock), mem: newMemory(env.Clock)}
	g.Script = &Script{
		Name: "script", Config: DefaultConfig(), Env: env.Env,
		Commands: Commands{Runner: g.sys, Dirs: []string{"/bin"}}, Store: g.mem, Spare: unusableStore{errFull},
		Self: Identity{Names: []string{"n1"}}, Boot: "boot-1", PID: 4711,
		Log: func(l slog.Level, text string) { g.log = append(g.log, platform.LevelName(l)+" "+text) },
	}
	return g
}

// flag writes a flag file of this node and boot.
func (g *rig) flag(s FlagState) {
	f := Flag{Node: "n1", State: s, Created: g.env.Clock.Now(), Boot: "boot-1", PID: 1}
	g.mem.files[FlagFile], g.mem.changed[FlagFile] = f.Encode(), g.env.Clock.Now()
}

// flagState is the state in the flag file, "" without one.
func (g *rig) flagState() FlagState {
	data, ok := g.mem.files[FlagFile]
	if !ok {
		return ""
	}
	f, _ := ParseFlag(data, time.Time{})
	return f.State
}

func (g *rig) count(call string) int {
	n := 0
	for _, c := range g.sys.calls {
		if c == call {
			n++
		}
	}
	return n
}

// took is the virtual time since the rig was made.
func (g *rig) took() time.Duration { return g.env.Clock.Now().Sub(g.sys.began) }
