// This file reads and writes this node's record of operations, and exchanges it with the members. The record has the
// latest long operation of each kind. Every member has a copy, and nodes merge their copies by keeping the newer
// version of each operation. So the record survives the loss of the leader, which is the process that runs the steps.

package longop

import (
	"context"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"slices"

	"golang.org/x/sys/unix"

	"github.com/haobox/haobox/conf/config"
	"github.com/haobox/haobox/internal/api"
	"github.com/haobox/haobox/internal/cluster"
	"github.com/haobox/haobox/internal/cluster/localnode"
	"github.com/haobox/haobox/internal/cluster/peer"
	"github.com/haobox/haobox/platform"
)

// recordLock orders the writers of api.OperationsFile.
const recordLock = "/run/haobox/operations-file.lock"

// nodeView is this node and its cluster at one moment.
type nodeView struct {
	env platform.Env
	// conf is nil on a machine without a readable configuration, which keeps no record.
	conf *config.Config
	// Only locate sets the other fields. members is empty if the cluster is not running on this node.
	local   string
	members []string
	quorate bool
	// unknown says why the engine has not answered, although it may be running.
	unknown error
}

// open returns a nodeView that is good enough to read and write this node's record.
func open(env platform.Env) nodeView {
	conf, err := localnode.RunningConfig(env)
	if err != nil {
		return nodeView{env: env}
	}
	return nodeView{env: env, conf: conf}
}

// locate returns a full nodeView. It asks the engine, such as corosync, for the members and the quorum.
func locate(ctx context.Context, env platform.Env) nodeView {
	s := open(env)
	if s.conf == nil {
		return s
	}
	engine, err := localnode.Status(ctx, env)
	if !errors.Is(err, cluster.ErrNotRunning) {
		s.unknown = err
	}
	member := err == nil && slices.Contains(engine.Members(), engine.Local)
	otherCluster := engine.Cluster != "" && engine.Cluster != s.conf.Name
	if !member || otherCluster {
		s.local, _ = localnode.LocalName(ctx, env, s.conf) // It is "" on a machine that is not a node.
		return s
	}
	s.local, s.quorate = s.name(engine.Local), engine.Quorate
	for _, id := range engine.Members() {
		s.members = append(s.members, s.name(id))
	}
	return s
}

func (s nodeView) name(id cluster.NodeID) string {
	if n := s.conf.NodeByID(int(id)); n != nil {
		return n.Name
	}
	return fmt.Sprint("node ", id)
}

func (s nodeView) cluster() string {
	if s.conf == nil {
		return ""
	}
	return s.conf.Name
}

func (s nodeView) peers() peer.Client { return peer.Client{Env: s.env, Conf: s.conf} }

func (s nodeView) member(node string) bool { return slices.Contains(s.members, node) }

func (s nodeView) others() []string {
	return slices.DeleteFunc(slices.Clone(s.members), func(node string) bool { return node == s.local })
}

// read returns this node's record.
func (s nodeView) read() (record, error) { return api.ReadOperations(s.env.FS, s.cluster()) }

// store merges operations into this node's record. It ignores those of other clusters. It returns the result even if
// it could not write it. If it could not read the record, the result has only the offered operations.
func (s nodeView) store(offered ...api.Operation) (record, error) {
	offered = slices.DeleteFunc(slices.Clone(offered), func(o api.Operation) bool { return o.Cluster != s.cluster() })
	if s.conf == nil {
		return offered, nil
	}
	var own record
	_, unlock, err := lockPath(s.env, recordLock, unix.F_OFD_SETLKW)
	if err == nil {
		defer unlock()
		own, err = s.read()
	}
	merged, changed := own.merge(offered...)
	if err != nil || !changed {
		return merged, err
	}
	return merged, api.WriteOperations(s.env.FS, merged)
}

// share stores some operations, offers them to other nodes, and stores the newer versions that those answer with. It
// returns this node's record and the answers by node; a node that fails to answer is left out. The error is that of
// the last call of store, which also makes up for an earlier one that has failed.
func (s nodeView) share(ctx context.Context, nodes []string, in Offer) (record, map[string]Holding, error) {
	known, err := s.store(in.Operations...)
	if len(nodes) == 0 {
		return known, nil, err
	}
	ctx, cancel := context.WithTimeout(ctx, exchangeLimit)
	defer cancel()
	answers := map[string]Holding{}
	for _, reply := range peer.CallAll(ctx, s.peers(), nodes, Exchange, in) {
		if reply.Err == nil {
			answers[reply.Node] = reply.Out
			known, _ = known.merge(reply.Out.Operations...)
		}
	}
	known, err = s.store(known...)
	return known, answers, err
}

// refresh exchanges the whole record with all members.
func (s nodeView) refresh(ctx context.Context) (record, error) {
	own, err := s.read()
	if err != nil {
		return nil, err
	}
	// The result is good even if it could not be saved. A caller that depends on the disk gets the error when it
	// writes.
	known, _, _ := s.share(ctx, s.others(), Offer{Operations: own})
	return known, nil
}

// announce gives one operation to all members.
func (s nodeView) announce(ctx context.Context, o api.Operation) error {
	_, _, err := s.share(ctx, s.others(), Offer{Operations: record{o}, Kind: o.Kind})
	return err
}

// answer is the other side of share. It stores an offer, and returns the operations of which this node knows more. It
// also says whether a process here holds the lock that a leader keeps while it runs the steps.
func (s nodeView) answer(in Offer) (Holding, error) {
	// Test the lock before reading the record. A leader writes its result and then unlocks. In the other order we
	// could report an operation as running without a lock, and the caller would take its leader for lost.
	out := Holding{Busy: lockedHere(s.env)}
	own, err := s.store(in.Operations...)
	for _, o := range own {
		asked := in.Kind == "" || in.Kind == o.Kind
		_, newToCaller := in.Operations.merge(o) // merge works on a copy.
		if asked && newToCaller {
			out.Operations = append(out.Operations, o)
		}
	}
	return out, err
}

// Token is a fencing token. A leader sends it with an order that must not be carried out once it has been replaced.
// Generation grows with each new operation of a kind, and Term with each new leader of that operation.
type Token struct {
	Kind       string `json:"kind"`
	Generation int64  `json:"generation"`
	Term       uint64 `json:"term"`
}

// TokenOf returns the token of an operation's present leader.
func TokenOf(o api.Operation) Token { return Token{o.Kind, o.Generation, o.Term} }

// Outdated reports whether this node knows of a later leader, or cannot tell.
func (t Token) Outdated(env platform.Env) bool {
	known, err := open(env).read()
	if err != nil {
		return true
	}
	o := known.of(t.Kind)
	if o.Generation != t.Generation {
		return o.Generation > t.Generation
	}
	return o.Term > t.Term
}

// reader is for those who read the record several times a second. It parses cluster.conf and the record only when
// the record's file has changed. An empty result is not kept, because a failure to read either file leaves that too.
type reader struct {
	env   platform.Env
	file  fs.FileInfo
	known record
}

func (r *reader) read() (record, error) {
	file, err := r.env.FS.Stat(api.OperationsFile)
	if err != nil {
		return nil, err
	}
	unchanged := os.SameFile(file, r.file) && file.ModTime().Equal(r.file.ModTime())
	if !unchanged || len(r.known) == 0 {
		r.file = file
		r.known, err = open(r.env).read()
	}
	return r.known, err
}
