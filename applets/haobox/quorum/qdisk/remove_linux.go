package qdisk

import (
	"context"
	"fmt"

	"github.com/haobox/haobox/applets/haobox/nodeapi/clusterops"
	"github.com/haobox/haobox/applets/haobox/nodeapi/longop"
	"github.com/haobox/haobox/conf/config"
	"github.com/haobox/haobox/conf/edit"
	"github.com/haobox/haobox/internal/api"
	"github.com/haobox/haobox/internal/util/rpc"
	"github.com/haobox/haobox/internal/util/xmldoc"
)

// Remove takes the quorum disk out of cluster.conf. It does not touch the disk, so it works even if that is gone, and
// the label stays on it so that the change can be undone.
func (h Handlers) Remove(ctx context.Context, in clusterops.ChangeOptions) (api.Change, error) {
	remove := func(doc *xmldoc.Document) error {
		conf := config.Decode(doc)
		if conf.Quorumd == nil {
			return nil
		}
		edit.RemoveQuorumDevice(doc)
		for _, n := range config.Decode(doc).Nodes {
			losesLastDevice := len(n.Devices()) == 0 && len(conf.Node(n.Name).Devices()) > 0
			if losesLastDevice && !in.Force {
				return fmt.Errorf("nothing could fence %s without the quorum disk, so no service would fail over; "+
					`run "haobox fence add" first, or use --force`, n.Name)
			}
		}
		return h.checkAllMembers(ctx, conf) // A node that is away could not be told of the new votes.
	}
	// A dry run comes first, so that nobody has to confirm a change that would be refused or would do nothing.
	dryRun := in.Options(ctx)
	dryRun.Check = true
	change, err := clusterops.Change(ctx, h.Node, dryRun, remove)
	if err != nil {
		return change, err
	}
	if !change.Changed || in.Check {
		return change, nil
	}
	locked, release, err := longop.Lock(ctx, h.Node.Env, "the removal of the quorum disk")
	if err != nil {
		return api.Change{}, err
	}
	defer release()
	err = rpc.Confirm(ctx, rpc.Question{Text: "Remove the quorum disk?", Plan: []string{
		"The cluster loses the disk's votes, and can no longer fence a node through its watchdog.",
	}})
	if err != nil {
		return api.Change{}, err
	}
	return clusterops.Change(locked, h.Node, in.Options(ctx), remove)
}
