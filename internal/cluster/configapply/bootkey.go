//go:build linux

// This file makes sure that a node starts with its cluster's key, or not at all. With another key, corosync would not
// hear the other nodes, and could form a second cluster.
//
// A node has the key twice: in corosync's key file, and in its "record" of keys and secrets (package keystore). A
// damaged file is repaired from the record. But a file with a wholly different key may have been copied there by an
// administrator, because the node has missed a change of the key. The node then asks the others with both keys.

package configapply

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io/fs"
	"time"

	"github.com/haobox/haobox/conf/config"
	"github.com/haobox/haobox/conf/corosyncconf"
	"github.com/haobox/haobox/conf/secrets"
	"github.com/haobox/haobox/internal/cluster/keystore"
	"github.com/haobox/haobox/internal/cluster/lineage"
	"github.com/haobox/haobox/internal/cluster/localnode"
	"github.com/haobox/haobox/internal/cluster/peer"
	"github.com/haobox/haobox/internal/cluster/stayout"
	"github.com/haobox/haobox/internal/util/rpc"
	"github.com/haobox/haobox/platform"
)

// keyRound is how long one question about a key waits for the nodes that are off. Our choice: many round trips.
const keyRound = 200 * time.Millisecond

// backing is the best answer that a question with a key has got from the other nodes. A higher value is better.
type backing int

const (
	unanswered backing = iota
	answered
	answeredWithQuorum
)

// keyChoice is what becomes of a key file that has another key than the record.
type keyChoice int

const (
	undecided keyChoice = iota
	useFile
	useRecord
)

// keyFacts is what is known about the two keys.
type keyFacts struct {
	file, record backing
	// retired says that the file has an earlier key of this cluster, which a removed node may still answer to.
	retired bool
	// single says that the cluster has no other node.
	single bool
}

// choose prefers the key that has got the better answer. A retired key is used again only if a node with quorum
// answers to it. If nobody answers, the record wins only where the file is known to be old, or nobody can be asked.
func (f keyFacts) choose() keyChoice {
	fileIsEligible := !f.retired || f.file == answeredWithQuorum
	switch {
	case f.file > f.record && fileIsEligible:
		return useFile
	case f.record > unanswered, f.retired, f.single:
		return useRecord
	}
	return undecided
}

// checkKey repairs the keys and secrets of this node from its record. It keeps the node out if the key is lost.
func (p *preparation) checkKey(ctx context.Context, conf *config.Config) error {
	// KeyConfirmed lets Repair overwrite a key file that has a wholly different key. That is safe, because settleKey
	// runs first, and has then either recorded the file's key or decided against it.
	store := keystore.Store{Env: p.Env, KeyConfirmed: true}
	keyIsOverridden := p.Overrides.KeyFile != "" || p.Env.Getenv("CMAN_KEYFILE") != ""
	if p.reloading || keyIsOverridden {
		return nil
	}
	// ReleaseKey drops the key from the record if the administrator now manages the key by hand.
	releaseErr := store.ReleaseKey(ctx, conf)
	recallErr := p.recallKey(ctx, conf) // A lost key must be noticed whatever has become of the release.
	if err := cmp.Or(releaseErr, recallErr); err != nil {
		p.infof("%v", err)
	}
	record, _ := secrets.Load(p.Env.FS) // That error has just been reported.
	key := record.Get(secrets.KeyID)
	if other := store.OtherKey(key); other != nil {
		if err := p.settleKey(ctx, conf, key, other); err != nil {
			return err
		}
	}
	if err := store.Repair(ctx); err != nil {
		p.infof("%v", err)
	}
	// Repair has reported a record that cannot be read.
	record, _ = secrets.Load(p.Env.FS)
	damage := record.Get(secrets.KeyID).Damage(p.Env.FS)
	if damage == "" {
		return nil
	}
	return &stayout.Reason{
		Text:   fmt.Sprintf("the cluster has a key, but %s is %s and cannot be repaired", secrets.KeyPath, damage),
		Remedy: p.howToGetKey(ctx, conf),
	}
}

// recallKey records that the key is lost if only the corosync.conf of the last start still shows that there was one.
func (p *preparation) recallKey(ctx context.Context, conf *config.Config) error {
	_, err := secrets.ReadFile(p.Env.FS, secrets.KeyPath)
	if !errors.Is(err, fs.ErrNotExist) || !localnode.ManagesKey(p.Env, conf) {
		return nil
	}
	last, _ := p.Env.FS.ReadFile(corosyncconf.Path) // A new node has none.
	if !corosyncconf.NeedsKey(last, conf.Name) {
		return nil
	}
	return keystore.Store{Env: p.Env}.Update(ctx, func(r *secrets.Record) error {
		r.Set(secrets.KeyID, nil, secrets.Origin{Adopted: true}) // An entry without a value means a lost key.
		return nil
	})
}

