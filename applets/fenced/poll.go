// This file polls for three facts that the core, the state machine that decides on fencing, cannot learn by itself.
// Two of them decide which side of a split fences first (a fence race): the weight of this node's services, which
// rgmanager knows, and the master of the quorum disk, which qdiskd knows. The third is whether the command fence_check
// is running, which delays a fencing.
//
// One round runs at a time. It begins in poll and ends in askDisk. All callbacks run on the daemon's goroutine.

package fenced

import (
	"time"

	"github.com/haobox/haobox/applets/fenced/fencing"
	"github.com/haobox/haobox/internal/cluster"
)

const (
	// pollEvery is the pause between two rounds. Our choice.
	pollEvery = time.Second
	// weightWait is how long rgmanager may hold its answer back while the weight is unchanged (a long poll). Our
	// choice: an idle node asks rarely, and an rgmanager that hangs is still noticed after this time plus AskLimit.
	weightWait = 10 * time.Second
)

// pollState is the polling of rgmanager and qdiskd for the input to fence races. While the core needs no input,
// nobody is asked.
type pollState struct {
	// needs is what the core needed when it was last asked.
	needs fencing.Inputs
	// active says that a round of questions is under way, or is scheduled.
	active bool
	// cancelWeight cancels the long poll for the weight, whose callback then never runs. It is nil if no long poll is
	// under way.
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
	case f.cancelWeight != nil:
		// The long poll would delay the new questions, so end this round without it. Any other round ends soon by
		// itself.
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
		q.Wait = 0 // A long poll would delay the next look for fence_check.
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
