//go:build linux

package engine

import (
	"context"
	"errors"
	"fmt"
	"time"

	"github.com/haobox/haobox/internal/cluster"
	"github.com/haobox/haobox/internal/util/phrase"
)

// Ask opens a cluster engine, asks it for the state of the cluster, and closes it. It is for commands that only look
// at the cluster. It does not wait for an engine to start.
//
// Ask returns within limit, even if the engine hangs. The error is that of ctx, or else a *cluster.Unavailable.
func Ask(
	ctx context.Context, limit time.Duration, open func(context.Context) (cluster.Engine, error),
) (cluster.Status, error) {
	limited, cancel := context.WithTimeout(ctx, limit)
	defer cancel()
	type answer struct {
		status cluster.Status
		err    error
	}
	// If the engine hangs, the goroutine is abandoned. The buffer lets it finish if the engine answers after all.
	got := make(chan answer, 1)
	go func() {
		var a answer
		e, err := open(limited)
		if err == nil {
			a.status, err = e.Status(limited)
		}
		a.err = err
		got <- a
		if e != nil {
			e.Close() // This comes after the answer, so that the caller does not wait for it.
		}
	}()
	var a answer
	select {
	case a = <-got:
	case <-limited.Done():
		a.err = limited.Err()
	}
	switch {
	case a.err == nil:
		return a.status, nil
	case ctx.Err() != nil:
		return cluster.Status{}, ctx.Err()
	case limited.Err() != nil || errors.Is(a.err, context.DeadlineExceeded):
		// A silent engine also counts as lost. NewUnavailable finds the more specific ErrSilent first.
		a.err = fmt.Errorf("%w: %w within %v (%v)", cluster.ErrLost, cluster.ErrSilent, phrase.Duration(limit), a.err)
	}
	return cluster.Status{}, cluster.NewUnavailable(a.err)
}
