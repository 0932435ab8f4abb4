// This file has the checks that the decoder applies to rgmanager's messages and snapshots. Each rule holds for all
// values of its type, wherever they occur. One value that breaks a rule makes the whole message invalid.

package state

import (
	"errors"
	"fmt"

	"github.com/haobox/haobox/applets/rgmanager/healthcheck"
	"github.com/haobox/haobox/applets/rgmanager/record"
	"github.com/haobox/haobox/applets/rgmanager/scheduler"
	"github.com/haobox/haobox/conf/resource"
	"github.com/haobox/haobox/internal/api"
	"github.com/haobox/haobox/internal/cluster"
	"github.com/haobox/haobox/internal/cluster/codec"
)

// Limits of what is decoded.
const (
	// maxName is the longest text in a message, in bytes. The sender cuts longer ones.
	maxName     = 4096
	maxServices = 1 << 16
	maxNodes    = 1 << 10
	maxQueue    = 16
	// maxFindings is how many findings an answer carries. Our choice: more than fit on a screen.
	maxFindings = 100
	// MaxPreflight is the longest QueryMsg.Preflight, in bytes. Our choice: a quarter of a message of corosync.
	MaxPreflight = 256 << 10
)

// wireRules returns what the values in messages and snapshots must satisfy. A list without a rule may have up to
// maxSettings elements.
func wireRules() []codec.Rule {
	return []codec.Rule{
		codec.MaxLen[[]cluster.NodeID](maxNodes), codec.MaxLen[[]cluster.Member](maxNodes),
		codec.MaxLen[[]cluster.Change](maxNodes), codec.MaxLen[[]*Node](maxNodes), codec.MaxLen[[]Echo](maxNodes),
		codec.MaxLen[[]policyNode](maxNodes), codec.MaxLen[[]scheduler.DomainNode](maxNodes),
		codec.MaxLen[[]scheduler.Candidate](maxNodes), codec.MaxLen[[]resource.Follower](maxNodes),
		codec.MaxLen[[]record.NodeFailures](maxNodes), codec.MaxLen[[]record.Fencing](maxNodes),
		codec.MaxLen[[]record.Preference](maxNodes),
		codec.MaxLen[[]record.NodeResult](maxNodes), codec.MaxLen[[]record.PeerReport](maxNodes),
		codec.MaxLen[[]uint16](healthcheck.MaxPorts), codec.MaxLen[[]record.Receipt](maxNodes),

		codec.MaxLen[[]string](maxServices), codec.MaxLen[[]*Record](maxServices),
		codec.MaxLen[[]ServicePolicy](maxServices), codec.MaxLen[[]api.Shortfall](maxServices),
		codec.MaxLen[SuccessorMsg](maxServices), codec.MaxLen[ReleaseMsg](maxServices),
		codec.MaxLen[[]api.FirewallPort](maxFirewallPorts), codec.MaxLen[[]api.Inventory](maxServices),
		codec.MaxLen[[]api.ServiceDisk](maxDisks),

		codec.MaxLen[[]record.Pending](maxQueue), codec.MaxLen[[]Decision](MaxHistory),
		codec.MaxLen[[]*dampening](maxAttributes), codec.MaxLen[[]api.AttributeChange](maxAttributes),
		codec.MaxLen[[]resource.Problem](resource.MaxProblems), codec.MaxLen[[]resource.Digest](resource.MaxDigests),
		codec.MaxLen[[]api.AnswerItem](maxFindings), codec.MaxLen[[]byte](MaxPreflight),

		// Each Range limits one enumeration, which the type of its constants selects, to its first and last value.
		codec.Range(0, record.TaskProbe), codec.Range(0, record.AfterStopRemove), codec.Range(0, record.Revoked),
		codec.Range(0, record.RefreshUndecided), codec.Range(0, opCount-1), codec.Range(0, pairOpCount-1),
		codec.Range(ReportDone, reportCount-1), codec.Range(0, recoverFence),

		codec.Required[Request](), codec.Required[*Policy](),

		codec.Check(checkPolicy), codec.Check(checkRecord), codec.Check(checkPair), codec.Check(checkPosition),
		codec.Check(sortSettings),
	}
}

// checkPolicy refuses nodes without an ID, and services without a unique name or with a negative limit.
func checkPolicy(p *Policy) error {
	for _, n := range p.Nodes {
		if n.ID == 0 {
			return fmt.Errorf("node %q has no ID", n.Name)
		}
	}
	seen := make(map[string]bool, len(p.Services))
	for i := range p.Services {
		s := &p.Services[i]
		badName := s.Name == "" || seen[s.Name]
		badNumber := min(s.Exclusive, s.MaxRestarts, s.OwnRestarts) < 0
		if badName || badNumber {
			return fmt.Errorf("service %q", s.Name)
		}
		seen[s.Name] = true
	}
	return nil
}

// checkRecord refuses a record without a name, with an unknown state, or with an empty entry in its queue.
func checkRecord(r *Record) error {
	knownState := r.State >= api.ServiceStopped && r.State <= api.ServiceMigrating
	if r.Name == "" || !knownState {
		return fmt.Errorf("service %q, state %d", r.Name, r.State)
	}
	for _, q := range r.Queue {
		if q.Request == nil {
			return fmt.Errorf("a request in the queue of %s is missing", r.Name)
		}
	}
	return nil
}

// checkPair makes sure that a pair fits into the text of a Setting, which has the two names with a blank between them.
func checkPair(p *Pair) error {
	if len(p.Primary)+len(p.SyncStandby) >= maxName {
		return errors.New("the names of a pair are too long")
	}
	return nil
}

// checkPosition makes sure that a database's position survives being saved as the text of a Setting and parsed again.
// It replaces the position with the parsed one, so that all empty positions become the zero value.
func checkPosition(p *resource.Position) error {
	text := p.Text()
	// If the text cannot be parsed, the result is the zero value. That has another text, so the comparison fails.
	*p, _ = resource.ParsePosition(text)
	if p.Text() != text || len(text) > maxName {
		return fmt.Errorf("position %q", text)
	}
	return nil
}

// sortSettings restores the order of a table, and keeps one setting for each subject.
func sortSettings(t *Settings) error {
	all := *t
	*t = nil
	t.Merge(all...)
	return nil
}
