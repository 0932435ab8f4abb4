package fenced

import (
	"time"

	"github.com/haobox/haobox/internal/cluster"
	"github.com/haobox/haobox/internal/fencing"
)

const (
	// pollEvery is how often rgmanager or qdiskd is asked where it decides a
	// race, and how often a fence_check is looked for while there are victims:
	// ours.
	pollEvery = time.Second
	// weightWait is how long rgmanager may wait with its answer for another weight
	// than the one that is known. Our choice: one that hangs is noticed after this and
	// AskLimit, and at rest a question costs ten times less than one each second.
	weightWait = 10 * time.Second
)

// feeds is what the daemon asks on its node, again and again, because it decides
// fence races. While the core needs none of it nobody is asked.
type feeds struct {
	needs  fencing.Feeds // that the core was last seen to have
	asking bool          // rounds go on
	// giveUp takes back the question to rgmanager that waits for news.
	giveUp func()
	// weight and master are what the core was told.
	weight uint32
	master cluster.NodeID
}

// feed looks whether the core needs something else than before.
func (d *Daemon) feed() {
	f := &d.feeds
	needs := d.core.Feeds()
	if needs == f.needs {
		return
	}
	f.needs = needs
	switch {
	case !f.asking:
		d.round()
	case f.giveUp != nil: // something else is to be asked from now on
		f.giveUp()
		f.giveUp = nil
		d.askDisk()
	}
}

// round asks for all that the core needs. Who does not answer has nothing to say,
// and nor has one who decides nothing.
func (d *Daemon) round() {
	if d.over {
		return
	}
	f := &d.feeds
	f.asking = true
	if f.needs.Check {
		d.check()
	}
	if !f.needs.Weight {
		d.tellWeight(0)
		d.askDisk()
		return
	}
	q := Weight{Known: f.weight, Wait: weightWait}
	if f.needs.Check {
		q.Wait = 0
	}
	answered := false
	cancel := d.world.Ask(q, func(n uint32, err error) {
		answered, f.giveUp = true, nil
		if err != nil {
			n = 0
		}
		d.tellWeight(n)
		d.askDisk()
	})
	if !answered && q.Wait > 0 {
		f.giveUp = cancel
	}
}

func (d *Daemon) askDisk() {
	f := &d.feeds
	if !f.needs.QuorumDisk {
		d.tellMaster(0)
		f.asking = f.needs != (fencing.Feeds{})
		if f.asking {
			d.world.After(pollEvery, d.round)
		}
		return
	}
	d.world.Ask(DiskMaster{}, func(n uint32, err error) {
		if err != nil {
			n = 0
		}
		d.tellMaster(cluster.NodeID(n))
		d.world.After(pollEvery, d.round)
	})
}

func (d *Daemon) tellWeight(n uint32) {
	if n != d.feeds.weight {
		d.feeds.weight = n
		d.Step(fencing.Weight{Weight: n})
	}
}

func (d *Daemon) tellMaster(id cluster.NodeID) {
	if id != d.feeds.master {
		d.feeds.master = id
		d.Step(fencing.QuorumDisk{Master: id})
	}
}
