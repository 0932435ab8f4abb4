package prober

import (
	"cmp"
	"context"
	"fmt"
	"net/netip"
	"os"
	"slices"
	"strconv"
	"strings"
	"time"

	"golang.org/x/sys/unix"
)

// This file takes one look at the processes and sockets of some resources, for a command that compares two runs.

// tick is the unit of the times in proc_pid_stat(5), on all architectures that haobox runs on.
const tick = 10 * time.Millisecond

// Holdings are what some resources have on this node.
type Holdings struct {
	Processes []int
	// Age is that of the oldest process, and CPU the processor time that all have used.
	Age, CPU time.Duration
	// TCP and UDP are the addresses at which they wait for clients.
	TCP, UDP []netip.AddrPort
}

// Holdings looks at some resources, whether the cluster has started them or systemd.
func (p *Prober) Holdings(ctx context.Context, resources []Resource) (h Holdings, err error) {
	var marks []mark
	for _, r := range resources {
		more, err := p.owners.marksOf(ctx, r)
		if err != nil {
			return h, fmt.Errorf("find the units of %s: %w", r.Name, err)
		}
		marks = append(marks, more...)
	}
	var proc procReader
	held, self := map[string]bool{}, proc.identity("self")
	for _, name := range proc.pids() {
		id := proc.identity(name)
		if !slices.Contains(marks, id.mark(self)) {
			continue
		}
		pid, _ := strconv.Atoi(name) // pids returns only numbers.
		age, cpu := id.times()
		h.Processes, h.Age, h.CPU = append(h.Processes, pid), max(h.Age, age), h.CPU+cpu
		for _, fd := range proc.names(name + "/fd") {
			target, err := os.Readlink("/proc/" + name + "/fd/" + fd)
			proc.note(err)
			held[target] = true
		}
	}
	own := func(sockets []socket) (all []netip.AddrPort) {
		for _, s := range sockets {
			ofSocketUnit := s.uid == 0 && slices.Contains(marks, mark{address: s.local.String()})
			if ofSocketUnit || held[fmt.Sprintf("socket:[%d]", s.inode)] {
				all = append(all, s.local)
			}
		}
		return all
	}
	tcp, tcpErr := p.sockets(listening)
	udp, udpErr := procTable("udp", unconnected)
	h.TCP, h.UDP = own(tcp), own(udp)
	return h, cmp.Or(tcpErr, udpErr, proc.shortage)
}

// times returns for how long the process has existed, and its processor time. Both are 0 if it has gone.
func (p identity) times() (age, cpu time.Duration) {
	const userTime, systemTime, startTime = 11, 12, 19 // These fields of proc_pid_stat(5) count from after the name.
	stat := p("stat")
	fields := strings.Fields(stat[strings.LastIndex(stat, ")")+1:])
	var now unix.Timespec
	if len(fields) <= startTime || unix.ClockGettime(unix.CLOCK_BOOTTIME, &now) != nil {
		return 0, 0
	}
	field := func(i int) time.Duration {
		ticks, _ := strconv.ParseInt(fields[i], 10, 64) // The kernel writes a number.
		return time.Duration(ticks) * tick
	}
	return time.Duration(now.Nano()) - field(startTime), field(userTime) + field(systemTime)
}

// HasBacklog reports whether a connection to one of some TCP ports waits to be accepted.
func HasBacklog(ports []uint16) bool {
	sockets, _ := listSockets(listening) // Without the list, none is known to wait.
	return slices.ContainsFunc(sockets, func(s socket) bool {
		return s.queued > 0 && slices.Contains(ports, s.local.Port())
	})
}
