//go:build !linux

package service

import (
	"context"
	"errors"

	"github.com/haobox/haobox/platform"
)

// AddPostgres fails, because the server must run on this machine, and that must be a node.
func (Operator) AddPostgres(context.Context, platform.Env, string, string, *Spec) (Result, error) {
	return Result{}, errors.New("--postgres works only on the node that runs the server")
}

func (Operator) restartRolling(context.Context, string, string) error { return errors.ErrUnsupported }
