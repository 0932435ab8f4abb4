// This file keeps the invitations with which a new node joins without a password. "haobox node invite" makes one on a
// member, and prints a token. The new machine, the Visitor, shows that token together with a random "claim". The first
// visitor that is let in binds the invitation to its claim, so a token that leaks later is useless.

package truststore

import (
	"context"
	"crypto/rand"
	"crypto/tls"
	"errors"
	"fmt"
	"io/fs"
	"net/netip"
	"path"
	"slices"
	"sync"
	"time"

	"github.com/haobox/haobox/conf/config"
	"github.com/haobox/haobox/internal/cluster/peer"
	"github.com/haobox/haobox/internal/cluster/trust"
	"github.com/haobox/haobox/internal/cluster/trust/identity"
	"github.com/haobox/haobox/internal/util/uptime"
	"github.com/haobox/haobox/platform"
	"github.com/haobox/haobox/platform/host"
)

// inviteDir has a file for each invitation, named by the hash of its secret, so that
// reading it does not let anybody join.
const inviteDir = QueueDir + "/invitations"

// Guest is a node that is invited.
type Guest struct {
	// Node is its name. It is "" if any new node may come.
	Node string `json:"node"`
	// New is true if the node is not in cluster.conf yet, and adds itself.
	New bool `json:"new,omitempty"`
	// By is the user who invites it.
	By string `json:"by"`
	// From are the addresses from which it may come. Without any, it belongs to the first that shows it.
	From []string `json:"from,omitempty"`
	// Networks are where that first machine must be. Without any, it may be anywhere.
	Networks []netip.Prefix `json:"networks,omitempty"`
	// Secret is true if the token never appears on a command line, so that knowing it is proof enough. Other users
	// could have seen any other token, so that is accepted only from a privileged port, which proves root.
	Secret bool `json:"secret,omitempty"`
	// Force adds its entry whatever the checks of a change find.
	Force bool `json:"force,omitempty"`
}

// Visitor is a machine that shows a token.
type Visitor struct {
	// Token is the secret part of the token (Token.Secret), whose hash names the invitation.
	Token string
	// Claim is a secret that the machine has made.
	Claim string
	From  netip.AddrPort
}

// Address returns its address, in the form of Addresses.
func (v Visitor) Address() string { return v.From.Addr().Unmap().WithZone("").String() }

// invitation is the content of a file in inviteDir.
type invitation struct {
	Guest
	Since time.Time `json:"since"`
	Until time.Time `json:"until"`
	// Made is Since, by the machine's uptime. Until the next boot, setting the clock therefore neither ends the
	// invitation nor prolongs it.
	Made uptime.Stamp `json:"made,omitzero"`
	// Version is the last version of the cluster.conf of Cluster that is known to have the node.
	Cluster string `json:"cluster"`
	Version int    `json:"version"`
	// Written is the modification time of that cluster.conf.
	Written time.Time `json:"written"`
	// Claim is the hash of the Claim of the first Visitor that was let in.
	Claim string `json:"claim,omitempty"`
	// Claimed is when that was. It is set only if another machine could have been the first.
	Claimed time.Time `json:"claimed,omitzero"`
}

// contestWindow is how long the first machine that shows a token without an address gets nothing. The invited machine
// shows it as soon as it is on its command line. So one that has read it there, and was quicker, is found out by then.
// Our choice: many round trips.
const contestWindow = time.Second

// contestLeft returns how much of the contestWindow is left.
func (i invitation) contestLeft(now time.Time) time.Duration {
	if age := now.Sub(i.Claimed); age >= 0 && age < contestWindow {
		return contestWindow - age
	}
	return 0
}

// ContestLeft returns how long the visitor with a token must wait, and then show it again, before it gets anything.
func ContestLeft(env platform.Env, token string) time.Duration {
	var i invitation
	_ = load(env.FS, inviteFile(token), &i) // ShowInvitation refuses one that cannot be read.
	return i.contestLeft(env.Clock.Now())
}

// admitsFrom reports whether a visitor is at an address for which the invitation is good.
func (g Guest) admitsFrom(v Visitor) bool {
	if len(g.From) > 0 {
		return slices.Contains(g.From, v.Address())
	}
	contains := func(p netip.Prefix) bool { return p.Contains(v.From.Addr().Unmap().WithZone("")) }
	return len(g.Networks) == 0 || slices.ContainsFunc(g.Networks, contains)
}

