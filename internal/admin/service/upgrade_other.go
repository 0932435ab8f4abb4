//go:build !linux

package service

import (
	"context"
	"errors"

	"github.com/haobox/haobox/platform"
)

// UpgradePostgres fails, because the primary must run on this machine, and that must be a node.
func (Operator) UpgradePostgres(context.Context, platform.Env, string, string) (Result, error) {
	return Result{}, errors.New("an upgrade works only on the node that runs the primary")
}
