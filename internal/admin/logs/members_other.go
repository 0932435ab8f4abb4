//go:build !linux

package logs

import (
	"context"
	"errors"

	"github.com/haobox/haobox/platform"
)

// FromMembers returns a Source that fails: a cluster runs only on Linux.
func FromMembers(platform.Env) Source {
	return func(context.Context, []string, Query) (Report, error) {
		return Report{}, errors.New("a cluster runs only on Linux; reach one with --server")
	}
}
