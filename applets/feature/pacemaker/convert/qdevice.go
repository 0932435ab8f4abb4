package convert

import (
	"cmp"
	"fmt"
	"strconv"
	"strings"

	"github.com/haobox/haobox/conf/config"
	"github.com/haobox/haobox/internal/cib"
	"github.com/haobox/haobox/internal/util/xmldoc"
)

// qdeviceKeys are the keys of corosync.conf that <qdevice> can express.
var qdeviceKeys = strings.Fields(`quorum.device.model quorum.device.votes quorum.device.net.host quorum.device.net.port
	quorum.device.net.algorithm quorum.device.net.tls quorum.device.net.tie_breaker`)

// qdevice adds the quorum device of corosync.conf, if there is one, to the new cluster.conf as <qdevice>. values has
// the settings of corosync.conf by their keys. The validator of cluster.conf later refuses most unsafe settings, so
// this function checks only what cannot be seen there.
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
	element := root.Add("qdevice")
	for _, name := range []string{"host", "port", "algorithm", "tls", "tie_breaker"} {
		element.Set(name, values["quorum.device.net."+name])
	}
	nodes, explicitVotes := len(m.nodes), values["quorum.device.votes"]
	// corosync's default is one vote less than there are nodes, while that of cluster.conf depends on the algorithm.
	// Score only serves to parse the number.
	votes := cib.Score(cmp.Or(explicitVotes, strconv.Itoa(nodes-1)))
	if votes != config.QdeviceVotes(element.Get("algorithm"), nodes) {
		element.Set("votes", strconv.Itoa(votes))
	}
	// At its start, corosync does not add explicit votes of the device to the expected votes, so its quorum can be too
	// low.
	expectsOnlyNodes := explicitVotes != "" && values["quorum.expected_votes"] == ""
	if expectsOnlyNodes && config.TwoQuorums(nodes, nodes+votes) {
		refuse("quorum.device.votes", "after a boot, both sides of a split could have quorum: "+
			`add "expected_votes: %d" to the section quorum on all nodes`, nodes+votes)
	}
}
