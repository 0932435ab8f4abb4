//go:build linux

// This file is the part of a node's start, before corosync, in which the node looks for its cluster:
//
//  1. It asks the other nodes over UDP which cluster.conf they use, and fetches theirs if that one counts.
//  2. If no running cluster has settled the matter, it also reads the quorum disk, which may know a newer file.
//  3. If it is outdated and cannot catch up, it stays out of the cluster, and saves the reason as "evidence".
//
// A node's "lineage" is the history of the files and keys with which it has had quorum, and a "mark" is its summary.
// One mark "supersedes" another if it shows that one to be out of date. The survey collects the replies of the other
// nodes, and a situation is all that is known for a decision. The verdict (verdict.go) is to take another node's file,
// to stay out (a refusal), or to go on. It is final if further replies cannot change it.

package configapply

import (
	"bytes"
	"context"
	"encoding/json"
	"fmt"
	"io/fs"
	"sync/atomic"
	"time"

	"github.com/haobox/haobox/conf/config"
	"github.com/haobox/haobox/conf/corosyncconf"
	"github.com/haobox/haobox/internal/cluster/lineage"
	"github.com/haobox/haobox/internal/cluster/localnode"
	"github.com/haobox/haobox/internal/cluster/stayout"
	"github.com/haobox/haobox/platform"
)

const (
	// A running cluster sends packets to its missing nodes, including those whose old file no longer leads to it.
	// listenTogether is how long a node waits for such a packet, even if all nodes of its file agree with it.
	// listenAlone replaces it for the only node of a file. It allows for ARP, which asks for a machine once a second.
	listenTogether = callEvery + askEvery
	listenAlone    = 2 * time.Second
	// inheritLimit bounds the transfer of a lineage.Record, which has a few packets. Our choice.
	inheritLimit = time.Second
	// choicePath holds the argument of Choose.
	choicePath = "/run/haobox/config-from"
)

// Choose records an administrator's decision about whose cluster.conf counts. It lasts until this node has quorum or
// boots. The zero value withdraws it.
func (n *Node) Choose(c Choice) error {
	if c == choice(n.Env) {
		return nil
	}
	text, _ := json.Marshal(c) // It has only a text and a flag.
	return n.write(choicePath, text, 0o600)
}

// choice returns what Choose has recorded, or the zero value.
func choice(env platform.Env) (c Choice) {
	text, _ := env.FS.ReadFile(choicePath) // Usually there is none.
	if json.Unmarshal(text, &c) != nil {
		return Choice{}
	}
	return c
}

// catchUp is one attempt to find the cluster and its configuration.
type catchUp struct {
	*preparation
	// fromFile is true if the node began with cluster.conf, and false if with the configuration that it used last.
	fromFile bool
	// others is the number of other nodes in that configuration.
	others int
	// state is what this node tells the others. It is atomic because their questions are answered in the background,
	// while adopt may replace it.
	state  atomic.Pointer[PeerState]
	survey *survey
}

// findClusterConfig returns the configuration and the ciphers that the cluster uses. Both win over this node's. It may
// replace this node's cluster.conf. The error is a *stayout.Reason if the node must not join.
func (p *preparation) findClusterConfig(
	ctx context.Context, conf *config.Config, local string, fromFile bool,
) (*config.Config, corosyncconf.Crypto, error) {
	c := &catchUp{preparation: p, fromFile: fromFile, others: max(len(conf.Nodes)-1, 0)}
	c.state.Store(new(NewPeerState(p.Env, local, conf)))
	crypto := c.current().Own.Crypto
	if c.others == 0 && c.isNew() { // There is nobody to ask, and no earlier cluster that could call this node.
		return conf, crypto, nil
	}
	port := PeerPort(conf)
	listen, patience := listenTogether, p.patience
	if p.reloading { // corosync is running, and only needs a new corosync.conf.
		port = anyPort // A daemon of this node has the usual one.
		listen, patience = 0, joinPatience
	} else if c.others == 0 {
		listen = listenAlone
	}
	peers, err := OpenPeers(port, c.current, nil)
	if err != nil { // Another process answers on that port already.
		peers, err = OpenPeers(anyPort, c.current, nil)
	}
	if err != nil {
		return nil, crypto, err
	}
	defer peers.Close()
	c.survey = peers.survey(p.Env.Clock, p.peerAddresses(ctx, conf, local))
	c.survey.otherLinks = p.otherLinks(ctx, conf, local) // With an old file, a node cannot join over them.
	err = c.decide(ctx, listen, patience)
	if err != nil {
		return nil, crypto, err
	}
	for _, r := range c.survey.all() { // A corosync that already runs with the same file decides the ciphers.
		if r.State != Starting && c.agreesWith(r) {
			crypto = r.Crypto
			break
		}
	}
	c.inherit(ctx)
	return c.current().conf, crypto, nil
}

func (c *catchUp) current() PeerState { return *c.state.Load() }

