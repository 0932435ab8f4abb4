//go:build linux

// This file lets a part of the cluster go on without the missing nodes. It gets quorum only after each of them is
// known to be off: by its fence device, or else by a person's word.

package lifecycle

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/haobox/haobox/internal/admin/operate"
	"github.com/haobox/haobox/internal/admin/retire"
	"github.com/haobox/haobox/internal/api"
	"github.com/haobox/haobox/internal/cluster"
	"github.com/haobox/haobox/internal/cluster/localnode"
	"github.com/haobox/haobox/internal/fencing/method"
	"github.com/haobox/haobox/internal/fencing/ondemand"
	"github.com/haobox/haobox/internal/hypervisor"
)

// signLimit bounds the question to a missing node whether it is running. Our choice: mostly it is off.
const signLimit = 3 * time.Second

// evidence says how a missing node is known to be off.
type evidence int

const (
	foundOff evidence = iota
	fenced
	confirmed
)

// startAlone starts this node, makes sure that the missing nodes are off, and goes on without them.
func (s *starter) startAlone(ctx context.Context) (r operate.LifecycleResult, err error) {
	missing, err := s.confirmAlone(ctx)
	if err != nil || s.order.Check {
		return r, err
	}
	r.Changed = missing != nil
	engine, err := s.joinWhoever(ctx)
	if err != nil {
		return r, err
	}
	awaited := s.awaited(ctx, engine)
	if slices.ContainsFunc(awaited, func(name string) bool { return !slices.Contains(missing, name) }) {
		return r, errChanged
	}
	off := map[string]evidence{}
	for _, name := range awaited {
		off[name], err = s.ensureOff(ctx, name)
		if err != nil {
			return r, err
		}
	}
	lowered, err := s.claimQuorum(ctx, engine)
	if err == nil {
		err = s.await(ctx, s.limit, func() (string, error) { return s.passOn(ctx, engine.Ring.Seq, off) })
	}
	if err == nil {
		err = s.awaitServices(ctx, &r)
	}
	r.Text = "The cluster and its services are running."
	if lowered {
		r.Notes = append(r.Notes, "A missing node joins as usual when it starts. If this node boots before that, "+
			`repeat this command. "haobox node remove" takes a node out for good.`)
	}
	return r, err
}

var errChanged = errors.New(`the members have changed meanwhile: see "haobox status", and repeat this command`)

// confirmAlone returns the nodes that may have to be fenced, after the person has agreed to that.
func (s *starter) confirmAlone(ctx context.Context) (missing []string, err error) {
	for _, name := range s.order.Off {
		_, err = operate.FindNode(s.conf, name)
		if err != nil {
			return nil, err
		}
	}
	engine, member := retire.Membership(ctx, s.Env)
	if !member {
		engine = cluster.Status{}
	}
	missing = s.awaited(ctx, engine)
	if missing == nil {
		return nil, nil
	}
	for _, name := range missing {
		if s.hasQuorum(ctx, name) {
			return nil, fmt.Errorf(`%s is running the cluster, with quorum: run "haobox node start" to join it, `+
				"and check the network if that fails", name)
		}
	}
	names := strings.Join(missing, ", ")
	return missing, s.Confirm([]string{
		"The cluster goes on without " + names + ", and starts all services here.",
		"Each of those nodes is fenced first, unless it is off. If only the network has failed, " +
			"that ends the services which are running there.",
	})
}

// hasQuorum reports whether a missing node says that it has quorum. Silence proves nothing.
func (s *starter) hasQuorum(ctx context.Context, name string) bool {
	ctx, cancel := context.WithTimeout(ctx, signLimit)
	defer cancel()
	page, err := s.pageOf(ctx, name)
	return err == nil && page.Quorate
}

// awaited returns the other nodes that must be off. Without quorum these are all that are missing: one that has left
// in order may have started since.
func (s *starter) awaited(ctx context.Context, engine cluster.Status) (names []string) {
	domain, _ := s.daemons().FenceDomain(ctx) // Without fenced, it is not established.
	for _, n := range s.conf.Nodes {
		id := cluster.NodeID(n.ID)
		known := engine.Quorate && domain.Established && !slices.Contains(domain.Victims, id)
		if !known && !slices.Contains(engine.Members(), id) && !s.isHere(ctx, n.Name) {
			names = append(names, n.Name)
		}
	}
	return names
}

