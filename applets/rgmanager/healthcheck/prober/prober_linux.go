package prober

import (
	"cmp"
	"context"
	"fmt"
	"net"
	"net/netip"
	"strconv"
	"strings"
	"sync"
	"syscall"
	"time"

	"github.com/haobox/haobox/applets/rgmanager/agents"
	"github.com/haobox/haobox/applets/rgmanager/healthcheck"
	"github.com/haobox/haobox/conf/config"
	"github.com/haobox/haobox/conf/resource"
	"github.com/haobox/haobox/platform"
	"github.com/haobox/haobox/platform/netif"
)

// maxStuck is how many attempts of one check may hang in the kernel before no more begin. Our choice.
const maxStuck = 4

// These are the shell's exit statuses for a command that it cannot run (POSIX, "Exit Status for Commands").
const exitNotExecutable, exitNotFound = 126, 127

// Prober runs the health checks of one node. It is safe for concurrent use.
type Prober struct {
	env platform.Env
	ca  caFiles

	mu sync.Mutex
	// stuck counts the attempts of each check that have been given up, but have not ended.
	stuck map[resource.HealthCheck]int

	// scanning guards the fields below it, which serve the scans of listening sockets (listeners_linux.go): which
	// resource owns each socket, its queue of connections at the last scan, and the function that lists sockets.
	scanning sync.Mutex
	owners   owners
	queues   map[netip.AddrPort]*queue
	sockets  socketTable
}

// New returns a Prober. It holds nothing that needs closing.
func New(env platform.Env, m agents.Machine) *Prober {
	return &Prober{
		env: env, stuck: map[resource.HealthCheck]int{}, sockets: listSockets,
		owners: owners{env: env, units: m.Units, resources: map[Resource]*watched{}},
	}
}

// Check makes one attempt within h.Timeout. It takes agents.KillWait longer if a command or the read of the CA file
// hangs in the kernel. The outcome is Unknown if ctx is canceled.
func (p *Prober) Check(ctx context.Context, h resource.HealthCheck) healthcheck.Result {
	h.Timeout = cmp.Or(h.Timeout, resource.DefaultHealthTimeout)
	switch {
	case h.Command != "":
		return p.bounded(ctx, h, commandTimeout(h), func() healthcheck.Result { return p.run(ctx, h) })
	case h.CA == "" || h.CA == resource.NoCA:
		return ask(ctx, h, nil) // Without a CA file to read, the request to h.URL ends at its own deadline.
	}
	late := unusable(fmt.Errorf("reading the CA file %s takes too long", h.CA))
	return p.bounded(ctx, h, late, func() healthcheck.Result {
		roots, err := p.ca.load(p.env.FS, h.CA)
		if err != nil {
			return unusable(err)
		}
		return ask(ctx, h, roots)
	})
}

// bounded runs an attempt and returns its result. If the attempt does not end in time, as on a file system that hangs,
// bounded returns late and leaves it running. Once maxStuck attempts of a check hang, it starts no more, so that they
// do not pile up (kubernetes/kubernetes#124226). The attempt itself has to watch ctx.
func (p *Prober) bounded(
	ctx context.Context, h resource.HealthCheck, late healthcheck.Result, attempt func() healthcheck.Result,
) healthcheck.Result {
	if p.stuckAttempts(h) >= maxStuck {
		return late
	}
	done := make(chan healthcheck.Result, 1)
	go func() { done <- attempt() }()
	select {
	case result := <-done:
		return result
	case <-time.After(h.Timeout + agents.KillWait):
	}
	p.addStuck(h, 1)
	go func() {
		<-done
		p.addStuck(h, -1)
	}()
	if ctx.Err() != nil {
		return interrupted
	}
	return late
}

func (p *Prober) stuckAttempts(h resource.HealthCheck) int {
	p.mu.Lock()
	defer p.mu.Unlock()
	return p.stuck[h]
}

func (p *Prober) addStuck(h resource.HealthCheck, n int) {
	p.mu.Lock()
	defer p.mu.Unlock()
	p.stuck[h] += n
	if p.stuck[h] == 0 {
		delete(p.stuck, h)
	}
}

func commandTimeout(h resource.HealthCheck) healthcheck.Result {
	return silent(fmt.Sprintf("the command did not finish within %g s", h.Timeout.Seconds()))
}