// isNew reports whether a person is starting this node for the first time, so that it cannot come from a snapshot.
func (c *catchUp) isNew() bool {
	record := c.current().record
	knowsCluster := len(record.History) > 0 || record.Evidence != nil
	if knowsCluster || stayout.Current(c.Env.FS) != nil {
		return false
	}
	if _, err := c.Env.FS.Stat(config.RunningPath); err == nil {
		return true // It has been prepared since the boot, and has not had quorum yet.
	}
	// Each preparation saves its configuration in LastPath, which outlasts a boot. Even without that file, a start at
	// boot does not count as new, because a machine that was restored from a snapshot starts that way.
	_, err := c.Env.FS.Stat(LastPath)
	neverPrepared := err != nil
	return neverPrepared && !c.unattended
}

func (c *catchUp) situation() situation {
	state := c.current()
	s := state.situation(choice(c.Env))
	s.replies, s.evidence = c.survey.all(), state.record.Evidence
	return s
}

// agreesWith reports whether a reply comes from a trusted node with the same key and the same file as this one.
func (c *catchUp) agreesWith(r reply) bool {
	return r.credible() && c.current().Own.Mark.Compare(r.Mark) == lineage.Same
}

// decide asks the network, and then the quorum disk if no cluster answers. It returns nil if the node may join.
func (c *catchUp) decide(ctx context.Context, listen, patience time.Duration) error {
	v, err := c.survey.awaitVerdict(ctx, listen, patience, func() verdict { return c.situation().decide() }, c.adopt)
	s := c.situation()
	switch {
	// Another node's file counts, but this node could not fetch it.
	case v.take != nil && ctx.Err() == nil:
		v.refusal = s.superseded(v.take.name, v.take.Mark)
		if err != nil {
			v.refusal.Reason.Text = err.Error()
		}
	case err != nil:
		return err
	case v.refusal == nil && !v.final:
		v.refusal = c.askDisk(ctx, s)
	}
	if v.refusal == nil {
		return nil
	}
	return c.recordRefusal(c.current(), v.refusal)
}

// askDisk returns the evidence that the quorum disk has against this node, or nil. The node may go on despite a newer
// mark on the disk in two cases: an administrator has said so, or all nodes were restored to the same older file.
// askDisk then sets c.diskOverruled, so that configure records that decision for qdiskd.
func (c *catchUp) askDisk(ctx context.Context, s situation) *lineage.Evidence {
	conf := c.current().conf
	mark := c.diskMark(conf)
	switch {
	case !DiskSupersedes(conf, mark, s.own.Mark):
		return nil
	case s.overruled():
		c.infof("warning: overruling the quorum disk, which knows version %d of cluster.conf", mark.File.Version)
	case s.rolledBack(mark) && c.onlyAgreeingNodesWrite(ctx, s, conf):
		c.infof("warning: the quorum disk knows version %d of cluster.conf, but all nodes have gone back to "+
			"version %d; continuing with that", mark.File.Version, conf.Version)
	default:
		return s.superseded("the quorum disk", mark)
	}
	c.diskOverruled = true
	return nil
}

// onlyAgreeingNodesWrite reports whether each node that writes to the quorum disk is known to use this node's file.
func (c *catchUp) onlyAgreeingNodesWrite(ctx context.Context, s situation, conf *config.Config) bool {
	writers := c.QuorumDisk.Writers(ctx, c.Env.Clock, conf.Quorumd)
	return s.accountsFor(writers) && ctx.Err() == nil // A watch that was cut short may have missed a writer.
}

// DiskSupersedes reports whether the mark on the quorum disk shows that a node of conf is out of date. The mark may be
// that of an earlier cluster on the same disk, which Concerns rules out. For that it must recognize the public key,
// which any cluster without a key file derives from its name.
func DiskSupersedes(conf *config.Config, disk, own lineage.Mark) bool {
	public := lineage.Key{Packet: PeerState{conf: conf}.publicKey()}
	return disk.Concerns(own, public.ID()) && disk.Supersedes(own)
}

// diskMark returns what the last node with quorum has written to the quorum disk, or the zero value.
func (n *Node) diskMark(conf *config.Config) lineage.Mark {
	if conf.Quorumd == nil || n.QuorumDisk == nil {
		return lineage.Mark{}
	}
	// A disk that cannot be read keeps no node out here, because qdiskd checks the mark again when it has the disk.
	mark, _ := lineage.Decode(n.QuorumDisk.ReadMark(conf.Quorumd))
	return mark
}

// recordRefusal returns the reason of a refusal. If the refusal proves this node outdated, it saves it as evidence, so
// that the node also stays out when the source no longer answers.
func (op *operation) recordRefusal(state PeerState, e *lineage.Evidence) error {
	if e.Mark.Supersedes(state.Own.Mark) {
		op.updateLineage(state.conf, func(r *lineage.Record) { r.Evidence = e })
	}
	return &e.Reason
}

// updateLineage changes this node's history on disk, and returns the result. It only warns if the write fails, because
// a full disk must not keep a healthy node out.
func (op *operation) updateLineage(conf *config.Config, change func(*lineage.Record)) lineage.Record {
	record, err := lineage.Update(op.Env.FS, conf.Name, change)
	if err != nil {
		op.infof("warning: %v", err)
	}
	return record
}

