package sim

import (
	"fmt"
	"slices"

	"github.com/haobox/haobox/conf/whatif"
)

// SiteLoss is what became of the services when a site or its link failed and stayed away.
type SiteLoss struct {
	Site string `json:"site"`
	// Link is true if only the link to the site was cut, and false if all its machines stopped without notice.
	Link bool `json:"link"`
	// Promise is what "haobox status" had predicted for this loss.
	Promise string `json:"promise"`
	// Down names the services that clients could use before, and not in the end.
	Down []string `json:"down"`
	// Seconds is the time until the other services were back.
	Seconds float64 `json:"seconds"`
}

// String is the outcome in one line.
func (l SiteLoss) String() string {
	how := "stops without a word"
	if l.Link {
		how = "is cut off"
	}
	return fmt.Sprintf("%s %s: %s", l.Site, how, outcome(l.Down, l.Seconds))
}

// LoseSites simulates the loss of each named site, and of the link to each site. It does nothing if there is only one
// site. The services are first moved to the site, as far as they may run there. An outcome that is worse than the
// prediction of "haobox status" is a violation, and results has those of each run. LoseSites uses only Conf, Rules,
// Seed, Stop and Trace of cfg.
func LoseSites(cfg Config) (losses []SiteLoss, results []*Result) {
	const lossStream = 0x6c6f7374 // Any constant will do. It gives these runs random numbers of their own.
	// Any value of Events above 0 makes z/VM send events. These runs have no random faults.
	cfg = Config{
		Conf: cfg.Conf, Rules: cfg.Rules, Seed: cfg.Seed, Stop: cfg.Stop, Trace: cfg.Trace, Fencing: true, Events: 1,
	}
	sites := cfg.Conf.Sites()
	for i, site := range sites {
		for _, link := range []bool{false, true} {
			// A site without a name is made of the hypervisors of its nodes, and LoseSystems plays their loss.
			playedAsSystem := !site.Named && !link
			if len(sites) == 1 || playedAsSystem {
				continue
			}
			l := SiteLoss{Site: site.Name, Link: link}
			r := newWorld(cfg, lossStream).runProtected(func(w *world) { w.playSiteLoss(i, &l) })
			if r.Stopped {
				return losses, results
			}
			clusterCameUp := l.Down != nil
			if clusterCameUp {
				losses = append(losses, l)
			}
			results = append(results, r)
		}
	}
	return losses, results
}

// playSiteLoss plays the loss l at w.sites[index], and fills in its outcome. l.Down stays nil if the cluster does not
// come up, and is otherwise not nil, even if it is empty.
func (w *world) playSiteLoss(index int, l *SiteLoss) {
	w.buildSites()
	defer w.finish()
	site, kind := w.sites[index], whatif.SiteLoss
	if l.Link {
		kind = whatif.LinkLoss
	}
	w.bootWithServicesOn(site.hosts)
	i := slices.IndexFunc(w.hosts, (*host).member)
	if i < 0 {
		return
	}
	facts := w.hosts[i].facts()
	event, _ := facts.Cluster().SiteEvent(kind, site.name) // The site is from the same cluster.conf.
	t := w.beginTrial(promiseOf(facts, event))
	site.block(linkTraffic)
	if !l.Link {
		site.loseMachines(lossUnseen)
	}
	t.patience = promiseLimit // Wait that long even for the services that were not promised to come back.
	t.awaitVerdict()
	l.Promise, l.Down, l.Seconds = t.promise.Sentence(), append([]string{}, t.down...), t.outage.Seconds()
}
