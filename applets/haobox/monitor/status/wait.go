package status

import (
	"context"
	"errors"
	"fmt"
	"time"

	"github.com/haobox/haobox/internal/statuspage"
	"github.com/haobox/haobox/internal/util/finding"
	"github.com/haobox/haobox/internal/util/phrase"
	"github.com/haobox/haobox/platform"
)

// waitPause is the time between two looks of WaitFor. Our choice.
const waitPause = time.Second

// ErrUnknownState means that WaitFor was asked for a state that the cluster, its nodes and its services do not have.
var ErrUnknownState = errors.New("not a state of this cluster, its nodes or its services")

// WaitFor waits up to limit until the cluster has reached the state want: "good", "quorate", or NAME=STATE for a node
// or a service. look returns the present status.
func WaitFor(
	ctx context.Context, clock platform.Clock, look func(context.Context) (*statuspage.Page, error), want string,
	limit time.Duration,
) error {
	for waited := range platform.Poll(ctx, clock, waitPause, limit) {
		p, err := look(ctx)
		if err != nil {
			return err
		}
		reached, known := p.Reached(want)
		switch {
		case reached:
			return nil
		case !known && p.Complete: // An rgmanager that has just started does not list all nodes and services yet.
			return fmt.Errorf("'%s' is %w", want, ErrUnknownState)
		case waited >= limit:
			why := ""
			// The worst problem comes first. A good cluster may have some too, but those are only advice.
			if p.Level != finding.Good && len(p.Problems) > 0 {
				why = ": " + p.Problems[0].Text
			}
			return fmt.Errorf("the cluster is not %s after %v%s", want, phrase.Duration(limit), why)
		}
	}
	// The last round of Poll comes when the limit has passed, so only the end of ctx leads here.
	return fmt.Errorf("interrupted before the cluster was %s", want)
}
