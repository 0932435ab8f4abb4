// This file has the gray faults: those that are short or partial, and end by themselves, such as lost frames or a node
// that stands still for a moment. The cluster must not make them worse. An "allowance" is the time that clients may
// lose beyond the fault itself. LAB_SLACK is a factor that stretches such limits on a slow computer.

package main

import (
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strconv"
	"strings"
	"sync/atomic"
	"time"
)

// lengths are the possible durations of a gray fault, in percent of the token timeout. Most of haobox's limits are
// derived from that timeout.
var lengths = []string{"10%", "40%", "75%", "130%", "270%", "600%"}

// These are the allowances, before LAB_SLACK.
const (
	// resumeAllowance is what a client may lose beyond a fault that moves nothing: ARP and TCP have to try again.
	resumeAllowance = 2 * time.Second
	// restartAllowance is what it may lose beyond a longer fault and a new ring: a fencing, a stop and a start.
	restartAllowance = 10 * time.Second
	// orderAllowance is how long after the end of a fault an order that z/VM already had may log a node off.
	orderAllowance = 3 * time.Second
)

// These say how hard some of the faults are.
const (
	lostFrames   = "10"  // in percent
	largestFrame = "700" // in bytes
	// A throttled node runs for one share of each period.
	throttlePeriod, throttleShares = 200 * time.Millisecond, 10
	// littleMemory is less than a booted node uses.
	littleMemory = "24M"
)

// systemDisks are the folders in which the daemons keep their state.
var systemDisks = []string{"/var/lib/corosync", recordDisk}

// grayFault are the traits of all these actions. hidden says that "haobox status" cannot know of the fault.
const grayFault = gray | hidden

// Each row has a name, the kinds of its arguments (N is a node, and L one of lengths), a weight that says how often it
// is drawn, its traits, and the function that injects it. The trait severs says that the other nodes may take the node
// for failed while the fault lasts. An optional action is drawn only on request.
var grayActions = []*action{
	{"blink", "NL", 3, grayFault | severs, lasting(func(r *round, s step) func() {
		r.setPorts("down", s.node())
		return func() { r.setPorts("up", s.node()) }
	})},
	{"switch", "L", 3, grayFault | severs, lasting(func(r *round, _ step) func() {
		r.setPorts("nomaster", r.shape.nodes()...)
		return func() { r.setPorts("master br0", r.shape.nodes()...) }
	})},
	{"loss", "NL", 1, grayFault | severs, lasting(filter("loss", lostFrames))},
	{"small-mtu", "NL", 1, grayFault | severs, lasting(filter("mtu", largestFrame))},
	{"suspend", "NL", 2, grayFault | severs, lasting(suspend)},
	{"throttle", "NL", 1, grayFault | severs, lasting(throttle)},
	{"little-memory", "NL", 1, grayFault | severs | optional, lasting(limitMemory)},
	{"slow-disk", "NL", 1, grayFault, lasting(func(r *round, s step) func() {
		r.freezeDisks("--freeze", s.node())
		return func() { r.freezeDisks("--unfreeze", s.node()) }
	})},
	{"slow-smapi", "L", 1, grayFault, func(r *round, s step) {
		r.zvm("fault", "do=stall-response,delay="+r.length(s).String())
	}},
	{"no-dns", "", 1, grayFault, silenceNameServer},
	{"freeze-fenced", "NL", 1, grayFault, lasting(freezeDaemon)},
	{"freeze-rgmanager", "NL", 1, grayFault, lasting(freezeDaemon)},
	{"freeze-agents", "NL", 1, grayFault, lasting(freezeDaemon)},
	{"freeze-qdiskd", "NL", 1, grayFault | needsDisk, lasting(freezeDaemon)},
}

// lasting turns a fault into an action that begins it, waits for the length of the step, and ends it. begin injects
// the fault, and returns the function that ends it.
func lasting(begin func(*round, step) (end func())) func(*round, step) {
	return func(r *round, s step) {
		if s.is(severs) {
			r.mustHeal = true
			r.doom(r.mayBeFenced(s)...) // These nodes may lose their power without failing the round.
		}
		began := time.Now()
		end := begin(r, s)
		r.sleep(r.length(s))
		end()
		r.grayEnd = time.Now()
		if s.is(severs) {
			r.grayCost += r.grayEnd.Sub(began)
		}
	}
}

