//go:build linux

// This file tests fencing without fencing anybody: it asks each fence device of a node for that node's status. The
// answers for one node are called a "proof", whether the devices have worked or not. fenced shares the proofs with all
// members. A proof also lists the machines that a device has reported as off (CalledOff) or as on (CalledOn) while the
// node was known to run. A device that calls a running node off controls the wrong machine. A victim is a node that
// fenced has to fence. A method is one way to fence a node, with one or more devices.

package ondemand

import (
	"context"
	"errors"
	"slices"
	"sync"
	"time"

	"github.com/haobox/haobox/applets/fenced/fenceexec"
	"github.com/haobox/haobox/applets/fenced/guestwatch"
	"github.com/haobox/haobox/applets/fenced/method"
	"github.com/haobox/haobox/conf/config"
	"github.com/haobox/haobox/internal/api"
	"github.com/haobox/haobox/internal/cluster/localnode"
	"github.com/haobox/haobox/internal/cluster/machineid"
	"github.com/haobox/haobox/internal/daemon"
	"github.com/haobox/haobox/platform"
)

// CheckLimit bounds a whole check. Ours: less than the 10 minutes that luci waits for it.
const CheckLimit = 9 * time.Minute

// CheckLock names the lock that the command fence_check holds. fenced gives its holder fence_check_delay to end
// before it fences, and then sends it SIGTERM.
const CheckLock = "fence_check"

// ErrCheckRunning means that the command fence_check is asking the devices already.
var ErrCheckRunning = errors.New("another process is checking the fence devices")

// CheckOptions are the settings of a check.
type CheckOptions struct {
	// Drivers try each password once before the agents send it.
	Drivers guestwatch.Set
	// Insist says that a person has corrected a fault and wants it tested now. That has three effects:
	//   - A password is sent however often it was refused.
	//   - The check does not give way to a fencing, because that fencing may be waiting for this very check.
	//   - The proofs are Authoritative: they count also for a victim, and replace a recorded lack of privileges.
	Insist bool
	// NoRecord says that the configuration may not be the running one. The results are then kept from fenced, and the
	// agents run without the test that this machine is the node which the configuration describes.
	NoRecord bool
	// Running are nodes that are known to run although they are not members. Their devices must not say "off".
	Running []string
}

// Checker asks fence devices for the status of their nodes, and gives fenced the results as proofs.
// It is for one goroutine.
type Checker struct {
	env       platform.Env
	conf      *config.Config
	opt       CheckOptions
	passwords fenceexec.Passwords
	recordErr error // the first error with which fenced did not take a proof
}

// NewChecker returns a Checker for the nodes of conf.
func NewChecker(env platform.Env, conf *config.Config, opt CheckOptions) *Checker {
	passwords := fenceexec.Passwords{Fenced: api.NewClient(env.FS), Drivers: opt.Drivers, Insist: opt.Insist}
	return &Checker{env: env, conf: conf, opt: opt, passwords: passwords}
}

// CheckAll checks all nodes from within a process that fenced must not end. So it does not take [CheckLock].
// It stops by itself as soon as fenced has a victim, as fenced's own proofs do, unless it insists.
//
// The results are valid also with an error, which is [ErrCheckRunning], [context.DeadlineExceeded], or
// [context.Canceled] if ctx or a victim has stopped the check.
func (c *Checker) CheckAll(ctx context.Context) (results []MethodResult, err error) {
	return c.checkNodes(ctx, c.conf.Nodes)
}

// checkNodes is CheckAll for some nodes.
func (c *Checker) checkNodes(ctx context.Context, nodes []config.Node) (results []MethodResult, err error) {
	if daemon.LockHolder(c.env, CheckLock) != 0 {
		return nil, ErrCheckRunning
	}
	ctx, cancel := context.WithTimeout(ctx, CheckLimit)
	var watching sync.WaitGroup
	defer watching.Wait() // It runs after cancel, which ends the goroutine.
	defer cancel()
	watching.Go(func() {
		if c.opt.Insist {
			return // A fencing may be waiting for this very check.
		}
		// The error is ignored: if fenced cannot be reached, there is no fencing on this node to give way to.
		_ = followNodes(ctx, c.env, func(n api.FenceNode) error {
			if n.State == api.NodeVictim {
				cancel()
			}
			return nil
		})
	})
	for i := range nodes {
		err = c.CheckNode(ctx, &nodes[i], func(r MethodResult) { results = append(results, r) })
		if err != nil {
			break
		}
	}
	return results, err
}

