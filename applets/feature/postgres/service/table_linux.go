package service

import (
	"github.com/haobox/haobox/applets/haobox/nodeapi"
	"github.com/haobox/haobox/applets/haobox/nodeapi/clusterops"
	"github.com/haobox/haobox/applets/haobox/nodeapi/longop"
	"github.com/haobox/haobox/applets/haobox/service"
	"github.com/haobox/haobox/internal/util/rpc"
)

// Operations are the rows of PostgreSQL in the node API.
var Operations = nodeapi.Extension{
	Kinds:    []longop.AnyKind{RestoreKind, UpgradeKind},
	Replaces: []string{clusterops.SetSecret.Name},
	Table: func(node clusterops.Local) rpc.Table {
		h := Handlers{Node: node}
		return rpc.Table{
			clusterops.SetSecret.Handle(h.SetSecret),
			service.AddPostgres.Handle(h.AddPostgres),
			ApplyPassword.Handle(h.ApplyPassword),
			PostgresShow.Handle(h.PostgresShow),
			PostgresSet.Handle(h.PostgresSet),
			PostgresHBA.Handle(h.PostgresHBA),
			PostgresRebuild.Handle(h.PostgresRebuild),
			PostgresRestore.Handle(h.PostgresRestore),
			PostgresUpgrade.Handle(h.PostgresUpgrade),
		}
	},
}
