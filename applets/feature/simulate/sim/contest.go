package sim

import (
	"fmt"
	"slices"
	"strings"
	"time"

	zvm "github.com/haobox/haobox/applets/fence_zvm"
	"github.com/haobox/haobox/applets/fence_zvm/zvmsim"
	"github.com/haobox/haobox/internal/api"
	"github.com/haobox/haobox/internal/cluster"
)

// This file has the stories of a cluster with the default token timeout whose node hangs, or whose pair splits, while
// z/VM is slow. Nobody helps, and one node must be left.

// Contest is the plot of such a story.
type Contest int

// The plots. All but QuickHang need two nodes.
const (
	NoContest Contest = iota
	// QuickHang lets a node pause for less than the token timeout, and then hang. z/VM is well.
	QuickHang
	// SlowSplit splits the pair while all logoffs, all orders or all requests are slow.
	SlowSplit
	// WildSplit splits it while z/VM delays, reorders and loses any request or answer. It needs Story.Flags.
	WildSplit
	// StaleFlags lets a node hang after one or both flag guests were left on.
	StaleFlags
)

const (
	// contestToken is cman's default.
	contestToken = 10 * time.Second
	// longestDelay is how late z/VM executes a request, and longestLogoff how long a logoff then takes.
	longestDelay, longestLogoff = time.Minute, 25 * time.Second
)

// wildFaults are the faults of zvmsim by which a request is late or lost, or its answer is.
var wildFaults = []string{
	"stall-id,delay=%v", "late,delay=%v", "async,delay=%v", "stall-response,delay=%v", "silence-after-work", "silence",
}

// contestConsensus is cman's default for the consensus timeout.
func (s *story) contestConsensus() time.Duration {
	if s.Nodes == 2 {
		return contestToken / 5
	}
	return contestToken + 2*time.Second
}

// contestDelays are those of z/VM, with a logoff of 1.5 s if it is well.
func (s *story) contestDelays() zvmsim.Delays {
	d := zvmsim.Delays{Logoff: 1500 * time.Millisecond, Logon: 500 * time.Millisecond, Answer: 500 * time.Millisecond}
	if s.Contest == SlowSplit || s.Contest == WildSplit {
		d.Logoff, d.Answer = s.w.upTo(longestLogoff), s.w.between(time.Millisecond, time.Second)
	}
	return d
}

func (s *story) contest() {
	w := s.w
	s.await("all nodes", 5*time.Minute, s.fencingProblem)
	s.await("the way of a race", 5*time.Minute, s.raceWayProblem)
	s.advance(w.between(30*time.Second, 2*time.Minute))
	switch s.Contest {
	case QuickHang:
		s.quickHang(w.anyHost())
	case StaleFlags:
		for _, h := range w.hosts[w.rng.IntN(2):] {
			w.fences.hv.Do(zvmsim.SetGuest{Guest: zvm.FlagOf(h.guest), State: zvmsim.On})
		}
		s.hang(w.anyHost(), 2*time.Minute+contestToken)
	default:
		s.slowSplit()
	}
}

// raceWayProblem says why a pair does not use its flag guests yet, or returns "".
func (s *story) raceWayProblem() string {
	for _, h := range s.w.hosts {
		if way := h.fenced.Core().Info().RaceWay; s.Nodes == 2 && (way == api.RaceByFlags) != s.Flags {
			return fmt.Sprintf("%s would decide a race by %s", h.name, way)
		}
	}
	return ""
}

// quickHang expects a short pause to be survived, and a hang to end with the token timeout and one order.
func (s *story) quickHang(h *host) {
	w, boot := s.w, h.bootCount
	h.freeze()
	s.advance(w.between(contestToken/2, contestToken-100*time.Millisecond))
	h.thaw()
	s.advance(time.Minute)
	if h.bootCount != boot {
		w.violation("short pause", "%s was fenced for a pause that was shorter than the token timeout", h.name)
	}
	s.await("flags down again", time.Minute, s.raceWayProblem)
	limit := contestToken + 3*time.Second
	if s.Nodes == 2 && !s.Flags && !s.Disk {
		limit = 3 * contestToken // The token and consensus timeouts, a turn, and the order.
	}
	s.hang(h, limit)
	s.await("back by itself", 5*time.Minute, s.fencingProblem)
	s.await("flags down again", 5*time.Minute, s.raceWayProblem)
}

// hang lets a node hang, and expects it to be off within limit.
func (s *story) hang(h *host, limit time.Duration) {
	boot := h.bootCount
	h.freeze()
	if !s.w.until(limit, func() bool { return h.bootCount != boot }) {
		s.w.violation("hung node", "%s still has power after %v", h.name, limit)
	}
	s.w.count("hangs")
}

// slowSplit splits the pair while z/VM is slow. When all requests have had their time, one node must have been spared.
func (s *story) slowSplit() {
	w := s.w
	s.slowDown()
	boots := []int{w.hosts[0].bootCount, w.hosts[1].bootCount}
	spared := func() int {
		return len(slices.DeleteFunc([]int{0, 1}, func(i int) bool { return w.hosts[i].bootCount != boots[i] }))
	}
	w.note("split")
	w.sim.Partition([]cluster.NodeID{1})
	s.advance(w.between(time.Minute, 5*time.Minute))
	w.fences.hv.Do(zvmsim.RemoveFault{})
	w.until(10*time.Minute, func() bool { return spared() < 2 })
	s.advance(2 * (longestDelay + longestLogoff))
	if spared() != 1 {
		w.violation("fence race", "%d of 2 nodes survived the split", spared())
	}
	w.count("races")
}

// slowDown adds the faults of z/VM.
func (s *story) slowDown() {
	w := s.w
	delay := func() time.Duration { return w.between(time.Second, longestDelay).Round(time.Millisecond) }
	if s.Contest == SlowSplit {
		switch w.rng.IntN(3) {
		case 0:
			s.addFault(fmt.Sprintf("do=stall-id,delay=%v", delay()))
		case 1:
			s.addFault(fmt.Sprintf("function=Image_Deactivate,do="+wildFaults[w.rng.IntN(3)], delay()/2))
		}
		return
	}
	functions := []string{"", "function=Image_Activate,", "function=Image_Deactivate,", "function=Image_Status_Query,"}
	for range 1 + w.rng.IntN(6) {
		effect := wildFaults[w.rng.IntN(len(wildFaults))]
		if strings.Contains(effect, "%v") {
			effect = fmt.Sprintf(effect, delay())
		}
		function := functions[w.rng.IntN(len(functions))]
		s.addFault(fmt.Sprintf("%sprobability=0.%d,do=%s", function, 1+w.rng.IntN(6), effect))
	}
}
