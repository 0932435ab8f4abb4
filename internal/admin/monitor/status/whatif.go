//go:build linux

package status

import (
	"cmp"
	"context"
	"fmt"

	"github.com/haobox/haobox/internal/api"
	"github.com/haobox/haobox/internal/config/whatif"
	"github.com/haobox/haobox/internal/daemon"
	"github.com/haobox/haobox/platform"
)

// WhatIf answers an event of whatif.Cluster.Parse for the running cluster. It also returns the status that the answer
// is based on.
func WhatIf(ctx context.Context, env platform.Env, event string) (whatif.Answer, *api.Status, error) {
	f, err := Facts(ctx, env, pageLimit)
	if err != nil || f.RGManager != nil {
		return whatif.Answer{}, nil, fmt.Errorf("ask rgmanager: %w", cmp.Or(f.RGManager, err))
	}
	e, err := f.Cluster().Parse(event)
	if err != nil {
		return whatif.Answer{}, nil, fmt.Errorf("%q: %w", event, err)
	}
	return daemon.WhatIf(ctx, env, f, e), f.Status, nil
}
