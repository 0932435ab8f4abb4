//go:build linux

// This file decides whether a node's cluster is still the one that its disk describes.
// A machine that was restored from a snapshot, or removed while it was off, must not start a second cluster.

package configapply

import (
	"cmp"
	"fmt"
	"slices"
	"strings"

	"github.com/haobox/haobox/internal/cluster/lineage"
	"github.com/haobox/haobox/internal/cluster/stayout"
	"github.com/haobox/haobox/internal/config/secrets"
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
	// evidence is what this node has seen earlier, or on the quorum disk. It may be nil.
	evidence *lineage.Evidence
	choice   Choice
}

// Choice is a person's decision about which configuration counts. The zero value decides nothing.
type Choice struct {
	// From is the node that has it. That settles diverged histories.
	From string `json:"from,omitempty"`
	// Overrule says that no node with a newer configuration will ever run again. For each node that agrees with From,
	// that overrules the quorum disk and what the node has seen earlier, but no node of the cluster that answers.
	Overrule bool `json:"overrule,omitempty"`
}

// verdict says what a node does next. With neither take nor refusal, it goes on with its own file.
type verdict struct {
	// take is the node whose file it needs.
	take *reply
	// refusal keeps it out. It is remembered if its Mark supersedes the node.
	refusal *lineage.Evidence
	// final says that further answers do not matter, and unanimous that all nodes of the file agree with it.
	final, unanimous bool
}

// decide returns the verdict. The running cluster has the last word, also against a newer file. Without one, the
// newest file counts.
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
	return cmp.Or(cmp.Compare(b.State/Quorate, a.State/Quorate), cmp.Compare(b.Version, a.Version),
		cmp.Compare(a.name, b.name))
}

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

// rolledBack reports whether all nodes have gone back from a newer configuration together, so that no machine is left
// that could run it. That configuration must have the same nodes, and also the same key: a machine that has replaced
// one of them got a new key.
func (s situation) rolledBack(newer lineage.Mark) bool {
	agree := len(slices.DeleteFunc(slices.Clone(s.replies), func(r reply) bool { return !s.agrees(r) }))
	allAgree := agree > 0 && agree >= s.peers
	sameMachines := newer.Nodes == s.nodes && newer.Key == s.own.Mark.Key
	return allAgree && sameMachines
}

// accountsFor reports whether the nodes that write to the quorum disk are all known to use this node's file. Otherwise
// these machines may be copies, whose originals are running.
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
	case r.State == Quorate: // An older cluster that has other nodes is a restored or a removed one.
		listEachOther := r.listed && !r.Unlisted
		return relation != lineage.Ahead || listEachOther
	case s.choice.From == r.name:
		return relation != lineage.Same
	default:
		hasNewerFile := relation == lineage.Behind && !r.Outdated
		related := r.listed || r.Mark.Had(s.own.Mark.File)
		return hasNewerFile && related
	}
}

// withoutLeader decides when there is no node to follow. A node that knows itself to be out of date keeps no other
// out, and nobody without evidence keeps out a majority.
func (s situation) withoutLeader() verdict {
	agree, doubted := 0, false
	for _, r := range s.replies {
		if s.agrees(r) {
			agree++
			doubted = doubted || r.Outdated // What it has seen on the quorum disk applies to this node too.
		}
	}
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
			return verdict{refusal: s.rival(r)}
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

// yields reports whether a node with quorum has to give it up. That is so only if the other node descends from it,
// and corosync can never bring the two together.
func (s situation) yields(r reply) bool {
	if !r.trusted || r.Outdated {
		return false
	}
	if r.Mark.ReplacedKeyOf(s.own.Mark) {
		return true
	}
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

// copyKeyCommand fetches the key of another machine. The nodes cannot do that: an old key must open nothing.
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

// rival is for a cluster of this name that has quorum, and that this node can neither join nor believe. It counts only
// for as long as it answers.
func (s situation) rival(r reply) *lineage.Evidence {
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
