package service

import (
	"context"
	"slices"

	"github.com/haobox/haobox/applets/haobox/service/appdata"
	"github.com/haobox/haobox/conf/config"
)

// warnOfLocalState warns of the data that the service d writes outside its shared disks on a node, which a failover
// would leave behind. told are the notes that the check of the configuration change has shown. If the server was
// running before, they have the same warnings, which are not repeated.
func (o Operator) warnOfLocalState(ctx context.Context, d Definition, node string, told []string) {
	for _, line := range appdata.LocalState(ctx, o.Cluster.Env, config.Decode(d.doc), d.ID(), node) {
		if !slices.Contains(told, "warning: "+line) {
			o.Progress("warning: " + line)
		}
	}
}

// observe returns the observer of a service, which need not have been added yet.
func (o Operator) observe(d Definition) observer {
	return appdata.Observe(o.Cluster.Env, config.Decode(d.doc), d.ID())
}
