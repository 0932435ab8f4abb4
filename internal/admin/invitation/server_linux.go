package invitation

import (
	"context"
	"errors"
	"fmt"
	"net"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"time"

	"github.com/haobox/haobox/internal/admin/operate"
	"github.com/haobox/haobox/internal/admin/setup"
	"github.com/haobox/haobox/internal/api"
	"github.com/haobox/haobox/internal/cluster"
	"github.com/haobox/haobox/internal/cluster/localnode"
	"github.com/haobox/haobox/internal/cluster/trust"
	"github.com/haobox/haobox/internal/cluster/trust/truststore"
	"github.com/haobox/haobox/internal/config"
	"github.com/haobox/haobox/internal/config/secrets"
	"github.com/haobox/haobox/internal/daemon"
	"github.com/haobox/haobox/internal/util/xmldoc"
	"github.com/haobox/haobox/platform"
	"github.com/haobox/haobox/platform/corosync"
)

const (
	// idlePause is between two looks at whether an invitation is open, and memberPause between two at the members.
	idlePause, memberPause = time.Second, 100 * time.Millisecond
	// silenceLimit is how long the entry of a node stays whose "haobox join" has ended without a word: systemd may
	// be starting the cluster there. Our choice: twice the wait of haobox-config.service for the other nodes.
	silenceLimit = 20 * time.Second
	// changeLimit bounds adding or withdrawing an entry. Our choice, below talkLimit.
	changeLimit = 3 * time.Minute
)

// Server answers the invitations of this node.
type Server struct {
	Env     platform.Env
	Cluster operate.Local
	// Log gets a line for each step of a join.
	Log func(line string)

	// ending is held while the Server decides to end, so that it answers nobody between the look and the end.
	ending sync.RWMutex
	// guests counts the conversations that have shown a good token.
	guests atomic.Int32
	// joining is held from the adding of a node until it is a member or withdrawn. Two nodes that are both missing
	// could cost the cluster its quorum.
	joining sync.Mutex
}

// wanted reports whether an invitation is open, or a join is under way.
func (s *Server) wanted() bool {
	conf, _ := setup.OwnConfig(s.Env) // Without one, nobody can join.
	if conf == nil {
		return s.guests.Load() > 0
	}
	open, _ := truststore.OpenInvitations(s.Env, conf) // One that cannot be read lets nobody in.
	return len(open) > 0 || s.guests.Load() > 0
}

// serve answers the visitors that a listener hands over on control. It ends when no invitation is open and no join
// is under way, or with the listener, or with ctx.
func (s *Server) serve(ctx context.Context, control *net.UnixConn) error {
	defer control.Close()
	err := sendCertificate(control, s.Env.FS)
	if err != nil {
		return err
	}
	ctx, cancel := context.WithCancel(ctx)
	var all sync.WaitGroup
	defer all.Wait()
	defer cancel()
	all.Go(func() {
		defer control.Close()
		for s.Env.Clock.Sleep(ctx, idlePause) == nil {
			s.ending.Lock()
			if !s.wanted() {
				cancel()
			}
			s.ending.Unlock()
		}
	})
	for {
		conn, err := takeOver(control)
		if errors.Is(err, errNoDescriptor) {
			continue
		}
		if err != nil {
			return nil // One of the two has closed it.
		}
		all.Go(func() {
			defer conn.Close()
			defer context.AfterFunc(ctx, func() { conn.Close() })()
			v := visit{Server: s, wire: newWire(conn, maxRequest)}
			v.converse(ctx)
		})
	}
}

// visit is the conversation with one machine.
type visit struct {
	*Server
	wire wire
	arrival
	guest truststore.Guest
	// inviter is the name of this node.
	inviter string
}

// reply sends an answer, or the error in its place. A node that is gone misses it.
func (v *visit) reply(a answer, err error) {
	if err != nil {
		a = answer{Error: err.Error(), From: a.From}
	}
	_ = v.wire.send(a, talkLimit)
}

func (v *visit) logf(format string, args ...any) { v.Log(fmt.Sprintf(format, args...)) }

