// This file has the files through which the KSYS scripts of one node coordinate:
//
//   - FlagFile tells the startup monitor that a start was requested, and how it ended.
//   - LockFile is locked by a start or stop script while it runs, and by the monitor while it restarts the daemon.
//   - CancelFile is locked by a stop script that wants a running start script to give up.
//   - CounterFile is what the long-running monitor remembers between two calls.

package ksys

import (
	"context"
	"errors"
	"fmt"
	"io/fs"
	"strconv"
	"strings"
	"time"
)

// Store is the state directory; platform/statedir implements it. Its errors may have two methods: Unsafe reports that
// another user could have made the file, and Locked that another process holds the lock. The holder of a lock leaves a
// note, which Holder returns. A lock is released when its process ends.
type Store interface {
	Read(name string) (data []byte, changed time.Time, err error)
	Create(name string, data []byte) error
	Replace(name string, data []byte) error
	Remove(name string) error
	Lock(name, note string) (release func(), err error)
	Holder(name string) (note string, held bool, err error)
}

// unusableStore stands in for a state folder that cannot be used. Operations that a script can do without succeed.
type unusableStore struct{ err error }

func (u unusableStore) Read(string) ([]byte, time.Time, error) { return nil, time.Time{}, u.err }
func (u unusableStore) Create(string, []byte) error            { return u.err }
func (u unusableStore) Replace(string, []byte) error           { return u.err }
func (u unusableStore) Remove(string) error                    { return nil }
func (u unusableStore) Lock(string, string) (func(), error)    { return nil, u.err }
func (u unusableStore) Holder(string) (string, bool, error)    { return "", false, nil }

func isUnsafe(err error) bool {
	var u interface{ Unsafe() bool }
	return errors.As(err, &u) && u.Unsafe()
}

// IsLocked reports whether an error of Store.Lock means that another process holds the lock.
func IsLocked(err error) bool {
	var l interface{ Locked() bool }
	return errors.As(err, &l) && l.Locked()
}

// remove removes a state file; that it is not there is fine.
func (s *Script) remove(name string) {
	if err := s.Store.Remove(name); !errors.Is(err, fs.ErrNotExist) {
		s.logError(err)
	}
}

// FlagSeen is the result of reading the flag file. Err is set if the state
// directory is unusable.
type FlagSeen struct {
	Verdict FlagVerdict
	State   FlagState
	Why     string
	Err     error
}

// Flag reads and judges the flag file.
func (s *Script) Flag(ctx context.Context) FlagSeen {
	data, changed, err := s.Store.Read(FlagFile)
	switch {
	case errors.Is(err, fs.ErrNotExist):
		return FlagSeen{Verdict: FlagAbsent}
	case isUnsafe(err):
		return FlagSeen{Verdict: FlagUnsafe, Why: err.Error()}
	case err != nil:
		return FlagSeen{Err: err}
	}
	v, state, why := JudgeFlag(data, changed, s.Node(), s.bootID(ctx), s.now(), s.Config.FlagMaxAge)
	return FlagSeen{Verdict: v, State: state, Why: why}
}

// createFlag makes the flag file; the error is fs.ErrExist if there is one.
func (s *Script) createFlag(ctx context.Context, state FlagState) error {
	f := Flag{Node: s.Node(), State: state, Created: s.now(), Boot: s.bootID(ctx), PID: s.PID}
	return s.Store.Create(FlagFile, f.Encode())
}

// markFlag changes the state in the flag file, unless the file is missing or incomplete. The time of its creation
// stays, so that its age remains that of the request.
func (s *Script) markFlag(ctx context.Context, state FlagState) {
	data, changed, err := s.Store.Read(FlagFile)
	if errors.Is(err, fs.ErrNotExist) {
		return
	}
	if err != nil {
		s.logError(err)
		return
	}
	f, ok := ParseFlag(data, changed)
	if !ok {
		return
	}
	// A file that a shell script has made with "touch" names no node and no boot yet.
	if f.Node == "" {
		f.Node, f.Boot = s.Node(), s.bootID(ctx)
	}
	f.State, f.PID = state, s.PID
	s.logError(s.Store.Replace(FlagFile, f.Encode()))
}

