//go:build !linux

package drill

import (
	"context"
	"errors"

	"github.com/haobox/haobox/internal/api"
	"github.com/haobox/haobox/platform"
)

var errNoNode = errors.New("a node leads a drill, and nodes run Linux; give --server")

// Prepare fails: this machine is no node.
func Prepare(context.Context, platform.Env, api.DrillRequest) (api.Drill, error) {
	return api.Drill{}, errNoNode
}

// Run fails: this machine is no node.
func Run(context.Context, platform.Env, api.DrillRequest, func(api.Drill)) (api.Drill, error) {
	return api.Drill{}, errNoNode
}
