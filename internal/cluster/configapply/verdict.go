//go:build linux

// This file decides whether a node may join with the cluster.conf and the key on its disk. A machine that was restored
// from a snapshot, or removed while it was off, must not start a second cluster.
//
// The node compares its lineage.Mark, which is a summary of its files and keys, with the marks in the replies of other
// nodes. It then keeps its file, takes that of another node, or stays out of the cluster. "Evidence" is a newer mark
// that the node has seen and saved. It keeps the node out even after its source has gone silent.
//
// The sender of a reply is "listed" if this node's file has it, and says Unlisted if its own file lacks this node. It
// is "trusted" if it has proved a secret or answers from a listed address with our key, and "foreign" if it has
// another key. It is "credible" if it is trusted and not foreign. Mark.Had says that a file was once in force there.
// A "peer" is listed and not foreign. A sender says Outdated if it has evidence against its own file.

package configapply

import (
	"cmp"
	"fmt"
	"slices"
	"strings"

	"github.com/haobox/haobox/conf/secrets"
	"github.com/haobox/haobox/internal/cluster/lineage"
	"github.com/haobox/haobox/internal/cluster/stayout"
)

// situation is what a node knows when it decides whether to join. Its methods are pure.
type situation struct {
	// own describes this node, and peers is how many other nodes its file has.
	own   Packet
	peers int
	// nodes is lineage.NodesOf that file.
	nodes uint32
	// replies has the last answer of each node.
	replies []reply
	// evidence is what this node has saved from an earlier reply or from the quorum disk. It may be nil.
	evidence *lineage.Evidence
	choice   Choice
}

// Choice is a person's decision about which configuration counts. The zero value decides nothing.
type Choice struct {
	// From is the node that has it. That settles diverged histories.
	From string `json:"from,omitempty"`
	// Overrule says that no node with a newer configuration will ever run again. A node that has the same file as From
	// then ignores the quorum disk and its saved evidence. It still respects a node of the cluster that answers.
	Overrule bool `json:"overrule,omitempty"`
}

// verdict says what a node does next. With neither take nor refusal, it goes on with its own file.
type verdict struct {
	// take is the node whose file this node must fetch, or nil.
	take *reply
	// refusal is why this node stays out, or nil. It is saved as evidence if its Mark supersedes this node's.
	refusal *lineage.Evidence
	// final says that further answers cannot change the verdict. unanimous says that all other nodes of the file have
	// answered, and have the same file and key.
	final, unanimous bool
}

// decide returns the verdict. The first of these rules that applies wins:
//
//  1. If the cluster has replaced this node's key, the node stays out.
//  2. If there is a node to follow, that node's file counts. A node with quorum comes first, even if our file is
//     newer. Without one, the newest file comes first.
//  3. Otherwise see withoutLeader.
func (s situation) decide() verdict {
	s.replies = slices.SortedFunc(slices.Values(s.replies), compareReplies)
	for _, r := range s.replies {
		if r.trusted && r.Mark.ReplacedKeyOf(s.own.Mark) {
			return verdict{refusal: s.oldKey(r), final: true}
		}
	}
	i := slices.IndexFunc(s.replies, s.follows)
	if i < 0 {
		return s.withoutLeader()
	}
	switch r := s.replies[i]; {
	case s.relation(r) == lineage.Same:
		return verdict{final: true}
	case r.Unlisted:
		return verdict{refusal: s.removed(r), final: true}
	case s.relation(r) == lineage.Diverged && s.choice.From != r.name:
		return verdict{refusal: s.diverged(r), final: true}
	default:
		return verdict{take: &r}
	}
}

// compareReplies puts nodes with quorum first, and then those with the newest file.
func compareReplies(a, b reply) int {
	// Quorate is the highest state, so the division gives 1 for a node with quorum and 0 for the others.
	return cmp.Or(cmp.Compare(b.State/Quorate, a.State/Quorate), cmp.Compare(b.Version, a.Version),
		cmp.Compare(a.name, b.name))
}

// relation says whether this node's file is the same as the sender's, behind it, ahead of it, or diverged from it.
func (s situation) relation(r reply) lineage.Relation { return s.own.Mark.Compare(r.Mark) }

