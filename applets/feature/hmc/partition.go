// This file finds a partition on the HMC, the Hardware Management Console, and decides what its status proves. A CPC
// is one IBM Z machine. It runs in classic mode or in DPM mode, whose APIs have different names and statuses. The HMC
// may keep showing the last known status of a partition after it has lost contact with the CPC, so a status counts
// only while the CPC is reachable.

package hmc

import (
	"context"
	"fmt"
	"net/http"
	"net/url"
	"regexp"
	"slices"
	"strings"

	"github.com/haobox/haobox/internal/agentproto"
)

// plug names a partition. Fence agents call the thing that they switch a "plug".
type plug struct{ cpc, partition string }

func (p plug) String() string { return p.cpc + "/" + p.partition }

// object is an entry in the HMC's list of machines or of partitions.
type object struct {
	Name   string `json:"name"`
	URI    string `json:"object-uri"`
	Status string `json:"status"`
	// DPM says that a machine is managed by Dynamic Partition Manager. Old HMCs leave it out.
	DPM bool `json:"dpm-enabled"`
}

// reachable reports whether the HMC is in contact with a machine. If not, it may show an old status of a partition.
func (cpc object) reachable() bool {
	switch cpc.Status {
	case "operating", "active", "acceptable", "exceptions", "degraded", "service", "service-required",
		"not-operating", "no-power":
		return true
	}
	return false
}

// partition is a partition with its machine, as the HMC has shown them.
type partition struct {
	object
	cpc object
}

func (p partition) plug() plug { return plug{p.cpc.Name, p.Name} }

func (p partition) String() string { return fmt.Sprintf("%s has the status %q", p.plug(), p.Status) }

// state is what a status means for fencing.
type state int

const (
	unknown  state = iota
	off            // The partition has no memory, processors or channels.
	running        // An operating system may be running.
	halted         // Its processors stand still. They can go on, and so can its I/O.
	changing       // It is on its way to off or to running.
)

// String returns the word that the agent's action list-status prints. A partition that is halted or changing is "on".
func (s state) String() string {
	switch s {
	case unknown:
		return "UNKNOWN"
	case off:
		return "off"
	}
	return "on"
}

// The statuses of a partition in each mode. Source: the tables of IBM's Ansible modules for the HMC. DPM also has
// "communications-not-active" and "status-check", which say nothing about the partition.
var (
	classicStates = map[string]state{
		"not-activated": off,
		"not-operating": halted,
		"operating":     running, "acceptable": running, "exceptions": running,
	}
	dpmStates = map[string]state{
		"stopped": off, "reservation-error": off, // The machine lacks some of what is reserved for the next start.
		"paused": halted, "terminated": halted,
		"active": running, "degraded": running,
		"starting": changing, "stopping": changing,
	}
)

// state returns what the status means for fencing. A status that is not listed is unknown.
func (p partition) state() state {
	switch {
	case !p.cpc.reachable():
		return unknown
	case p.cpc.DPM:
		return dpmStates[p.Status]
	}
	return classicStates[p.Status]
}

// find returns a partition whose state is known.
func (s *session) find(ctx context.Context, name plug) (p partition, err error) {
	p.cpc, err = s.findCPC(ctx, name.cpc)
	if err != nil {
		return p, err
	}
	p.object, err = s.named(ctx, p.cpc.URI, partitionsOf(p.cpc), name.partition)
	switch {
	case err != nil:
		return p, fmt.Errorf("find the partition %s: %w", name, err)
	case p.state() == unknown:
		return p, failf(agentproto.StatusUnknown, "%s, which is neither on nor off; check it on the HMC", p)
	case p.state() == off:
		// The HMC may have lost contact with the machine since the first query, and this "off" would then be stale.
		_, err = s.findCPC(ctx, name.cpc)
	}
	return p, err
}

// findCPC returns a machine that the HMC is in contact with.
func (s *session) findCPC(ctx context.Context, name string) (object, error) {
	cpc, err := s.named(ctx, "/api", "cpcs", name)
	switch {
	case err != nil:
		return cpc, fmt.Errorf("find the CPC %s: %w", name, err)
	case !cpc.reachable():
		return cpc, failf(agentproto.StatusUnknown, "the CPC %s has the status %q, so the HMC cannot see its "+
			"partitions; repair its connection to the support element, or name a second HMC", name, cpc.Status)
	}
	return cpc, nil
}

// partitionsOf returns what the API calls the partitions of a machine.
func partitionsOf(cpc object) string {
	if cpc.DPM {
		return "partitions"
	}
	return "logical-partitions"
}

// named returns the one object of a kind that has a name. The HMC takes the filter for a regular expression.
func (s *session) named(ctx context.Context, parent, kind, name string) (object, error) {
	// QueryEscape writes a space as "+". "%20" is understood everywhere.
	filter := strings.ReplaceAll(url.QueryEscape(regexp.QuoteMeta(name)), "+", "%20")
	all, err := s.objects(ctx, parent, kind, "?name="+filter)
	if err != nil && codeOf(err).status != http.StatusNotFound { // "Not found" is reported below, as no match.
		return object{}, err
	}
	all = slices.DeleteFunc(all, func(o object) bool { return o.Name != name })
	if len(all) != 1 {
		return object{}, failf(agentproto.StatusUnknown, "user %s sees %d with that name; case matters, "+
			"and the user needs access to the object; the list action prints the names", s.user, len(all))
	}
	return all[0], nil
}

// objects lists the objects of a kind below parent. The answer has only the field that is named after kind.
func (s *session) objects(ctx context.Context, parent, kind, query string) ([]object, error) {
	var answer struct {
		CPCs       []object `json:"cpcs"`
		LPARs      []object `json:"logical-partitions"`
		Partitions []object `json:"partitions"`
	}
	err := s.get(ctx, parent+"/"+kind+query, &answer)
	return slices.Concat(answer.CPCs, answer.LPARs, answer.Partitions), err
}

// partitions returns all that the user can see. It leaves out a machine that is out of reach and cannot be listed.
func (s *session) partitions(ctx context.Context) (all []partition, err error) {
	cpcs, err := s.objects(ctx, "/api", "cpcs", "")
	if err != nil {
		return nil, fmt.Errorf("list the CPCs: %w", err)
	}
	for _, cpc := range cpcs {
		found, err := s.objects(ctx, cpc.URI, partitionsOf(cpc), "")
		if err != nil && cpc.reachable() {
			return nil, fmt.Errorf("list the partitions of %s: %w", cpc.Name, err)
		}
		for _, o := range found {
			all = append(all, partition{o, cpc})
		}
	}
	return all, nil
}
