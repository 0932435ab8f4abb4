//go:build linux

package riccihost

import (
	"context"
	"errors"

	"github.com/haobox/haobox/applets/fenced/hypervisor"
	"github.com/haobox/haobox/applets/fenced/ondemand"
)

// fence fences another node with the methods of cluster.conf, and tells fenced.
func (h *daemonHost) fence(ctx context.Context, node string) error {
	r, err := ondemand.RunNode(ctx, h.env, ondemand.NodeRequest{Node: node, Drivers: hypervisor.Drivers()})
	if err != nil {
		return err
	}
	if r.Undefined || !r.Result.OK { // Undefined means that there is no such node, or that it has no fence method.
		return errors.New(r.Summary())
	}
	return nil
}
