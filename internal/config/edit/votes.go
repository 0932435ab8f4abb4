package edit

import (
	"strconv"

	"github.com/haobox/haobox/internal/config"
	"github.com/haobox/haobox/internal/util/xmldoc"
)

// FitVotes makes two_node and expected_votes fit the nodes that doc has now. Call it after adding or removing one.
// Two nodes with a vote each and no quorum device get two_node. All other clusters expect the sum of their votes.
func FitVotes(doc *xmldoc.Document) {
	conf := config.Decode(doc)
	cman := doc.Root.Child("cman")
	if cman == nil {
		cman = doc.Root.Prepend(xmldoc.NewElement("cman"))
	}
	switch {
	case conf.Quorumd != nil:
		cman.RemoveAttr("two_node")
		cman.SetAttr("expected_votes", strconv.Itoa(conf.NodeVotes()+conf.DeviceVotes()))
	case conf.Qdevice == nil && len(conf.Nodes) == 2 && conf.Nodes[0].Votes == 1 && conf.Nodes[1].Votes == 1:
		cman.SetAttr("two_node", "1")
		cman.SetAttr("expected_votes", "1")
	default:
		cman.RemoveAttr("two_node")
		cman.RemoveAttr("expected_votes")
	}
	if len(cman.Attrs)+len(cman.Nodes) == 0 {
		doc.Root.Remove(cman)
	}
}
