package convert

import (
	"cmp"
	"fmt"
	"strconv"
	"strings"

	"github.com/haobox/haobox/internal/admin/config/pacemaker/cib"
	"github.com/haobox/haobox/internal/config"
	"github.com/haobox/haobox/internal/util/xmldoc"
)

// qdeviceKeys are the keys of corosync.conf that <qdevice> has words for.
var qdeviceKeys = strings.Fields(`quorum.device.model quorum.device.votes quorum.device.net.host quorum.device.net.port
	quorum.device.net.algorithm quorum.device.net.tls quorum.device.net.tie_breaker`)

// qdevice writes the quorum device of corosync.conf, whose values it gets by their keys. The validator refuses most of
// what would be unsafe. What is left here depends on how corosync.conf is written.
func (m *importer) qdevice(root *xmldoc.Element, values map[string]string) {
	refuse := func(key, format string, args ...any) {
		m.addRow(Row{Verdict: Refused, What: "corosync.conf " + key, Text: fmt.Sprintf(format, args...)})
	}
	model := values["quorum.device.model"]
	if model != "net" {
		if model != "" {
			refuse("quorum.device.model", `only "net" is supported: remove the section device`)
		}
		return
	}
	t := root.Add("qdevice")
	for _, name := range []string{"host", "port", "algorithm", "tls", "tie_breaker"} {
		t.Set(name, values["quorum.device.net."+name])
	}
	nodes, written := len(m.nodes), values["quorum.device.votes"]
	votes := cib.Score(cmp.Or(written, strconv.Itoa(nodes-1))) // corosync's default, whatever the algorithm
	if votes != config.QdeviceVotes(t.Get("algorithm"), nodes) {
		t.Set("votes", strconv.Itoa(votes))
	}
	// A corosync that starts does not add written votes to the expected ones.
	expectsOnlyNodes := written != "" && values["quorum.expected_votes"] == ""
	if expectsOnlyNodes && config.TwoQuorums(nodes, nodes+votes) {
		refuse("quorum.device.votes", "after a boot, both sides of a split could have quorum: "+
			`add "expected_votes: %d" to the section quorum on all nodes`, nodes+votes)
	}
}
