//go:build !linux

package status

import (
	"context"
	"errors"

	"github.com/haobox/haobox/conf/whatif"
	"github.com/haobox/haobox/internal/api"
	"github.com/haobox/haobox/internal/statuspage"
	"github.com/haobox/haobox/platform"
)

var errNotLinux = errors.New("the cluster's daemons run on Linux only")

// Page fails: the daemons of a cluster run on Linux only.
func Page(context.Context, platform.Env, bool) (*statuspage.Page, error) {
	return nil, errNotLinux
}

// WhatIf fails for the same reason.
func WhatIf(context.Context, platform.Env, string) (whatif.Answer, *api.Status, error) {
	return whatif.Answer{}, nil, errNotLinux
}

// SignsOf searches for nothing, for the same reason.
func SignsOf(context.Context, platform.Env, ...string) statuspage.Signs { return statuspage.Signs{} }

// RefuseDiskMaster finds no master, for the same reason.
func RefuseDiskMaster(context.Context, platform.Env, ...string) error { return nil }