// overruled reports whether a person has said that this node's configuration is the cluster's.
func (s situation) overruled() bool {
	if !s.choice.Overrule {
		return false
	}
	chosen := func(r reply) bool { return r.name == s.choice.From && s.agrees(r) }
	return s.choice.From == s.own.Node || slices.ContainsFunc(s.replies, chosen)
}

// agrees reports whether an answer comes from a node of this node's file that has the same file and key.
func (s situation) agrees(r reply) bool {
	return r.isPeer() && s.relation(r) == lineage.Same
}

// rolledBack reports whether all nodes have gone back from a newer configuration together, as after a restore of all
// disks. No machine is then left that could run the newer one. That holds only if the newer configuration had the same
// nodes and the same key. Another key may mean that a node was replaced by another machine, which still has the newer
// file.
func (s situation) rolledBack(newer lineage.Mark) bool {
	agree := len(slices.DeleteFunc(slices.Clone(s.replies), func(r reply) bool { return !s.agrees(r) }))
	allAgree := agree > 0 && agree >= s.peers
	sameMachines := newer.Nodes == s.nodes && newer.Key == s.own.Mark.Key
	return allAgree && sameMachines
}

// accountsFor reports whether each node that writes to the quorum disk has answered that it is running with this
// node's file. If one has not, the nodes that answer may be copies, while their originals are running on that disk.
func (s situation) accountsFor(writers []int) bool {
	return !slices.ContainsFunc(writers, func(id int) bool {
		isWriter := func(r reply) bool { return r.NodeID == id && r.State != Starting && s.agrees(r) }
		return !slices.ContainsFunc(s.replies, isWriter)
	})
}

// follows reports whether the file of another node decides for this one.
func (s situation) follows(r reply) bool {
	switch relation := s.relation(r); {
	case !r.credible():
		return false
	// A node with quorum decides even if its file is older than ours. But if one of the two files lacks the other
	// node, the older cluster is a restored or a removed one, and must not be followed.
	case r.State == Quorate:
		listEachOther := r.listed && !r.Unlisted
		return relation != lineage.Ahead || listEachOther
	case s.choice.From == r.name: // A person has chosen that node's file.
		return relation != lineage.Same
	default:
		hasNewerFile := relation == lineage.Behind && !r.Outdated
		related := r.listed || r.Mark.Had(s.own.Mark.File)
		return hasNewerFile && related
	}
}

// withoutLeader decides when there is no node whose file this one must follow:
//
//  1. Saved evidence keeps this node out, unless it is only about a tie that a majority of the nodes now settles.
//  2. If a majority of the nodes has this node's file, the node goes on, whatever the others answer.
//  3. Another cluster with quorum keeps it out. So does a peer with a diverged file, unless that peer knows itself to
//     be outdated.
//  4. Otherwise it goes on.
func (s situation) withoutLeader() verdict {
	agree, doubted := 0, false
	for _, r := range s.replies {
		if s.agrees(r) {
			agree++
			doubted = doubted || r.Outdated // It has our file, so its evidence may apply to this node too.
		}
	}
	// Neither agree nor peers counts this node. A node that nobody agrees with is never a majority.
	majority := agree > 0 && 2*(agree+1) > s.peers+1
	if s.outdated() {
		outvoted := s.evidence.Tie && majority
		if !outvoted {
			return verdict{refusal: s.evidence}
		}
	}
	if majority {
		return verdict{unanimous: agree >= s.peers && !doubted}
	}
	for _, r := range s.replies {
		dismissed := !r.listed && s.overruled()
		upToDatePeer := r.isPeer() && !r.Outdated
		switch {
		case r.State == Quorate && !dismissed:
			return verdict{refusal: s.otherCluster(r)}
		case upToDatePeer && s.relation(r) == lineage.Diverged:
			return verdict{refusal: s.diverged(r)}
		}
	}
	return verdict{unanimous: s.peers == 0}
}

// outdated reports whether the evidence applies.
func (s situation) outdated() bool {
	if s.evidence == nil || !s.evidence.Mark.Supersedes(s.own.Mark) {
		return false
	}
	return !s.overruled() && !s.rolledBack(s.evidence.Mark)
}

