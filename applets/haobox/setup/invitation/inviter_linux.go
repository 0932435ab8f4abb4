// This file has the handlers with which the inviting node serves a machine that joins, the "guest". The guest calls:
//  1. Claim, which binds the token to that machine, and Offer, which returns the files for its checks.
//  2. Enter, which adds the guest to cluster.conf, and returns only when it is a member or has been withdrawn again.
//  3. While Enter is waiting: Fetch for its files, and Report to say whether it has started.
//
// A node's "entry" is its element in cluster.conf. A guest that has one already is "known" (Visit.Known), and Enter
// adds nothing for it. Only an invitation with Guest.New lets a guest add an entry.

package invitation

import (
	"cmp"
	"context"
	"crypto/x509"
	"errors"
	"fmt"
	"slices"
	"strings"
	"sync/atomic"
	"time"

	"github.com/haobox/haobox/applets/haobox/nodeapi/clusterops"
	"github.com/haobox/haobox/applets/haobox/setup"
	"github.com/haobox/haobox/conf/config"
	"github.com/haobox/haobox/internal/api"
	"github.com/haobox/haobox/internal/cluster"
	"github.com/haobox/haobox/internal/cluster/localnode"
	"github.com/haobox/haobox/internal/cluster/trust"
	"github.com/haobox/haobox/internal/cluster/trust/truststore"
	"github.com/haobox/haobox/internal/util/phrase"
	"github.com/haobox/haobox/internal/util/rpc"
	"github.com/haobox/haobox/platform"
	"github.com/haobox/haobox/platform/corosync"
)

const (
	// memberPause is between two looks at the members, and fetchPause between two for the files. Our choice.
	memberPause, fetchPause = 100 * time.Millisecond, 10 * time.Millisecond
	// reportLimit is how long a node may take to start, or to give up.
	reportLimit = setup.StartLimit + 2*setup.StopLimit
	// silenceLimit is how long Enter waits for the guest to become a member, after its report or after it has fallen
	// silent. systemd may still be starting the cluster there. Our choice: twice the wait of haobox-config.service for
	// the other nodes.
	silenceLimit = 20 * time.Second
	// changeLimit bounds adding or withdrawing an entry. Our choice.
	changeLimit = 3 * time.Minute
)

// Inviter has the handlers of the node that invites. It is safe for concurrent use.
type Inviter struct {
	node clusterops.Local
	// joining is held from the adding of a node until it is a member or withdrawn. Two nodes that are both missing
	// could cost the cluster its quorum. It is a channel, which is not empty while it is held.
	joining lock
	// waiting is the Enter that waits for its node to start, or nil.
	waiting atomic.Pointer[attempt]
}

// attempt is what an Enter shares with its Fetch and its Report.
type attempt struct {
	secret, id string
	files      setup.Files
	// gaveUp passes the guest's Report to Enter: true if the guest could not start. It has room for one report.
	gaveUp chan bool
}

// NewInviter returns the Inviter of this node.
func NewInviter(node clusterops.Local) *Inviter { return &Inviter{node: node, joining: make(lock, 1)} }

// anyOpen reports whether an invitation is open.
func anyOpen(env platform.Env) bool {
	conf, _ := setup.OwnConfig(env) // Without one, nobody can join.
	if conf == nil {
		return false
	}
	open, _ := truststore.OpenInvitations(env, conf) // One that cannot be read lets nobody in.
	return len(open) > 0
}

// Certificate is the handler of GetCertificate.
func (s *Inviter) Certificate(context.Context, rpc.None) (KeyPair, error) {
	if !anyOpen(s.node.Env) {
		return KeyPair{}, errors.New("no invitation is open")
	}
	pair, err := truststore.InviterCertificate(s.node.Env.FS)
	if err != nil {
		return KeyPair{}, fmt.Errorf("read the certificate for invitations: %w", err)
	}
	key, err := x509.MarshalPKCS8PrivateKey(pair.PrivateKey)
	return KeyPair{pair.Certificate[0], key}, err
}

