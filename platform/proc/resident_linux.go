// This file makes a wave of scripts cheap. A new launcher costs more than twice as much as a small script, so the
// programs of a wave share a few resident ones (see package launcher). Those end with the wave. Whatever they cannot
// take gets a launcher of its own.

package proc

import (
	"context"
	"encoding/binary"
	"errors"
	"io"
	"os"
	"os/exec"
	"sync"
	"sync/atomic"
	"syscall"
	"time"

	"github.com/haobox/haobox/platform"
	"github.com/haobox/haobox/platform/proc/launcher"
)

// These are our choice.
const (
	// A wave is more than waveSize programs, each within waveGap of the last. A failover of a few services is none.
	waveSize, waveGap = 32, 100 * time.Millisecond
	// maxResidents bounds their memory, which is 2 MiB each.
	maxResidents = 8
	// A program waits for a resident until no quickProgram has ended for residentWait. Slow ones are better off with
	// launchers of their own, because they can then run at the same time.
	quickProgram, residentWait = 60 * time.Millisecond, 100 * time.Millisecond
	// residentLinger is how long the residents outlast their wave.
	residentLinger = time.Second
)

// residents are those of this process.
var residents = newResidentPool()

type residentPool struct {
	// free has a value for each place that is not in use. It is nil if the place has no launcher.
	free chan *resident

	mu sync.Mutex
	// last is the time of the last program, and run counts those of its wave.
	last time.Time
	run  int
	// idle calls dismiss.
	idle *time.Timer
	// stalled is closed by the timer stall, when no quick program has ended for a while. Both are nil then.
	stalled chan struct{}
	stall   *time.Timer
}

func newResidentPool() *residentPool {
	p := &residentPool{free: make(chan *resident, maxResidents)}
	for range maxResidents {
		p.free <- nil
	}
	return p
}

// inWave counts a program, and reports whether it is part of a wave.
func (p *residentPool) inWave() bool {
	p.mu.Lock()
	defer p.mu.Unlock()
	if time.Since(p.last) > waveGap {
		p.run = 0
	}
	p.last = time.Now()
	p.run++
	return p.run > waveSize
}

// take returns a resident for one program, or nil. The caller must call put with it.
func (p *residentPool) take(ctx context.Context) (r *resident) {
	if !p.inWave() {
		return nil
	}
	select {
	case r = <-p.free:
	case <-p.untilStall():
		return nil
	case <-ctx.Done():
		return nil
	}
	if r == nil {
		r = startResident()
	}
	if r == nil {
		p.free <- nil
		return nil
	}
	r.taken = time.Now()
	return r
}

// untilStall returns a channel that is closed when it no longer pays to wait for a resident.
func (p *residentPool) untilStall() <-chan struct{} {
	p.mu.Lock()
	defer p.mu.Unlock()
	if p.stalled == nil {
		stalled := make(chan struct{})
		p.stalled, p.stall = stalled, time.AfterFunc(residentWait, func() {
			p.mu.Lock()
			defer p.mu.Unlock()
			p.stalled, p.stall = nil, nil
			close(stalled)
		})
	}
	return p.stalled
}

// put frees the place of a resident, which is used again only if it is sound.
func (p *residentPool) put(r *resident, sound bool) {
	wasQuick := time.Since(r.taken) < quickProgram
	if !sound {
		r.close()
		r = nil
	}
	p.free <- r
	p.mu.Lock()
	defer p.mu.Unlock()
	if wasQuick && p.stall != nil && p.stall.Stop() {
		p.stall.Reset(residentWait)
	}
	if p.idle == nil {
		p.idle = time.AfterFunc(residentLinger, p.dismiss)
	}
	p.idle.Reset(residentLinger)
}

// dismiss ends the residents that are not in use.
func (p *residentPool) dismiss() {
	for range maxResidents {
		select {
		case r := <-p.free:
			r.close()
			p.free <- nil
		default:
		}
	}
}

// resident is a resident launcher.
type resident struct {
	cmd    *exec.Cmd
	socket *os.File
	// taken is when it got its program.
	taken time.Time
}

// startResident returns nil if it cannot. A launcher of its own then shows the program's caller why.
func startResident() *resident {
	pair, err := syscall.Socketpair(syscall.AF_UNIX, syscall.SOCK_SEQPACKET|syscall.SOCK_CLOEXEC, 0)
	if err != nil {
		return nil
	}
	err = syscall.SetNonblock(pair[0], true) // Only such a file has deadlines.
	ours, theirs := os.NewFile(uintptr(pair[0]), "launcher"), os.NewFile(uintptr(pair[1]), "daemon")
	defer theirs.Close()
	c := &exec.Cmd{
		Path: "/proc/self/exe", Args: []string{"haobox-launcher"}, Stdin: theirs,
		Env:         []string{launcher.ResidentVariable + "=1", "GOMAXPROCS=1", "GODEBUG=asyncpreemptoff=1"},
		SysProcAttr: &syscall.SysProcAttr{Setpgid: true},
	}
	if err != nil || c.Start() != nil {
		ours.Close()
		return nil
	}
	return &resident{cmd: c, socket: ours}
}