// CheckNode checks each method of a node, and calls report with its result. The error is that of ctx.
func (c *Checker) CheckNode(ctx context.Context, n *config.Node, report func(MethodResult)) error {
	// Some devices, such as fence_kdump, cannot be asked for a status. A method that has only those is skipped, unless
	// the node has no other kind. A method without any device is not skipped, so that it is reported as failed.
	hasStatus := func(m config.Method) bool {
		return len(m.Devices) == 0 ||
			slices.ContainsFunc(m.Devices, func(d config.Device) bool { return method.HasStatus(c.conf, d) })
	}
	proof := method.EmptyProof(c.conf, n)
	for i := range min(len(n.Methods), method.MaxMethods) {
		if !hasStatus(n.Methods[i]) && slices.ContainsFunc(n.Methods, hasStatus) {
			report(MethodResult{Node: n.Name, Method: i + 1, Skipped: true})
			continue
		}
		result, part := c.checkMethod(ctx, n, i+1)
		report(result)
		if ctx.Err() != nil {
			return ctx.Err()
		}
		proof.Answers = append(proof.Answers, part.Answers...)
		proof.CalledOff = append(proof.CalledOff, part.CalledOff...)
		proof.CalledOn = append(proof.CalledOn, part.CalledOn...)
	}
	c.record(ctx, proof)
	return nil
}

// RecordErr returns why fenced has not taken a proof, or nil. After such an error, fenced is not asked again.
func (c *Checker) RecordErr() error { return c.recordErr }

// checkMethod asks the devices of one method, which counts from 1.
func (c *Checker) checkMethod(ctx context.Context, n *config.Node, number int) (MethodResult, api.Proof) {
	wasRunning := c.isKnownToRun(ctx, n)
	identity := LoadIdentities(c.env.FS, c.conf.Name).Of(n.Name)
	// The identity names the machine in which the node last ran as a member, and a method for another machine fails.
	// A node that is not a member (such as one in Running) may have moved to another guest since, so the machine is
	// not compared. The node makes that comparison itself when it joins.
	if !wasRunning || slices.Contains(c.opt.Running, n.Name) {
		identity.Machine = config.Machine{}
	}
	agents := fenceexec.Runner{Env: c.env, Passwords: &c.passwords, CheckAgent: c.machineGuard(ctx)}
	// New fails only with ModeFence.
	run, actions, _ := method.New(c.env.Clock.Now(), method.ModeStatus, c.conf, n.Name,
		method.Options{Method: number, Running: wasRunning, Identity: identity})
	entries := agents.RunAll(ctx, run, actions).Result.Entries
	// The answer "off" is a fault only if the node has run all the time. It may have failed while the agents ran.
	ranThroughout := wasRunning && c.isKnownToRun(ctx, n)
	proof := method.ProofOfStatus(c.conf, n, entries, ranThroughout)
	// Failed says that the method is not shown to work. Refused adds that a device has failed, and is not merely one
	// that cannot be asked.
	result := MethodResult{Node: n.Name, Method: number, Failed: !proof.Works(), Refused: proof.Failure() != nil}
	for i, e := range entries { // The proof has one answer for each entry, in the same order.
		if proof.Answers[i].Outcome == api.OutcomeWorks {
			continue
		}
		if e.Code == api.CodeStatusOff {
			e.Detail = proof.Answers[i].Detail // It explains that the device controls the wrong machine.
		}
		result.Faults = append(result.Faults, DeviceFault{DeviceResult: e, Args: run.ArgsOf(e)})
	}
	return result, proof
}

// machineGuard returns the test that refuses to run an agent if this machine may not be the node whose name it has,
// such as a copy of that node's disk in another guest. It returns nil if there is nothing to compare.
func (c *Checker) machineGuard(ctx context.Context) func(agent string) error {
	facts := machineid.Load(c.env.FS)
	if c.opt.NoRecord || facts.Machine == (config.Machine{}) {
		return nil
	}
	local, _ := localnode.LocalName(ctx, c.env, c.conf) // Without a name, the test lets every agent run.
	return facts.Judge(c.conf, local).CheckAgent
}

// isKnownToRun reports whether a node is in CheckOptions.Running, or fenced has it as a member.
func (c *Checker) isKnownToRun(ctx context.Context, n *config.Node) bool {
	if slices.Contains(c.opt.Running, n.Name) {
		return true
	}
	domain, err := api.GetFenceDomain.Call(ctx, fencedClient(c.env))
	return err == nil &&
		slices.ContainsFunc(domain.Nodes, func(x api.DomainNode) bool { return x.Name == n.Name && x.Member })
}

// record gives fenced the proof for a node.
func (c *Checker) record(ctx context.Context, p api.Proof) {
	if c.opt.NoRecord || len(p.Answers) == 0 {
		return
	}
	if c.recordErr != nil {
		return
	}
	p.Authoritative = c.opt.Insist
	c.recordErr = api.SubmitProof.Call(ctx, fencedClient(c.env), api.ProofRequest{Proof: p, Wait: true})
}

func fencedClient(env platform.Env) api.Client { return api.NewClient(env.FS).WithLimit(CallLimit) }