// Claim is the handler of the operation Claim.
func (s *Inviter) Claim(ctx context.Context, in Visit) (Claimed, error) {
	v := s.newVisit(ctx, in)
	_, err := v.checkToken()
	return Claimed{From: v.guest.From}, err
}

// Offer is the handler of the operation Offer.
func (s *Inviter) Offer(ctx context.Context, in Visit) (Offered, error) {
	v, err := s.admit(ctx, in)
	if err != nil {
		return Offered{}, err
	}
	v.logf("%s presented an invitation from %s", v.Address(), v.guest.By)
	if err := v.checkAbsent(ctx, v.guest.Node); err != nil {
		return Offered{}, err
	}
	f, err := v.files(ctx)
	if err != nil {
		return Offered{}, err
	}
	f.Key = nil // The guest needs the secrets to try its fencing, but gets corosync's key only with its entry.
	return Offered{Inviter: v.inviter, Node: v.guest.Node, Files: f}, nil
}

// Enter is the handler of the operation Enter. It withdraws the entry of a node that does not become a member, also if
// the guest has gone. It returns files only to a known guest that will not start; all others use Fetch.
func (s *Inviter) Enter(ctx context.Context, in Visit) (none setup.Files, err error) {
	if len(s.joining) > 0 {
		rpc.Progress(ctx, "waiting until another node has joined")
	}
	if err := s.joining.acquire(ctx); err != nil {
		return none, fmt.Errorf("wait until another node has joined: %w", err)
	}
	defer s.joining.release()
	v, err := s.admit(ctx, in) // This comes after the wait, in which the token may have been used or revoked.
	if err != nil {
		return none, err
	}
	name := in.Entry.Name
	defer func() {
		if err != nil {
			v.logf("%s failed to join: %q", trust.Clean(name), api.WithoutAnswers(err.Error()))
		}
	}()
	otherHost := v.guest.Node != "" && !sameHost(v.guest.Node, name)
	otherEntry := !v.guest.New && name != v.guest.Node
	if otherHost || otherEntry {
		return none, fmt.Errorf("the token is for node %s", v.guest.Node)
	}
	if in.Known && in.NoStart { // The guest only wants its files.
		const final = true
		return v.handOver(ctx, name, final)
	}
	arrive := func(step context.Context) error { return s.awaitArrival(ctx, step, v, in) }
	if in.Known {
		err = arrive(context.WithoutCancel(ctx))
	} else {
		err = v.add(ctx, in.Entry, arrive)
	}
	switch {
	case err == nil:
		return none, v.complete(ctx, name)
	case errors.Is(err, errGaveUp) && !errors.Is(err, errStays):
		return none, nil // The guest knows of its own failure. It gets an error only if its entry was not withdrawn.
	}
	return none, err
}

// errGaveUp means that the guest could not start, and has removed its files.
var errGaveUp = errors.New("the new node has given up")

// awaitArrival hands a node its files, and returns nil when it is a member. call ends when the guest has gone, and
// step when the join is cancelled.
func (s *Inviter) awaitArrival(call, step context.Context, v *visit, in Visit) (err error) {
	call, cancel := context.WithCancel(call)
	defer cancel()
	defer context.AfterFunc(step, cancel)()
	a := &attempt{secret: in.Secret, id: in.Attempt, gaveUp: make(chan bool, 1)}
	const final = false // The node still needs the token for Fetch and Report.
	a.files, err = v.handOver(call, in.Entry.Name, final)
	if err != nil {
		return err
	}
	if s.awaitReport(call, a) {
		return errGaveUp
	}
	return awaitMember(context.WithoutCancel(call), v.Env, in.Entry.Name)
}

// awaitReport lets a node fetch its files, and reports whether it has given up. One that is silent may have started.
func (s *Inviter) awaitReport(ctx context.Context, a *attempt) (gaveUp bool) {
	s.waiting.Store(a)
	defer s.waiting.Store(nil)
	ctx, cancel := context.WithTimeout(ctx, reportLimit)
	defer cancel()
	select {
	case gaveUp = <-a.gaveUp:
		return gaveUp
	case <-ctx.Done():
		return false
	}
}

