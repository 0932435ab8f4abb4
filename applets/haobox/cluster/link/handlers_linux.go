// This file adds a heartbeat link to a running cluster, and removes one. A link is a network on which corosync
// connects all nodes. Both are changes of cluster.conf. A View is what one node reports about its interfaces and its
// links; after an addition, the views of all nodes must show the link as connected, or it is removed again.

package link

import (
	"context"
	"errors"
	"fmt"
	"time"

	"github.com/haobox/haobox/applets/haobox/nodeapi/clusterops"
	"github.com/haobox/haobox/conf/config"
	"github.com/haobox/haobox/conf/corosyncconf"
	"github.com/haobox/haobox/internal/api"
	"github.com/haobox/haobox/internal/cluster/configapply"
	"github.com/haobox/haobox/internal/cluster/engine"
	"github.com/haobox/haobox/internal/cluster/firewall"
	"github.com/haobox/haobox/internal/cluster/localnode"
	"github.com/haobox/haobox/internal/cluster/peer"
	"github.com/haobox/haobox/internal/util/phrase"
	"github.com/haobox/haobox/internal/util/rpc"
	"github.com/haobox/haobox/internal/util/xmldoc"
	"github.com/haobox/haobox/platform"
	"github.com/haobox/haobox/platform/corosync"
	"github.com/haobox/haobox/platform/host"
)

const (
	// connectMargin is how much longer than the token timeout a new link may take to connect. Our choice: knet needs
	// two heartbeats, which are at most half a token timeout apart.
	connectMargin = 10 * time.Second
	// connectPause is the time between two looks at the members. Our choice.
	connectPause = 500 * time.Millisecond
)

// Handlers carries out the operations of this package on a node.
type Handlers struct{ Node clusterops.Local }

// Add adds a link. It succeeds only if corosync reports the link as connected between all nodes. A link that the
// cluster has already is only tested, and stays even if it is down.
func (h Handlers) Add(ctx context.Context, in Addition) (out Result, err error) {
	addresses, err := ParseAddresses(in.Addresses)
	if err != nil {
		return out, err
	}
	if err := h.checkStack(); err != nil {
		return out, err
	}
	var conf *config.Config
	var warnings []string
	out.Change, err = clusterops.Change(ctx, h.Node, in.Options(ctx), func(doc *xmldoc.Document) error {
		live, err := localnode.Status(ctx, h.Node.Env)
		if err != nil {
			return err
		}
		out.Link, err = addresses.AddTo(doc, live)
		if err != nil {
			return err
		}
		conf = config.Decode(doc)
		// A member that does not answer now could not confirm the link either. After an error, views is a nil map,
		// which gives no warnings.
		views, err := h.inspect(ctx, conf)
		warnings = views.SharedInterfaces(conf, live, out.Link)
		return err
	})
	if err != nil {
		return out, err
	}
	out.Port = corosyncconf.Ports(conf)[out.Link]
	out.Change.Notes = append(out.Change.Notes, warnings...)
	if in.Check {
		return out, nil
	}
	ctx = context.WithoutCancel(ctx) // An interrupted command must not leave an untested link behind.
	err = h.connect(ctx, conf, out.Link, in)
	if err != nil && out.Change.Changed { // Roll back only a link that this call has added.
		return out, h.rollBack(ctx, out.Link, in, err)
	}
	out.Connected = err == nil
	return out, err
}

// checkStack fails unless the links of this cluster come from cluster.conf.
func (h Handlers) checkStack() error {
	stack := localnode.StackOf(h.Node.Env)
	if !stack.HasNetwork() {
		return errors.New("this cluster has no links, because it does not run on corosync")
	}
	if !stack.GeneratesCorosyncConf() {
		return fmt.Errorf(`you maintain %s: change the links there, and then the <altname> elements with `+
			`"haobox config edit"`, corosyncconf.Path)
	}
	return nil
}

// connect lets a link of conf through the firewalls, and waits until it is connected.
func (h Handlers) connect(ctx context.Context, conf *config.Config, number int, in Addition) error {
	open := func(ports ...string) {
		if !in.NoFirewall {
			h.setFirewalls(ctx, conf, Ports{Open: ports})
		}
	}
	open(portOf(conf, number))
	if err := h.awaitConnected(ctx, conf, number); err != nil {
		return err
	}
	// The nodes use each link for the node API too, and its interface may be in another zone. These ports come last,
	// so that a rollback has only one port to close.
	open(firewall.Ports(conf)...)
	return nil
}

func portOf(conf *config.Config, number int) string {
	return fmt.Sprintf("%d/udp", corosyncconf.Ports(conf)[number])
}