func (v *visit) converse(ctx context.Context) {
	if v.wire.receive(&v.arrival, greetLimit) != nil {
		return
	}
	conf, err := v.admit()
	if !v.enter(ctx, err == nil) {
		return
	}
	if err != nil {
		_ = v.wire.send(answer{Error: err.Error(), From: v.guest.From}, greetLimit) // A stranger may be gone.
		return
	}
	defer v.guests.Add(-1)
	if v.OnlyClaim {
		v.logf("%s has claimed an invitation of %s", v.Address(), v.guest.By)
		v.reply(answer{}, nil)
		return
	}
	v.logf("%s has shown an invitation of %s", v.Address(), v.guest.By)
	offer, err := v.offer(ctx, conf)
	v.reply(offer, err)
	var r request
	if err != nil || v.wire.receive(&r, talkLimit) != nil || r.Entry == nil {
		return
	}
	if !v.joining.TryLock() {
		v.reply(answer{Progress: "waiting until another node has joined"}, nil)
		v.joining.Lock()
	}
	defer v.joining.Unlock()
	_, err = v.admit() // It may have been used or revoked meanwhile.
	if err == nil {
		err = v.join(ctx, r)
	}
	if err != nil {
		v.logf("the join of %s has failed: %v", trust.Clean(r.Entry.Name), err)
	}
	v.reply(answer{}, err)
}

// enter counts a visitor that was admitted. It reports false if the Server has decided to end.
func (v *visit) enter(ctx context.Context, admitted bool) bool {
	v.ending.RLock()
	defer v.ending.RUnlock()
	if admitted {
		v.guests.Add(1)
	}
	return ctx.Err() == nil
}

// admit checks the token, and returns this node's cluster.conf. Its errors are fit for strangers.
func (v *visit) admit() (*config.Config, error) {
	conf, _ := setup.OwnConfig(v.Env)
	if conf == nil {
		return nil, errors.New("its cluster.conf cannot be read")
	}
	var err error
	v.guest, err = truststore.ShowInvitation(v.Env, conf, v.Visitor)
	switch {
	case errors.Is(err, truststore.ErrNotRoot):
		return nil, fmt.Errorf(`%w: run this as root; behind NAT, run "haobox invite --secret" there`, err)
	case errors.Is(err, truststore.ErrClaimed):
		return nil, fmt.Errorf(`%w, at %s: run "haobox invite" there; if that machine is not yours, revoke its token `+
			"and change the passwords", err, strings.Join(v.guest.From, " or "))
	case errors.Is(err, truststore.ErrNotGuest):
		return nil, fmt.Errorf(`%w, not for %s: run "haobox invite --from %[2]s" there`, err, v.Address())
	case errors.Is(err, truststore.ErrNotInvited):
		return nil, fmt.Errorf(`%w: run "haobox invite" there`, err)
	case err != nil:
		v.logf("%v", err)
		return nil, errors.New(`it cannot read its invitations: see "journalctl -u haobox-invitations-worker" there`)
	}
	return conf, nil
}

// files returns the files for a node. The configuration is the one in force, or else own.
func (v *visit) files(ctx context.Context, own *config.Config) (*setup.Files, error) {
	if _, err := localnode.Status(ctx, v.Env); err == nil {
		doc, err := v.Cluster.Config(ctx)
		if err != nil {
			return nil, err
		}
		own = config.Decode(doc)
	}
	f, err := setup.ReadFiles(v.Env.FS, own)
	return &f, err
}

// offer is the first answer: what a machine needs to check itself.
func (v *visit) offer(ctx context.Context, conf *config.Config) (answer, error) {
	local, err := localNode(ctx, v.Env, conf)
	if err != nil {
		return answer{}, err
	}
	v.inviter = local.Name
	err = v.checkAbsent(ctx, v.guest.Node)
	if err != nil {
		return answer{}, err
	}
	f, err := v.files(ctx, conf)
	if err != nil {
		return answer{}, err
	}
	f.Key = nil
	return answer{Inviter: v.inviter, Node: v.guest.Node, Files: f}, nil
}

// join lets a node in. The result is the last answer.
func (v *visit) join(ctx context.Context, r request) error {
	e := *r.Entry
	if v.guest.Node != "" && !sameHost(v.guest.Node, e.Name) || !v.guest.New && e.Name != v.guest.Node {
		return fmt.Errorf("the token is for node %s", v.guest.Node)
	}
	withdraw := func() error { return nil }
	var err error
	if !r.Known {
		withdraw, err = v.add(ctx, e)
	}
	if err == nil {
		err = v.handOver(ctx, e.Name, r.Known && r.NoStart)
	}
	if err != nil {
		if fault := withdraw(); fault != nil {
			return fmt.Errorf("%w; %w", err, fault)
		}
		return err
	}
	if r.Known && r.NoStart {
		return nil
	}
	var last request
	_ = v.wire.receive(&last, setup.StartLimit+2*setup.StopLimit) // Silence is an answer, too.
	if last.GaveUp || !v.awaitMember(ctx, e.Name) {
		return withdraw()
	}
	v.logf("%s is a member", e.Name)
	err = truststore.EndInvitation(v.Env.FS, v.Token)
	if err != nil || !last.Started {
		return err
	}
	conf, err := localnode.RunningConfig(v.Env)
	if err != nil || conf.Node(e.Name) == nil {
		return err
	}
	return setup.Prove(ctx, v.Env, conf, e.Name)
}

