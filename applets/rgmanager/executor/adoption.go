package executor

import (
	"slices"
	"strings"
	"time"

	"github.com/haobox/haobox/applets/rgmanager/state"
	"github.com/haobox/haobox/conf/resource"
	"github.com/haobox/haobox/internal/api"
	"github.com/haobox/haobox/platform"
)

// While an adoption is open, another cluster manager has started the services, and may get them back. So no agent
// does anything but check, whatever happens. This node checks every resource before each join. It joins only when
// each service runs here completely or not at all, and on no other node. See "Adoption" in docs/design.md.

// lookAgainAfter is the pause before a node that cannot join checks its resources again. Our choice: a person is
// cleaning up meanwhile, and waits for the result.
const lookAgainAfter = 5 * time.Second

// adopter finds the services that another cluster manager has started. It probes all resources in rounds, and lets
// this node join only after a round in which every service was found completely running or completely stopped. It
// never starts or stops anything.
type adopter struct {
	*node
	services  *serviceTable
	sequences *sequencer
	prober    *prober

	serial  uint32       // the attempt to join that the probes belong to
	round   int          // the number of the present round
	pending int          // how many services are still being probed in this round
	found   probeResults // the results of this round, or nil between two rounds
	againAt time.Time    // when the next round begins
	// leftAlone says, by service, what has kept this node from joining after the last round.
	leftAlone map[string]string
}

// adoptAll takes the search a step further, and reports whether this node may join with its result. It begins a round
// if one is due, and evaluates the round once all its probes have ended.
func (ad *adopter) adoptAll() bool {
	betweenRounds := ad.found == nil
	switch {
	case ad.serial != ad.join.serial: // The results belong to an earlier attempt to join.
		ad.beginRound()
	case betweenRounds && ad.reached(ad.againAt):
		ad.beginRound()
	}
	if ad.found == nil || ad.pending > 0 {
		return false
	}
	before := ad.leftAlone
	ad.leftAlone = map[string]string{}
	for _, l := range ad.services.all() {
		why := ad.adoptService(l)
		if why == "" {
			continue
		}
		ad.leftAlone[l.Name()] = why
		if why != before[l.Name()] {
			ad.log(platform.LevelErr, l.Name(), "Service %s %s", l.Name(), why)
		}
	}
	ad.services.save()
	ad.found, ad.againAt = nil, ad.now.Add(lookAgainAfter)
	if len(ad.leftAlone) == 0 {
		return true
	}
	ad.requestStep(ad.againAt)
	return false
}

// beginRound has every resource checked once. Each service gets a sequence: a coroutine that calls its agents one by
// one, and never runs at the same time as the rest of the core. So found and pending need no lock. A sequence starts
// an agent only while ad.current says that this node's state is up to date.
func (ad *adopter) beginRound() {
	ad.offerAttributes()
	ad.serial, ad.pending, ad.found = ad.join.serial, 0, probeResults{}
	ad.round++
	round, found := ad.round, ad.found
	for _, l := range ad.services.all() {
		ad.pending++
		ad.sequences.add(&sequence{instance: l, may: ad.current}, func(seq *sequence) {
			for _, n := range resourcesOf(l) {
				if n.Promotes() == "" { // A <promote> has no agent. foundOf takes its result from the local instance.
					found[n] = seq.probe(n)
				}
			}
			if round == ad.round { // Otherwise a new round has replaced found and pending meanwhile.
				ad.pending--
			}
		})
	}
}

// offerAttributes asks the cluster to set the node attributes in Options.Attributes that it does not have yet. It
// never overwrites a value.
func (ad *adopter) offerAttributes() {
	have := ad.st.Attributes.All()
	for _, x := range ad.opt.Attributes {
		same := func(y api.Attribute) bool {
			sameKey := x.Node == y.Node && x.Name == y.Name
			return sameKey && x.Lifetime == y.Lifetime
		}
		if !slices.ContainsFunc(have, same) {
			ad.broadcast(state.RequestMsg{Request: state.SetAttribute{Attribute: x}})
		}
	}
}

// adoptService records in l whether the probes have found it stopped, partly running or running. It returns why the
// service cannot be adopted, or "" if it can.
func (ad *adopter) adoptService(l *localService) string {
	found := ad.found
	// The inventory sorts the resources into running, stopped and unclear, whose check has failed.
	x := ad.prober.takeInventory(found, resourcesOf(l))
	promoted := func(n *resource.Node) bool { return ad.prober.foundOf(found, n).Exit == resource.ExitPromoted }
	hasRole := len(ad.st.Promoters(l.clone)) > 0 // The service is an instance that another service may promote.
	l.FoundRole(hasRole && slices.ContainsFunc(x.running, promoted))
	l.BeginAdoption(x.running != nil || x.unclear != nil) // It counts as partly running if any resource may run.
	nothingMissing := x.stopped == nil && x.unclear == nil
	if x.running != nil && nothingMissing {
		l.FoundRunning()
	}
	here := "is left alone on " + ad.st.NodeName(ad.self.Node) + ": "
	switch other := ad.st.OtherOwner(l.Name(), ad.me()); {
	case x.unclear != nil:
		return here + ad.prober.describeFailure(found, x.unclear[0])
	case x.running != nil && x.stopped != nil:
		return here + "it is only partly started, with " + joinIDs(x.running) + " and without " + joinIDs(x.stopped)
	case x.running != nil && other != "":
		return here + "it is also running on " + other
	}
	return ""
}

// joinIDs returns the IDs of some resources, separated by commas.
func joinIDs(all []*resource.Node) string {
	ids := make([]string, len(all))
	for i, n := range all {
		ids[i] = n.ID()
	}
	return strings.Join(ids, ", ")
}

// forgetLeftAlone clears the reasons that have kept this node from joining.
func (ad *adopter) forgetLeftAlone() { ad.leftAlone = nil }