// fits reports whether the invited node is known to have been in cluster.conf ever since the invitation. written is
// the time of the file. Only the same file or the very next version shows that. After a skipped version, or when an
// old file was put back, the node may have been removed in between, which must end its invitation.
func (i invitation) fits(conf *config.Config, written time.Time) bool {
	switch {
	case conf.Name != i.Cluster:
		return false
	case i.New:
		return true
	case conf.Node(i.Node) == nil:
		return false
	}
	sameFile := conf.Version == i.Version && written.Equal(i.Written)
	return sameFile || conf.Version == i.Version+1
}

// confWritten returns the time of cluster.conf, or zero.
func confWritten(files platform.FS) time.Time {
	if info, err := files.Stat(config.Path); err == nil {
		return info.ModTime()
	}
	return time.Time{}
}

// trust describes the invitation as a trust.Trust, which is the form in which it is listed and revoked. If the clock
// has been set since it was made, Until is moved so that the remaining time stays the same.
func (i invitation) trust(files platform.FS, id string, now time.Time) trust.Trust {
	left := i.Until.Sub(i.Since) - i.Made.Age(files, i.Since, now)
	if now.Add(left).Sub(i.Until).Abs() >= time.Second { // Less than that is only the rounding of the uptime.
		i.Until = now.Add(left)
	}
	name := "node " + i.Node
	if i.Node == "" {
		name = "a new node"
	}
	return trust.Trust{ID: id, Kind: trust.Invitation, Name: name, Machine: i.Node, From: i.From,
		By:    "invitation of " + i.By,
		Since: i.Since, Until: i.Until}
}

func inviteFile(secret string) string { return inviteDir + "/" + trust.ID([]byte(secret)) }

// readInvitations returns those that can be read, by their ID.
func readInvitations(files platform.FS) (map[string]invitation, error) {
	list, err := files.ReadDir(inviteDir)
	if errors.Is(err, fs.ErrNotExist) {
		return nil, nil
	}
	all := map[string]invitation{}
	for _, f := range list {
		var i invitation
		if trust.IsID(f.Name()) && load(files, inviteDir+"/"+f.Name(), &i) == nil {
			all[f.Name()] = i
		}
	}
	return all, err
}

// invitationsMu lets one of two machines that show a token at the same time have it.
var invitationsMu sync.Mutex

// FollowInvitations takes the invitations along to a new cluster.conf, or removes them. before is
// the time of the old file. It reports no errors: an invitation that it could not update or remove keeps its old
// version, so fits refuses it with the next version at the latest.
func FollowInvitations(files platform.FS, conf *config.Config, before time.Time) {
	invitationsMu.Lock()
	defer invitationsMu.Unlock()
	all, _ := readInvitations(files)
	for id, i := range all {
		if !i.fits(conf, before) {
			_ = files.Remove(inviteDir + "/" + id)
			continue
		}
		if !i.New {
			i.Version, i.Written = conf.Version, confWritten(files)
			_ = save(files, inviteDir+"/"+id, i, 0o600)
		}
	}
}

// InviterCertificate returns the certificate that the tokens of this node name. The first call makes it.
// A damaged one is replaced: only open invitations depend on it, and those can no longer be used.
func InviterCertificate(files platform.FS) (tls.Certificate, error) {
	err := files.MkdirAll(path.Dir(QueueDir), 0o755)
	if err == nil {
		err = files.MkdirAll(inviteDir, 0o700)
	}
	if err != nil {
		return tls.Certificate{}, err
	}
	pair, err := identity.Load(files, inviteDir, "invitations")
	if errors.Is(err, identity.ErrDamaged) && files.Remove(path.Join(inviteDir, identity.CertFile)) == nil {
		return identity.Load(files, inviteDir, "invitations")
	}
	return pair, err
}

// Invite makes an invitation to the cluster of conf, valid for a time.
func Invite(env platform.Env, conf *config.Config, guest Guest, valid time.Duration) (Token, error) {
	pair, err := InviterCertificate(env.FS)
	if err != nil {
		return Token{}, err
	}
	i := NewToken(pair.Certificate[0], rand.Text())
	now := env.Clock.Now()
	return i, save(env.FS, inviteFile(i.Secret), invitation{Guest: guest, Since: now, Until: now.Add(valid),
		Made: uptime.Now(env.FS), Cluster: conf.Name, Version: conf.Version, Written: confWritten(env.FS)}, 0o600)
}

