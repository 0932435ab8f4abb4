// This file does for Pacemaker what fenced does around its agents. Pacemaker tells an agent nothing about a fence
// race, and never logs a guest on that a reboot has left off.

package zvm

import (
	"cmp"
	"context"
	"fmt"
	"strings"
	"time"

	"github.com/haobox/haobox/applets/fence_zvm/smapi"
	"github.com/haobox/haobox/internal/agentproto"
	"github.com/haobox/haobox/platform"
)

const (
	// pacemakerHeadStart is how long the node that yields waits if there are no flag guests. Our choice: Pacemaker
	// starts the agents of both nodes within a fraction of a second, and an order needs three calls.
	pacemakerHeadStart = 3 * time.Second
	// handedOffAttempts is retry_on of a logon that goes on after the agent: two minutes with the default limits.
	handedOffAttempts = "5"
	// noteKeptOff is the ledger's topic for a guest whose last power action was off. Its life exceeds that of a logon
	// that goes on after the agent.
	noteKeptOff = "kept-off"
	keptOffLife = time.Hour
)

// Pair says whether this machine is one node of a cluster of two.
type Pair int

// The values of Pair.
const (
	NoPair    Pair = iota
	PairWhole      // Both nodes are members.
	PairSplit      // The other node is missing.
)

// pair returns the state of the pair that Pacemaker runs on this machine, and this machine's guest.
func (r *request) pair(ctx context.Context, env platform.Env) (Pair, string) {
	if !agentproto.UnderPacemaker(env) || r.agent.Pair == nil {
		return NoPair, ""
	}
	pair, guest := r.agent.Pair(ctx)
	host, _ := env.Hostname() // Without a name, there is no race.
	short, _, _ := strings.Cut(host, ".")
	// A wrong name does no harm: a race first looks whether that guest is running.
	self := cmp.Or(guest, strings.ToUpper(short))
	if !smapi.ValidUserID(self) {
		return NoPair, ""
	}
	return pair, self
}

// race returns the fence race for a power action on the first plug.
func (r *request) race(ctx context.Context, env platform.Env) Race {
	v, victim := r.values, r.plugs[0]
	race := Race{Self: v.Text(agentproto.RaceGuest), Flags: v.Bool(agentproto.RaceFlags), KeepsFlag: true}
	if race.Self == "" && r.switchesOff() {
		if pair, self := r.pair(ctx, env); pair == PairSplit {
			race = Race{Self: self, Flags: true}
		}
	}
	if race.Self == "" || race.Self == victim {
		return Race{}
	}
	race.Yields = race.Self > victim
	if _, given := v.Given(agentproto.RaceYields); given {
		race.Yields = v.Bool(agentproto.RaceYields)
	}
	takesTurns := race.KeepsFlag || v.Duration("delay") > 0
	race.Leads = !race.Yields && !takesTurns
	if race.Yields && !takesTurns {
		race.HeadStart = pacemakerHeadStart
	}
	return race
}

// lowerStaleFlag lowers this node's flag while its pair is whole. An agent that was killed has left it up.
func (r *request) lowerStaleFlag(ctx context.Context, env platform.Env, d *device, p Plan) {
	pair, self := r.pair(ctx, env)
	if pair != PairWhole {
		return
	}
	ctx, cancel := platform.WithLimit(ctx, monitorDirectoryLimit)
	defer cancel()
	p.Action, p.Race = lowerFlag, Race{Self: self}
	if o := d.fence(ctx, p); o.Err != nil {
		d.log.Debug("the flag guest may still be logged on: " + o.Err.Detail)
	}
}

// handsOffLogon reports whether a logon that has to wait goes on in another process, so that Pacemaker can recover.
func (r *request) handsOffLogon(env platform.Env) bool {
	return r.action == agentproto.Reboot && agentproto.UnderPacemaker(env) && r.agent.Detach != nil
}

// noteIntent tells a logon that an earlier reboot has handed off whether the guests are still wanted.
func (r *request) noteIntent(ledger Ledger) {
	if !r.switchesOff() {
		return
	}
	var life time.Duration
	if r.action == agentproto.Off {
		life = keptOffLife
	}
	for _, guest := range r.plugs {
		ledger.Note(noteKeptOff, guest, life)
	}
}

// handOffLogon starts this agent again, to log the guests on.
func (r *request) handOffLogon(log *agentproto.Log) {
	var input strings.Builder
	for _, o := range Options(r.agent.Name) {
		if value, given := r.values.Given(o.Name); given {
			fmt.Fprintf(&input, "%s=\"%s\"\n", o.Name, value)
		}
	}
	fmt.Fprintf(&input, "action=on\n%s=1\ndisable_timeout=0\nretry_on=%s\n", agentproto.DeferOn, handedOffAttempts)
	if err := r.agent.Detach(input.String()); err != nil {
		log.Warn("nothing will log the guest on, so do that by hand: " + err.Error())
	}
}
