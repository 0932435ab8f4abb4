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

// pollState is the polling of rgmanager and qdiskd for the input to fence races. While the core needs no input,
// nobody is asked.
type pollState struct {
	// needs is what the core needed when it was last asked.
	needs fencing.Inputs
	// active says that a round of questions is under way, or is scheduled.
	active bool
	// cancelWeight takes back the question that waits at rgmanager for a new weight. It is nil if none waits.
	cancelWeight func()
	// weight is the weight that the core was last told.
	weight uint32
	// diskMaster is the master of the quorum disk that the core was last told.
	diskMaster cluster.NodeID
}

// updatePolling adapts the polling if the core needs other input than before.
func (d *Daemon) updatePolling() {
	f := &d.polling
	needs := d.core.Inputs()
	if needs == f.needs {
		return
	}
	f.needs = needs
	switch {
	case !f.active:
		d.poll()
	case f.cancelWeight != nil: // Something else is to be asked from now on.
		f.cancelWeight()
		f.cancelWeight = nil
		d.askDisk()
	}
}

// poll asks once for all that the core needs. The value is 0 for a daemon that does not answer or is not needed.
func (d *Daemon) poll() {
	if d.closed {
		return
	}
	f := &d.polling
	f.active = true
	if f.needs.Check {
		d.pollCheck()
	}
	if !f.needs.Weight {
		d.setWeight(0)
		d.askDisk()
		return
	}
	q := Weight{Known: f.weight, Wait: weightWait}
	if f.needs.Check {
		q.Wait = 0
	}
	answered := false // Ask may answer before it returns, and then there is nothing to cancel.
	cancel := d.world.Ask(q, func(n uint32, err error) {
		answered, f.cancelWeight = true, nil
		if err != nil {
			n = 0
		}
		d.setWeight(n)
		d.askDisk()
	})
	if !answered && q.Wait > 0 {
		f.cancelWeight = cancel
	}
}

// askDisk is the last step of a round of questions. It asks qdiskd if the core needs that, and schedules the next
// round.
func (d *Daemon) askDisk() {
	f := &d.polling
	if !f.needs.QuorumDisk {
		d.setDiskMaster(0)
		f.active = f.needs != (fencing.Inputs{})
		if f.active {
			d.world.After(pollEvery, d.poll)
		}
		return
	}
	d.world.Ask(DiskMaster{}, func(n uint32, err error) {
		if err != nil {
			n = 0
		}
		d.setDiskMaster(cluster.NodeID(n))
		d.world.After(pollEvery, d.poll)
	})
}

func (d *Daemon) setWeight(n uint32) {
	if n != d.polling.weight {
		d.polling.weight = n
		d.Step(fencing.Weight{Weight: n})
	}
}

func (d *Daemon) setDiskMaster(id cluster.NodeID) {
	if id != d.polling.diskMaster {
		d.polling.diskMaster = id
		d.Step(fencing.QuorumDisk{Master: id})
	}
}
