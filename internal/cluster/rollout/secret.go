//go:build linux

package rollout

import (
	"context"
	"fmt"

	"github.com/haobox/haobox/internal/config/confchange"
	"github.com/haobox/haobox/internal/config/secrets"
)

// ChangeSecret is the transaction for a named secret. It waits for its turn, has the fence devices that use the secret
// try the new value, and then calls commit, which gives it to the members. The history gets the name, and no value.
func (n *Node) ChangeSecret(ctx context.Context, c secrets.Change, commit func() error) error {
	op := n.begin(Options{})
	endTurn, err := op.takeTurn(ctx, true)
	if err != nil {
		return err
	}
	defer endTurn()
	running, err := n.loadRunning()
	if err != nil {
		return err
	}
	if n.Safeguards != nil && !c.Remove {
		f := n.Safeguards.Preflight(ctx, n.Env, Candidate{Old: running, New: running, Secret: c, Force: c.Force})
		if f.Problems != nil {
			return fmt.Errorf(`the secret %s keeps its value, because %w; `+
				`or "haobox secret set --force" sets it anyway`, c.Name, f.err())
		}
	}
	err = ctx.Err()
	if err == nil {
		err = commit()
	}
	if err != nil {
		return err
	}
	by := confchange.Origin{By: c.By, Forced: c.Force, Command: "haobox secret set " + c.Name}
	if c.Remove {
		by.Command = "haobox secret remove " + c.Name
	}
	ctx = context.WithoutCancel(ctx)
	a, err := (&transaction{operation: op, request: confchange.Request{Origin: by}}).newActivation(ctx)
	if err == nil { // A gap in the history is no failure of the change.
		a.tell(ctx, Order{Step: confchange.RecordSecret, Version: running.Version, Origin: a.origin})
	}
	return nil
}