// joinWhoever starts the cluster on this node. A node that was stopped gives the others some time to join it.
func (s *starter) joinWhoever(ctx context.Context) (engine cluster.Status, err error) {
	_, member := retire.Membership(ctx, s.Env)
	err = s.launchHere(ctx)
	if err == nil && !member {
		s.Progress(fmt.Sprintf("The cluster is starting on this node. The others get %v to join.", joinLimit))
		err = s.await(ctx, joinLimit, func() (string, error) {
			engine, _ = retire.Membership(ctx, s.Env)
			if len(engine.Members()) < len(s.conf.Nodes) {
				return "not all nodes are members", nil
			}
			return "", nil
		})
	}
	if err != nil && !errors.Is(err, errLate) {
		return engine, err
	}
	engine, member = retire.Membership(ctx, s.Env)
	if !member {
		return engine, errors.New(`corosync has not started: "haobox doctor" tells why`)
	}
	return engine, nil
}

// ensureOff makes sure that a node is off. One that is off already is not fenced, which might switch it on.
func (s *starter) ensureOff(ctx context.Context, name string) (evidence, error) {
	s.Progress("Asking the fence devices whether " + name + " is off.")
	ask := ondemand.NodeRequest{Node: name, Mode: method.ModeStatus, Drivers: hypervisor.Drivers()}
	answer, err := ondemand.RunNode(ctx, s.Env, ask)
	if err == nil && answer.Result.OK && answer.Off {
		s.Progress(name + " is off.")
		return foundOff, nil
	}
	s.Progress("Fencing " + name + ".")
	err = retire.RunFence(ctx, s.Env, name)
	if err == nil || ctx.Err() != nil {
		return fenced, err
	}
	s.Progress("Warning: " + err.Error())
	if !slices.Contains(s.order.Off, name) && s.ConfirmOff(name) != nil {
		return 0, fmt.Errorf("%w, so it may still be running, and nothing was started; "+
			"switch it off yourself, and only then repeat this with --confirm-off %s", err, name)
	}
	s.Env.Log.Warn("a person confirms that " + name + " is off")
	return confirmed, nil
}

// claimQuorum lowers the expected votes to those of the members, unless they have quorum. before is the cluster at
// the time when the missing nodes were chosen.
func (s *starter) claimQuorum(ctx context.Context, before cluster.Status) (lowered bool, err error) {
	e, err := localnode.Connect(ctx, s.Env)
	if err != nil {
		return false, err
	}
	defer e.Close()
	now, err := e.Status(ctx)
	switch {
	case err != nil || now.Quorate:
		return false, err
	case now.Ring.Seq != before.Ring.Seq:
		return false, errChanged
	}
	votes := max(now.Total, 1)
	err = e.(cluster.Admin).SetExpected(ctx, votes)
	if err != nil {
		return false, fmt.Errorf("set the expected votes to %d: %w", votes, err)
	}
	s.Env.Log.Warn(fmt.Sprintf("expected votes set to %d by hand, to go on without the missing nodes", votes))
	return true, nil
}

// passOn tells fenced about its victims what was known of them in a ring. It returns what this node still lacks.
// fenced sees for itself that a node was found to be off.
func (s *starter) passOn(ctx context.Context, ring uint64, off map[string]evidence) (what string, err error) {
	domain, _ := s.daemons().FenceDomain(ctx) // Without fenced, this node lacks something.
	engine, _ := retire.Membership(ctx, s.Env)
	for name, how := range off {
		// A node that has been a member since then may have started services.
		if !slices.Contains(domain.Victims, s.idOf(name)) || engine.Ring.Seq != ring {
			continue
		}
		what = "fenced waits for " + name
		switch how { // If fenced does not take it, the next look repeats it.
		case fenced:
			_ = s.daemons().ReportFenced(ctx, api.ExternalFence{Node: s.idOf(name), Ring: ring})
		case confirmed:
			_ = s.daemons().AckFenced(ctx, name)
		}
	}
	if what != "" {
		return what, nil
	}
	page, _ := s.localPage(ctx) // lack takes nil.
	return s.lack(page, here), nil
}