// yields reports whether this node has to leave although it has quorum. That is so if the sender's cluster has
// replaced our key. It is also so if the sender has had quorum with a successor of our file, and one of the two files
// lacks the other node. In both cases corosync can never join the two, so both would run the services.
func (s situation) yields(r reply) bool {
	if !r.trusted || r.Outdated {
		return false
	}
	if r.Mark.ReplacedKeyOf(s.own.Mark) {
		return true
	}
	// The sender's file is newer, ours was in force there before it, and the newer one has been in force with quorum.
	descends := s.relation(r) == lineage.Behind && r.Mark.Had(s.own.Mark.File) && r.Mark.Had(r.Mark.File)
	cannotMeet := r.Unlisted || !r.listed
	return descends && cannotMeet
}

func refusal(mark lineage.Mark, text, remedy string) *lineage.Evidence {
	return &lineage.Evidence{Mark: mark, Reason: stayout.Reason{Text: text, Remedy: remedy}}
}

func chooseCommand(node string) string { return `"haobox node start --config-from ` + node + `"` }

const wipeRemedy = `if it was removed, run "haobox cluster destroy --local"; it can then be invited again`

func (s situation) removed(r reply) *lineage.Evidence {
	text := fmt.Sprintf("node %s is no longer in the cluster's configuration, according to %s", s.own.Node, r.name)
	return refusal(r.Mark, text, wipeRemedy)
}

// copyKeyCommand returns the command with which an administrator fetches the key of another machine. The nodes send it
// only to a newcomer (see fetchKey), or whoever has an old key could get the new one.
func copyKeyCommand(host string) string {
	if strings.Contains(host, ":") {
		host = "[" + host + "]"
	}
	return fmt.Sprintf(`"scp -p %s:%s %[2]s"`, host, secrets.KeyPath)
}

func (s situation) keyRemedy(r reply) string {
	return "copy the cluster's key with " + copyKeyCommand(r.from.Addr().String()) +
		`, or run "haobox node replace ` + s.own.Node + `" on a member`
}

func (s situation) oldKey(r reply) *lineage.Evidence {
	if r.Unlisted {
		return s.removed(r)
	}
	return refusal(r.Mark, "the cluster has replaced the key that this node has, according to "+r.name, s.keyRemedy(r))
}

func (s situation) diverged(r reply) *lineage.Evidence {
	e := refusal(r.Mark,
		fmt.Sprintf("its cluster.conf (version %d) and that of %s (version %d) differ, and were changed independently",
			s.own.Version, r.name, r.Version),
		fmt.Sprintf("run %s, which keeps a copy of this node's file in /etc/cluster for you to apply later; "+
			"only if %s is gone for good, run %s", chooseCommand(r.name), r.name, chooseCommand(s.own.Node)))
	e.Tie = r.State != Quorate
	return e
}

// superseded is for a newer configuration that this node cannot get. source says who has it.
func (s situation) superseded(source string, mark lineage.Mark) *lineage.Evidence {
	text := fmt.Sprintf("it has version %d of cluster.conf, but the cluster has moved on to version %d",
		s.own.Version, mark.File.Version)
	if mark.ReplacedKeyOf(s.own.Mark) {
		text = "the cluster has replaced the key that this node has"
	}
	return refusal(mark, text+", according to "+source, "start all other nodes, and check the network; only if "+
		"no machine with the newer configuration will ever run again, as after a restore of all nodes, run "+
		chooseCommand(s.own.Node)+", which starts all nodes that stay out")
}

// otherCluster is the refusal for a cluster of this name that has quorum, and whose file this node must not take. Its
// mark is empty, so it is not saved as evidence, and keeps this node out only while that cluster answers.
func (s situation) otherCluster(r reply) *lineage.Evidence {
	what, remedy := "a different cluster.conf", "copy its cluster.conf to this node"
	if r.foreign {
		what, remedy = "a different key", s.keyRemedy(r)
	}
	remedy = "if that is the real cluster, " + remedy + "; otherwise stop the cluster there"
	if !r.listed {
		remedy += "; only if it shares no disk and no address with this node, run " + chooseCommand(s.own.Node)
	}
	return refusal(lineage.Mark{}, r.name+" is running a cluster with the same name, which has quorum and "+what,
		remedy)
}
