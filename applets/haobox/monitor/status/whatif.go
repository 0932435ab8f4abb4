//go:build linux

package status

import (
	"cmp"
	"context"
	"fmt"

	"github.com/haobox/haobox/conf/whatif"
	"github.com/haobox/haobox/internal/api"
	"github.com/haobox/haobox/internal/daemon"
	"github.com/haobox/haobox/platform"
)

// WhatIf predicts what an event, such as "kill n1" or "standby site=A", would do to the running cluster. It also
// returns the status that the answer is based on.
func WhatIf(ctx context.Context, env platform.Env, event string) (whatif.Answer, *api.Status, error) {
	facts, err := Facts(ctx, env, pageLimit)
	rgmanagerErr := facts.RGManager // Facts can succeed without rgmanager, but a prediction needs it.
	if err != nil || rgmanagerErr != nil {
		return whatif.Answer{}, nil, fmt.Errorf("ask rgmanager: %w", cmp.Or(rgmanagerErr, err))
	}
	parsed, err := facts.Cluster().Parse(event)
	if err != nil {
		return whatif.Answer{}, nil, fmt.Errorf("%q: %w", event, err)
	}
	return daemon.WhatIf(ctx, env, facts, parsed), facts.Status, nil
}