// setPorts applies "ip link set" to the ports of some nodes at the lab's bridge br0, which plays the switch.
func (r *round) setPorts(how string, nodes ...string) {
	for _, n := range nodes {
		r.lab.host(slices.Concat([]string{"ip", "-n", r.lab.name, "link", "set", "v" + n}, strings.Fields(how))...)
	}
}

// filter returns a fault that has the lab's script drop some frames of a node.
func filter(command, value string) func(*round, step) func() {
	return func(r *round, s step) func() {
		r.lab.do(command, s.node(), value)
		// The script marks the node as failed, so that no service may leave it while it has power. But this node still
		// works, and may hand its services over.
		r.lab.remove(s.node() + "/failed")
		return func() { r.lab.do("heal") }
	}
}

// suspend stops a node as a hypervisor would: it freezes its processes, and drops all that its kernel sends. Unlike
// "lab freeze", it does not mark the node as failed, and it is fast enough for short faults.
func suspend(r *round, s step) func() {
	r.setFrozen(s.node(), true)
	r.lab.loadRules(s.node(), "frozen.nft")
	return func() {
		if !r.hasFailed(s.node()) {
			r.lab.loadRules(s.node(), "thawed.nft")
		}
		r.setFrozen(s.node(), false)
	}
}

// hasFailed reports whether another action has made a node hang, or has cut it off.
func (r *round) hasFailed(node string) bool { return r.lab.read(node+"/failed") != "" }

// setFrozen freezes or thaws the processes of a node, while its kernel still answers. A node that has failed
// stays frozen.
func (r *round) setFrozen(node string, frozen bool) {
	value := "0"
	if frozen || r.hasFailed(node) {
		value = "1"
	}
	_ = os.WriteFile(r.lab.group(node)+"/cgroup.freeze", []byte(value), 0) // The node may be off.
}

// throttle does what cpu.max does, also where the lab has no controller for the processor.
func throttle(r *round, s step) func() {
	var over atomic.Bool
	ended := make(chan struct{})
	go func() {
		defer close(ended)
		for !over.Load() {
			r.setFrozen(s.node(), true)
			time.Sleep(throttlePeriod - throttlePeriod/throttleShares)
			r.setFrozen(s.node(), false)
			time.Sleep(throttlePeriod / throttleShares)
		}
	}()
	return func() { over.Store(true); <-ended }
}

func limitMemory(r *round, s step) func() {
	group := r.lab.group(s.node())
	err := errors.Join(os.WriteFile(filepath.Dir(group)+"/cgroup.subtree_control", []byte("+memory"), 0),
		os.WriteFile(group+"/memory.high", []byte(littleMemory), 0))
	if err != nil {
		r.notes = append(r.notes, "the memory could not be limited")
	}
	return func() { _ = os.WriteFile(group+"/memory.high", []byte("max"), 0) } // The node may be off.
}

func canLimitMemory() bool {
	controllers, _ := os.ReadFile(cgroups + "/cgroup.controllers")
	return strings.Contains(string(controllers), "memory")
}

func (r *round) freezeDisks(option, node string) {
	for _, folder := range systemDisks {
		r.lab.host("fsfreeze", option, filepath.Join(r.lab.dir, node, "disks", folder))
	}
}

// silenceNameServer leaves z/VM's name to a name server that does not answer, until the repair.
func silenceNameServer(r *round, _ step) {
	for _, n := range r.shape.nodes() {
		r.on(n, `sed -i '/ zvm$/s/^/#/' /etc/hosts; rm -f /etc/resolv.conf; `+
			`echo nameserver `+r.lab.network+`.250 >/etc/resolv.conf`)
		r.mend = append(r.mend, func() { r.on(n, `sed -i '/ zvm$/s/^#*//' /etc/hosts; rm /etc/resolv.conf`) })
	}
}

func freezeDaemon(r *round, s step) func() {
	r.signal(s.node(), "STOP", s.unit())
	return func() { r.signal(s.node(), "CONT", s.unit()) }
}

