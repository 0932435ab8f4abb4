package invitation

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"net/netip"
	"slices"
	"time"

	"github.com/haobox/haobox/applets/haobox/setup"
	"github.com/haobox/haobox/conf/config"
	"github.com/haobox/haobox/internal/cluster/firewall"
	"github.com/haobox/haobox/internal/cluster/localnode"
	"github.com/haobox/haobox/internal/cluster/peer"
	"github.com/haobox/haobox/internal/cluster/trust/truststore"
	"github.com/haobox/haobox/internal/util/rpc"
	"github.com/haobox/haobox/platform"
	"github.com/haobox/haobox/platform/host"
	"github.com/haobox/haobox/platform/nss"
	"github.com/haobox/haobox/platform/systemd"
)

// socketUnit starts ricci, the daemon that a joining node talks to, for its first client. The unit is active while the
// cluster is running.
const socketUnit = "haobox-ricci.socket"

// Invite creates a token with which another machine can join the cluster, and makes sure that this node listens for
// it. It returns the command to run on that machine.
func (s *Inviter) Invite(ctx context.Context, terms Terms) (Ticket, error) {
	env := s.node.Env
	valid := cmp.Or(time.Duration(terms.ValidSeconds*float64(time.Second)), Lifetime)
	if valid < 0 {
		return Ticket{}, rpc.Errorf(rpc.Invalid, "the token's lifetime must not be negative")
	}
	conf, err := setup.OwnConfig(env)
	if err != nil {
		return Ticket{}, err
	}
	if conf == nil {
		return Ticket{}, errors.New("this machine is not in a cluster: run this on a node, " +
			`or begin with "haobox init"`)
	}
	local, err := localNode(ctx, env, conf)
	if err != nil {
		return Ticket{}, err
	}
	guest := truststore.Guest{Node: terms.Node, New: conf.Node(terms.Node) == nil, Secret: terms.Secret,
		Force: terms.Force, By: cmp.Or(rpc.OriginOf(ctx).User, nss.Self().Name)}
	if guest.New {
		if status, err := localnode.Status(ctx, env); err != nil || !status.Quorate {
			return Ticket{}, errors.New(`only a node with quorum can add another; "haobox status" says what is wrong`)
		}
	}
	guest.From, err = terms.addresses(ctx, env, conf)
	if err != nil {
		return Ticket{}, err
	}
	if len(guest.From) == 0 && terms.From == "" && !terms.Secret {
		guest.Networks = ownNetworks(ctx, env, local)
	}
	served, err := listen(ctx, env)
	if err != nil {
		return Ticket{}, err
	}
	token, err := truststore.Invite(env, conf, guest, valid)
	if err != nil {
		return Ticket{}, err
	}
	t := Ticket{Host: local.Host(), Token: token.String(), Until: env.Clock.Now().Add(valid), Served: served}
	// Host is this node's address, if cluster.conf has one. Show its name instead if that resolves to the same
	// address. An address that does not parse matches nothing.
	address, _ := netip.ParseAddr(local.Address)
	if local.Address != "" && slices.Contains(setup.Resolve(ctx, env, local.Name), address) {
		t.Host = local.Name
	}
	t.Join = "haobox join " + t.Host
	if !terms.Secret { // A secret token must stay off command lines, where other users could see it.
		t.Join += " " + t.Token
	}
	if guest.New && len(local.AltNames) > 0 {
		rpc.Progress(ctx, `Add "--altname ADDRESS" to the command for each additional link of the cluster.`)
	}
	names := append(local.Names(), guest.From...)
	// This is only a hint, so a firewall that cannot be asked counts as open.
	missing, _ := firewall.Check(ctx, env, names, []string{fmt.Sprint(peer.Port, "/tcp")})
	if missing != nil {
		t.Blocked = firewall.Describe(missing)
	}
	return t, nil
}

// listen has systemd open ricci's port. It reports whether ricci answers there.
func listen(ctx context.Context, env platform.Env) (served bool, err error) {
	if !systemd.Running() || env.InFolder() { // systemd's units do not see a node with a relocated root.
		return workerIsRunning(ctx, env), nil
	}
	if err := (systemd.Manager{}).Start(ctx, socketUnit); err != nil {
		return false, fmt.Errorf(`listen on TCP port %d: %w; "journalctl -u %s" says why`, peer.Port, err, socketUnit)
	}
	return true, nil
}

// addresses returns the addresses from which the invited node may connect. An empty result allows any address.
func (t Terms) addresses(ctx context.Context, env platform.Env, conf *config.Config) ([]string, error) {
	names := []string{t.From}
	switch node := conf.Node(t.Node); {
	case t.From == "any", t.From == "" && t.Node == "":
		return nil, nil
	case t.From == "" && node == nil: // The name of a new node need not resolve.
		return truststore.Addresses(ctx, env.Runner, t.Node), nil
	case t.From == "":
		names = node.Names()
	}
	all := truststore.Addresses(ctx, env.Runner, names...)
	if len(all) == 0 {
		return nil, fmt.Errorf("cannot resolve %s: add it to /etc/hosts, or use --from", names[0])
	}
	return all, nil
}

// ownNetworks returns the networks of this node's links, and that of the loopback interface.
func ownNetworks(ctx context.Context, env platform.Env, local *config.Node) []netip.Prefix {
	networks := []netip.Prefix{netip.MustParsePrefix("127.0.0.0/8"), netip.MustParsePrefix("::1/128")}
	links := truststore.Addresses(ctx, env.Runner, local.Names()...)
	for _, n := range host.Networks() {
		if slices.Contains(links, n.Prefix.Addr().Unmap().String()) {
			networks = append(networks, n.Prefix.Masked())
		}
	}
	return networks
}

// localNode returns the entry of this node.
func localNode(ctx context.Context, env platform.Env, conf *config.Config) (*config.Node, error) {
	name, _ := localnode.LocalName(ctx, env, conf) // After an error, the lookup below finds no node.
	n := conf.Node(name)
	if n == nil {
		return nil, fmt.Errorf("this machine is not a node of cluster %s: run this on one of its nodes", conf.Name)
	}
	return n, nil
}