// attemptOf returns the Enter that waits for this guest, or nil.
func (s *Inviter) attemptOf(in Visit) *attempt {
	a := s.waiting.Load()
	if a == nil {
		return nil
	}
	if a.id == in.Attempt && a.secret == in.Secret {
		return a
	}
	return nil
}

// Fetch is the handler of the operation Fetch. The guest calls it alongside Enter, so it waits until that Enter has
// the files ready. Only a caller with the same secret and attempt gets them.
func (s *Inviter) Fetch(ctx context.Context, in Visit) (none setup.Files, err error) {
	for range platform.Poll(ctx, s.node.Env.Clock, fetchPause, platform.NoLimit) {
		if a := s.attemptOf(in); a != nil {
			if _, err := s.admit(ctx, in); err != nil {
				return none, err
			}
			return a.files, nil
		}
	}
	return none, fmt.Errorf("wait for the node's entry in cluster.conf: %w", ctx.Err())
}

// Report is the handler of the operation Report. A report that comes late or twice has no effect.
func (s *Inviter) Report(ctx context.Context, in Visit) (rpc.None, error) {
	_, err := s.admit(ctx, in)
	if a := s.attemptOf(in); a != nil && err == nil {
		select {
		case a.gaveUp <- in.GaveUp:
		default:
		}
	}
	return rpc.None{}, err
}

// visit is one call of a guest.
type visit struct {
	clusterops.Local
	truststore.Visitor
	guest truststore.Guest
	// inviter is the name of this node.
	inviter string
}

func (v *visit) logf(format string, args ...any) { v.Env.Log.Info(fmt.Sprintf(format, args...)) }

// admit authenticates a guest. It returns a visit also with an error.
func (s *Inviter) admit(ctx context.Context, in Visit) (*visit, error) {
	v := s.newVisit(ctx, in)
	conf, err := v.checkToken()
	if err == nil {
		err = v.Env.Clock.Sleep(ctx, truststore.ContestLeft(v.Env, v.Token))
	}
	if err == nil { // Another machine may have shown the token meanwhile.
		conf, err = v.checkToken()
	}
	if err != nil {
		return v, err
	}
	local, err := localNode(ctx, v.Env, conf)
	if err == nil {
		v.inviter = local.Name
	}
	return v, err
}

func (s *Inviter) newVisit(ctx context.Context, in Visit) *visit {
	return &visit{Local: s.node,
		Visitor: truststore.Visitor{Token: in.Secret, Claim: in.Claim, From: rpc.OriginOf(ctx).Guest}}
}

// checkToken returns this node's cluster.conf if the token is valid. Its errors are fit for strangers.
func (v *visit) checkToken() (*config.Config, error) {
	conf, _ := setup.OwnConfig(v.Env)
	if conf == nil {
		return nil, errors.New("its cluster.conf cannot be read")
	}
	var err error
	v.guest, err = truststore.ShowInvitation(v.Env, conf, v.Visitor)
	switch {
	case errors.Is(err, truststore.ErrNotRoot):
		return nil, fmt.Errorf(`%w: run this as root; behind NAT, run "haobox node invite --secret" there`, err)
	case errors.Is(err, truststore.ErrClaimed):
		return nil, fmt.Errorf(`%w, at %s: run "haobox node invite" there; if that machine is not yours, `+
			"revoke its token and change the passwords", err, strings.Join(v.guest.From, " or "))
	case errors.Is(err, truststore.ErrContested):
		v.logf("%v; they are %s and %s", err, strings.Join(v.guest.From, " or "), v.Address())
		return nil, fmt.Errorf(`%w; the other is at %s: run "haobox node invite --from %s" there`,
			err, strings.Join(v.guest.From, " or "), v.Address())
	case errors.Is(err, truststore.ErrNotGuest):
		return nil, fmt.Errorf(`%w, not for %s: run "haobox node invite --from %[2]s" there`, err, v.Address())
	case errors.Is(err, truststore.ErrNotInvited):
		return nil, fmt.Errorf(`%w: run "haobox node invite" there`, err)
	case err != nil:
		v.logf("%v", err)
		return nil, errors.New(`it cannot read its invitations: see "journalctl -u haobox-ricci-worker" there`)
	}
	return conf, nil
}

