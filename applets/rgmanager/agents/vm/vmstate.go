// This file finds out the state of a guest. libvirt can lose a guest, and virsh says "failed to get domain" also when
// libvirtd ends during the call. So for QEMU, only the absence of the process proves that a guest is off.

package vm

import (
	"context"
	"fmt"
	"net/url"
	"slices"
	"strings"

	"github.com/haobox/haobox/applets/rgmanager/agents"
	"github.com/haobox/haobox/platform"
)

// vmState is what is known of a guest.
type vmState uint8

const (
	vmUnknown vmState = iota
	vmRunning
	vmPaused // a person or a job of libvirt has paused it, and will resume it
	vmOff
	vmFaulty // it is not off, and serves nobody
	vmGone   // libvirt does not answer, and the guest has no process here
	vmLost   // libvirt calls it off, but it has a process here
)

// isUp reports whether the guest runs, or is paused on purpose.
func (s vmState) isUp() bool { return s == vmRunning || s == vmPaused }

const (
	// qemuRunFolder has libvirt's pid file of each guest.
	qemuRunFolder = "/run/libvirt/qemu/"
	// unknownToLibvirt describes a guest that is off and has no definition here.
	unknownToLibvirt = "unknown to libvirt"
)

// deliberatePauses are the reasons of "virsh domstate --reason" that are not a fault. Among the others are "I/O
// error", "watchdog", and "unknown" after an internal error of KVM.
var deliberatePauses = []string{"", "user", "migrating", "saving", "dumping", "from snapshot", "creating snapshot",
	"starting up", "shutting down", "post-copy"}

// state returns the state of the guest, and a text for messages. If libvirt calls a local QEMU guest off, or does not
// answer, the processes of this node decide.
func (g *guest) state(ctx context.Context) (vmState, string) {
	s, text := g.askLibvirt(ctx)
	needsProof := s == vmOff || s == vmUnknown
	if !needsProof || !g.isLocalQEMU() {
		return s, text
	}
	switch pid := g.qemuPID(); {
	case pid == 0 && s == vmOff:
		return vmOff, text
	case pid == 0:
		return vmGone, "without a process, and libvirt does not answer: " + text
	case s == vmOff:
		return vmLost, fmt.Sprintf("process %d is running, but the guest is %s", pid, text)
	}
	return vmRunning, "running without libvirt"
}

// askLibvirt returns the state that libvirt reports. Only a command that has succeeded counts.
func (g *guest) askLibvirt(ctx context.Context) (vmState, string) {
	name := g.c.Param("name")
	o, err := g.virsh(ctx, agents.QueryLimit, "domstate", "--domain", name, "--reason")
	switch {
	case err != nil:
		return vmUnknown, err.Error()
	case o.OK():
		return parseDomainState(strings.TrimSpace(o.Stdout))
	case noLibvirt(o):
		return vmUnknown, o.LastLine()
	}
	// domstate has failed, perhaps because libvirt does not know the guest. That counts as off only if libvirt can
	// also list its active guests, and this one is not among them.
	for _, column := range []string{"--name", "--uuid"} { // virsh takes both for a guest
		active, err := g.virsh(ctx, agents.QueryLimit, "list", column)
		if err != nil || !active.OK() {
			return vmUnknown, o.LastLine()
		}
		if slices.ContainsFunc(active.Lines(), func(l string) bool { return strings.EqualFold(l, name) }) {
			return vmUnknown, o.LastLine()
		}
	}
	return vmOff, unknownToLibvirt
}

// parseDomainState reads "paused (I/O error)".
func parseDomainState(text string) (vmState, string) {
	state, reason, _ := strings.Cut(strings.TrimSuffix(strings.ToLower(text), ")"), " (")
	switch {
	case state == "":
		return vmUnknown, "virsh printed no state"
	case slices.Contains([]string{"running", "idle", "no state", "blocked"}, state):
		return vmRunning, state
	case state == "paused" && slices.Contains(deliberatePauses, reason):
		return vmPaused, text
	case state == "shut off":
		return vmOff, state
	}
	return vmFaulty, text
}

