package state

import (
	"cmp"
	"slices"
	"strings"

	"github.com/haobox/haobox/conf/resource"
	"github.com/haobox/haobox/internal/api"
)

// A node attribute is a named value, such as the number of routers that a node reaches, which can decide where
// services run. A transient attribute, one that lasts until its node reboots, can have a delay, which Pacemaker calls
// dampening. The delay is the same for all nodes. Changes wait until no node has changed that attribute for so long,
// and then they all take effect ("count") at once. So a router that falls silent for all nodes moves nothing, and a
// short silence stops nothing.

// Dampen is the request to set the delay of an attribute. If the delay changes, the waiting changes count at once.
// Without a name it only lets the waiting changes of all attributes count. The results are those of SetAttribute.
type Dampen api.Dampen

func (Dampen) String() string { return "dampen" }

// dampening is the delay of one attribute, and the changes that wait for it.
type dampening struct {
	Name string `cbor:"1,keyasint,omitempty"`
	// Seconds is the delay. With 0 nothing waits.
	Seconds int64 `cbor:"2,keyasint,omitempty"`
	// DueAt is when the changes count, in Unix seconds. It means nothing while none waits.
	DueAt int64 `cbor:"3,keyasint,omitempty"`
	// Waiting has at most one change for each node, and only those that differ from the value that counts.
	Waiting []api.AttributeChange `cbor:"4,keyasint,omitempty"`
}

// dampeningOf returns the dampening of an attribute, or nil.
func (at *Attributes) dampeningOf(name string) *dampening {
	if i := slices.IndexFunc(at.dampenings, func(d *dampening) bool { return d.Name == name }); i >= 0 {
		return at.dampenings[i]
	}
	return nil
}

// dampen serves a Dampen. It returns api.ResultFail if too many attributes have a delay.
func (at *Attributes) dampen(q Dampen) api.Result {
	switch d := at.dampeningOf(q.Name); {
	case q.Name == "":
		for _, d := range at.dampenings {
			at.applyWaiting(d)
		}
	case !resource.IsAttributeName(q.Name):
		return api.ResultInvalid
	case q.Seconds < 0 || q.Seconds > api.MaxDampening:
		return api.ResultInvalid
	case d == nil && len(at.dampenings) >= maxAttributes:
		return api.ResultFail
	case d == nil:
		at.dampenings = append(at.dampenings, &dampening{Name: q.Name, Seconds: q.Seconds})
	case d.Seconds != q.Seconds:
		d.Seconds = q.Seconds
		at.applyWaiting(d)
	}
	return api.ResultOK
}

// delayChange queues a change if its attribute is dampened, and reports whether the caller must leave the change to
// the queue. Any change of a transient attribute replaces the waiting change of the same node. So a value that returns
// to the present one within the delay has no effect at all.
func (at *Attributes) delayChange(q SetAttribute, c api.AttributeChange) bool {
	d := at.dampeningOf(q.Name)
	if d == nil || q.Lifetime != api.UntilReboot {
		return false
	}
	// A request without Dampened asks to count at once, in spite of the delay.
	waits := q.Dampened && d.Seconds > 0
	if waits && slices.Contains(d.Waiting, c) {
		return true // an agent repeats its value in every check
	}
	replaced := d.forget(c.Node)
	if waits && differs(at.transient, q.Name, c) {
		d.Waiting = append(d.Waiting, c)
		replaced = true
	}
	// The delay begins again whenever the queue has changed: by a new entry, or by the withdrawal of one.
	if waits && replaced {
		d.DueAt = at.now + d.Seconds + 1 // The extra second is there because now is rounded down.
	}
	return waits
}

// forget drops the waiting change of a node, and reports whether there was one.
func (d *dampening) forget(node string) bool {
	before := len(d.Waiting)
	d.Waiting = slices.DeleteFunc(d.Waiting, func(c api.AttributeChange) bool { return c.Node == node })
	return len(d.Waiting) < before
}

// applyWaiting lets the waiting changes count.
func (at *Attributes) applyWaiting(d *dampening) {
	if changes := d.Waiting; len(changes) > 0 {
		d.Waiting = nil
		at.change(&at.transient, d.Name, changes...)
	}
}

// releaseDue lets the changes count whose delay is over.
func (at *Attributes) releaseDue() {
	for _, d := range at.dampenings {
		if d.DueAt <= at.now {
			at.applyWaiting(d)
		}
	}
}

// DueAt returns when the next waiting changes are due, in Unix seconds, or 0 if none wait. The state has no timers, so
// a RetryMsg must be sent at that time.
func (at *Attributes) DueAt() (due int64) {
	for _, d := range at.dampenings {
		if len(d.Waiting) > 0 {
			due = min(cmp.Or(due, d.DueAt), d.DueAt)
		}
	}
	return due
}

// Dampenings returns the delays and their waiting changes for the API, sorted by name.
func (at *Attributes) Dampenings() []api.Dampening {
	all := []api.Dampening{}
	for _, d := range at.dampenings {
		x := api.Dampening{Dampen: api.Dampen{Name: d.Name, Seconds: d.Seconds}}
		if len(d.Waiting) > 0 {
			x.DueAt, x.Waiting = d.DueAt, slices.Clone(d.Waiting)
		}
		all = append(all, x)
	}
	slices.SortFunc(all, func(a, b api.Dampening) int { return strings.Compare(a.Name, b.Name) })
	return all
}
