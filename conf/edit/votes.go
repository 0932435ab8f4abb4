package edit

import (
	"strconv"

	"github.com/haobox/haobox/conf/config"
	"github.com/haobox/haobox/internal/util/xmldoc"
)

// Votes are the attributes two_node and expected_votes of <cman>. The zero value leaves both out, so that the cluster
// expects the votes of all nodes and of a quorum device.
type Votes struct {
	TwoNode  bool `json:"two_node"`
	Expected int  `json:"expected"`
}

// VotesOf returns the Votes that a configuration has.
func VotesOf(conf *config.Config) Votes { return Votes{conf.Cman.TwoNode, conf.Cman.ExpectedVotes} }

// VotesFor returns the Votes that fit the nodes of a configuration. Two nodes with a vote each and no quorum device
// get two_node. All other clusters expect the sum of their votes. That sum is written out only with a quorum disk
// (Quorumd), and otherwise left to the default. Qdevice is a quorum device on the network.
func VotesFor(conf *config.Config) Votes {
	equalPair := len(conf.Nodes) == 2 && conf.Nodes[0].Votes == 1 && conf.Nodes[1].Votes == 1
	switch {
	case conf.Quorumd != nil:
		return Votes{Expected: conf.NodeVotes() + conf.DeviceVotes()}
	case conf.Qdevice == nil && equalPair:
		return Votes{TwoNode: true, Expected: 1}
	}
	return Votes{}
}

// Args returns the two attributes. One that is to be left out has the value "", as "ccs --expset" takes it.
func (v Votes) Args() []config.Arg {
	args := []config.Arg{{Name: "two_node"}, {Name: "expected_votes"}}
	if v.TwoNode {
		args[0].Value = "1"
	}
	if v.Expected > 0 {
		args[1].Value = strconv.Itoa(v.Expected)
	}
	return args
}

// FitVotes makes two_node and expected_votes fit the nodes that doc has now. Call it after a change of the nodes, of
// their votes or of the quorum disk.
func FitVotes(doc *xmldoc.Document) { SetVotes(doc, VotesFor(config.Decode(doc))) }

// SetVotes writes two_node and expected_votes. It removes a <cman> that has nothing else to say.
func SetVotes(doc *xmldoc.Document, v Votes) {
	cman := doc.Root.Child("cman")
	if cman == nil {
		cman = doc.Root.Prepend(xmldoc.NewElement("cman"))
	}
	v.write(cman)
	if len(cman.Attrs) == 0 && len(cman.Nodes) == 0 {
		doc.Root.Remove(cman)
	}
}

func (v Votes) write(cman *xmldoc.Element) {
	for _, a := range v.Args() {
		if a.Value == "" {
			cman.RemoveAttr(a.Name)
		} else {
			cman.SetAttr(a.Name, a.Value)
		}
	}
}

// RepairTwoNode makes the votes fit if doc has a two_node that contradicts the rest, and reports whether it did.
// Unlike FitVotes, it leaves a file without two_node alone and never removes <cman>, because the tools of RHEL 6 leave
// both to the user.
func RepairTwoNode(doc *xmldoc.Document) bool {
	conf := config.Decode(doc)
	fit := VotesFor(conf)
	consistent := fit.TwoNode && conf.Cman.ExpectedVotes <= 1
	if !conf.Cman.TwoNode || consistent {
		return false
	}
	fit.write(doc.Root.Child("cman")) // It exists, because it has two_node.
	return true
}