func sameHost(a, b string) bool {
	a, _, _ = strings.Cut(a, ".")
	b, _, _ = strings.Cut(b, ".")
	return strings.EqualFold(a, b)
}

// add brings an entry into force. withdraw takes it out again, and is of use after an error, too.
func (v *visit) add(ctx context.Context, e setup.Entry) (withdraw func() error, err error) {
	var before *config.Config
	change := func(reason string, edit func(*xmldoc.Document) error) error {
		// An activation that is cut off would leave the members with different files.
		ctx, cancel := context.WithTimeout(context.WithoutCancel(ctx), changeLimit)
		defer cancel()
		v.Log(reason)
		_, err := operate.Change(ctx, v.Cluster, api.ApplyOptions{By: v.guest.By, Reason: reason}, edit)
		return err
	}
	withdraw = func() error {
		if before == nil {
			return nil
		}
		err := change("haobox join: "+e.Name+" has not come", func(doc *xmldoc.Document) error {
			return setup.Withdraw(doc, e, before)
		})
		if err != nil {
			return fmt.Errorf(`%s stays in cluster.conf: %w; join again, or run "haobox node remove %[1]s"`,
				e.Name, err)
		}
		return nil
	}
	if !v.guest.New {
		return withdraw, fmt.Errorf("the token is for node %s as cluster.conf has it", v.guest.Node)
	}
	return withdraw, change("haobox join "+trust.Clean(e.Name), func(doc *xmldoc.Document) error {
		old := config.Decode(doc.Clone())
		before = nil
		passwords, err := setup.AddNode(doc, e, v.inviter)
		if err != nil {
			return err
		}
		f, err := setup.ReadFiles(v.Env.FS, config.Decode(doc))
		if err != nil {
			return err
		}
		f.Keep(passwords, v.Env.Clock.Now())
		err = setup.Try(ctx, v.Env, f, e.Name)
		for name, value := range passwords {
			if err == nil {
				_, _, err = daemon.ChangeSecret(ctx, v.Env, secrets.Change{Name: name, Value: value})
			}
		}
		if err == nil {
			before = old
		}
		return err
	})
}

// handOver sends a node all its files. With final, that ends the invitation; otherwise it stays for that node.
func (v *visit) handOver(ctx context.Context, node string, final bool) error {
	own, err := config.Load(v.Env.FS, config.File(v.Env.Getenv))
	if err != nil {
		return err
	}
	f, err := v.files(ctx, own)
	if err != nil {
		return err
	}
	conf, err := f.Config()
	switch {
	case err != nil:
		return err
	case conf.Node(node) == nil:
		return fmt.Errorf("node %s is not in the active configuration: activate it first", node)
	}
	err = v.checkAbsent(ctx, node)
	if err != nil {
		return err
	}
	if final {
		err = truststore.EndInvitation(v.Env.FS, v.Token)
	} else {
		err = truststore.NameInvitation(v.Env.FS, v.Token, node)
	}
	if err != nil {
		return err
	}
	v.logf("%s gets its files", node)
	return v.wire.send(answer{Files: f}, talkLimit)
}

// checkAbsent fails for this node, and for one that is or may be a member: whoever asks for its files is not it.
func (v *visit) checkAbsent(ctx context.Context, node string) error {
	member, err := v.isMember(ctx, node)
	switch {
	case member || node == v.inviter:
		return fmt.Errorf("node %s is a member already: give this machine another host name, or stop that node", node)
	case err != nil && !errors.Is(err, cluster.ErrNotRunning) && !errors.Is(err, corosync.ErrNotRunning):
		return fmt.Errorf("ask for the members: %w", err)
	}
	return nil
}

func (v *visit) isMember(ctx context.Context, node string) (bool, error) {
	s, err := localnode.Status(ctx, v.Env)
	return err == nil && slices.ContainsFunc(s.Nodes, func(n cluster.NodeStatus) bool {
		return n.Name == node && n.State == cluster.NodeMember
	}), err
}

// awaitMember reports whether a node becomes a member within silenceLimit.
func (v *visit) awaitMember(ctx context.Context, node string) bool {
	ctx, cancel := context.WithTimeout(ctx, silenceLimit)
	defer cancel()
	for range platform.Poll(ctx, v.Env.Clock, memberPause, platform.NoLimit) {
		if member, _ := v.isMember(ctx, node); member { // After an error it asks again.
			return true
		}
	}
	return false
}
