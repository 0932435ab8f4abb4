// This file joins the fence methods of the configuration with their proofs.

package operate

import (
	"slices"
	"time"

	"github.com/haobox/haobox/internal/api"
	"github.com/haobox/haobox/internal/config"
)

// The states of a FenceRow.
const (
	FenceProven = "proven"
	// FenceSelfProven means that it works, but only the node itself has asked.
	FenceSelfProven = "proven by itself"
	FenceFailed     = "failed"
	FenceOutdated   = "outdated"
	FenceUnproven   = "unproven"
	FenceMissing    = "no method"
)

// FenceRow is one device in one fence method of a node. A node without a method has one row without a device.
type FenceRow struct {
	Node   string `json:"node"`
	Method string `json:"method"`
	Device string `json:"device"`
	Agent  string `json:"agent"`
	// Port is the device's name for the node, or "".
	Port  string `json:"port"`
	State string `json:"state"`
	// Detail says why the state is not "proven".
	Detail string `json:"detail,omitempty"`
	// CheckedAt is when the device was last asked, and CheckedBy the node that has asked.
	CheckedAt time.Time `json:"checked_at,omitzero"`
	CheckedBy string    `json:"checked_by,omitempty"`
}

// FenceRows returns the fence devices of a node, or with "" of all, in the order in which they are tried.
func FenceRows(conf *config.Config, proofs []api.ProofStatus, node string) []FenceRow {
	rows := []FenceRow{}
	for _, n := range conf.Nodes {
		if node != "" && n.Name != node {
			continue
		}
		var proof api.ProofStatus
		i := slices.IndexFunc(proofs, func(s api.ProofStatus) bool { return s.Name == n.Name })
		if i >= 0 {
			proof = proofs[i]
		}
		before := len(rows)
		for _, m := range n.Methods {
			for _, d := range m.Devices {
				row := FenceRow{Node: n.Name, Method: m.Name, Device: d.Name, Port: conf.FenceOptions(d).Plug()}
				device := conf.FenceDevice(d.Name)
				if device != nil {
					row.Agent = device.Agent
				}
				row.judge(proof)
				rows = append(rows, row)
			}
		}
		if len(rows) == before {
			rows = append(rows, FenceRow{Node: n.Name, State: FenceMissing, Detail: "nobody can fence this node"})
		}
	}
	return rows
}

// judge fills in what the proof of the row's node says of its device.
func (r *FenceRow) judge(s api.ProofStatus) {
	r.State, r.Detail = FenceUnproven, s.WaitReason
	if s.Proof == nil {
		return
	}
	// A method may use one device twice, for two outlets. Then the worse answer counts.
	var answer *api.DeviceAnswer
	for i, a := range s.Proof.Answers {
		if a.Method == r.Method && a.Device == r.Device && (answer == nil || answer.Outcome == api.OutcomeWorks) {
			answer = &s.Proof.Answers[i]
		}
	}
	if answer == nil {
		return
	}
	r.CheckedAt, r.CheckedBy, r.Detail = s.Proof.Time, s.By, ""
	switch {
	case s.ConfigChanged:
		r.State, r.Detail = FenceOutdated, "the configuration has changed since"
	case answer.Failed():
		r.State, r.Detail = FenceFailed, answer.Detail
	case answer.Outcome == api.OutcomeUnknown:
		r.Detail = answer.Detail
	case s.Expired:
		r.State, r.Detail = FenceOutdated, "the proof is too old"
	case s.SelfChecked:
		r.State, r.Detail = FenceSelfProven, "no other node has asked the device"
	default:
		r.State = FenceProven
	}
}
