// This file keeps the record of keys and secrets the same on all members. A node sends its record to each member,
// which merges it and answers with its own State. Files that people have placed or edited by hand are "adopted" into
// the record only by a node that has the answers of all members.

package keystore

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"slices"

	"github.com/haobox/haobox/conf/config"
	"github.com/haobox/haobox/conf/secrets"
	"github.com/haobox/haobox/internal/cluster"
	"github.com/haobox/haobox/internal/cluster/localnode"
	"github.com/haobox/haobox/internal/cluster/peer"
	"github.com/haobox/haobox/internal/cluster/trust/truststore"
	"github.com/haobox/haobox/internal/util/access"
	"github.com/haobox/haobox/internal/util/rpc"
)

// Share gives a member the record of this node, and returns what that member has then.
var Share = rpc.Operation[secrets.Record, State]{
	Name: "member.secrets", Summary: "Exchange the record of keys and secrets.", Permission: access.Root,
}

// State is what a node has.
type State struct {
	Record secrets.Record `json:"record"`
	// Found are its files that are not recorded yet.
	Found []secrets.Entry `json:"found,omitempty"`
	// Damaged are the entries whose files do not match.
	Damaged []secrets.ID `json:"damaged,omitempty"`
	// Edited are the files that a person has changed, with their new values.
	Edited []secrets.Entry `json:"edited,omitempty"`
}

// Entries returns all that the node has or should have, recorded or not. That excludes the notes on who has the key.
func (s State) Entries() []secrets.Entry {
	s.Record.Forget(secrets.KeyHolder, secrets.ExposedKey)
	return append(s.Record.Of(), s.Found...)
}

// State reads what this node has. conf may be nil. The error is that of reading the record, and state then has what
// could be read.
func (s Store) State(conf *config.Config) (state State, err error) {
	state.Record, err = secrets.Load(s.Env.FS)
	// A key file counts as found only if the cluster manages corosync's key.
	state.Found = slices.DeleteFunc(secrets.Unrecorded(s.Env.FS, state.Record), func(e secrets.Entry) bool {
		return e.Kind == secrets.Key && s.key(conf) == nil
	})
	for _, e := range state.Record.Entries {
		if e.Exists() && e.Damage(s.Env.FS) != "" {
			state.Damaged = append(state.Damaged, e.ID)
		}
		if value := e.Edit(s.Env.FS); value != nil {
			state.Edited = append(state.Edited, secrets.Entry{ID: e.ID, Value: value})
		}
	}
	return state, err
}

// key returns corosync's key if it belongs in the record, and otherwise nil.
func (s Store) key(conf *config.Config) []byte {
	if !localnode.ManagesKey(s.Env, conf) {
		return nil
	}
	return localnode.SecretKey(s.Env, conf)
}

// Share handles the operation of the same name: it merges the record that another member has sent.
func (s Store) Share(ctx context.Context, theirs secrets.Record) (State, error) {
	conf, err := localnode.RunningConfig(s.Env)
	if err == nil {
		err = s.Enter(ctx, conf.Name) // That drops what was recorded in another cluster.
	}
	if err != nil {
		return State{}, err
	}
	const adopt = false // This node has heard only one member.
	return s.merge(ctx, conf, []State{{Record: theirs}}, adopt)
}

// merge merges the records of other nodes into this node's, and returns the resulting state. With adopt, it also
// records the files that people have placed or edited. others must then have the full State of every member.
func (s Store) merge(ctx context.Context, conf *config.Config, others []State, adopt bool) (State, error) {
	by := s.Origin(ctx, "haobox")
	err := s.Update(ctx, func(r *secrets.Record) error {
		r.Cluster = conf.Name
		// err is returned at the end, and Update then saves nothing of the record.
		own, err := s.State(conf)
		used, key := conf.NamedSecrets(), s.key(conf)
		found, edits := [][]secrets.Entry{own.Found}, [][]secrets.Entry{own.Edited}
		for _, o := range others {
			r.Merge(o.Record, used, key)
			found, edits = append(found, o.Found), append(edits, o.Edited)
		}
		// The record also carries the revocations of console clients, which Sync carries out. Its failure must not
		// hold up the secrets, and "haobox security trust" reports it.
		_ = (&truststore.Clients{FS: s.Env.FS}).Sync(r, conf, by)
		// Adopt records the files that no entry covers yet, and AdoptEdits the edits that all members have.
		if adopt {
			r.Adopt(found, len(conf.Nodes), s.Env.Clock.Now())
			for _, id := range r.AdoptEdits(edits, len(conf.Nodes), s.Env.Clock.Now()) {
				s.Note(r, by, fmt.Sprintf("adopted %v, which was changed on all members", id))
			}
		}
		return err
	})
	if err != nil {
		return State{}, err
	}
	return s.State(conf)
}

