//go:build linux

// This file changes the record of keys and secrets, of which each node has a copy (package keystore). Such a change
// takes the "turn", which is the cluster-wide lock that changes of cluster.conf take too. To "commit" is to write the
// change into this node's copy. An exchange then merges the copies of all members.

package configapply

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io/fs"
	"slices"

	"github.com/haobox/haobox/conf/config"
	"github.com/haobox/haobox/conf/secrets"
	"github.com/haobox/haobox/internal/cluster"
	"github.com/haobox/haobox/internal/cluster/keystore"
	"github.com/haobox/haobox/internal/cluster/localnode"
)

// RecordChange is a change of the record of keys and secrets.
type RecordChange struct {
	// By is the user who asks, Command what they have typed, and Forced says that they gave --force. All three go into
	// the history. If Command is "", Commit must add its own lines to the history.
	By, Command string
	Forced      bool
	// Urgent commits before it asks anybody, without the turn and without a preflight. It is for changes of trust: the
	// client that is being revoked may hold the turn, and the order of such changes does not matter. fenced passes the
	// change on to members that miss it.
	Urgent bool
	// Preflight may refuse the change. It gets the running configuration, and may be nil.
	Preflight func(running *config.Config) error
	// Commit makes the change.
	Commit func(*secrets.Record, secrets.Origin) error
}

// ChangeRecord waits for its turn, catches up with the members, runs the preflight, makes the change, and gives it to
// the members. It needs neither quorum nor fencing, because a new password may be what these are waiting for.
// The survey says what each node has afterwards. A node that is not a member only commits, and the survey is nil. The
// others get the change when that node joins.
func (n *Node) ChangeRecord(ctx context.Context, c RecordChange) (keystore.Survey, error) {
	if c.Urgent {
		return n.changeAtOnce(context.WithoutCancel(ctx), c)
	}
	running, err := n.MemberConfig(ctx)
	if err != nil {
		return nil, err
	}
	if running == nil {
		return nil, n.commitRecord(ctx, c, withoutQuorum)
	}
	op, store := n.begin(Options{}), keystore.Store{Env: n.Env}
	endTurn, err := op.takeTurn(ctx, waitForTurn)
	if err != nil {
		return nil, err
	}
	defer endTurn()
	running, err = n.loadRunning() // It may have changed during the wait.
	if err != nil {
		return nil, err
	}
	// The first exchange catches up with the members, so that the change is made on the newest record.
	_, err = store.Exchange(ctx, running)
	if err == nil && c.Preflight != nil {
		err = c.Preflight(running)
	}
	status, _ := op.status(ctx) // After an error, the node counts as not quorate. That only breaks ties.
	if err := cmp.Or(err, ctx.Err()); err != nil {
		return nil, err
	}
	ctx = context.WithoutCancel(ctx) // Once the change is committed, an interrupt must not keep it from the members.
	if err := n.commitRecord(ctx, c, status.Quorate); err != nil {
		return nil, err
	}
	survey, err := store.Exchange(ctx, running)
	if err != nil {
		return nil, fmt.Errorf("only this node has the change so far: %w", err)
	}
	return survey, nil
}

// changeAtOnce makes an Urgent change. It fails only if this node could not commit it. A failed exchange is no error,
// because fenced repeats it.
func (n *Node) changeAtOnce(ctx context.Context, c RecordChange) (survey keystore.Survey, err error) {
	if err := n.commitRecord(ctx, c, withoutQuorum); err != nil {
		return nil, err
	}
	if running, _ := n.MemberConfig(ctx); running != nil {
		survey, _ = keystore.Store{Env: n.Env}.Exchange(ctx, running)
	}
	return survey, nil
}

// withoutQuorum is the argument of commitRecord if this node has no quorum, or has not asked.
const withoutQuorum = false

// commitRecord makes the change on this node. quorate is recorded with it, to break a tie with another node's change.
func (n *Node) commitRecord(ctx context.Context, c RecordChange, quorate bool) error {
	store := keystore.Store{Env: n.Env}
	// Enter drops the entries that are left from another cluster. It is skipped without a running configuration,
	// because a secret may be set before the node has one.
	if conf, err := localnode.RunningConfig(n.Env); err == nil {
		if err := store.Enter(ctx, conf.Name); err != nil {
			return err
		}
	}
	by := store.Origin(ctx, c.By)
	by.Quorate, by.Forced = quorate, c.Forced
	return store.Update(ctx, func(r *secrets.Record) error {
		if c.Command != "" {
			store.Note(r, by, c.Command)
		}
		return c.Commit(r, by)
	})
}

// MemberConfig returns the running configuration, or nil if this node is not a member of its cluster.
func (n *Node) MemberConfig(ctx context.Context) (*config.Config, error) {
	if _, err := n.Env.FS.Stat(config.RunningPath); errors.Is(err, fs.ErrNotExist) {
		return nil, nil
	}
	status, err := localnode.Status(ctx, n.Env)
	switch {
	case errors.Is(err, cluster.ErrNotRunning), err == nil && !slices.Contains(status.Members(), status.Local):
		return nil, nil
	case err != nil:
		return nil, err
	}
	return n.loadRunning()
}

// ChangeSecret is ChangeRecord for a named secret or a fence file. Its preflight tries the new value on the fence
// devices that use it.
func (n *Node) ChangeSecret(ctx context.Context, c secrets.Change) (keystore.Survey, error) {
	if err := c.Check(); err != nil {
		return nil, err
	}
	return n.ChangeRecord(ctx, RecordChange{
		By: c.By, Command: c.Command(), Forced: c.Force,
		Preflight: func(running *config.Config) error { return n.trySecret(ctx, running, c) },
		Commit: func(r *secrets.Record, by secrets.Origin) error {
			return c.Apply(n.Env.FS, r, by, n.uses(c.ID()))
		},
	})
}

// trySecret fails if the running configuration would not work with the new value. A removal has no value to try, and
// without Safeguards this node tries no change.
func (n *Node) trySecret(ctx context.Context, running *config.Config, c secrets.Change) error {
	if n.Safeguards == nil || c.Remove {
		return nil
	}
	f := n.Safeguards.Preflight(ctx, n.Env, Candidate{Old: running, New: running, Secret: c, Force: c.Force})
	if f.Problems != nil {
		return fmt.Errorf(`%v was not changed, because %w; or "haobox security secret set --force" sets it anyway`,
			c.ID(), f.err())
	}
	return nil
}

// uses reports whether this node's cluster.conf or its running configuration needs an entry.
func (n *Node) uses(id secrets.ID) bool {
	return slices.ContainsFunc([]string{n.file(), config.RunningPath}, func(file string) bool {
		text, _ := config.Read(n.Env.FS, file) // A file that cannot be used needs nothing.
		doc, err := config.Parse(file, text)
		return err == nil && config.Decode(doc).UsersOf(id) != nil
	})
}
