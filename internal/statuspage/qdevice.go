package statuspage

import (
	"strings"

	"github.com/haobox/haobox/internal/api"
	"github.com/haobox/haobox/internal/util/finding"
)

// KindQdeviceNotVoting is the problem of a quorum device on the network.
const KindQdeviceNotVoting finding.Kind = "qdevice-not-voting"

// Qdevice returns the problem of the members that lack the votes of a quorum device on the network, or nothing.
func Qdevice(st *api.Status) []finding.Finding {
	var host string
	var without []string
	// The device has a row of its own among the nodes. QDisk marks that row, and Qnetd has the device's host.
	for _, n := range st.Nodes {
		isMember := n.Online && !n.QDisk
		if n.Qnetd != "" {
			host = n.Qnetd
		} else if isMember && !n.DeviceVote {
			without = append(without, n.Name)
		}
	}
	if host == "" || without == nil {
		return nil
	}
	x := QdeviceNotVoting(host, strings.Join(without, ", "))
	x.Object = "" // The problem is about no single node, because usually all of them lack the votes.
	return []finding.Finding{x}
}

// QdeviceNotVoting returns the problem of a node that cannot count on the votes of corosync-qnetd on host.
func QdeviceNotVoting(host, node string) finding.Finding {
	return finding.Finding{
		Level: finding.Bad, Kind: KindQdeviceNotVoting, Object: node,
		Text: "the quorum device at " + host + " is not voting on " + node,
		Remedy: "check corosync-qnetd on " + host + `; on the node, "haobox quorum device status" tests the ` +
			`connection, and "systemctl restart corosync-qdevice" asks for the vote again`,
	}
}
