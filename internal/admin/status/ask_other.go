//go:build !linux

package status

import (
	"context"
	"errors"

	"github.com/haobox/haobox/internal/daemon/health"
	"github.com/haobox/haobox/platform"
)

// Page fails: the daemons of a cluster run on Linux only.
func Page(context.Context, platform.Env, bool) (*health.Page, error) {
	return nil, errors.New("the cluster's daemons run on Linux only")
}

// SignsOf searches for nothing, for the same reason.
func SignsOf(context.Context, platform.Env, ...string) health.Signs { return health.Signs{} }

// RefuseDiskMaster finds no master, for the same reason.
func RefuseDiskMaster(context.Context, platform.Env, ...string) error { return nil }