// awaitConnected waits until all nodes report that they reach each other on a link.
func (h Handlers) awaitConnected(ctx context.Context, conf *config.Config, number int) (err error) {
	limit := conf.Totem.Token + connectMargin
	rpc.Progress(ctx, fmt.Sprintf("Waiting up to %v for link %d to connect.", phrase.Duration(limit), number))
	var views Views
	for range platform.Poll(ctx, h.Node.Env.Clock, connectPause, limit) {
		views, err = h.inspect(ctx, conf)
		if err == nil && views.Unconnected(conf, number) == nil {
			return nil
		}
	}
	if err != nil {
		return err
	}
	return fmt.Errorf("link %d does not connect %s: check the addresses, the network, and that firewalls allow %s",
		number, phrase.Names(views.Unconnected(conf, number)), portOf(conf, number))
}

// rollBack removes a link that has just been added. It returns the failure, with what has become of the link.
func (h Handlers) rollBack(ctx context.Context, number int, in Addition, failure error) error {
	rpc.Progress(ctx, fmt.Sprintf("Removing link %d again.", number))
	o := in.Options(ctx)
	o.Reason += " (rolled back)"
	if _, err := h.remove(ctx, number, o); err != nil {
		return fmt.Errorf(`%v; remove the link again: %v; it may still be configured, `+
			`so run "haobox cluster link remove %d"`, failure, err, number)
	}
	return fmt.Errorf("%v; the link was removed again", failure)
}

// Remove removes a link, and closes its port in the firewalls. The members refuse the change if no remaining link
// connects them.
func (h Handlers) Remove(ctx context.Context, in Removal) (api.Change, error) {
	if err := h.checkStack(); err != nil {
		return api.Change{}, err
	}
	return h.remove(ctx, in.Link, in.Options(ctx))
}

func (h Handlers) remove(ctx context.Context, number int, o api.ApplyOptions) (api.Change, error) {
	var before *config.Config
	change, err := clusterops.Change(ctx, h.Node, o, func(doc *xmldoc.Document) error {
		before = config.Decode(doc.Clone()) // Only the old configuration has the link's port.
		return RemoveFrom(doc, number)
	})
	if err == nil && !change.Changed { // The command was repeated, or the user has counted the links from 1.
		last := len(corosyncconf.Ports(before)) - 1
		rpc.Progress(ctx, fmt.Sprintf("There is no link %d. The last link has the number %d.", number, last))
	}
	removed := err == nil && change.Changed && !o.Check
	if removed {
		h.setFirewalls(context.WithoutCancel(ctx), before, Ports{Close: []string{portOf(before, number)}})
	}
	return change, err
}

// inspect returns the views of all nodes. It fails if one of them gives none.
func (h Handlers) inspect(ctx context.Context, conf *config.Config) (Views, error) {
	views := Views{}
	for _, r := range peer.CallMembers(ctx, h.peers(conf), configapply.NodeNames(conf), Inspect, rpc.None{}) {
		if r.Err != nil {
			return nil, fmt.Errorf("ask %s about its links: %v", r.Node, r.Err)
		}
		views[r.Node] = r.Out
	}
	return views, nil
}

// setFirewalls changes the firewalls of all nodes. A failure is only a warning, because corosync shows whether the
// link works.
func (h Handlers) setFirewalls(ctx context.Context, conf *config.Config, ports Ports) {
	for _, r := range peer.CallMembers(ctx, h.peers(conf), configapply.NodeNames(conf), SetFirewall, ports) {
		if r.Err != nil {
			rpc.Progress(ctx, fmt.Sprintf("warning: update the firewall of %s: %v", r.Node, r.Err))
		}
	}
}

// peers returns a client for all nodes of conf. Calls to this node go straight to h.
func (h Handlers) peers(conf *config.Config) peer.Client {
	local := rpc.Table{Inspect.Handle(h.Inspect), SetFirewall.Handle(h.SetFirewall)}
	return peer.Client{Env: h.Node.Env, Conf: conf, Local: local}
}

// Inspect returns this node's View: the interface of each address, and the links on which it reaches each node.
func (Handlers) Inspect(ctx context.Context, _ rpc.None) (v View, err error) {
	v.Interfaces = map[string]string{}
	for _, n := range host.Networks() {
		v.Interfaces[n.Prefix.Addr().Unmap().String()] = n.Interface
	}
	v.Connected, err = engine.ConnectedLinks(ctx, corosync.Config{Limit: configapply.AskLimit})
	return v, err
}

// SetFirewall closes and opens ports on this node. It does nothing if firewalld is not running.
func (h Handlers) SetFirewall(ctx context.Context, in Ports) (none rpc.None, err error) {
	for _, port := range in.Close {
		if err := firewall.ClosePort(ctx, h.Node.Env, port); err != nil {
			return none, err
		}
	}
	conf, err := h.Node.ConfigWith(ctx, "")
	if err != nil {
		return none, err
	}
	return none, firewall.Open(ctx, h.Node.Env, conf, in.Open)
}
