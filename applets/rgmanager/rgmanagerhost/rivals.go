//go:build linux

package rgmanagerhost

import (
	"context"
	"fmt"
	"slices"
	"time"

	"github.com/haobox/haobox/applets/rgmanager/executor"
	"github.com/haobox/haobox/applets/rgmanager/rivals"
	"github.com/haobox/haobox/conf/resource"
	"github.com/haobox/haobox/internal/api"
	"github.com/haobox/haobox/internal/cluster"
	"github.com/haobox/haobox/internal/daemon"
	"github.com/haobox/haobox/internal/util/finding"
	"github.com/haobox/haobox/internal/util/phrase"
)

// A "rival" is anything that would start a resource outside the cluster's control, such as a running systemd unit or
// a line in fstab. A "claim" is a unit or a mount that only the cluster may start. An "inspection" searches this host
// for the rivals of all claims. It runs regularly, and whenever a node asks.
//
// This file also carries questions to all members and collects their answers, both for rivals and for the preflight of
// a new configuration. In an executor.Query, From is 0 in a question, and names the answering node in an answer.

const (
	// answersLimit is how long the answers of the nodes are waited for. Our choice: a person waits for them.
	answersLimit = 4 * time.Second
	// freshLimit is how long a question waits for a new inspection. Then the previous one answers it, because an
	// inspection may take longer than answersLimit. Our choice: it leaves time to send the answer.
	freshLimit = answersLimit / 2
	// inspectLimit bounds an inspection of this host. Our choice: that of an agent's question to systemd.
	inspectLimit = 10 * time.Second
	// inspectEvery is the pause after an inspection. Our choice: each has systemd list its units.
	inspectEvery = time.Minute
	// inspectAfterFinding is the pause after one that has found something. Our choice: a passing
	// finding must not cause an alert.
	inspectAfterFinding = 10 * time.Second
)

// queries holds the questions that are under way, and the state of the inspections. Only the daemon's event loop may
// use it.
type queries struct {
	lastID uint64                         // the ID of this node's last question
	asked  map[uint64]chan executor.Query // the channels for the answers to this node's questions, by ID
	// waiting are the replies that the next inspection sends. Each one takes effect only once.
	waiting []func(finding.List)
	// last is the last inspection that has finished.
	last inspection
	// due asks for an inspection although no question waits.
	due bool
	// inspecting says that an inspection is under way. Only one is at a time.
	inspecting bool
	// stopTimer cancels the next periodic inspection. It is nil before the first.
	stopTimer func()
}

// An inspection is what this host was found to have at some time, for the resources of one configuration.
type inspection struct {
	resources *resource.Set
	ended     time.Time
	found     []finding.Finding
}

// validFor reports whether the inspection is of these resources, and the next one is not overdue.
func (i inspection) validFor(resources *resource.Set, now time.Time) bool {
	return i.resources == resources && now.Sub(i.ended) <= inspectEvery+inspectLimit
}

// rivals asks all nodes, and returns what each one has found.
func (h *daemonHost) rivals(ctx context.Context) ([]api.Rivals, error) {
	out := []api.Rivals{}
	var self cluster.NodeID
	claimed := false
	err := h.whenManaging(ctx, func() error {
		self = h.Self().Node
		claimed = h.Resources() != nil && len(rivals.Claims(h.Resources(), "")) > 0
		return nil
	})
	if err != nil || !claimed {
		return out, err
	}
	nodes, answers, err := h.queryMembers(ctx, "", answersLimit)
	for _, n := range nodes {
		found, answered := answers[n]
		if !answered {
			text := fmt.Sprintf("%s did not report within %v whether anything starts resources outside the cluster",
				h.nodeName(n), phrase.Duration(answersLimit))
			found.Findings.Add(finding.Unknown, text, "")
		}
		for i := range found.Findings {
			found.Findings[i].Object = h.nodeName(n)
		}
		out = append(out, api.Rivals{Local: n == self, Findings: found.Items()})
	}
	return out, err
}

