// This file searches for signs that missing nodes are alive. An administrator can tell the cluster to go on without a
// missing node. If that node is only cut off, its services would then run twice, so the commands warn first.
//
// The signs come from corosync's membership, the daemons of other nodes, the quorum device, the addresses of nodes and
// services, and the fence devices. Finding no sign does not prove that a node is off.
//
// A sign is Indirect if only a device reports it, Answering if the machine answers, and Active if the cluster or a
// service runs there. Signs.Searched names the nodes for which the search was completed, and Signs.Gap says why it
// was not. The status page advises going on without a node only if that node is in Searched. So a search that cannot
// be made leaves the list empty instead of returning an error.

package status

import (
	"context"
	"net"
	"net/netip"
	"slices"
	"time"

	"github.com/haobox/haobox/conf/config"
	"github.com/haobox/haobox/internal/api"
	"github.com/haobox/haobox/internal/cluster/localnode"
	"github.com/haobox/haobox/internal/cluster/peer"
	"github.com/haobox/haobox/internal/daemon"
	"github.com/haobox/haobox/internal/statuspage"
	"github.com/haobox/haobox/internal/util/parallel"
	"github.com/haobox/haobox/platform"
	"github.com/haobox/haobox/platform/host"
	"github.com/haobox/haobox/platform/probe"
)

// These limits are ours.
const (
	// echoLimit is how long an address gets to answer. A missing node is usually off, so "haobox status" usually waits
	// for all of this time.
	echoLimit = 500 * time.Millisecond
	// pingLead is how long a ping gets before a TCP connection is tried too. A connection would start ricci on that
	// node, which a ping avoids.
	pingLead = 100 * time.Millisecond
	// maxServiceAddresses is how many addresses of services are tried.
	maxServiceAddresses = 64
)

// AddSigns searches for signs of the nodes that the cluster waits for. It asks nothing if there are none, and
// otherwise takes up to two seconds. It also asks nothing if this node must not join the cluster (f.StaysOut).
func AddSigns(ctx context.Context, env platform.Env, f *statuspage.Facts) {
	nodes := f.Awaited()
	if nodes == nil || f.StaysOut != nil {
		return
	}
	direct := make(chan statuspage.Signs, 1)
	go func() { direct <- search(ctx, env, f.Status, nodes) }()
	power := make([]api.Power, len(nodes))
	errs := parallel.Run(len(nodes), func(i int) (err error) {
		power[i], err = api.GetPower.Call(ctx, api.NewClient(env.FS).WithLimit(pageLimit), nodes[i])
		return err
	})
	f.Signs = <-direct
	for i, node := range nodes {
		switch {
		case errs[i] != nil:
			f.Signs.Gap = "the power state of " + node + " is unknown until fenced responds on this node"
		case power[i] == api.PowerOn:
			f.Signs.Found = append(f.Signs.Found, statuspage.Sign{Node: node, Liveness: statuspage.Indirect,
				Text: "the fence device says that " + node + " is on"})
		case power[i] == api.PowerOff:
			f.Signs.Off = append(f.Signs.Off, node)
		case power[i] == api.PowerPending:
			f.Signs.Gap = "the fence device is being asked whether " + node + " is on, so try again in a few seconds"
		}
		if errs[i] != nil || power[i] == api.PowerPending {
			f.Signs.Searched = slices.DeleteFunc(f.Signs.Searched, func(n string) bool { return n == node })
		}
	}
}

// SignsOf is for a command that is about to go on without some nodes. It does not ask the fence devices.
// The result is empty if no daemon of this node answers. So a caller may refuse because of a sign, but needs other
// evidence that a node is off, such as a fencing or an administrator's confirmation.
func SignsOf(ctx context.Context, env platform.Env, nodes ...string) statuspage.Signs {
	a, _ := Ask(ctx, env, pageLimit) // There is no status after an error.
	if a.Status == nil || len(nodes) == 0 {
		return statuspage.Signs{}
	}
	return search(ctx, env, a.Status, nodes)
}

// search asks all sources but the fence devices, at the same time.
func search(ctx context.Context, env platform.Env, st *api.Status, nodes []string) statuspage.Signs {
	conf, err := localnode.RunningConfig(env)
	if err != nil {
		return statuspage.Signs{}
	}
	s := searcher{env, conf, st, nodes}
	sources := []func(context.Context) []statuspage.Sign{s.inRing, s.fromDaemons}
	if localnode.StackOf(env).HasNetwork() {
		sources = append(sources, s.atQuorumDevice, s.atAddresses)
	}
	found := make([][]statuspage.Sign, len(sources))
	parallel.Run(len(sources), func(i int) error {
		found[i] = sources[i](ctx)
		return nil
	})
	signs := statuspage.Signs{Found: slices.Concat(found...)}
	if ctx.Err() == nil {
		signs.Searched = slices.Clone(nodes)
	}
	return signs
}

// searcher has a method for each source of signs.
type searcher struct {
	env    platform.Env
	conf   *config.Config
	status *api.Status
	nodes  []string
}

// inRing finds the nodes that are still members of corosync. Such a node waits for fencing only because its fenced has
// ended.
func (s searcher) inRing(context.Context) (signs []statuspage.Sign) {
	for _, name := range s.nodes {
		if n := s.status.Node(name); n != nil && n.Online {
			signs = append(signs, statuspage.Sign{
				Node: name, Liveness: statuspage.Active, Text: name + " is a member of corosync's ring",
			})
		}
	}
	return signs
}

