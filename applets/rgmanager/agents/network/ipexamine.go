package network

import (
	"context"
	"encoding/binary"
	"fmt"
	"net/netip"
	"slices"
	"strings"
	"time"

	"github.com/haobox/haobox/applets/rgmanager/agents"
	"github.com/haobox/haobox/platform"
)

const (
	// examineProbes is how often the network is asked for an address, and examineWait how long each answer may
	// take. Our choice: a start asks again.
	examineProbes = 2
	examineWait   = 100 * time.Millisecond
)

// ExamineAddress is the preflight check of an ip resource. It returns why the address does not fit this node's
// networks, or is already in use.
func ExamineAddress(ctx context.Context, res agents.PreflightResource, c *agents.Call, m agents.Machine) error {
	a, err := parseAddress(c)
	if err != nil {
		return err
	}
	net, err := m.Net()
	if err != nil {
		return err
	}
	state, err := net.State()
	if err != nil {
		return err
	}
	// A resource of the running configuration may be started on some node, so its address need not be free. Unless it
	// is on this node already, there must be an interface for it.
	if res.Active {
		if a.find(c, state) == nil {
			_, _, err = chooseLink(state, a, monitorLink(c))
		}
		return err
	}
	// An address in Held need not be free either: the cluster uses it now, but releases it with this change.
	mustBeFree := checkDuplicate(c) && !slices.Contains(res.Held, a.Addr.String())
	have := a.find(c, state)
	if have != nil && mustBeFree {
		return fmt.Errorf("%s already has the address %v; choose a free one", state.Link(have.Link).Name, a.Addr)
	}
	link, prefix, err := chooseLink(state, a, ignoreLink) // The interface need not have a carrier now.
	if err != nil {
		return fmt.Errorf("%w; %s", err, placementAdvice(state, a))
	}
	if isReserved(prefix) {
		return fmt.Errorf("%v is the first or last address of its network, which no host can use; choose another",
			prefix)
	}
	if !mustBeFree {
		return nil
	}
	for range examineProbes {
		// A start uses net.Probe. That cannot be used here, because it would mistake the same check by another node
		// for a conflict.
		owner, err := net.Claimed(ctx, link, a.Addr, examineWait)
		if err != nil {
			return fmt.Errorf("look for %v on other machines: %w", a.Addr, err)
		}
		if owner != "" {
			return fmt.Errorf("another machine (%s) is already using %v; choose a free address", owner, a.Addr)
		}
	}
	return nil
}

// networksOf names the networks in which this node could have an address of the same family.
func networksOf(state *platform.Network, a address) string {
	var all []string
	for _, have := range state.Addrs {
		ip, text := have.Prefix.Addr(), have.Prefix.Masked().String()
		usable := ip.Is4() == a.Is4() && ip.IsGlobalUnicast()
		if usable && !slices.Contains(all, text) {
			all = append(all, text)
		}
	}
	if all == nil {
		return "one of the nodes' networks"
	}
	return strings.Join(all, " or ")
}

// isReserved reports whether an IPv4 address stands for its network or for the broadcast.
func isReserved(p netip.Prefix) bool {
	if !p.Addr().Is4() || p.Bits() > 30 { // Networks of /31 and /32 reserve no address.
		return false
	}
	hosts := ^uint32(0) >> p.Bits()
	host := binary.BigEndian.Uint32(p.Addr().AsSlice()) & hosts
	return host == 0 || host == hosts
}

// placementAdvice says what to type instead of an address that fits no interface.
func placementAdvice(state *platform.Network, a address) string {
	a.bits = -1 // Try it without its prefix length, which may be the mistake.
	if _, p, err := chooseLink(state, a, ignoreLink); err == nil {
		return "write it as " + p.String()
	}
	if len(a.place().Candidates(state)) > 0 {
		return "bring that interface up"
	}
	return "choose an address in " + networksOf(state, a)
}
