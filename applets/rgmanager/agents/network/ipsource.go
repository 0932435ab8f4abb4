// This file implements the parameter update_source, which makes a virtual address the source address of outgoing
// packets in its network. If several such addresses share a network, the one that was started last is the source. A
// repair, a restart of rgmanager and a new route do not change that.

package network

import (
	"net/netip"
	"strconv"

	"github.com/haobox/haobox/applets/rgmanager/agents"
	"github.com/haobox/haobox/platform"
)

// sourceFolder has a file for each started address with update_source. The file has its rank: the highest one wins.
const sourceFolder = agents.RunRoot + "/source-addresses/"

func updatesSource(c *agents.Call) bool { return c.Bool("update_source") }

// sourceRanks returns the rank of each address in sourceFolder.
func sourceRanks(c *agents.Call) map[netip.Addr]int {
	ranks := map[netip.Addr]int{}
	files, _ := c.Env.FS.ReadDir(sourceFolder) // It is missing before the first start.
	for _, f := range files {
		if a, err := netip.ParseAddr(f.Name()); err == nil {
			ranks[a], _ = strconv.Atoi(c.ReadText(sourceFolder + f.Name())) // A damaged file ranks last.
		}
	}
	return ranks
}

// claimSource gives an address that this node has the highest rank, unless it has a rank already. It then makes the
// routes of its network use the address with the highest rank, and reports whether they had to change. Errors in this
// file are only logged as warnings, and do not fail the resource.
func claimSource(c *agents.Call, net agents.Net, addr platform.LinkAddr) bool {
	if !updatesSource(c) {
		return false
	}
	ranks, own := sourceRanks(c), addr.Prefix.Addr()
	if _, ranked := ranks[own]; !ranked {
		highest := 0
		for _, rank := range ranks {
			highest = max(highest, rank)
		}
		ranks[own] = highest + 1
		c.Warn(c.WriteText(sourceFolder+own.String(), strconv.Itoa(ranks[own]), 0o644))
	}
	return chooseSource(c, net, ranks, addr)
}

// releaseSource ends the rank of an address, and its use as the source. If other ranked addresses are left in its
// network, the best of them takes over. The address itself may be gone.
func releaseSource(c *agents.Call, net agents.Net, state *platform.Network, a address) {
	if !updatesSource(c) {
		return
	}
	if err := c.Env.FS.Remove(sourceFolder + a.Addr.String()); !agents.IsMissing(err) {
		c.Warn(err)
	}
	c.Warn(net.ReleaseSource(a.Addr))
	ranks := sourceRanks(c)
	for _, other := range state.Addrs {
		if _, ranked := ranks[other.Prefix.Addr()]; ranked && a.place().InNetworkOf(other) {
			chooseSource(c, net, ranks, other)
		}
	}
}

// chooseSource finds the address with the highest rank on the link and in the network of start, and makes it the
// source for that network. It reports whether the routes have changed.
func chooseSource(c *agents.Call, net agents.Net, ranks map[netip.Addr]int, start platform.LinkAddr) (changed bool) {
	state, err := net.State()
	if err != nil {
		c.Warn(err)
		return false
	}
	best := start
	for _, x := range state.Addrs {
		sameNetwork := x.Link == best.Link && x.Prefix.Masked() == best.Prefix.Masked()
		if sameNetwork && ranks[x.Prefix.Addr()] > ranks[best.Prefix.Addr()] {
			best = x
		}
	}
	changed, err = net.PreferSource(best.Link, best.Prefix)
	c.Warn(err)
	return changed && err == nil
}