// close ends the launcher, unless r is nil.
func (r *resident) close() {
	if r != nil {
		r.socket.Close()
		go r.cmd.Wait()
	}
}

// request has the launcher start the program of c, whose outputs must be files or nil.
func (r *resident) request(message []byte, c *exec.Cmd) error {
	null, err := os.OpenFile(os.DevNull, os.O_RDWR, 0)
	if err != nil {
		return err
	}
	defer null.Close()
	files := []int{int(null.Fd())}
	for _, to := range []io.Writer{c.Stdout, c.Stderr} {
		f, isFile := to.(*os.File)
		if !isFile {
			f = null
		}
		files = append(files, int(f.Fd()))
	}
	if c.SysProcAttr.UseCgroupFD {
		files = append(files, c.SysProcAttr.CgroupFD)
	}
	socket, err := r.socket.SyscallConn()
	if err != nil {
		return err
	}
	send := func(fd uintptr) { // The socket is empty, so it has room.
		err = syscall.Sendmsg(int(fd), message, syscall.UnixRights(files...), nil, syscall.MSG_NOSIGNAL)
	}
	closed := socket.Control(send)
	return errors.Join(closed, err)
}

// reply returns the launcher's next number. With the zero time, it waits for as long as that takes.
func (r *resident) reply(deadline time.Time) (int, error) {
	var number [launcher.ReplySize]byte
	_ = r.socket.SetReadDeadline(deadline) // It is open, and not blocking.
	_, err := io.ReadFull(r.socket, number[:])
	return int(int32(binary.LittleEndian.Uint32(number[:]))), err
}

// residentChild is a program whose parent is a resident.
type residentChild struct {
	*resident
	path string
	// id is that of its process, or 0 while the kernel is loading it.
	id    atomic.Int64
	ended atomic.Bool
	// unwatch ends the watch of the context, and waits for a call of cancel that has begun.
	unwatch func()
}

// startInWave starts the program of a resource through a resident, and later calls c.Cancel if ctx ends first. It
// returns nil if nothing was started. The caller can then take the usual way, which also gives the usual errors.
func startInWave(ctx context.Context, c *exec.Cmd, cmd platform.Cmd) *residentChild {
	// A server that starts in its resource's group would keep the resident for good.
	isAction := cmd.Group != "" && !cmd.StartInGroup || cmd.Unprotected
	isPlain := cmd.Stdin == nil && cmd.User == nil && !cmd.Private && c.Err == nil
	if launching.Load() == nil || !isAction || !isPlain || ctx.Err() != nil {
		return nil
	}
	r := residents.take(ctx)
	if r == nil {
		return nil
	}
	message := launcher.Request{Path: c.Path, Dir: c.Dir, Args: c.Args, Env: c.Environ()}.Encode()
	if message == nil || r.request(message, c) != nil {
		residents.put(r, message == nil)
		return nil
	}
	id, err := r.reply(time.Now().Add(launchLimit)) // After an error it may be running, and wait finds that out.
	if err == nil && id < 0 {
		residents.put(r, true)
		return nil
	}
	child := &residentChild{resident: r, path: c.Path}
	child.id.Store(int64(id))
	return child
}

// watch calls cancel if ctx ends before the program.
func (c *residentChild) watch(ctx context.Context, cancel func() error) {
	canceled := make(chan struct{})
	stop := context.AfterFunc(ctx, func() {
		_ = cancel() // wait shows the result.
		close(canceled)
	})
	c.unwatch = func() {
		if !stop() {
			<-canceled
		}
	}
}

// pid returns the launcher's ID while the program has none. KillTree finds the program below it.
func (c *residentChild) pid() int {
	if id := c.id.Load(); id != 0 {
		return int(id)
	}
	return c.cmd.Process.Pid
}

func (c *residentChild) exists() bool { return !c.ended.Load() }

// errResidentDied means that nobody knows how a program has ended.
var errResidentDied = errors.New("its launcher has ended before it")

func (c *residentChild) wait() (status *syscall.WaitStatus, err error) {
	number := int(c.id.Load())
	if number == 0 {
		number, err = c.reply(time.Time{})
	}
	loadFailure := err == nil && number < 0
	if err == nil && !loadFailure {
		c.id.Store(int64(number))
		number, err = c.reply(time.Time{})
	}
	if err != nil { // The caller may repeat the action, and two of them must not run at once.
		_ = KillTree(c.pid()) // It may be gone.
	}
	c.ended.Store(true)
	c.unwatch()
	residents.put(c.resident, err == nil && !loadFailure) // Otherwise a late signal could still hit the launcher.
	switch {
	case err != nil:
		return nil, platform.NoAnswer(errResidentDied)
	case loadFailure:
		return nil, &os.PathError{Op: "fork/exec", Path: c.path, Err: syscall.Errno(-number)}
	}
	return new(syscall.WaitStatus(number)), nil
}