// isLocalQEMU reports whether the guest, if it runs, is a process of this node.
func (g *guest) isLocalQEMU() bool {
	uri, err := url.Parse(g.uri)
	return g.kind == "qemu" && err == nil &&
		slices.Contains([]string{"", "localhost", "127.0.0.1", "::1"}, uri.Hostname())
}

// qemuPID returns the first of qemuProcesses, or 0.
func (g *guest) qemuPID() int {
	if all := g.qemuProcesses(); len(all) > 0 {
		return all[0]
	}
	return 0
}

// qemuProcesses finds QEMU's processes of the guest. Any user could start a process with the same arguments. So a
// process counts only if it belongs to a system account, or if libvirt's pid file names it.
func (g *guest) qemuProcesses() (pids []int) {
	c := g.c
	recorded, _ := c.ReadPIDFile(qemuRunFolder + c.Param("name") + ".pid") // The file may be missing.
	for _, p := range agents.Processes(c) {
		candidate := p.PID == recorded || isSystemQEMU(c, p)
		if candidate && namesGuest(commandLine(c, p.PID), c.Param("name")) {
			pids = append(pids, p.PID)
		}
	}
	return pids
}

// isSystemQEMU reports whether a process has a name of QEMU or its threads, and belongs to a system account of this
// node.
func isSystemQEMU(c *agents.Call, p agents.Process) bool {
	namedLike := func(prefix string) bool { return strings.HasPrefix(p.Command, prefix) }
	if !slices.ContainsFunc([]string{"qemu", "kvm", "CPU "}, namedLike) {
		return false
	}
	return !c.RunsAsRegularUser(p.PID) && !c.InContainer(p.PID)
}

// commandLine returns the arguments of a process. When its first thread has ended, only the others still have them,
// such as one that waits for a write to the disk.
func commandLine(c *agents.Call, pid int) []string {
	line := c.ReadText(agents.ProcFile(pid, "cmdline"))
	if line == "" {
		for _, thread := range c.ListFolder(agents.ProcFile(pid, "task")) {
			// The threads share one command line, so this keeps any text that is not empty.
			line = max(line, c.ReadText(agents.ProcFile(pid, "task/"+thread+"/cmdline")))
		}
	}
	return strings.Split(line, "\x00")
}

// namesGuest reports whether arguments of QEMU have the name or UUID of a guest. A comma in a name is doubled there.
func namesGuest(args []string, name string) bool {
	if name == "" {
		return false
	}
	// args[i] is the option in front of value, as in "-name guest=web,debug-threads=on".
	for i, value := range args[1:] {
		first, _, _ := strings.Cut(strings.ReplaceAll(value, ",,", "\x00"), ",")
		first = strings.TrimPrefix(strings.ReplaceAll(first, "\x00", ","), "guest=")
		byName := args[i] == "-name" && first == name
		byUUID := args[i] == "-uuid" && strings.EqualFold(value, name)
		if byName || byUUID {
			return true
		}
	}
	return false
}

// checkServes fails for a guest that is not off but cannot serve. libvirt calls a suspended QEMU running.
func (g *guest) checkServes(ctx context.Context, s vmState, text string) error {
	switch {
	case s == vmFaulty:
		return agents.Fail(agents.Generic, "Virtual machine %s is %s; see its log in /var/log/libvirt", g.c.Name, text)
	case !s.isUp(): // NoAnswer makes the result "unknown", which is not a failure of the guest.
		return platform.NoAnswer(agents.Fail(agents.Generic, "Virtual machine %s: indeterminate status: %s", g.c.Name,
			text))
	case g.isLocalQEMU():
		return g.c.CheckNotSuspended(ctx, g.qemuProcesses()...)
	}
	return nil
}