// queryMembers sends the question of a preflight to all members, or asks them for their rivals if question is "". It
// returns the nodes that were asked, and the answers that have come within limit.
func (h *daemonHost) queryMembers(
	ctx context.Context, question string, limit time.Duration,
) (nodes []cluster.NodeID, found map[cluster.NodeID]api.NodeAnswer, err error) {
	var asked []cluster.NodeID
	var answers chan executor.Query
	var id uint64 // Only the loop uses it. No question has the ID 0.
	// This is needed after an error too, because the loop may then still ask the question, only later.
	defer h.d.Loop.Post(func() { delete(h.queries.asked, id) })
	err = h.whenManaging(ctx, func() error {
		asked = h.Core().QueryTargets()
		h.queries.lastID++
		// The buffer has room for the answers of all nodes, because onQuery must not block the loop.
		id, answers = h.queries.lastID, make(chan executor.Query, len(h.d.Conf().Nodes)+len(asked))
		h.queries.asked[id] = answers
		h.Step(executor.Query{Asker: h.Self(), ID: id, Preflight: []byte(question)})
		return nil
	})
	if err != nil {
		return nil, nil, err
	}
	timeout, stop := h.d.Env.Clock.After(limit)
	defer stop()
	found = map[cluster.NodeID]api.NodeAnswer{}
	for len(found) < len(asked) {
		select {
		case a := <-answers:
			if slices.Contains(asked, a.From) {
				found[a.From] = api.AnswerOf(a.Findings)
			}
		case <-timeout:
			return asked, found, nil
		case <-ctx.Done():
			return nil, nil, ctx.Err()
		}
	}
	return asked, found, nil
}

// onQuery takes a question to this node, or an answer to one of its own.
func (h *daemonHost) onQuery(q executor.Query) {
	if q.From == 0 && len(q.Preflight) > 0 {
		h.answerPreflight(q)
		return
	}
	if q.From == 0 {
		h.answerRivals(q)
		return
	}
	select {
	case h.queries.asked[q.ID] <- q:
	default: // The question has ended. Its channel is then nil, and never ready.
	}
}

// answerRivals answers a question with a new inspection, or after freshLimit with the previous one.
func (h *daemonHost) answerRivals(q executor.Query) {
	// reply may be called twice, by the timer and by the inspection. The first call sets q.From, so only that one
	// answers.
	reply := func(found finding.List) {
		if q.From == 0 {
			q.From, q.Findings = h.Self().Node, api.NodeAnswer{Findings: found}.Items()
			h.Step(q)
		}
	}
	h.queries.waiting = append(h.queries.waiting, reply)
	h.d.Loop.After(freshLimit, func() {
		last := h.queries.last
		if last.validFor(h.Resources(), h.d.Env.Clock.Now()) {
			reply(last.found)
		}
	})
	h.inspect()
}

// scheduleInspection examines this host without a question, so that luci, the metrics and the alerts know of
// rivals.
func (h *daemonHost) scheduleInspection() {
	h.queries.due = true
	h.inspect()
}

// inspect starts an inspection in the background, if one is wanted and none is running. It is called in the loop.
func (h *daemonHost) inspect() {
	wanted := len(h.queries.waiting) > 0 || h.queries.due
	if h.queries.inspecting || !wanted {
		return
	}
	replies, resources := h.queries.waiting, h.Resources()
	h.queries.waiting, h.queries.due, h.queries.inspecting = nil, false, true
	if h.queries.stopTimer != nil {
		h.queries.stopTimer()
	}
	var claims []rivals.Claim
	if resources != nil {
		claims = rivals.Claims(resources, h.Name())
	}
	h.alignPermits() // A unit that is running here needs its permit before it gets its guard.
	node := rivals.ThisNode(h.d.Env, h.Name())
	node.Units = h.units.NewSurvey()
	go func() {
		ctx, cancel := context.WithTimeout(h.ctx, inspectLimit)
		defer cancel()
		var found []finding.Finding
		if len(claims) > 0 {
			found = node.Inspect(ctx, claims)
		}
		if resources != nil {
			found = append(found, h.keepGuards(h.ctx, node)...)
		}
		if err := daemon.NoteRivals(h.d.Env.FS, found); err != nil {
			h.d.Debugf("record what starts resources outside the cluster: %v", err)
		}
		h.d.Loop.Post(func() { h.finishInspection(resources, found, replies) })
	}()
}

// finishInspection records the result of an inspection, sends the replies that have waited for it, and schedules the
// next one. It is called in the loop.
func (h *daemonHost) finishInspection(resources *resource.Set, found finding.List, replies []func(finding.List)) {
	h.queries.last = inspection{resources, h.d.Env.Clock.Now(), found}
	for _, reply := range replies {
		reply(found)
	}
	pause := inspectEvery
	if len(found) > 0 {
		pause = inspectAfterFinding
	}
	h.queries.inspecting = false
	h.queries.stopTimer = h.d.Loop.After(pause, h.scheduleInspection)
	h.inspect() // Questions may have come in meanwhile.
}
