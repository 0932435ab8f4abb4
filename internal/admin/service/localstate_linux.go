package service

import (
	"context"
	"slices"

	"github.com/haobox/haobox/internal/admin/service/appdata"
	"github.com/haobox/haobox/internal/config"
)

// warnOfLocalState names the state that a service keeps outside its shared disks on a node. told are the notes of its
// change, which already have that if the server was running before.
func (o Operator) warnOfLocalState(ctx context.Context, d definition, node string, told []string) {
	for _, line := range appdata.LocalState(ctx, o.Cluster.Env, config.Decode(d.doc), d.id(), node) {
		if !slices.Contains(told, "warning: "+line) {
			o.Progress("warning: " + line)
		}
	}
}