// run runs the command of a check. It returns when all processes of its group have ended.
func (p *Prober) run(ctx context.Context, h resource.HealthCheck) healthcheck.Result {
	address, _ := h.Address.MarshalText() // It never fails, and is empty without an address.
	out := &platform.Tail{Limit: maxExcerpt}
	process, err := p.env.Runner.Start(ctx, platform.Cmd{
		Path: "/bin/sh", Args: []string{"sh", "-c", h.Command}, Dir: "/", Stdout: out, Stderr: out,
		Env:   []string{"PATH=" + commandPath, "LC_ALL=C", "HOME=/", "HAOBOX_ADDRESS=" + string(address)},
		Limit: h.Timeout, Contained: true, Unprotected: true,
	})
	if err != nil {
		return unusable(platform.NoAnswer(err))
	}
	end, err := process.Wait()
	// Kill whatever the command has left in its process group. If a process hangs in the kernel, this loop lasts as
	// long, and bounded counts the attempt as stuck.
	for pause := time.Millisecond; groupLives(process); pause = min(2*pause, time.Second) {
		_ = process.Signal(syscall.SIGKILL) // It may have ended meanwhile.
		time.Sleep(pause)
	}
	killedByOthers := end.Signal == agents.SIGKILL && !end.TimedOut
	switch {
	case err != nil:
		return unusable(platform.NoAnswer(err))
	case end.ExitCode == 0:
		return passed
	case ctx.Err() == context.Canceled:
		return interrupted
	case killedByOthers && agents.OOMKillOccurred(p.env):
		return healthcheck.Result{Outcome: healthcheck.Unknown, Text: "the command was killed for lack of memory"}
	}
	return commandFailure(h, end, strings.TrimSpace(string(out.Bytes())))
}

// commandFailure returns the result of a command that has not succeeded, with the last line of its output. Passwords
// that appear in the command are removed from that line.
func commandFailure(h resource.HealthCheck, end platform.Result, output string) healthcheck.Result {
	last := output[strings.LastIndexByte(output, '\n')+1:]
	r := healthcheck.Result{Outcome: healthcheck.Rejected}
	switch {
	case end.TimedOut:
		r = commandTimeout(h)
	case agents.IsShortage(last):
		r.Outcome, r.Text = healthcheck.Unknown, "this node lacks the resources to run the command"
	case end.ExitCode == exitNotFound:
		r.Outcome, r.Text = healthcheck.Invalid, "the command was not found"
	case end.ExitCode == exitNotExecutable:
		r.Outcome, r.Text = healthcheck.Invalid, "the command is not executable"
	case end.Signal != 0:
		r.Text = fmt.Sprintf("the command was killed by signal %d", end.Signal)
	default:
		r.Text = fmt.Sprintf("the command exited with status %d", end.ExitCode)
	}
	secrets := config.NewRedactor()
	secrets.LearnValue(resource.HealthCheckElement, "command", h.Command)
	r.Output = shortLine(secrets.Text(last))
	return r
}

// groupLives reports whether the process group of a program has more than zombies, which are for init to reap.
func groupLives(leader platform.Process) bool {
	if leader.Signal(syscall.Signal(0)) != nil {
		return false
	}
	var proc procReader
	for _, pid := range proc.pids() {
		f := platform.StatFields(proc.text(pid, "stat"))
		const state, group = 0, 2 // These are positions among the fields that follow the name of the program.
		living := len(f) > group && f[state] != "Z"
		if living && f[group] == strconv.Itoa(leader.PID()) {
			return true
		}
	}
	return false
}

// neighbourDoubt is how long Reach waits for an answer before it has the kernel look for the address again.
// Our choice: TCP repeats its first packet after a second.
const neighbourDoubt = 500 * time.Millisecond

// Reach reports whether this node can connect to a port before the deadline of ctx. The server sees no connection.
func (p *Prober) Reach(ctx context.Context, at netip.AddrPort) healthcheck.Result {
	// A node with drop_gratuitous_arp misses the announcement that an address has moved, and would go on asking the
	// old node. So a slow attempt drops the ARP entry. If that fails, the attempt simply goes on with the old one.
	doubt := time.AfterFunc(neighbourDoubt, func() { _ = netif.ForgetNeighbour(at.Addr()) })
	defer doubt.Stop()
	conn, err := (&net.Dialer{KeepAlive: -1, Control: halfOpen}).DialContext(ctx, "tcp", at.String())
	if err != nil {
		return failure(ctx, err, 0)
	}
	conn.Close()
	return passed
}

// halfOpen makes the kernel delay the last ACK of the handshake, by up to 200 ms, and send a reset at the close. The
// server's accept(2) then never returns the connection, so sshd logs nothing and MySQL does not ban this node
// (max_connect_errors). HAProxy's checks do the same.
func halfOpen(_, _ string, c syscall.RawConn) error {
	return c.Control(func(fd uintptr) {
		// An emulator may lack these options. The server then sees the connection.
		_ = syscall.SetsockoptInt(int(fd), syscall.IPPROTO_TCP, syscall.TCP_QUICKACK, 0)
		_ = syscall.SetsockoptLinger(int(fd), syscall.SOL_SOCKET, syscall.SO_LINGER, &syscall.Linger{Onoff: 1})
	})
}
