package invitation

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"net"
	"net/netip"
	"slices"
	"strconv"
	"time"

	"github.com/haobox/haobox/internal/admin/setup"
	"github.com/haobox/haobox/internal/cluster/localnode"
	"github.com/haobox/haobox/internal/config"
	"github.com/haobox/haobox/internal/console/ricci/identity"
	"github.com/haobox/haobox/internal/console/ricci/server"
	"github.com/haobox/haobox/platform"
	"github.com/haobox/haobox/platform/systemd"
)

const (
	// Lifetime is how long an invitation is valid, unless a person says otherwise. Our choice.
	Lifetime = time.Hour
	// unit runs the Server.
	unit = "haobox-invitations.service"
	// unitLimit bounds its start, and unitPause is between two attempts. Our choice.
	unitLimit, unitPause = 30 * time.Second, 100 * time.Millisecond
)

// Ticket is what a person takes to the new node.
type Ticket struct {
	// Join is the command to run there. It has Host and Token.
	Join  string    `json:"join"`
	Host  string    `json:"host"`
	Token string    `json:"token"`
	Until time.Time `json:"until"`
	// Served is false on a machine without systemd, where somebody must run "haobox invitations".
	Served bool `json:"served"`
}

// Invite invites a node, and has this node listen for it. node is "" for any new one. A node that is in
// cluster.conf keeps its entry. from is the address or name from which it will come: "" means its own
// addresses, and "any" means anywhere.
func Invite(ctx context.Context, env platform.Env, node, from string, valid time.Duration) (Ticket, error) {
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
	guest := server.Guest{Node: node, New: conf.Node(node) == nil,
		By: cmp.Or(env.Getenv("SUDO_USER"), identity.Account())}
	if guest.New {
		if s, err := localnode.Status(ctx, env); err != nil || !s.Quorate {
			return Ticket{}, errors.New(`only a node with quorum can add another; "haobox status" says what is wrong`)
		}
	}
	var names []string
	switch {
	case from != "" && from != "any":
		names = []string{from}
	case from == "" && !guest.New:
		names = conf.Node(node).Names()
	}
	guest.From = server.Addresses(ctx, env.Runner, names...)
	if len(names) > 0 && len(guest.From) == 0 {
		return Ticket{}, fmt.Errorf("found no address of %s: add it to /etc/hosts, or give --from", names[0])
	}
	i, err := server.Invite(env, conf, guest, valid)
	if err != nil {
		return Ticket{}, err
	}
	t := Ticket{Host: local.Host(), Token: i.String(), Until: env.Clock.Now().Add(valid), Served: systemd.Running()}
	address, _ := netip.ParseAddr(local.Address)
	if local.Address != "" && slices.Contains(setup.Resolve(ctx, env, local.Name), address) {
		t.Host = local.Name
	}
	t.Join = "haobox join " + t.Host + " " + t.Token
	// The unit does not see the files of a node that lives in a folder.
	t.Served = t.Served && env.FS.Path("/") == "/"
	if t.Served {
		err = startUnit(ctx, env.Clock)
	}
	if err != nil {
		_ = server.EndInvitation(env.FS, i.Secret) // Nobody has got its token.
	}
	return t, err
}

// localNode returns the entry of this node.
func localNode(ctx context.Context, env platform.Env, conf *config.Config) (*config.Node, error) {
	n := conf.Node(localnode.MemberName(ctx, env, conf))
	if n == nil {
		return nil, fmt.Errorf("this machine is not a node of cluster %s: invite on one that is", conf.Name)
	}
	return n, nil
}

// startUnit returns when a Server listens that knows all invitations. One that is just ending does not.
func startUnit(ctx context.Context, clock platform.Clock) error {
	ctx, cancel := context.WithTimeout(ctx, unitLimit)
	defer cancel()
	for {
		err := systemd.Manager{}.Start(ctx, unit)
		if err != nil {
			return fmt.Errorf(`listen on TCP port %d: %w; "journalctl -u %s" says why`, Port, err, unit)
		}
		conn, err := new(net.Dialer).DialContext(ctx, "tcp", net.JoinHostPort("127.0.0.1", strconv.Itoa(Port)))
		if err == nil {
			return conn.Close()
		}
		if clock.Sleep(ctx, unitPause) != nil {
			return fmt.Errorf("%s does not answer: %w", unit, err)
		}
	}
}
