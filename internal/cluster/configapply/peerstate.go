//go:build linux

// This file decides what a node answers to a UDP question about its cluster.conf. That depends on the asker's key:
//
//   - With the cluster's key, the asker learns everything, and may fetch the file if it is still one of the nodes.
//   - With a "retired" key, which the cluster has replaced, it learns that, and the version of the file.
//   - With the "public" key, which is made from the cluster's name, it only learns that this node is running, whether
//     it has quorum, and whether the asker is still one of the nodes.
//
// A "mark" says where in the cluster's history a node is: which file and key it uses, and which ones came before.
// Nodes compare their marks to find out who is outdated. A node whose key is "lost" uses a random one in its place.

package configapply

import (
	"encoding/binary"
	"slices"

	"github.com/haobox/haobox/conf/config"
	"github.com/haobox/haobox/conf/corosyncconf"
	"github.com/haobox/haobox/conf/secrets"
	"github.com/haobox/haobox/internal/cluster"
	"github.com/haobox/haobox/internal/cluster/lineage"
	"github.com/haobox/haobox/internal/cluster/localnode"
	"github.com/haobox/haobox/internal/cluster/machineid"
	"github.com/haobox/haobox/platform"
)

// PeerState is what a node shares with its peers.
type PeerState struct {
	Keys Keys
	// Own describes the node. It is the beginning of each of its packets.
	Own Packet
	// File is the text of the configuration that Own describes.
	File []byte

	// conf is that configuration, decoded. If it is nil, the node talks only with those who have its key.
	conf *config.Config
	// record is the history of the files and keys with which this node has had quorum. Own.Mark is its summary.
	record lineage.Record
	// members are the present members of the cluster, as far as this node knows them.
	members []cluster.NodeID
	// wrongMachine is what this node runs on, if that is not the machine of its node. Its questions report that.
	wrongMachine config.Machine
}

// NewPeerState describes the node of that name before its corosync is running.
func NewPeerState(env platform.Env, name string, conf *config.Config) PeerState {
	state := describe(name, conf, KeysOf(env, conf), lineage.Load(env.FS, conf.Name))
	state.Own.Crypto = localnode.Crypto(env)
	if v := machineid.Check(env.FS, conf, name); v.Err() != nil {
		state.wrongMachine = v.Machine
	}
	return state
}

func describe(name string, conf *config.Config, keys Keys, record lineage.Record) PeerState {
	own := Packet{
		Node: name, Version: conf.Version, Mark: record.Mark(lineage.FileOf(conf), keys.recorded()),
		BigEndian: binary.NativeEndian.Uint16([]byte{0, 1}) == 1,
	}
	// Evidence is a newer mark that this node has seen earlier. It counts until the node has caught up with it.
	own.Outdated = record.Evidence != nil && record.Evidence.Mark.Supersedes(own.Mark)
	if node := conf.Node(name); node != nil {
		own.NodeID = node.ID
	}
	return PeerState{Keys: keys, Own: own, File: conf.Doc.Bytes(), conf: conf, record: record}
}

// situation returns what this node knows before it has any answer or evidence.
func (s PeerState) situation(c Choice) situation {
	return situation{own: s.Own, peers: max(len(s.conf.Nodes)-1, 0), nodes: lineage.NodesOf(s.conf), choice: c}
}

// publicKey is made from the cluster's name, so every node that the cluster has ever had knows it.
func (s PeerState) publicKey() Key {
	if s.conf == nil {
		return s.Keys.Packet
	}
	return localnode.DeriveKey([]byte(corosyncconf.PublicKey(s.conf.Name)))
}

// questions returns the packets that ask one machine: one with this node's key, and one with the public key for a
// machine that lacks ours. The second tells only the ID of our key. call invites the machine to ask back, and goes
// into the packet with the public key, which every machine of the cluster can read.
func (s PeerState) questions(id uint64, call bool) [][]byte {
	q, public := s.Own, Keys{Packet: s.publicKey()}
	// Without a version, this process only observes, and has no file that others could ask for.
	call = call && q.Version > 0
	q.ID, q.Machine = id, s.wrongMachine
	if public.Packet == s.Keys.Packet {
		q.Call = call
		return [][]byte{s.Keys.Seal(q)}
	}
	publicQuestion := Packet{ID: id, Call: call, Mark: lineage.Mark{Key: s.Keys.recorded().ID()}}
	return [][]byte{s.Keys.Seal(q), public.Seal(publicQuestion)}
}

