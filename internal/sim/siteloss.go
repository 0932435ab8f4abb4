package sim

import (
	"fmt"
	"slices"

	"github.com/haobox/haobox/internal/config/whatif"
)

// SiteLoss is what became of the services when a site or its link failed and stayed away.
type SiteLoss struct {
	Site string `json:"site"`
	// Link is true if only the link to the site was cut, and false if all its machines stopped without notice.
	Link bool `json:"link"`
	// Promise is what status had said about that.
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

// LoseSites plays the loss of each named site, and of the link to each site, if there are several. The services are
// first moved to that site, where they may be. An outcome that is worse than the promise of status is a violation. Of
// cfg it reads what LoseSystems reads.
func LoseSites(cfg Config) (losses []SiteLoss, results []*Result) {
	cfg = Config{
		Conf: cfg.Conf, Rules: cfg.Rules, Seed: cfg.Seed, Stop: cfg.Stop, Trace: cfg.Trace, Fencing: true, Events: 1,
	}
	sites := cfg.Conf.Sites()
	for i, site := range sites {
		for _, link := range []bool{false, true} {
			playedAsSystem := !site.Named && !link // LoseSystems plays that.
			if len(sites) == 1 || playedAsSystem {
				continue
			}
			l := SiteLoss{Site: site.Name, Link: link}
			r := newWorld(cfg, 0x6c6f7374).runProtected(func(w *world) { w.playSiteLoss(i, &l) })
			if r.Stopped {
				return losses, results
			}
			if l.Down != nil {
				losses = append(losses, l)
			}
			results = append(results, r)
		}
	}
	return losses, results
}

// playSiteLoss fills in what comes of a loss at the site with an index, unless the cluster does not come up.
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
	t.patience = promiseLimit
	t.awaitVerdict()
	l.Promise, l.Down, l.Seconds = t.promise.Sentence(), append([]string{}, t.down...), t.outage.Seconds()
}