// OpenInvitations returns the invitations that are still good, by their ID. It removes the files of those that have
// expired or were revoked.
func OpenInvitations(env platform.Env, conf *config.Config) (map[string]Guest, error) {
	all, err := readInvitations(env.FS)
	open := map[string]Guest{}
	for id, i := range all {
		now := env.Clock.Now()
		_, valid := (&Clients{FS: env.FS}).applyRevocation(i.trust(env.FS, id, now), now)
		if !valid {
			_ = env.FS.Remove(inviteDir + "/" + id) // If it stays, it is judged again.
		} else if i.fits(conf, confWritten(env.FS)) {
			open[id] = i.Guest
		}
	}
	return open, err
}

// These are the refusals of ShowInvitation.
var (
	ErrNotInvited = errors.New("the token has been used, has expired or was revoked, " +
		"or its node was removed from cluster.conf")
	ErrNotGuest  = errors.New("the token is for another machine")
	ErrClaimed   = errors.New("the token belongs to another machine")
	ErrContested = errors.New("two machines have presented the token at the same time, so it has been revoked")
	ErrNotRoot   = errors.New("the token is accepted only from a privileged port")
)

// ShowInvitation returns who is invited with the token of a visitor. The invitation belongs to that visitor from
// now on. It stays open until EndInvitation, so a join can be repeated. With ErrNotGuest, ErrClaimed and
// ErrContested, it still returns the Guest, whose From has the addresses that are accepted.
func ShowInvitation(env platform.Env, conf *config.Config, v Visitor) (Guest, error) {
	invitationsMu.Lock()
	defer invitationsMu.Unlock()
	var i invitation
	open, err := OpenInvitations(env, conf)
	_, found := open[trust.ID([]byte(v.Token))]
	if found && err == nil {
		err = load(env.FS, inviteFile(v.Token), &i)
	}
	claim := trust.ID([]byte(v.Claim))
	// Only root can send from a privileged port. An empty claim is refused too, because anybody could repeat it.
	provesRoot := v.From.Port() < peer.FirstUserPort && v.Claim != ""
	switch {
	case err != nil:
		return Guest{}, fmt.Errorf("read the invitations: %w", err)
	case !found:
		return Guest{}, ErrNotInvited
	case !i.Secret && !provesRoot:
		return Guest{}, ErrNotRoot
	case i.Claim != claim && !i.admitsFrom(v) && i.contestLeft(env.Clock.Now()) > 0:
		if err := EndInvitation(env.FS, v.Token); err != nil {
			return Guest{}, err
		}
		return i.Guest, ErrContested
	case i.Claim != "" && i.Claim != claim:
		return i.Guest, ErrClaimed
	case !i.admitsFrom(v):
		return i.Guest, ErrNotGuest
	case i.Claim != "":
		return i.Guest, nil
	}
	i.Claim = claim
	if len(i.From) == 0 && !i.Secret {
		i.Claimed = env.Clock.Now()
	}
	if len(i.From) == 0 {
		i.From = []string{v.Address()}
	}
	return i.Guest, save(env.FS, inviteFile(v.Token), i, 0o600)
}

// NameInvitation makes an invitation good for one node only. load accepts a missing file, so an invitation that has
// just been removed comes back empty. That is harmless: it has expired, so it admits nobody, and OpenInvitations
// removes it.
func NameInvitation(files platform.FS, secret, node string) error {
	invitationsMu.Lock()
	defer invitationsMu.Unlock()
	var i invitation
	err := load(files, inviteFile(secret), &i)
	if err != nil {
		return err
	}
	i.Node = node
	return save(files, inviteFile(secret), i, 0o600)
}

// EndInvitation makes the secret of an invitation worthless.
func EndInvitation(files platform.FS, secret string) error {
	err := files.Remove(inviteFile(secret))
	if errors.Is(err, fs.ErrNotExist) {
		return nil
	}
	return err
}

// Addresses returns the addresses of those names that have some, as text, without a zone or an IPv4 mapping.
func Addresses(ctx context.Context, runner platform.Runner, names ...string) (all []string) {
	for _, name := range names {
		found, _ := host.Addresses(ctx, runner, name) // A name without an answer has no address.
		for _, a := range found {
			all = append(all, a.Unmap().WithZone("").String())
		}
	}
	return all
}