// Exchange gives the members what this node has, and takes what they have. The failure of a member is not an error,
// and shows in the Survey.
func (s Store) Exchange(ctx context.Context, conf *config.Config) (Survey, error) {
	// The members authenticate each other with the key. If that is lost, say so, and not that there is none.
	_, err := secrets.ReadFile(s.Env.FS, secrets.KeyPath)
	if errors.Is(err, secrets.ErrLost) {
		return nil, err
	}
	if !localnode.HasSecret(s.Env, conf) {
		return nil, localnode.ErrNoSecret
	}
	local, err := localnode.LocalName(ctx, s.Env, conf)
	if err == nil {
		err = s.Enter(ctx, conf.Name)
	}
	if err != nil {
		return nil, err
	}
	own, err := s.State(conf)
	if err != nil {
		return nil, err
	}
	members := peer.Client{Env: s.Env, Conf: conf}
	var replies Survey
	const rounds = 2 // The second round passes on what one member had and another lacks.
	for range rounds {
		sent := own.Record.Encode(secrets.RecordPath)
		replies = peer.CallMembers(ctx, members, members.Others(ctx), Share, own.Record)
		// Adopt no files after a fault, because a member that has not answered may have a recorded value for them.
		adopt := replies.Inventory(nil).Faults() == nil
		own, err = s.merge(ctx, conf, replies.answers(), adopt)
		if err != nil {
			return nil, err
		}
		if bytes.Equal(sent, own.Record.Encode(secrets.RecordPath)) {
			break // This node has learned nothing new, so there is nothing to pass on.
		}
	}
	return append(Survey{{Node: local, Out: own}}, replies...), nil
}

// Survey is what each node has, this one first. The error of a node that is down is cluster.ErrNotMember.
type Survey []peer.Result[State]

func (s Survey) answers() (states []State) {
	for _, r := range s {
		if r.Err == nil {
			states = append(states, r.Out)
		}
	}
	return states
}

// Lacking returns the nodes that have answered, and whose file does not have the value of an edit.
func (s Survey) Lacking(edit secrets.Entry) (nodes []string) {
	same := func(e secrets.Entry) bool { return e.ID == edit.ID && bytes.Equal(e.Value, edit.Value) }
	for _, r := range s {
		if r.Err == nil && !slices.ContainsFunc(r.Out.Edited, same) {
			nodes = append(nodes, r.Node)
		}
	}
	return nodes
}

// Inventory returns the survey without values, for display. It has an item for each key and secret, and a holder for
// each node. The first node that has an entry, normally this one, sets the value of its item. A node "holds" the item
// if it has the same value, in an intact file. conf may be nil.
func (s Survey) Inventory(conf *config.Config) secrets.Inventory {
	inventory := secrets.Inventory{Used: conf.NamedSecrets()}
	var first []secrets.Entry // first[i] is the entry from which inventory.Record[i] was made.
	for _, r := range s {
		h := secrets.Holder{Node: r.Node, Down: errors.Is(r.Err, cluster.ErrNotMember), Has: map[string]bool{}}
		if r.Err != nil && !h.Down {
			h.Error = r.Err.Error()
		}
		for _, e := range r.Out.Entries() {
			i := slices.IndexFunc(first, func(o secrets.Entry) bool { return o.ID == e.ID })
			if i < 0 {
				i, first = len(first), append(first, e)
				inventory.Record = append(inventory.Record, secrets.Item{
					Kind: string(e.Kind), Name: e.Name, Generation: e.Generation, Checksum: fmt.Sprintf("%.8s", e.Sum),
					Changed: e.Time, By: e.By, Conflict: e.Conflict, UsedBy: conf.UsersOf(e.ID),
				})
			}
			item := &inventory.Record[i]
			same := bytes.Equal(e.Value, first[i].Value) && !slices.Contains(r.Out.Damaged, e.ID)
			if same {
				item.HeldBy = append(item.HeldBy, r.Node)
			}
			if e.Kind == secrets.Secret {
				h.Has[e.Name] = same
				if !same && item.Generation == 0 { // Nothing is recorded that would decide between the values.
					item.Conflict = true
				}
			}
		}
		inventory.Holders = append(inventory.Holders, h)
	}
	return inventory
}
