//go:build !linux

package service

import (
	"context"
	"errors"

	"github.com/haobox/haobox/platform"
)

// RestorePostgres fails, because the backup is recovered on this machine, and that must be a node.
func (Operator) RestorePostgres(context.Context, platform.Env, string, RestoreRequest) (Result, error) {
	return Result{}, errors.New("a restore works only on a node")
}
