// This file fences a node with a "poison pill": a message in that node's slot on the shared disks. The node's sbd
// daemon resets it when it reads the pill. If it cannot read a majority of the disks, its watchdog does. So the node
// is gone once the pill is on a majority of the disks and the delivery time has passed.

package sbd

import (
	"cmp"
	"context"
	"fmt"
	"slices"
	"strings"
	"sync"
	"time"

	"github.com/haobox/haobox/platform"
)

const (
	// writeLimit bounds the wait for a poison pill to appear on a disk. Our choice: sbd gives up on a write after
	// 3 s, and does not report that.
	writeLimit = 30 * time.Second
	// readBackInterval is the pause between two looks at a disk. Our choice: far less than a node needs to boot, after
	// which it clears its slot.
	readBackInterval = 100 * time.Millisecond
)

// pills are the messages that end a node.
var pills = []string{"reset", "off", "crashdump"}

// Send writes a poison pill, "reset" or "off", to a slot, and waits for the longest delivery time of the disks. After
// a nil result the receiver is gone, provided that it runs sbd with a watchdog.
//
// The exit status of "sbd message" proves nothing, because it is 0 after a failed write. So Send reads the pill back
// from a majority of the devices while sbd is still waiting, and its own wait begins only then.
func (c Client) Send(ctx context.Context, devices []string, slot, message string) error {
	// Reach returns the readable disks with their present slots, and fails unless they are a majority of devices. So
	// if the pill misses the majority below, at least one of them has reported a fault.
	disks, err := c.Reach(ctx, devices, slot)
	if err != nil {
		return err
	}
	var delivery time.Duration
	for _, d := range disks {
		delivery = max(delivery, d.Delivery())
	}
	var running sync.WaitGroup
	defer running.Wait() // It runs after cancel, which ends sbd and the remaining reads.
	ctx, cancel := context.WithCancel(ctx)
	defer cancel()

	w := &write{ended: make(chan struct{})}
	running.Go(func() {
		defer close(w.ended)
		_, w.err = c.run(ctx, delivery+commandLimit, devices, "-n", c.sender(), "message", slot, message)
	})
	results := make(chan error, len(disks))
	for _, d := range disks {
		running.Go(func() { results <- c.readBack(ctx, d, slot, w) })
	}
	// A disk that hangs must not hold up a majority of others.
	var fault error
	written := 0
	for range disks {
		err := <-results
		switch {
		case err == nil:
			written++
		case fault == nil:
			fault = err
		}
		if 2*written > len(devices) {
			return c.Env.Clock.Sleep(ctx, delivery)
		}
	}
	return fmt.Errorf("the poison pill for %s is on %d of %d disks, which is no majority: %w",
		slot, written, len(devices), fault)
}

// write is a run of "sbd message".
type write struct {
	// ended is closed at its end. err is valid from then on.
	ended chan struct{}
	err   error
}

// result reports whether sbd has ended, and its error if so.
func (w *write) result() (ended bool, err error) {
	select {
	case <-w.ended:
		return true, w.err
	default:
		return false, nil
	}
}

// sender returns the name to send a pill with: the host name and the time. The time lets readBack tell this pill from
// an older one of the same host.
func (c Client) sender() string {
	host, _ := c.Env.Hostname() // The time is enough.
	stamp := c.Env.Clock.Now().UTC().Format("@20060102T150405.000Z")
	return host[:min(len(host), maxName-len(stamp))] + stamp
}

// readBack returns nil as soon as a slot has a pill that it did not have before. That may be another node's, which
// has replaced ours.
func (c Client) readBack(ctx context.Context, before Disk, slot string, w *write) error {
	old, err := before.Slot(slot)
	if err != nil {
		return err
	}
	for range platform.Poll(ctx, c.Env.Clock, readBackInterval, writeLimit) {
		// Ask before reading the disk. If sbd had ended by then, this read is sure to see all that it has written.
		ended, writeErr := w.result()
		var slots map[string]Slot
		slots, err = c.list(ctx, before.Path)
		current := slots[strings.ToLower(slot)] // If the read has missed it, the next round tries again.
		if current != old && slices.Contains(pills, current.Message) {
			return nil
		}
		if ended {
			err = cmp.Or(writeErr, err)
			break
		}
	}
	return cmp.Or(ctx.Err(), err, fmt.Errorf("sbd has not written it to %s: check that this node may write to that "+
		"disk, and that no other has reserved it", before.Path))
}