// fetchKey asks the other nodes for the key, if this node has no key file. It reports whether it has written one,
// which then counts like a copy by a person. Only a first key is handed out, and only to a node that has not had it.
func (p *preparation) fetchKey(ctx context.Context) bool {
	conf, err := p.loadOwn()
	if err != nil || p.reloading || !localnode.ManagesKey(p.Env, conf) {
		return false
	}
	if _, err := p.Env.FS.Lstat(secrets.KeyPath); !errors.Is(err, fs.ErrNotExist) {
		return false
	}
	nodes := peer.Client{Env: p.Env, Conf: conf, FirstContact: true}
	for _, r := range peer.CallAll(ctx, nodes, nodes.Others(ctx), peer.FetchKey, rpc.None{}) {
		if r.Err != nil || !corosyncconf.KeyFits(int64(len(r.Out.Key))) {
			continue // The reason to stay out says how to copy the key.
		}
		if err := p.write(secrets.KeyPath, r.Out.Key, secrets.KeyID.Mode()); err != nil {
			p.infof("save the key of node %s: %v", r.Node, err)
			return false
		}
		p.infof("fetched the cluster's key from node %s", r.Node)
		return true
	}
	return false
}

// howToGetKey returns the remedy for a lost key. Any other node serves as the example to copy it from.
func (p *preparation) howToGetKey(ctx context.Context, conf *config.Config) string {
	const lastResort = `restore a backup, or create a new key with "haobox security key --force"`
	others := peer.Client{Env: p.Env, Conf: conf}.Others(ctx)
	if others == nil {
		return lastResort
	}
	return fmt.Sprintf("copy it from a member, as with %s; if no node has it, %s",
		copyKeyCommand(conf.Node(others[0]).Host()), lastResort)
}

// settleKey lets the other nodes decide between the recorded key and the other one in the file.
func (p *preparation) settleKey(ctx context.Context, conf *config.Config, key secrets.Entry, other []byte) error {
	facts, err := p.askAboutKeys(ctx, conf, key, other)
	if err != nil {
		return err
	}
	choice, store := facts.choose(), keystore.Store{Env: p.Env}
	switch {
	// The only node of a cluster can ask nobody. If its record has lost the key, the file is all that it has.
	case choice == useFile, facts.single && key.Lost():
		store.Log(ctx, "haobox", "accepted the key that was copied to "+secrets.KeyPath)
		return store.SetKey(ctx, other, secrets.Origin{Time: p.Env.Clock.Now(), Adopted: true})
	case choice == useRecord:
		return nil // checkKey goes on to repair the file from the record.
	}
	otherwise := fmt.Sprintf(`go back to the recorded key with "rm %s"`, secrets.KeyPath)
	if key.Lost() {
		otherwise = p.howToGetKey(ctx, conf)
	}
	return &stayout.Reason{
		Text:   secrets.KeyPath + " is not the key that this node has recorded, and no other node confirms it",
		Remedy: "start another node, or " + otherwise,
	}
}

// askAboutKeys asks with both keys until a node answers. Meanwhile it answers to the key in the file, so that nodes
// that have all been given a new key find each other.
func (p *preparation) askAboutKeys(
	ctx context.Context, conf *config.Config, key secrets.Entry, other []byte,
) (keyFacts, error) {
	facts := keyFacts{retired: key.Replaces(other), single: len(conf.Nodes) == 1}
	local, _ := p.localName(ctx, conf) // The steps that follow deal with a machine that has another name.
	// recorded and copied are how this node presents itself to the others, with the recorded key and with the file's.
	recorded := NewPeerState(p.Env, local, conf)
	copied := describe(local, conf, NewKeys(other, keyIsSecret, conf), lineage.Record{})
	copied.File = nil // Do not hand out cluster.conf: it is not known yet who has that key.
	// Evidence is a saved answer of the cluster that has shown this node to be outdated. It names the cluster's key.
	if e := recorded.record.Evidence; e != nil && e.Mark.Key == copied.Own.Mark.Key {
		// The cluster has told this node earlier that it uses this key. Asking again could fail, because this node's
		// cluster.conf may be too old to list any node that has the key.
		facts.file = answered
		return facts, nil
	}
	withRecord, err := OpenPeers(anyPort, func() PeerState { return recorded }, nil)
	if err != nil {
		return facts, err
	}
	defer withRecord.Close()
	withFile, err := OpenPeers(PeerPort(conf), func() PeerState { return copied }, nil)
	if err != nil {
		return facts, err
	}
	defer withFile.Close()
	nodes := p.peerAddresses(ctx, conf, local)
	ask := func(peers *Peers) (best backing) {
		for _, answer := range peers.QueryVersions(ctx, p.Env.Clock, keyRound, nodes) {
			if answer.State == Quorate {
				return answeredWithQuorum
			}
			best = answered
		}
		return best
	}
	for range platform.Poll(ctx, p.Env.Clock, keyRound, p.patience) {
		facts.file, facts.record = ask(withFile), ask(withRecord)
		if facts.choose() != undecided {
			break
		}
	}
	return facts, ctx.Err()
}
