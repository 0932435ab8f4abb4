//go:build linux

package rgmanagerhost

import (
	"context"
	"slices"

	"github.com/haobox/haobox/applets/rgmanager/executor"
	"github.com/haobox/haobox/applets/rgmanager/preflight"
	"github.com/haobox/haobox/conf/config"
	"github.com/haobox/haobox/internal/api"
)

// This file checks the disks of the services as a part of each check of readiness. The "loop" is the one goroutine
// that may use the core.

// diskWatch is the part of readinessWatch for the disks. gauge belongs to the check that is under way, and the other
// fields to the loop.
type diskWatch struct {
	gauge preflight.DiskGauge
	// conf is the configuration from which disks and their services were taken.
	conf     *config.Config
	disks    []preflight.Disk
	services []string
	// view is that of the last check.
	view executor.DiskView
	// asked says that a client wants all disks to be measured now.
	asked bool
}

// diskResult is what a check has found out about the disks.
type diskResult struct {
	// shortfalls include those that the check had found before.
	shortfalls []api.Shortfall
	mounted    []api.ServiceDisk
	// unfinished says that a measurement is still under way.
	unfinished bool
}

// checkNewDisks begins a check at once if a service with a disk has started or stopped, or its disk has grown.
func (h *daemonHost) checkNewDisks() {
	w := &h.readiness.disks
	if w.services != nil && (w.asked || !w.view.Equal(h.Core().DiskView(w.services))) {
		h.checkReadiness()
	}
}

// measureDisks serves api.MeasureDisks.
func (h *daemonHost) measureDisks(ctx context.Context, _ struct{}) error {
	return h.whenManaging(ctx, func() error {
		h.readiness.disks.asked = true
		h.checkNewDisks()
		return nil
	})
}

// prepareDisks runs in the loop, and collects what a check needs from the core. It returns the function that the
// goroutine of the check calls, with the shortfalls so far.
func (h *daemonHost) prepareDisks(conf *config.Config) func(found []api.Shortfall) diskResult {
	w := &h.readiness.disks
	if w.conf != conf {
		w.conf, w.disks, w.services = conf, preflight.DisksOf(h.Resources()), nil
		for _, d := range w.disks {
			w.services = append(w.services, d.Service)
		}
		w.services = slices.Compact(w.services)
	}
	disks, view, fresh := w.disks, h.Core().DiskView(w.services), w.services
	if !w.asked {
		wasHere := func(service string) bool { return slices.Contains(w.view.Here, service) }
		fresh = slices.DeleteFunc(slices.Clone(view.Here), wasHere)
	}
	w.view, w.asked = view, false
	return func(found []api.Shortfall) (out diskResult) {
		out.shortfalls = preflight.SmallerDisks(h.d.Env, disks, view.Elsewhere, found)
		out.mounted, out.unfinished = w.gauge.Check(h.ctx, h.d.Env, disks, fresh)
		return out
	}
}
