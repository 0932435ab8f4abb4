// Package nodeview has the operations with which a console follows and examines one node: its live status, its
// timeline, the doctor's findings, its agents, and its support report. None of them changes the cluster.
package nodeview

import (
	"time"

	"github.com/haobox/haobox/applets/haobox/monitor/doctor"
	"github.com/haobox/haobox/applets/haobox/monitor/status"
	"github.com/haobox/haobox/conf/edit"
	"github.com/haobox/haobox/conf/resource"
	"github.com/haobox/haobox/internal/api"
	"github.com/haobox/haobox/internal/util/access"
	"github.com/haobox/haobox/internal/util/rpc"
)

const (
	// WatchWait is how long Watch holds back an answer without news. Our choice.
	WatchWait = 10 * time.Second
	// reportLimit bounds the making of a support report, which runs many programs. Our choice.
	reportLimit = 10 * time.Minute
)

// These operations are answered by one node, for itself.
var (
	Watch = rpc.Operation[WatchQuery, News]{
		Name: "node.watch", Permission: access.View, ReadOnly: true, Limit: 2 * WatchWait,
		Summary: "Wait up to 10 seconds for a change in a node's view of the cluster.",
	}
	Timeline = rpc.Operation[rpc.None, []status.Mark]{
		Name: "node.timeline", Permission: access.View, ReadOnly: true, Limit: time.Minute,
		Summary: "List the latest events that a node knows, oldest first.",
	}
	FenceHistory = rpc.Operation[rpc.None, []api.FenceOp]{
		Name: "fence.history", Permission: access.View, ReadOnly: true, Limit: time.Minute,
		Summary: "List the fencings, oldest first.",
	}
	Doctor = rpc.Operation[rpc.None, []doctor.Line]{
		Name: "node.doctor", Permission: access.View, ReadOnly: true, Limit: doctor.Limit,
		Summary: "Show what is missing or wrong on a node.",
	}
	FenceAgents = rpc.Operation[rpc.None, []string]{
		Name: "fence.agents", Permission: access.Configure, ReadOnly: true, Limit: time.Minute,
		Summary: "List the fence agents that are installed on a node.",
	}
	FenceAgent = rpc.Operation[AgentName, edit.Agent]{
		Name: "fence.agent", Permission: access.Configure, ReadOnly: true, Limit: time.Minute,
		Summary: "Get the parameters of an installed fence agent.",
	}
	ResourceAgents = rpc.Operation[rpc.None, map[string]string]{
		Name: "resource.agents", Permission: access.View, ReadOnly: true, Limit: time.Minute,
		Summary: "Get the metadata of the resource agents that are not part of haobox, by their programs.",
	}
	ResourceTypes = rpc.Operation[rpc.None, []string]{
		Name: "resource.types", Permission: access.Configure, ReadOnly: true, Limit: time.Minute,
		Summary: "List the resource types for which a node has an agent.",
	}
	ResourceDefaults = rpc.Operation[rpc.None, resource.Defaults]{
		Name: "resource.defaults", Permission: access.Configure, ReadOnly: true, Limit: time.Minute,
		Summary: "Show where a node's distribution keeps the files of servers.",
	}
	MakeReport = rpc.Operation[rpc.None, SupportReport]{
		Name: "report.make", Permission: access.Configure, Limit: reportLimit,
		Summary: "Create the support report of a node. report.read gets it from the same node.",
	}
	ReadReport = rpc.Operation[ReportQuery, ReportPart]{
		Name: "report.read", Permission: access.Configure, ReadOnly: true, Limit: time.Minute,
		Summary: "Get a part of a support report. The node removes the report after the last part.",
	}
)

// WatchQuery is the input of Watch.
type WatchQuery struct {
	// Known is the tag of the last answer. Without it, the node answers at once.
	Known string `json:"known,omitempty"`
}

// News is the output of Watch. It is empty if nothing has changed.
type News struct {
	// Tag identifies the status.
	Tag    string         `json:"tag,omitempty"`
	Status *status.Status `json:"status,omitempty"`
	// Sensitive names the parameters that the node's agents mark as secret. The console may lack those agents.
	Sensitive []string `json:"sensitive,omitempty"`
}

// Withhold implements api.OutputHolder. It also removes the checksum of cluster.conf: a reader who has the masked
// file could test guessed passwords against it.
func (n News) Withhold(may api.Reader) {
	if n.Status != nil {
		n.Status.Withhold(may)
		n.Status.ConfigSum = ""
	}
}

// AgentName is the input of FenceAgent.
type AgentName struct {
	Agent string `json:"agent"`
}

// SupportReport is an archive that a node keeps ready. A client reads it in parts, as it may be larger than a reply.
type SupportReport struct {
	ID string `json:"id"`
	// Size is in bytes.
	Size int `json:"size"`
}

// ReportQuery is the input of ReadReport.
type ReportQuery struct {
	ID string `json:"id"`
	// Offset is the number of bytes that the client already has.
	Offset int `json:"offset,omitempty"`
}

// ReportPart is the output of ReadReport.
type ReportPart struct {
	Data []byte `json:"data"`
}