// files returns the files for a node. The configuration is the active one, or else this node's file.
func (v *visit) files(ctx context.Context) (setup.Files, error) {
	conf, err := config.Load(v.Env.FS, config.File(v.Env.Getenv))
	if err != nil {
		return setup.Files{}, err
	}
	// The cluster runs on this node if Status succeeds.
	if _, err := localnode.Status(ctx, v.Env); err == nil {
		doc, err := v.Config(ctx)
		if err != nil {
			return setup.Files{}, err
		}
		conf = config.Decode(doc)
	}
	return setup.ReadFiles(v.Env.FS, conf)
}

// complete proves that this node can fence a new member, and ends the invitation.
func (v *visit) complete(ctx context.Context, node string) error {
	v.logf("%s is a member", node)
	conf, err := localnode.RunningConfig(v.Env)
	canProve := err == nil && conf.Node(node) != nil && ctx.Err() == nil
	if canProve {
		err = setup.Prove(ctx, v.Env, conf, node)
	}
	endErr := truststore.EndInvitation(v.Env.FS, v.Token) // The token is used up even if the proof has failed.
	return cmp.Or(endErr, err)
}

func sameHost(a, b string) bool {
	a, _, _ = strings.Cut(a, ".")
	b, _, _ = strings.Cut(b, ".")
	return strings.EqualFold(a, b)
}

// handOver returns all files of a node. With final, that ends the invitation; otherwise it stays for that node.
func (v *visit) handOver(ctx context.Context, node string, final bool) (none setup.Files, err error) {
	f, err := v.files(ctx)
	if err != nil {
		return none, err
	}
	conf, err := f.Config()
	switch {
	case err != nil:
		return none, err
	case conf.Node(node) == nil:
		return none, fmt.Errorf("node %s is not in the active configuration: activate it first", node)
	}
	err = v.checkAbsent(ctx, node)
	if err != nil {
		return none, err
	}
	if final {
		err = truststore.EndInvitation(v.Env.FS, v.Token)
	} else {
		err = truststore.NameInvitation(v.Env.FS, v.Token, node)
	}
	if err != nil {
		return none, err
	}
	v.logf("sending the cluster's files to %s", node)
	return f, nil
}

// checkAbsent refuses the name of this node, and of a node that is or may be a member. A machine that asks for the
// files of a running node cannot be that node.
func (v *visit) checkAbsent(ctx context.Context, node string) error {
	member, err := isMember(ctx, v.Env, node)
	stopped := errors.Is(err, cluster.ErrNotRunning) || errors.Is(err, corosync.ErrNotRunning)
	switch {
	case member || node == v.inviter:
		return fmt.Errorf("node %s is already a member: give this machine another host name, or stop that node", node)
	case err != nil && !stopped:
		return fmt.Errorf("ask for the members: %w", err)
	}
	return nil
}

func isMember(ctx context.Context, env platform.Env, node string) (bool, error) {
	s, err := localnode.Status(ctx, env)
	return err == nil && slices.ContainsFunc(s.Nodes, func(n cluster.NodeStatus) bool {
		return n.Name == node && n.State == cluster.NodeMember
	}), err
}

// awaitMember fails unless a node becomes a member within silenceLimit.
func awaitMember(ctx context.Context, env platform.Env, node string) error {
	ctx, cancel := context.WithTimeout(ctx, silenceLimit)
	defer cancel()
	for range platform.Poll(ctx, env.Clock, memberPause, platform.NoLimit) {
		if member, _ := isMember(ctx, env, node); member { // After an error it asks again.
			return nil
		}
	}
	return fmt.Errorf("%s has not become a member within %v", node, phrase.Duration(silenceLimit))
}
