//go:build linux

package rgmanagerhost

import (
	"context"
	"slices"
	"sync"
	"time"

	"github.com/haobox/haobox/internal/config/resource"
	"github.com/haobox/haobox/internal/services/agents"
	"github.com/haobox/haobox/internal/services/catalog"
	"github.com/haobox/haobox/internal/services/executor"
	"github.com/haobox/haobox/internal/services/healthcheck/prober"
	"github.com/haobox/haobox/internal/services/resourceexec"
	"github.com/haobox/haobox/internal/services/rgmanager"
)

// agentLookupTTL is how long after it was put into the agent directory an agent of
// an administrator may wait until it is used in the place of ours. Our choice: the
// checks of a moment look for it once.
const agentLookupTTL = time.Second

// NativeAgents makes our own agents, by resource type.
func NativeAgents(m agents.Machine) map[string]*agents.Agent {
	byType := map[string]*agents.Agent{}
	for _, k := range catalog.Kinds() {
		byType[k.Type] = k.New(m)
	}
	return byType
}

// startsProcesses are the actions after which a resource may have new processes to watch.
var startsProcesses = []string{"start", resource.ActionPromote, resource.ActionDemote, resource.ActionFollow}

// agentRuns has the resource agents that run. They outlive the daemon's context, until endAgents.
type agentRuns struct {
	machine agents.Machine
	runner  resourceexec.Runner
	ctx     context.Context
	cancel  context.CancelFunc
	running sync.WaitGroup
}

// Agent makes the job at once, because the resource tree is the core's and must not be read
// while the core steps.
func (h *daemonHost) Agent(a executor.RunAgent) rgmanager.Agent {
	j := resourceexec.FromCall(a.Call, resource.AgentDir)
	j.ExpectFailure = j.ExpectFailure || a.FailureExpected
	j.Unmounted = a.UnmountedDirs
	j.Adopting = a.Adopting
	j.ToleratePauses(h.Conf())
	h.announceRecovery(a, j)
	subject := prober.ResourceOf(a.Call.Node)
	if a.ProvenOffOwner != "" {
		j.Environ = append(j.Environ, agents.OffVariable+"="+a.ProvenOffOwner)
	}
	var status *resourceexec.Job
	if j.Action == "start" && j.Type == "script" {
		check := resource.Call{
			Node: a.Call.Node, Action: "status", Instance: a.Call.Instance, Timeout: statusLimit, Enforced: true,
		}
		status = new(resourceexec.FromCall(check, resource.AgentDir))
	}
	return func(ended func(executor.AgentEnded)) (kill func()) {
		ctx, cancel := context.WithCancel(h.runs.ctx)
		done := func() {}
		if j.Action != "status" && j.Action != resource.ActionFollowers { // checks come in bursts, also at rest
			done = h.d.Busy()
		}
		h.runs.running.Go(func() {
			defer cancel()
			if h.MustDefer(a) {
				h.d.Loop.Post(func() { done(); h.Requeue(a.ID) })
				return
			}
			if j.Action == "stop" {
				go h.reportProgress(ctx, subject)
			}
			if j.Action == "stop" || j.Action == resource.ActionDemote {
				j.OnProgress = func() { h.d.Loop.Post(func() { h.Step(executor.StopProgressed{}) }) }
			}
			res := h.runAgent(ctx, a.Service, j, status)
			h.d.Loop.Post(func() {
				done()
				h.metrics.observeAgent(j.Type, j.Action, res)
				h.explainAgent(a, j, res)
				ended(executor.AgentEnded{Exit: res.Exit, Unknown: res.Unknown, Reason: res.Reason,
					Report: res.Report})
				if slices.Contains(startsProcesses, j.Action) && res.Exit == 0 {
					h.watch.onResourceStart(a.Service)
				}
			})
		})
		return cancel
	}
}

// endAgents kills the agents that still run and waits for them, but at most for closeLimit.
func (h *daemonHost) endAgents() {
	h.runs.cancel()
	done := make(chan struct{})
	go func() { h.runs.running.Wait(); close(done) }()
	c, stop := h.d.Env.Clock.After(closeLimit)
	defer stop()
	select {
	case <-done:
	case <-c:
	}
}

// closeLimit is how long the end of agents is waited for at the end of the
// daemon: somewhat more than package resourceexec waits after its SIGKILL.
const closeLimit = 3 * time.Second