// open decrypts a packet with this node's key, a retired one or the public one, and returns that key too. It notes in
// the packet which kind of key it was.
func (s PeerState) open(packet []byte) (m Packet, key lineage.Key, ok bool) {
	if len(packet) != PacketSize {
		return m, key, false
	}
	own, public := s.Keys.recorded(), lineage.Key{Packet: s.publicKey()}
	for _, key = range slices.Concat([]lineage.Key{own}, s.record.Retired(own), []lineage.Key{public}) {
		m, ok = Keys{Packet: key.Packet}.Open(packet)
		if ok {
			m.otherKey = key != own
			m.retiredKey = slices.Contains(s.Own.Mark.Retired, key.ID())
			break
		}
	}
	return m, key, ok
}

// answer returns the packet that answers a question, or nil. key has opened the question.
func (s PeerState) answer(q Packet, key lineage.Key) []byte {
	if !q.otherKey {
		own, file := s.Own, s.File
		own.Unlisted = s.lacks(q)
		if own.Unlisted {
			// Without the asker's proof, Reply sends no part of the file. The file may have passwords that were
			// changed to lock that machine out.
			q.Proof = nil
		} else if q.Lineage { // The asker wants the history instead of cluster.conf.
			file = s.record.Encode()
		}
		return s.Keys.Seal(s.Keys.Reply(q, own, file))
	}
	return s.answerWithOtherKey(q, key)
}

// answerWithOtherKey answers a question that came with a retired key or the public one, or returns nil. The answer is
// sealed with that key. Its voucher shows that the sender knows the secret that goes with the key.
func (s PeerState) answerWithOtherKey(q Packet, key lineage.Key) []byte {
	mark := lineage.Mark{Key: s.Keys.recorded().ID()}
	if q.Mark.Key == mark.Key {
		return nil // The asker has sent the same question with this node's key, and that one gets the answer.
	}
	if s.Keys.Packet.isLost() && !q.retiredKey {
		return nil // The asker may have the key that this node has lost, so it must not hear of another one.
	}
	if q.retiredKey {
		mark.Retired = []lineage.KeyID{key.ID()}
	}
	// The asker may need a newer file as well as the new key. Ours is named only if it has been active with quorum.
	file := s.Own.Mark.File
	if q.retiredKey && s.Own.Mark.Had(file) {
		mark.File, mark.History = file, []lineage.File{file}
	}
	return Keys{Packet: key.Packet}.Seal(Packet{
		ID: q.ID, Answer: true, State: s.Own.State, Mark: mark, Unlisted: s.lacks(q), Outdated: s.Own.Outdated,
		Version: int(mark.File.Version), Voucher: Key(key.Proof).vouch(q.ID),
	})
}

// lacks reports whether the sender of a question is no node of this configuration. A sender whose name is unknown may
// have been renamed while it was off, so it still counts as a node if its id is listed. That does not hold while a
// member has the id, because the sender has then been replaced. A sender without an id claims to be no node.
func (s PeerState) lacks(q Packet) bool {
	if s.conf == nil || q.NodeID == 0 {
		return false
	}
	if s.conf.Node(q.Node) != nil {
		return false
	}
	idIsTaken := slices.Contains(s.members, cluster.NodeID(q.NodeID))
	return s.conf.NodeByID(q.NodeID) == nil || idIsTaken
}

// noteQuorum adds to a record the configuration and the key with which this node has quorum. A new key marks the
// previous one as retired, which locks out the nodes that still have it. So a key that may be damaged must not be
// added. verified says that the key comes from the record of keys and secrets. Any other key file may have been
// damaged since corosync read it.
func noteQuorum(record *lineage.Record, conf *config.Config, key lineage.Key, verified bool) {
	known := record.Keys
	retires := len(known) > 0 && known[len(known)-1].Packet != key.Packet
	mayBeDamaged := retires && !verified
	record.Add(conf, key, PeerPort(conf))
	if Key(key.Packet).isLost() || mayBeDamaged {
		record.Keys = known // This takes back the key that Add has added, and keeps the configuration.
	}
}

// keyIsVerified reports whether KeysOf takes corosync's key from the record of keys and secrets.
func keyIsVerified(env platform.Env, conf *config.Config) bool {
	record, _ := secrets.Load(env.FS) // One that cannot be read verifies nothing.
	return record.Get(secrets.KeyID).Exists() && localnode.ManagesKey(env, conf)
}
