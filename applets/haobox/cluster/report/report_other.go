//go:build !linux

package report

import (
	"context"
	"errors"

	"github.com/haobox/haobox/platform"
)

// Write fails: the nodes of a cluster run Linux.
func Write(context.Context, platform.Env, string) error {
	return errors.New("only Linux is supported")
}
