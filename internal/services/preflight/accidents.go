package preflight

import (
	"context"

	"github.com/haobox/haobox/internal/services/agents/initsys"
	"github.com/haobox/haobox/internal/services/rivals"
)

// TakeOverAgain stops and disables the unit of a claim again, and describes what it has done. A claim names a unit
// that only the cluster may start, but an update of its package may enable and start it on a node that does not own
// the service. So may a trigger, which is a socket, timer or path unit. Units that the node needs to work or to be
// reached, such as sshd, are never touched.
//
// mayStop is asked right before the stop, because the cluster may have started the unit here meanwhile.
func (n Node) TakeOverAgain(
	ctx context.Context, claim rivals.Claim, activity rivals.Activity, mayStop func() bool,
) (steps []string, err error) {
	ctx, cancel := context.WithTimeout(ctx, takeOverLimit)
	defer cancel()
	// Each remedy is a call of systemctl that undoes such an accident. An error always comes without remedies.
	remedies, err := n.Accidents(ctx, claim, activity)
	if len(remedies) == 0 {
		return nil, err
	}
	if err := n.rememberTriggers(ctx, []rivals.Claim{claim}); err != nil {
		return nil, err
	}
	const done = true // The texts are in the past tense.
	for _, verb := range []string{"disable", "stop"} {
		if verb == "stop" && !mayStop() {
			break
		}
		var units, texts []string
		for _, r := range remedies {
			if r.Verb == verb && !isVital(r.Unit) {
				units, texts = append(units, r.Unit), append(texts, n.stepText(r, done))
			}
		}
		if err := n.systemctl(ctx, verb, units); err != nil {
			return steps, err
		}
		steps = append(steps, texts...)
	}
	return steps, nil
}

// rememberTriggers saves on disk which triggers of the claims are enabled. It must run before they are disabled, so
// that the cluster can still start them together with their unit.
func (n Node) rememberTriggers(ctx context.Context, claims []rivals.Claim) error {
	for _, c := range claims {
		if !c.Required { // Only the claim of a systemd resource is required, and it has exactly one unit.
			continue
		}
		group, err := initsys.UnitGroupOf(ctx, n.Units.Describe, c.Units[0])
		if err != nil {
			return err
		}
		if err := group.RememberTriggers(n.Env.FS); err != nil {
			return err
		}
	}
	return nil
}
