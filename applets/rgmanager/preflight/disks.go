package preflight

import (
	"context"
	"math"
	"slices"
	"time"

	"github.com/haobox/haobox/applets/rgmanager/agents"
	"github.com/haobox/haobox/applets/rgmanager/agents/storage"
	"github.com/haobox/haobox/applets/rgmanager/executor"
	"github.com/haobox/haobox/conf/resource"
	"github.com/haobox/haobox/internal/api"
	"github.com/haobox/haobox/platform"
)

// This file measures the file systems that the services have mounted on this node, so that a person hears of a disk
// before it is full. It also finds the disks that this node sees smaller than the node that has them mounted.

const (
	// measureEvery is how long a measurement counts. Our choice: every second check of readiness makes a new one.
	measureEvery = 45 * time.Second
	// measureWait is how long a check waits for a measurement, once. Our choice: that takes a few milliseconds.
	measureWait = 250 * time.Millisecond
	// slowFactor times the duration of a measurement is the least pause after it, so that a disk that hangs does not
	// collect processes. Our choice: one that runs into its limit is repeated after ten minutes.
	slowFactor = 20
	// relief is by how many percent a disk must fall below its limit for the warning to end. Our choice: more than the
	// logs and temporary files of an ordinary hour take.
	relief = 5
)

// Disk is a file system of a service on a shared disk.
type Disk struct {
	storage.FileSystem
	Service string
	// Warning is the service's disk_warning.
	Warning uint8
}

// DisksOf returns the disks of all services. Those of one service follow each other.
func DisksOf(set *resource.Set) (all []Disk) {
	for _, top := range set.Tree {
		for _, f := range storage.OnDisks(top) {
			all = append(all, Disk{FileSystem: f, Service: top.ID(), Warning: top.DiskWarning()})
		}
	}
	return all
}

// SmallerDisks adds to found the disks that this node sees smaller than the owners of their services do.
func SmallerDisks(env platform.Env, disks []Disk, owned []executor.OwnedDisk, found []api.Shortfall) []api.Shortfall {
	sizes := map[[2]string]executor.OwnedDisk{}
	for _, o := range owned {
		sizes[[2]string{o.Service, o.Dir}] = o
	}
	for _, d := range disks {
		o, known := sizes[[2]string{d.Service, d.Dir()}]
		reported := func(x api.Shortfall) bool { return x.Service == d.Service && x.Resource == d.ID() }
		if !known || slices.ContainsFunc(found, reported) {
			continue
		}
		if err := d.CheckSizeOn(env, o.Node, o.DeviceSize); err != nil {
			found = append(found, api.Shortfall{Service: d.Service, Resource: d.ID(), Text: err.Error()})
		}
	}
	return found
}

// DiskGauge measures how full the mounted disks are. The zero value is ready. It is for one goroutine at a time, and
// outlives a change of the configuration.
type DiskGauge struct {
	// readings has those of the last check, by service and device number.
	readings map[[2]string]*reading
}

// reading is what is known of one mounted disk.
type reading struct {
	api.ServiceDisk
	// due is when it is measured next.
	due time.Time
	// pending delivers the measurement that is under way. It is nil without one.
	pending chan measurement
}

type measurement struct {
	storage.Usage
	err error
	// due is when the next one is.
	due time.Time
}

// Check returns the disks that are mounted on this node. Those of the services in fresh are measured now, and the
// others when that is due. A disk that does not answer keeps its last result. unfinished says that a measurement has
// begun and not ended, so that the next check should come soon.
func (g *DiskGauge) Check(
	ctx context.Context, env platform.Env, disks []Disk, fresh []string,
) (all []api.ServiceDisk, unfinished bool) {
	var mounts []agents.Mount
	if len(disks) > 0 {
		mounts, _ = storage.MountTable(env) // Without it nothing is known, until the next check.
	}
	last := g.readings
	g.readings = map[[2]string]*reading{}
	for _, d := range disks {
		m, size := d.MountIn(env, mounts)
		if m == nil || g.readings[[2]string{d.Service, m.Device}] != nil { // Several directories may share a disk.
			continue
		}
		key := [2]string{d.Service, m.Device}
		r := last[key]
		if r == nil {
			r = new(reading)
		}
		g.readings[key] = r
		due := size != r.DeviceSize || slices.Contains(fresh, d.Service) || !env.Clock.Now().Before(r.due)
		r.Service, r.Dir, r.DeviceSize = d.Service, d.Dir(), size
		r.collect()
		if due && r.pending == nil {
			r.measure(ctx, env, d, m.Point)
			unfinished = unfinished || r.pending != nil
		}
		// Nothing is ever written to a disk that is mounted read-only, however full it is.
		r.AlmostFull = !m.ReadOnly && isAlmostFull(max(r.UsedPercent, r.InodesPercent), d.Warning, r.AlmostFull)
		all = append(all, r.ServiceDisk)
	}
	return all, unfinished
}

// isAlmostFull reports whether a disk deserves a warning. was says that it has one.
func isAlmostFull(percent, limit uint8, was bool) bool {
	if was && limit > relief {
		limit -= relief - 1
	}
	return limit > 0 && percent >= limit
}

// measure begins a measurement, and waits a little for it.
func (r *reading) measure(ctx context.Context, env platform.Env, d Disk, point string) {
	done, began := make(chan measurement, 1), env.Clock.Now()
	r.pending = done
	go func() {
		usage, err := d.UsageAt(ctx, env, point)
		pause := max(measureEvery, slowFactor*env.Clock.Now().Sub(began))
		done <- measurement{Usage: usage, err: err, due: began.Add(pause)}
	}()
	late, stop := env.Clock.After(measureWait)
	defer stop()
	select {
	case m := <-done:
		r.take(m)
	case <-late:
	}
}

// collect takes the result of an earlier measurement, if that has ended.
func (r *reading) collect() {
	select {
	case m := <-r.pending:
		r.take(m)
	default:
	}
}

func (r *reading) take(m measurement) {
	r.pending, r.due = nil, m.due
	if m.err != nil { // The status check of the resource reports a disk that fails.
		return
	}
	r.Size, r.UsedPercent = m.Size, percent(m.Used, m.Used+m.Available)
	r.InodesPercent = percent(m.Inodes-min(m.FreeInodes, m.Inodes), m.Inodes)
}

// percent rounds up, as df does. It is 0 if whole is.
func percent(part, whole uint64) uint8 {
	if whole == 0 {
		return 0
	}
	return uint8(math.Ceil(100 * float64(part) / float64(whole)))
}