// fromDaemons finds the daemons of other nodes, on the network and on the quorum disk.
func (s searcher) fromDaemons(ctx context.Context) (signs []statuspage.Sign) {
	for _, found := range daemon.NewConfigApply(s.env).SignsOfLife(ctx, s.conf) {
		// Without quorum, this node's cluster.conf may be old, so an unknown node may be a new member. Keep its
		// sign, as one that belongs to no particular node.
		if s.conf.Node(found.Node) == nil && !s.status.Quorate {
			found.Node = ""
		}
		signs = append(signs, statuspage.Sign{Node: found.Node, Liveness: statuspage.Active, Text: found.Text})
	}
	return signs
}

func (s searcher) atQuorumDevice(ctx context.Context) []statuspage.Sign {
	liveness := withheldVote(s.conf, s.status)
	if liveness == 0 || !daemon.QdeviceConnected(ctx, s.env) {
		return nil
	}
	return []statuspage.Sign{{Liveness: liveness, Text: "the quorum device votes for another part of the cluster"}}
}

// withheldVote interprets a missing vote of the quorum device, assuming that this node can reach corosync-qnetd. It
// returns how strongly that shows that another part of the cluster is alive, or 0 if it shows nothing.
func withheldVote(conf *config.Config, st *api.Status) statuspage.Liveness {
	switch {
	case conf.Qdevice == nil || slices.ContainsFunc(st.Nodes, func(n api.Node) bool { return n.DeviceVote }):
		return 0
	case conf.Qdevice.Algorithm == config.QdeviceLMS:
		return statuspage.Indirect // With "last man standing", the reason may lie in the past.
	case 2*countMembers(st) == len(conf.Nodes):
		return statuspage.Active // ffsplit votes for one of two halves, so the other half has the vote.
	}
	return 0 // ffsplit never votes for less than a half.
}

func countMembers(st *api.Status) (count int) {
	for _, n := range st.Nodes {
		if n.Online && !n.QDisk { // The status lists the quorum disk among the nodes.
			count++
		}
	}
	return count
}

// A target is a host name or an address, with the sign to report if it answers.
type target struct {
	host string
	sign statuspage.Sign
}

// targets returns the addresses of the services that may be running on the missing nodes, and the names of those nodes
// on all of corosync's links.
func (s searcher) targets() (all []target) {
	owners := map[string]string{}
	for _, g := range s.status.Services {
		owners[g.Name] = s.status.NodeName(g.Owner)
		if g.Wait.For == api.WaitForOwner {
			owners[g.Name] = g.Wait.On
		}
	}
	// Normally, only the addresses of services whose owner is missing are tried. Without quorum, the last known owners
	// may be out of date. A single member without a list of services knows no owners at all. In these cases an answer
	// from any service's address counts, as a sign that belongs to no particular node.
	aloneWithoutStatus := len(owners) == 0 && countMembers(s.status) == 1
	anywhere := !s.status.Quorate || aloneWithoutStatus
	for _, a := range s.conf.ServiceAddresses() {
		sign := statuspage.Sign{
			Liveness: statuspage.Active,
			Text:     "the address " + a.Addr.String() + " of " + Short(a.Service) + " answers",
		}
		if !anywhere {
			sign.Node = owners[a.Service]
		}
		mayBeThere := anywhere || slices.Contains(s.nodes, sign.Node)
		if mayBeThere && len(all) < maxServiceAddresses {
			all = append(all, target{a.Addr.String(), sign})
		}
	}
	for _, n := range s.conf.Nodes {
		if !slices.Contains(s.nodes, n.Name) {
			continue
		}
		for _, link := range n.Names() {
			sign := statuspage.Sign{
				Node: n.Name, Liveness: statuspage.Answering, Text: n.Name + " answers on the network",
			}
			all = append(all, target{link, sign})
		}
	}
	return all
}

func (s searcher) atAddresses(ctx context.Context) (signs []statuspage.Sign) {
	targets := s.targets()
	own, _ := net.InterfaceAddrs() // Without them, an address of this node counts as a sign, which is the safe side.
	isOwn := func(a netip.Addr) bool {
		return a.IsLoopback() || slices.ContainsFunc(own, func(o net.Addr) bool {
			network, isIP := o.(*net.IPNet)
			return isIP && network.IP.Equal(a.AsSlice())
		})
	}
	answered := make([]bool, len(targets))
	// A name that cannot be resolved has no addresses, and so gives no sign. The errors are not needed.
	parallel.Run(len(targets), func(i int) error {
		lookup, cancel := platform.WithLimit(ctx, echoLimit)
		defer cancel()
		addresses, err := host.Addresses(lookup, s.env.Runner, targets[i].host)
		answered[i] = s.anyAnswers(ctx, slices.DeleteFunc(addresses, isOwn))
		return err
	})
	for i, t := range targets {
		if answered[i] {
			signs = append(signs, t.sign)
		}
	}
	return signs
}

// anyAnswers tries a ping, which needs root, and ricci's port. A refusal is no answer: a firewall may have sent it.
func (s searcher) anyAnswers(ctx context.Context, addresses []netip.Addr) bool {
	ctx, cancel := platform.WithLimit(ctx, echoLimit)
	defer cancel()
	ways := []func(context.Context, netip.Addr) error{probe.Pinger{Resend: pingLead}.Ping, s.connect}
	// All ways are tried on all addresses at once. The first answer cancels the rest.
	errs := parallel.Run(len(addresses)*len(ways), func(i int) error {
		try, address := ways[i%len(ways)], addresses[i/len(ways)]
		err := try(ctx, address.Unmap())
		if err == nil {
			cancel()
		}
		return err
	})
	return slices.Contains(errs, nil)
}

// connect tries ricci's port, after it has given the ping its lead.
func (s searcher) connect(ctx context.Context, a netip.Addr) error {
	if err := s.env.Clock.Sleep(ctx, pingLead); err != nil {
		return err
	}
	return probe.Client{}.Connect(ctx, netip.AddrPortFrom(a, peer.Port).String())
}
