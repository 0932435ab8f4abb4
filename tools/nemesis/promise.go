// This file compares a promise with what came of it, and runs nothing. A promise is what "haobox status" said before a
// fault: whether the cluster would survive the loss of a node, a site or a link, and which nodes would go on.

package main

import (
	"errors"
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/haobox/haobox/conf/whatif"
)

// A verdict is the result of that comparison.
type verdict string

const (
	// kept and broken are for a loss that the cluster was said to survive.
	kept   verdict = "kept"
	broken verdict = "broken"
	// better and predicted are for one that it was said not to survive.
	better    verdict = "better"
	predicted verdict = "predicted outage"
	// noPromise is for faults that status says nothing about, or cannot know of.
	noPromise verdict = "no promise"
)

// A promise is what a node has said about a loss, with the state of the lab at that time.
type promise struct {
	whatif.Answer
	// from is the node that has given the answer. It is "" if no node had an answer.
	from string
	// void says that another fault has come with the loss, so that the answer does not apply.
	void bool
	// gradual says that other things go on meanwhile, which may restart a service.
	gradual bool
	// services are those that were started.
	services []string
	before   scene
	verdict  verdict
}

// A scene is what the lab sees at one time.
type scene struct {
	at time.Time
	// owners has the node that serves the clients, for each service that does.
	owners map[string]string
	// boots identifies the boot of each machine that is running.
	boots map[string]string
	// members has the membership of each node that has quorum.
	members map[string][]string
	// changes counts how often the address of each service has come or gone.
	changes map[string]int
}

// answer returns what the page says about an event. The name is that of a node or a site; a link needs none.
func (p page) answer(kind whatif.Kind, name string) (whatif.Answer, bool) {
	for _, a := range p.Promises {
		e := a.Event
		named := name == "" || e.Name == name || slices.Contains(e.Nodes, name)
		if e.Kind == kind && named {
			return a, true
		}
	}
	return whatif.Answer{}, false
}

// binds reports whether the cluster has to survive. The lab meets all conditions that status can name for it.
func (p *promise) binds() bool { return p.Survives && !p.void }

// sides returns the sets of nodes of which one has to go on. If the promise binds and names the survivors, that is the
// only set. After the loss of a link, either side will do. Otherwise it is the nodes that were not lost. nodes are all
// nodes of the lab, and are used only if no node had an answer.
func (p *promise) sides(nodes []string) [][]string {
	if p.from != "" {
		nodes = p.before.members[p.from]
	}
	others := without(nodes, p.Event.Nodes)
	switch {
	case p.binds() && !p.EitherSide:
		return [][]string{p.Survivors}
	case p.Event.Kind == whatif.LinkLoss:
		return [][]string{others, without(nodes, others)}
	}
	return [][]string{others}
}

// without returns the elements of all that are not in some.
func without(all, some []string) []string {
	return slices.DeleteFunc(slices.Clone(all), func(x string) bool { return slices.Contains(some, x) })
}

// survived returns nil if a scene shows that one of the sides has gone on, and otherwise why none has. Excused nodes
// have had a fault of their own, so they may come and go.
func (p *promise) survived(now scene, nodes, excused []string) (err error) {
	for _, side := range p.sides(nodes) {
		why := p.goesOn(now, side, excused)
		if why == nil {
			return nil
		}
		if err != nil {
			why = fmt.Errorf("%w, and %w", err, why)
		}
		err = why
	}
	return err
}

// goesOn returns nil if one side carries the cluster: it serves all services, and has quorum without the lost nodes.
// If the promise binds, none of its nodes may have rebooted either.
func (p *promise) goesOn(now scene, side, excused []string) error {
	allowed := slices.Concat(side, excused)
	if len(allowed) == 0 {
		return errors.New("no node is left")
	}
	needed := without(side, excused)
	for _, n := range needed {
		if p.binds() && now.boots[n] != p.before.boots[n] {
			return fmt.Errorf("%s has gone down", n)
		}
	}
	for _, s := range p.services {
		if !slices.Contains(allowed, now.owners[s]) {
			return fmt.Errorf("%s is not served by %s", s, strings.Join(allowed, " or "))
		}
		if p.leavesAlone(s) && now.changes[s] != p.before.changes[s] {
			return fmt.Errorf("%s was interrupted on a node that survived", s)
		}
		needed = append(needed, now.owners[s])
	}
	for _, n := range needed {
		if now.members[n] == nil || len(without(now.members[n], allowed)) > 0 {
			return fmt.Errorf("%s has no quorum without the nodes that are lost", n)
		}
	}
	return nil
}

// leavesAlone reports whether a service was promised to keep running where it is.
func (p *promise) leavesAlone(service string) bool {
	if !p.binds() || p.EitherSide {
		return false
	}
	if p.gradual || !slices.Contains(p.Survivors, p.before.owners[service]) {
		return false
	}
	return !slices.ContainsFunc(p.Effects, func(e whatif.Effect) bool { return e.Service == "service:"+service })
}

func (p *promise) verdictFor(survived bool) verdict {
	switch {
	case p.from == "" || p.void:
		return noPromise
	case p.Survives && survived:
		return kept
	case p.Survives:
		return broken
	case survived:
		return better
	}
	return predicted
}

// String is for the line of a round.
func (p *promise) String() string {
	if p.verdict == better || p.verdict == predicted {
		return fmt.Sprintf("%s (%s)", p.verdict, p.Why())
	}
	return string(p.verdict)
}
