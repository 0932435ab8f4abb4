package doctor

import (
	"context"

	"github.com/haobox/haobox/applets/rgmanager/agents/network"
	"github.com/haobox/haobox/applets/rgmanager/agents/qeth"
	"github.com/haobox/haobox/platform/netif"
)

// takeover gathers the facts for the check of IP address takeover: the network cards of IBM Z (qeth) in layer 3 mode
// that the addresses of services would use. Without takeover, such a card refuses an address that another system still
// has registered.
//
// It only reads f. The answer is a function that stores the cards in the facts, or nil if there is nothing to store.
func (e examiner) takeover(_ context.Context, f *Facts) (answer, error) {
	addresses := f.resourcesOf("ip")
	if len(addresses) == 0 {
		return nil, nil
	}
	const watch = false // The interfaces are read only once.
	interfaces, err := netif.Open(watch)
	if err != nil {
		return nil, err
	}
	defer interfaces.Close()
	state, err := interfaces.State()
	if err != nil {
		return nil, err
	}
	var all []qeth.Card
	for _, r := range addresses {
		cards, err := network.Cards(e.env.FS, state, r.Value("address"), r.Value("prefer_interface"))
		if err != nil {
			return nil, err
		}
		all = append(all, cards...)
	}
	return func(f *Facts) { f.Cards = all }, nil
}