// inherit copies the cluster's history from the nodes that have the same file, and deletes the evidence against this
// node. It is called once the node may join.
func (c *catchUp) inherit(ctx context.Context) {
	ctx, cancel := context.WithTimeout(ctx, inheritLimit)
	defer cancel()
	state := c.current()
	var records []lineage.Record
	for _, r := range c.survey.all() {
		if !c.agreesWith(r) || len(r.Mark.History) == 0 {
			continue
		}
		// A mark has only a summary, so the whole record is fetched too, if the first such node is running.
		if r.State != Starting && records == nil {
			text, _ := c.survey.peers.fetchLineage(ctx, c.Env.Clock, r.from) // The next start tries again.
			records = append(records, lineage.Parse(text, state.conf.Name))
		}
		records = append(records, lineage.Record{History: r.Mark.History})
	}
	c.updateLineage(state.conf, func(own *lineage.Record) {
		own.Evidence = nil
		for _, other := range records {
			own.Inherit(state.Own.Mark.File, other)
		}
	})
}

// adopt takes the file of another node, with its history.
func (c *catchUp) adopt(file []byte, from reply) error {
	doc, err := config.Parse("cluster.conf of "+from.Node, file)
	if err != nil {
		return err
	}
	state, next := c.current(), config.Decode(doc)
	if next.Name != state.conf.Name || next.Version != from.Version {
		return fmt.Errorf("it belongs to cluster %s, version %d", next.Name, next.Version)
	}
	err = c.store(file, from)
	if err != nil {
		return err
	}
	state = NewPeerState(c.Env, state.Own.Node, next)
	state.record.Inherit(state.Own.Mark.File, lineage.Record{History: from.Mark.History})
	state.Own.Mark.History = state.record.History
	c.state.Store(&state)
	return nil
}

// store makes the file of another node this node's cluster.conf, unless cluster.conf has an edit that an administrator
// may still want to activate.
func (c *catchUp) store(file []byte, from reply) error {
	own := c.current().Own
	chosen := choice(c.Env).From == from.name // An administrator has said that the other node's file counts.
	// Mark.Had says that a file has been active with quorum in the history of that mark.
	descendsFromOurs := from.Mark.Had(own.Mark.File)
	oursWasActive := own.Mark.Had(own.Mark.File)
	worthKeeping := chosen || oursWasActive
	if worthKeeping && !descendsFromOurs {
		if err := c.keepCopy(from); err != nil {
			return err
		}
	}
	editedInPlace := from.Version == own.Version && !chosen && !descendsFromOurs
	switch {
	// cluster.conf was not used for this start, or it was edited without raising its version.
	case !c.fromFile, editedInPlace:
		c.infof("using cluster.conf of node %s, version %d; %s stays as it is", from.Node, from.Version, c.file())
	// cluster.conf has a newer version, which the cluster has not activated.
	case from.Version < own.Version && !chosen:
		c.infof("the cluster uses version %d of cluster.conf, and so does this node; "+
			`to activate version %d of %s, run "cman_tool version -r"`, from.Version, own.Version, c.file())
	default:
		err := c.replaceOwn(file)
		if err != nil {
			return err
		}
		c.infof("%s had version %d; fetched version %d from node %s", c.file(), own.Version, from.Version, from.Node)
	}
	return nil
}

// keepCopy saves this node's configuration beside cluster.conf, because the other node's file lacks its changes.
func (c *catchUp) keepCopy(from reply) error {
	state := c.current()
	kept := fmt.Sprintf("%s.%d-%08x", c.file(), state.Own.Version, state.Own.Mark.File.Sum)
	err := c.write(kept, state.File, 0o600)
	if err != nil {
		return err
	}
	c.infof("node %s does not know this node's version %d, which is kept as %s", from.Node, state.Own.Version, kept)
	return nil
}

// MarkOf returns this node's mark for the quorum disk. With quorate, conf and the key count as the cluster's.
func MarkOf(env platform.Env, conf *config.Config, quorate bool) lineage.Mark {
	corosyncKey, _ := corosyncKeyOf(env, conf)
	record, key := lineage.Load(env.FS, conf.Name), lineage.Key{Packet: localnode.DeriveKey(corosyncKey)}
	if quorate {
		noteQuorum(&record, conf, key, keyIsVerified(env, conf))
	}
	mark := record.Mark(lineage.FileOf(conf), key)
	mark.Nodes = lineage.NodesOf(conf)
	return mark
}

// replaceOwn writes cluster.conf and keeps the old one, as ccs_tool does.
func (n *Node) replaceOwn(text []byte) error {
	old, err := n.Env.FS.ReadFile(n.file())
	if err != nil || bytes.Equal(old, text) {
		return err
	}
	mode := fs.FileMode(0o640)
	info, err := n.Env.FS.Stat(n.file())
	if err == nil {
		mode = info.Mode().Perm()
	}
	err = n.Env.FS.WriteFile(n.file()+".old", old, mode)
	if err != nil {
		return err
	}
	return n.Env.FS.WriteFile(n.file(), text, mode)
}
