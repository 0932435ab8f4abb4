package invitation

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"net/netip"
	"slices"
	"time"

	"github.com/haobox/haobox/internal/admin/setup"
	"github.com/haobox/haobox/internal/cluster/firewall"
	"github.com/haobox/haobox/internal/cluster/localnode"
	"github.com/haobox/haobox/internal/cluster/trust/identity"
	"github.com/haobox/haobox/internal/cluster/trust/truststore"
	"github.com/haobox/haobox/internal/config"
	"github.com/haobox/haobox/platform"
	"github.com/haobox/haobox/platform/systemd"
)

const (
	// Lifetime is how long an invitation is valid, unless a person says otherwise. Our choice.
	Lifetime = time.Hour
	// unit runs Listen, and requires the unit of the Server.
	unit = "haobox-invitations.service"
	// unitLimit bounds its start, and unitPause is between two attempts. Our choice.
	unitLimit, unitPause = 30 * time.Second, 200 * time.Millisecond
	// unitFailures is how often its start may fail, as it does while the last Server ends. Our choice.
	unitFailures = 3
)

// Ticket is what a person takes to the new node.
type Ticket struct {
	// Join is the command to run there. It has Host, and Token unless that is secret.
	Join  string    `json:"join"`
	Host  string    `json:"host"`
	Token string    `json:"token"`
	Until time.Time `json:"until"`
	// Served is false on a machine without systemd, where somebody must run "haobox invitations".
	Served bool `json:"served"`
	// Blocked names the port and the zone if this node's firewalld keeps the new node out.
	Blocked string `json:"blocked,omitempty"`
}

// Terms say who is invited.
type Terms struct {
	// Node is "" for any new one. A node that is in cluster.conf keeps its entry.
	Node string
	// From is the address or name from which it will come: "" means its own addresses, and "any" means anywhere.
	From string
	// Valid is Lifetime if it is 0.
	Valid time.Duration
	// Secret asks for a token that is not for a command line. See truststore.Guest.
	Secret bool
}

// Invite invites a node, and has this node listen for it.
func Invite(ctx context.Context, env platform.Env, terms Terms) (Ticket, error) {
	valid := cmp.Or(terms.Valid, Lifetime)
	conf, err := setup.OwnConfig(env)
	if err != nil {
		return Ticket{}, err
	}
	if conf == nil {
		return Ticket{}, errors.New(`this machine is in no cluster: run this on a node, or begin with "haobox init"`)
	}
	local, err := localNode(ctx, env, conf)
	if err != nil {
		return Ticket{}, err
	}
	guest := truststore.Guest{Node: terms.Node, New: conf.Node(terms.Node) == nil, Secret: terms.Secret,
		By: cmp.Or(env.Getenv("SUDO_USER"), identity.Account())}
	if guest.New {
		if s, err := localnode.Status(ctx, env); err != nil || !s.Quorate {
			return Ticket{}, errors.New(`only a node with quorum can add another; "haobox status" says what is wrong`)
		}
	}
	guest.From, err = terms.addresses(ctx, env, conf)
	if err != nil {
		return Ticket{}, err
	}
	i, err := truststore.Invite(env, conf, guest, valid)
	if err != nil {
		return Ticket{}, err
	}
	t := Ticket{Host: local.Host(), Token: i.String(), Until: env.Clock.Now().Add(valid), Served: systemd.Running()}
	address, _ := netip.ParseAddr(local.Address)
	if local.Address != "" && slices.Contains(setup.Resolve(ctx, env, local.Name), address) {
		t.Host = local.Name
	}
	t.Join = "haobox join " + t.Host
	if !terms.Secret {
		t.Join += " " + t.Token
	}
	names := append(local.Names(), guest.From...)
	missing, _ := firewall.Check(ctx, env, names, []string{fmt.Sprint(Port, "/tcp")}) // Unknown is not blocked.
	if missing != nil {
		t.Blocked = firewall.Describe(missing)
	}
	// The unit does not see the files of a node that lives in a folder.
	t.Served = t.Served && env.FS.Path("/") == "/"
	if t.Served {
		err = startUnit(ctx, env.Clock, i)
	}
	if err != nil {
		_ = truststore.EndInvitation(env.FS, i.Secret) // Nobody has got its token.
	}
	return t, err
}

// addresses returns those from which the node may come, or none for any.
func (t Terms) addresses(ctx context.Context, env platform.Env, conf *config.Config) ([]string, error) {
	names := []string{t.From}
	switch node := conf.Node(t.Node); {
	case t.From == "any", t.From+t.Node == "":
		return nil, nil
	case t.From == "" && node == nil: // The name of a new node need not resolve.
		return truststore.Addresses(ctx, env.Runner, t.Node), nil
	case t.From == "":
		names = node.Names()
	}
	all := truststore.Addresses(ctx, env.Runner, names...)
	if len(all) == 0 {
		return nil, fmt.Errorf("found no address of %s: add it to /etc/hosts, or give --from", names[0])
	}
	return all, nil
}

// localNode returns the entry of this node.
func localNode(ctx context.Context, env platform.Env, conf *config.Config) (*config.Node, error) {
	name, _ := localnode.LocalName(ctx, env, conf) // Without a name there is no node.
	n := conf.Node(name)
	if n == nil {
		return nil, fmt.Errorf("this machine is not a node of cluster %s: invite on one that is", conf.Name)
	}
	return n, nil
}

// startUnit returns when a Server answers that knows the invitation. One that is just ending does not.
func startUnit(ctx context.Context, clock platform.Clock, i truststore.Token) error {
	ctx, cancel := context.WithTimeout(ctx, unitLimit)
	defer cancel()
	for failures := 0; ; {
		err := systemd.Manager{}.Start(ctx, unit)
		if err != nil {
			failures++
		} else if (Joiner{Host: "127.0.0.1", Port: Port, Invitation: i}).isServed(ctx) {
			return nil
		}
		if failures == unitFailures || clock.Sleep(ctx, unitPause) != nil {
			return fmt.Errorf(`listen on TCP port %d: %w; "journalctl -u 'haobox-invitations*'" says why`, Port,
				cmp.Or(err, ctx.Err()))
		}
	}
}