// bootID names the current boot: Linux has an id, AIX the time of the boot. It is "-" if neither can be read.
func (s *Script) bootID(ctx context.Context) string {
	if s.Boot != "" {
		return s.Boot
	}
	s.Boot = "-"
	if data, err := s.Env.FS.ReadFile("/proc/sys/kernel/random/boot_id"); err == nil {
		if id := strings.TrimSpace(string(data)); id != "" && !strings.ContainsAny(id, " =\n") {
			s.Boot = id
		}
	} else if o, err := s.Commands.Run(ctx, BootLimit, "who", "-b"); err == nil {
		if _, when, _ := strings.Cut(o.Stdout, "system boot"); strings.TrimSpace(when) != "" {
			s.Boot = strings.Join(strings.Fields(when), "-")
		}
	}
	return s.Boot
}

// lockPoll is the pause between two looks at a lock that is held. Our choice.
const lockPoll = 250 * time.Millisecond

// lock takes the lock of this node's start and stop scripts. It waits for another holder until the script has been
// running for patience. The lock is released at the end of the script.
func (s *Script) lock(ctx context.Context, patience time.Duration) error {
	for {
		release, err := s.Store.Lock(LockFile,
			fmt.Sprintf("applet=%s\npid=%d\ntime=%d\n", s.Name, s.PID, s.now().Unix()))
		switch {
		case err == nil:
			s.release = release
			return nil
		case !IsLocked(err):
			return s.stateDirUnusable(err)
		case s.now().Sub(s.startedAt) >= patience:
			s.fault("another start or stop script holds the lock")
			return &exitError{ending{code: ExitLocked, verdict: "FAIL", text: "lock=held node=" + s.Node()}}
		}
		if err := s.sleep(ctx, lockPoll); err != nil {
			return err
		}
	}
}

func (s *Script) unlock() {
	if s.release != nil {
		s.release()
		s.release = nil
	}
}

// errStateDir says that the state folder cannot be used. It ends only a script that root has not called.
var errStateDir error = &exitError{ending{code: ExitStateDir, verdict: "FAIL", text: "statedir=unusable"}}

func (s *Script) stateDirUnusable(err error) error {
	s.fault("cannot use the state directory: " + err.Error())
	return errStateDir
}

// restarting returns the name of the script that holds LockFile. busy is false if there is none, or if it has run for
// longer than its budget: a script that hangs must not suspend the monitoring.
func (s *Script) restarting() (by string, busy bool) {
	text, held, err := s.Store.Holder(LockFile)
	s.logError(err)
	if !held {
		return "", false
	}
	var since int64
	for line := range strings.Lines(text) {
		key, value, _ := strings.Cut(strings.TrimSpace(line), "=")
		switch key {
		case "applet":
			by = value
		case "time":
			since, _ = strconv.ParseInt(value, 10, 64) // An unreadable time is 0, which exceeds any budget.
		}
	}
	budget := StartBudget
	if by == "stopksys" {
		budget = StopBudget
	}
	age := s.now().Sub(time.Unix(since, 0))
	// A time far in the future means that the clock was set back, so the real age is unknown.
	return by, age < budget && age > -futureTolerance
}

// cancelStart asks a running start script to give up until withdraw is called. The request is the lock on CancelFile,
// and not the file itself, so it ends if this process dies. A process id in the file would not do: ids are reused, and
// a zombie keeps its id. If another stop script holds the lock, its request has the same effect.
func (s *Script) cancelStart() (withdraw func()) {
	release, err := s.Store.Lock(CancelFile, fmt.Sprintf("pid=%d\n", s.PID))
	if !IsLocked(err) {
		s.logError(err)
	}
	return func() {
		s.remove(CancelFile)
		if release != nil {
			release()
		}
	}
}

// cancelled reports whether a live stop script asks a start to give up. What
// a dead one left is not locked and does not count.
func (s *Script) cancelled() bool {
	_, held, err := s.Store.Holder(CancelFile)
	s.logError(err)
	return held
}
