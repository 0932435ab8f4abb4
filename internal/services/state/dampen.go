package state

import (
	"cmp"
	"slices"
	"strings"

	"github.com/haobox/haobox/internal/api"
	"github.com/haobox/haobox/internal/config/resource"
)

// An attribute that lasts until a boot can have a delay, which Pacemaker calls dampening. The delay belongs to the
// name. Changes wait until no node has changed that attribute for so long, and then they all count at once. So a
// router that falls silent for all nodes moves nothing, and a short silence stops nothing (docs/adr/0114).

// Dampen sets the delay of an attribute. If that is another one than before, the waiting changes count at once.
// Without a name it only lets the waiting changes of all attributes count. The results are those of SetAttribute.
type Dampen api.Dampen

func (Dampen) String() string { return "dampen" }

func (q Dampen) write(w *writer) {
	w.U8(requestDampen)
	w.Text(q.Name)
	w.I64(q.Seconds)
}

// dampening is the delay of one attribute, and the changes that wait for it.
type dampening struct {
	name string
	// seconds is the delay. With 0 nothing waits.
	seconds int64
	// dueAt is when the changes count, in Unix seconds. It means nothing while none waits.
	dueAt int64
	// waiting has at most one change for each node, and only those that differ from the value that counts.
	waiting []api.AttributeChange
}

// dampeningOf returns the dampening of an attribute, or nil.
func (at *Attributes) dampeningOf(name string) *dampening {
	if i := slices.IndexFunc(at.dampenings, func(d *dampening) bool { return d.name == name }); i >= 0 {
		return at.dampenings[i]
	}
	return nil
}

// dampen serves a Dampen.
func (at *Attributes) dampen(q Dampen) api.Result {
	switch d := at.dampeningOf(q.Name); {
	case q.Name == "":
		for _, d := range at.dampenings {
			at.release(d)
		}
	case !resource.IsAttributeName(q.Name) || q.Seconds < 0 || q.Seconds > api.MaxDampening:
		return api.ResultInvalid
	case d == nil && len(at.dampenings) >= maxAttributes:
		return api.ResultFail
	case d == nil:
		at.dampenings = append(at.dampenings, &dampening{name: q.Name, seconds: q.Seconds})
	case d.seconds != q.Seconds:
		d.seconds = q.Seconds
		at.release(d)
	}
	return api.ResultOK
}

// hold lets a change wait if it is meant to, and reports whether it has. Any change replaces the one that waits.
func (at *Attributes) hold(q SetAttribute, c api.AttributeChange) bool {
	d := at.dampeningOf(q.Name)
	if d == nil || q.Lifetime != api.UntilReboot {
		return false
	}
	waits := q.Dampened && d.seconds > 0
	if waits && slices.Contains(d.waiting, c) {
		return true // an agent repeats its value in every check
	}
	replaced := d.forget(c.Node)
	if waits && differs(at.transient, q.Name, c) {
		d.waiting, replaced = append(d.waiting, c), true
	}
	if waits && replaced {
		d.dueAt = at.now + d.seconds + 1 // now is cut to a second
	}
	return waits
}

// forget drops the waiting change of a node, and reports whether there was one.
func (d *dampening) forget(node string) bool {
	before := len(d.waiting)
	d.waiting = slices.DeleteFunc(d.waiting, func(c api.AttributeChange) bool { return c.Node == node })
	return len(d.waiting) < before
}

// release lets the waiting changes count.
func (at *Attributes) release(d *dampening) {
	if changes := d.waiting; len(changes) > 0 {
		d.waiting = nil
		at.change(&at.transient, d.name, changes...)
	}
}

// releaseDue lets the changes count whose delay is over.
func (at *Attributes) releaseDue() {
	for _, d := range at.dampenings {
		if d.dueAt <= at.now {
			at.release(d)
		}
	}
}

// DueAt returns when a RetryMsg is due for changes of attributes, in Unix seconds, or 0.
func (at *Attributes) DueAt() (due int64) {
	for _, d := range at.dampenings {
		if len(d.waiting) > 0 {
			due = min(cmp.Or(due, d.dueAt), d.dueAt)
		}
	}
	return due
}

// Dampenings returns the answer of api.Client.Dampenings.
func (at *Attributes) Dampenings() []api.Dampening {
	all := []api.Dampening{}
	for _, d := range at.dampenings {
		x := api.Dampening{Dampen: api.Dampen{Name: d.name, Seconds: d.seconds}}
		if len(d.waiting) > 0 {
			x.DueAt, x.Waiting = d.dueAt, slices.Clone(d.waiting)
		}
		all = append(all, x)
	}
	slices.SortFunc(all, func(a, b api.Dampening) int { return strings.Compare(a.Name, b.Name) })
	return all
}

func (w *writer) dampenings(all []*dampening) {
	w.Count(len(all))
	for _, d := range all {
		w.Text(d.name)
		w.I64(d.seconds)
		w.I64(d.dueAt)
		w.Count(len(d.waiting))
		for _, c := range d.waiting {
			w.Text(c.Node)
			w.Text(c.Value)
			w.Bool(c.Delete)
		}
	}
}

func (r *reader) dampenings() (all []*dampening) {
	for range r.Count(maxAttributes, 20) {
		d := &dampening{name: r.Text(), seconds: r.I64(), dueAt: r.I64()}
		for range r.Count(maxAttributes, 5) {
			d.waiting = append(d.waiting, api.AttributeChange{Node: r.Text(), Value: r.Text(), Delete: r.Bool()})
		}
		all = append(all, d)
	}
	return all
}
