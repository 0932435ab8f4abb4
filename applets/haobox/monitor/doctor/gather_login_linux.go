package doctor

import (
	"context"
	"slices"
	"time"

	"github.com/haobox/haobox/applets/fenced/ondemand"
	"github.com/haobox/haobox/internal/api"
	"github.com/haobox/haobox/internal/cluster/fence"
)

// asker asks one of the doctor's questions, which gather the facts for its checks. It does not write to the Facts that
// it gets. Instead it returns an answer: a function that stores what was found, or nil.
type asker = func(context.Context, *Facts) (answer, error)

// firstLogin keeps the doctor from sending a wrong SMAPI password several times, because z/VM may revoke the user
// after three wrong ones. The question about the fence devices tries the password first. The other questions that need
// it wait for that one, and are skipped if the password was refused.
type firstLogin struct {
	fenced api.Client
	// done is closed when the first question has ended. refused may be read only after that.
	done    chan struct{}
	refused bool
}

// first wraps the question that checks the fence devices.
func (l *firstLogin) first(ask asker) asker {
	return func(ctx context.Context, f *Facts) (answer, error) {
		defer close(l.done)
		store, err := ask(ctx, f)
		var found Facts // This is a scratch copy, to see what the answer holds.
		if store != nil {
			store(&found)
		}
		l.refused = slices.ContainsFunc(found.Fencing, func(m ondemand.MethodResult) bool {
			return fence.PasswordRefused(m.Reason())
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
			return fence.PasswordRefused(a.Detail)
		})
	})
}

// after wraps a question so that it waits for the first one, and then has limit for itself.
func (l *firstLogin) after(limit time.Duration, ask asker) asker {
	return func(ctx context.Context, f *Facts) (answer, error) {
		select {
		case <-l.done:
		case <-ctx.Done():
			return nil, ctx.Err()
		}
		if l.refused {
			return nil, nil // The check "fencing" reports the refused password.
		}
		ctx, cancel := context.WithTimeout(ctx, limit)
		defer cancel()
		return ask(ctx, f)
	}
}
