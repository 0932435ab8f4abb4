package doctor

import (
	"context"
	"slices"

	"github.com/haobox/haobox/applets/fenced/ondemand"
	"github.com/haobox/haobox/internal/api"
	"github.com/haobox/haobox/internal/cluster/fence"
)

// firstLogin keeps the doctor from sending a wrong SMAPI password several times, because z/VM may revoke the user
// after three wrong ones. The question about the fence devices tries the password first. The other questions that need
// it wait for that one, and are skipped if the password was refused.
type firstLogin struct {
	fenced api.Client
	// done is closed when the first question has ended. refused may be read only after that.
	done    chan struct{}
	refused bool
}

// logsInFirst wraps the question that checks the fence devices.
func logsInFirst(ask asker) asker {
	return func(e examiner, ctx context.Context, f *Facts) (answer, error) {
		l := e.login
		defer close(l.done)
		store, err := ask(e, ctx, f)
		var found Facts // This is a scratch copy, to see what the answer holds.
		if store != nil {
			store(&found)
		}
		l.refused = slices.ContainsFunc(found.Fencing, func(m ondemand.MethodResult) bool {
			return m.Cause().Has(fence.PasswordRefused)
		})
		// The check is skipped or stopped while fenced has to fence a node. Then ask fenced what it knows.
		incomplete := found.Fencing == nil || found.FencingStopped != ""
		if incomplete && !l.refused {
			l.refused = l.knownAsRefused(ctx)
		}
		return store, err
	}
}

// knownAsRefused reports whether a password was refused in one of fenced's proofs, which are its own checks of the
// fence devices.
func (l *firstLogin) knownAsRefused(ctx context.Context) bool {
	proofs, _ := api.GetProofs.Call(context.WithoutCancel(ctx), l.fenced) // Without fenced, nothing is known.
	return slices.ContainsFunc(proofs, func(s api.ProofStatus) bool {
		return s.Proof != nil && slices.ContainsFunc(s.Proof.Answers, func(a api.DeviceAnswer) bool {
			return fence.Guess(a.Detail).Has(fence.PasswordRefused)
		})
	})
}

// afterLogin has the question of a check wait for the first one. Its own limit begins only then.
func afterLogin(c check) check {
	ask := func(e examiner, ctx context.Context, f *Facts) (answer, error) {
		select {
		case <-e.login.done:
		case <-ctx.Done():
			return nil, ctx.Err()
		}
		if e.login.refused {
			return nil, nil // The check "fencing" reports the refused password.
		}
		ctx, cancel := context.WithTimeout(ctx, c.limit)
		defer cancel()
		return c.ask(e, ctx, f)
	}
	return check{c.name, ask, fenceLimit + c.limit, c.judge}
}
