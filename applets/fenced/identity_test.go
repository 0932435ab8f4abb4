package fenced

import (
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/haobox/haobox/applets/fenced/fencing"
	"github.com/haobox/haobox/applets/fenced/method"
	"github.com/haobox/haobox/conf/config"
	"github.com/haobox/haobox/internal/api"
)

// fencesAfterCrash expects whether node 1 runs an agent that fences node 2.
func fencesAfterCrash(t *testing.T, a, b *prover, want bool) {
	t.Helper()
	b.Close()
	a.sim.Crash(2)
	a.sim.Run(2 * time.Minute)
	if slices.Contains(a.did, "reboot") != want || (len(a.Core().Info().Victims) == 0) != want {
		t.Errorf("did %q", a.did)
	}
}

// TestIdentity_CalledOff: a device has called a running node off. Is it used when that node fails?
func TestIdentity_CalledOff(t *testing.T) {
	t.Parallel()
	answer := func(exit int) func(a, _ *prover) {
		return func(a, _ *prover) { a.status.Exit = exit; a.sim.Run(time.Hour) }
	}
	with := func(option string) func(a, _ *prover) {
		return func(a, _ *prover) {
			a.conf = configure(t, oneDevice, strings.Replace(oneDevice, `"d"`, `"d" `+option, 1))
		}
	}
	for name, tc := range map[string]struct {
		then func(a, b *prover)
		used bool
	}{
		"unresolved":            {answer(2), false},
		"after an error":        {answer(1), false},
		"after a true answer":   {answer(0), true},
		"with another password": {with(`passwd="new"`), false},
		"with another port":     {with(`port="7"`), true},
		"after its own check": {func(a, b *prover) {
			a.hangs = true
			b.check(2, api.CodeStatusOn, false)
			b.sim.Run(time.Second)
		}, false},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			a, b := provers(t, func(p *prover) { p.status.Exit = 2 })
			tc.then(a, b)
			fencesAfterCrash(t, a, b, tc.used)
		})
	}
}

// A node that has just died still counts as a member. The true "off" must not stop its failover.
func TestIdentity_TrulyOff(t *testing.T) {
	t.Parallel()
	a, b := provers(t)
	b.Close()
	a.check(2, api.CodeStatusOff, false)
	a.sim.Run(time.Second)
	fencesAfterCrash(t, a, b, true)
}

func TestIdentity_OutlivesTheDaemons(t *testing.T) {
	t.Parallel()
	old, _ := provers(t, func(p *prover) { p.status.Exit = 2 })
	a, b := provers(t, func(p *prover) { p.status = method.Ended{Exit: 1} })
	a.Step(old.identities)
	a.sim.Run(time.Second)
	fencesAfterCrash(t, a, b, false)
}

func TestIdentity_PortOfAStranger(t *testing.T) {
	t.Parallel()
	for guest, proof := range map[string]string{"N5": "proven", "N2": "failed"} {
		a, b := provers(t, func(p *prover) {
			p.conf = configure(t, oneDevice, strings.Replace(oneDevice, `"d"`, `"d" port="N5"`, 1))
			p.conf.FenceDevices[0].Agent = config.AgentZVMIP
		})
		b.Step(fencing.Identified{Machine: config.Machine{Hypervisor: config.ZVM, Guest: guest}})
		a.knows(t, 5*time.Second, "proven by n2, "+proof+" by n1")
		fencesAfterCrash(t, a, b, guest == "N5")
	}
}

// A machine that stays out is believed only if the node itself has never said what it is.
func TestIdentity_StaysOut(t *testing.T) {
	t.Parallel()
	for _, isClone := range []bool{false, true} {
		a, b := provers(t, func(p *prover) {
			p.conf = configure(t, oneDevice, strings.Replace(oneDevice, `"d"`, `"d" port="N5"`, 1))
			p.conf.FenceDevices[0].Agent = config.AgentZVMIP
		})
		if isClone {
			b.Step(fencing.Identified{Machine: config.Machine{Hypervisor: config.ZVM, Guest: "N5"}})
			a.sim.Run(5 * time.Second)
		}
		b.Close()
		a.Step(fencing.StaysOut{Node: "n2", Machine: config.Machine{Hypervisor: config.ZVM, Guest: "N2"}})
		a.sim.Run(time.Second)
		fencesAfterCrash(t, a, b, isClone)
	}
}

func TestIdentity_HoldsTheJoin(t *testing.T) {
	t.Parallel()
	sim := newSim()
	bootProver(t, sim, 1, nil)
	b := bootProver(t, sim, 2, nil)
	for _, hold := range []bool{true, false} {
		b.Step(fencing.Identified{HoldJoin: hold})
		sim.Run(time.Minute)
		if b.Core().Info().Joined == hold {
			t.Errorf("held: %v, and joined: %[1]v", hold)
		}
	}
}