// grayState is what the gray faults of a round have done.
type grayState struct {
	// grayCost is for how long they have kept clients from a node, and grayEnd is when the last one has ended.
	grayCost time.Duration
	grayEnd  time.Time
}

// percent returns the length of a step in percent of the token timeout, or 0 if it has none.
func (s step) percent() int {
	n, _ := strconv.Atoi(strings.TrimSuffix(s.arg(aLength), "%"))
	return n
}

// length returns how long a step lasts. It uses the token timeout, in milliseconds, with which the round began.
func (r *round) length(s step) time.Duration {
	return time.Duration(r.first.number("token")*s.percent()/100) * time.Millisecond
}

func (p plan) onlyGray() bool {
	return !slices.ContainsFunc(p.steps, func(s step) bool { return !s.is(gray) })
}

// tolerable reports whether all faults are gray, and too short for a node to count as failed.
func (p plan) tolerable() bool {
	sum := 0
	for _, s := range p.steps {
		if s.is(severs) {
			sum += s.percent()
		}
	}
	return p.onlyGray() && sum < 100
}

// mayBeFenced returns the nodes that may be fenced while a step with the trait severs lasts.
func (p plan) mayBeFenced(s step) []string {
	hitsOneNode := s.node() != "" && len(p.steps) <= 1
	onlyDeadSwitch := s.node() == "" && len(p.steps) == 1 // Nobody reaches z/VM then, so nobody can fence.
	losesFrames := s.name == "loss" || s.name == "small-mtu"
	switch {
	case p.tolerable(), onlyDeadSwitch:
		return nil
	case !hitsOneNode, p.shape.count == 2, losesFrames:
		return p.shape.nodes() // Either side may lose the fence race, or be the one that corosync drops.
	}
	return []string{s.node()}
}

// harmAllowance is what a client may lose beyond the time of the faults.
func (r *round) harmAllowance() time.Duration {
	if r.tolerable() {
		return resumeAllowance * r.lab.slack
	}
	return r.ringLimit() + restartAllowance*r.lab.slack
}

// harmless judges a round of gray faults by what the client and z/VM have logged in it.
func (r *round) harmless(client, power string) error {
	switch starts := r.starts(); {
	case !r.onlyGray():
		return nil
	case r.tolerable() && len(starts) > 0:
		return fmt.Errorf("%s was restarted for a fault that is shorter than the cluster tolerates", starts[0])
	}
	return errors.Join(lostTooMuch(client, r.grayCost, r.harmAllowance()),
		fencedTooLate(power, r.grayEnd.Add(orderAllowance*r.lab.slack)))
}

// lostTooMuch returns an error if the outages of a service add up to more than cost, the time of the faults, plus the
// allowance. In the client's log, an outage ends with "TIME up SERVICE OLD-NODE NEW-NODE SECONDS".
func lostTooMuch(client string, cost, allowance time.Duration) error {
	lost := map[string]time.Duration{}
	for line := range strings.Lines(client) {
		f := strings.Fields(line)
		if len(f) != 6 || f[1] != "up" {
			continue
		}
		service, seconds := f[2], f[5]
		gap, _ := time.ParseDuration(seconds + "s")
		lost[service] += gap
		if lost[service] > cost+allowance {
			return fmt.Errorf("the clients of %s have lost %s, although the faults lasted %s and the allowance is %s",
				service, lost[service], cost.Round(100*time.Millisecond), allowance)
		}
	}
	return nil
}

// fencedTooLate returns an error if z/VM's log has a line "TIME GUEST logoff" after the time last. The log has only
// the time of day, so "after" means within the next twelve hours.
func fencedTooLate(power string, last time.Time) error {
	const day = 24 * time.Hour
	limit, _ := time.Parse(time.TimeOnly, last.Format("15:04:05.000"))
	for line := range strings.Lines(power) {
		f := strings.Fields(line)
		if len(f) != 3 || f[2] != "logoff" {
			continue
		}
		at, _ := time.Parse(time.TimeOnly, f[0])
		if late := (at.Sub(limit) + day) % day; late > 0 && late < day/2 {
			return fmt.Errorf("%s was fenced when it was healthy and reachable again", strings.ToLower(f[1]))
		}
	}
	return nil
}
