//go:build linux

// This file lets each member finish a change of cluster.conf whose leader is gone. A member writes a Pending record
// when it agrees to the change, and removes it when the change has a result. As long as the record exists, the
// member's daemons try every few seconds to take the lock that a leader holds. Whoever gets it finishes the change.
//
// The leader is the process that carries a change out. It first activates the new file on all members, in steps. Then
// it verifies the services: it waits until they run, and otherwise rolls the change back.

package configapply

import (
	"context"
	"encoding/json"
	"fmt"
	"math/rand/v2"
	"slices"
	"time"

	"github.com/haobox/haobox/conf/confchange"
	"github.com/haobox/haobox/conf/config"
	"github.com/haobox/haobox/internal/cluster/revision"
	"github.com/haobox/haobox/internal/util/uptime"
	"github.com/haobox/haobox/platform"
)

const (
	// pendingPath holds the Pending change. It is in /run: after a boot, nobody knows what has happened meanwhile.
	pendingPath = "/run/haobox/change.json"
	// pendingLimit is the age at which a change is no longer finished. Our choice: a person has stepped in by then.
	pendingLimit = 30 * time.Minute
	// resumePause is the shortest time between two looks for the leader of a change. Our choice: most changes end
	// within it.
	resumePause = 2 * time.Second
)

// Pending is a change that this node has agreed to, and that has no result yet.
type Pending struct {
	Version int               `json:"version"`
	Origin  confchange.Origin `json:"origin"`
	confchange.Terms
	// Old is the file that a rollback brings back.
	Old []byte `json:"old"`
	// Steps are those of the activation. They are nil once this node has done them all.
	Steps []confchange.Step `json:"steps,omitempty"`
	// Services are those that must run after the change. It is nil if there is nothing to verify.
	Services []Expectation `json:"services,omitempty"`
	// Incomplete says that this node could not find out all the services that were running.
	Incomplete bool `json:"incomplete,omitempty"`
	// TakesOver says that the change guards and stops systemd units, which a rollback must restore.
	TakesOver bool `json:"takes_over,omitempty"`
	// Written is when this record was last written.
	Written uptime.Stamp `json:"written,omitzero"`
}

// ReadPending returns the change that is under way on this node, if there is one. A record that cannot be read counts
// as none. So does one that is older than pendingLimit plus the default time for verifying the services.
func ReadPending(env platform.Env) (p Pending, found bool) {
	info, err := env.FS.Stat(pendingPath)
	if err != nil {
		return p, false
	}
	text, err := env.FS.ReadFile(pendingPath)
	if err != nil || json.Unmarshal(text, &p) != nil {
		return Pending{}, false
	}
	if p.Written.Age(env.FS, info.ModTime(), env.Clock.Now()) > pendingLimit+DefaultWait {
		return Pending{}, false
	}
	return p, true
}

// recordPending writes the Pending record for a change that this node has checked. It refuses while the previous
// change is still being verified. terms say how to verify the change, and are nil if it is pending already.
func (n *Node) recordPending(
	ctx context.Context, next *config.Config, steps []confchange.Step, by confchange.Origin, terms *confchange.Terms,
) error {
	if terms == nil {
		return nil
	}
	old, _ := n.loadRunning() // It is nil if no daemon has run yet.
	if old == nil || old.Version >= next.Version {
		return nil // There is no older version to roll back to.
	}
	last, found := ReadPending(n.Env)
	stillVerifying := found && last.Version == old.Version && last.Services != nil
	if stillVerifying && !by.Forced {
		return fmt.Errorf("it is still verifying the services with version %d: try again in a moment", old.Version)
	}
	p := Pending{Version: next.Version, Origin: by, Terms: *terms, Old: old.Doc.Bytes(), Steps: steps}
	if n.Safeguards != nil {
		// An error only means that the list may be incomplete. The leader then adds the missing services.
		services, err := n.Safeguards.Expect(ctx, n.Env, old, next)
		p.Services, p.Incomplete = services, err != nil
	}
	// The check must follow Expect. If an administrator freezes a service between the two, the check refuses the
	// change. In the other order, that service would be neither refused nor verified.
	if err := n.checkServices(ctx, old, next, by.Forced); err != nil {
		return err
	}
	if err := n.savePending(p); err != nil {
		return err
	}
	// Wake the daemons, so that they call Supervise. A daemon that misses this begins with the leader's first order.
	for _, name := range []string{"fenced", "rgmanager"} {
		go func() { _, _ = n.Daemons.Refresh(context.WithoutCancel(ctx), name) }()
	}
	return nil
}

// amendPending changes the record of the change that leads to a version, if this node has one.
func (n *Node) amendPending(version int, amend func(*Pending)) error {
	p, found := ReadPending(n.Env)
	if !found || p.Version != version {
		return nil
	}
	amend(&p)
	return n.savePending(p)
}

// expect adds the services that the record lacks.
func (p *Pending) expect(services []Expectation) {
	for _, e := range services {
		if !slices.ContainsFunc(p.Services, func(known Expectation) bool { return known.Service == e.Service }) {
			p.Services = append(p.Services, e)
		}
	}
}

func (n *Node) savePending(p Pending) error {
	p.Written = uptime.Now(n.Env.FS)
	text, _ := json.Marshal(p) // It has only texts and numbers.
	return n.write(pendingPath, text, 0o600)
}

// noteSettled notes that this node has done all steps of a version. That ends the change unless services are to be
// verified.
func (n *Node) noteSettled(version int) {
	p, found := ReadPending(n.Env)
	switch {
	case !found || p.Version != version:
		return
	case p.Services == nil:
		n.endPending(version)
	default:
		p.Steps = nil
		_ = n.savePending(p) // If this fails, the steps may be repeated, which does no harm.
	}
}

// endPending forgets the change that leads to a version.
func (n *Node) endPending(version int) {
	p, found := ReadPending(n.Env)
	if found && p.Version == version {
		_ = n.Env.FS.Remove(pendingPath) // If this fails, the change is verified once more.
	}
}

// recordResult ends a change, and puts its result into the history unless that is a plain success.
func (n *Node) recordResult(end Order) {
	n.endPending(end.Version)
	if end.Result != "" {
		_ = revision.Amend(n.Env.FS, end.Version, func(r *confchange.Revision) { // It is only for people.
			r.Result, r.RolledBack = end.Result, end.Rollback
		})
	}
}

// withdraw removes the proposed file that this node has kept. It also ends the change, unless its version has come
// into force here.
func (n *Node) withdraw(version int) {
	n.dropNext()
	running, _ := n.loadRunning() // It is nil if no daemon has run yet.
	if running == nil || running.Version < version {
		n.endPending(version)
	}
}

// Supervise returns when no change is pending on this node, or ctx ends. If the leader of the change has gone, it has
// the change finished. report gets the result of that, if there is something to say.
func (n *Node) Supervise(ctx context.Context, report func(line string)) {
	opts := Options{Progress: func(notice Notice) { report(notice.Text) }}
	lastError := "" // The same error is reported only once in a row.
	for {
		_, found := ReadPending(n.Env)
		if !found || n.Env.Clock.Sleep(ctx, resumePause+rand.N(resumePause/2)) != nil {
			return
		}
		_, found = ReadPending(n.Env)
		if !found {
			return
		}
		_, err := n.submit(ctx, confchange.Request{Resume: true}, opts)
		failed := err != nil && ctx.Err() == nil
		if failed && err.Error() != lastError {
			lastError = err.Error()
			report("finish the last change: " + lastError)
		}
	}
}
