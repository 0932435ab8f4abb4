//go:build linux

// This file keeps the results of drills the same on all nodes. A drill injects a real fault to test a failover. Each
// node sends all its results when it records one or a node joins, and the entry with the higher serial number wins.

package daemon

import (
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"net/http"
	"slices"
	"strings"
	"sync"

	"github.com/haobox/haobox/conf/confchange"
	"github.com/haobox/haobox/conf/config"
	"github.com/haobox/haobox/conf/resource"
	"github.com/haobox/haobox/conf/whatif"
	"github.com/haobox/haobox/internal/api"
	"github.com/haobox/haobox/internal/cluster"
	"github.com/haobox/haobox/internal/util/statefile"
	"github.com/haobox/haobox/internal/util/unixhttp"
)

const (
	// DrillFile keeps the last result of each step of each service. It outlives a boot.
	DrillFile  = "/var/lib/haobox/drills.json"
	drillGroup = "haobox:drills"
)

var drillFile = statefile.JSON[drillResults]{Path: DrillFile, Mode: statefile.Public}

// drillEntry is a result with its place among those of the same service and step.
type drillEntry struct {
	api.DrillResult
	// Serial is one more than that of the entry which this one replaces, so the clocks need not agree.
	Serial uint64 `json:"serial"`
	// Forgotten marks a deleted result. The entry stays, so that a node that was down cannot bring the result back.
	Forgotten bool `json:"forgotten,omitempty"`
}

// drillResults is the content of DrillFile, and of a message. Nodes of another cluster ignore it.
type drillResults struct {
	Cluster string       `json:"cluster"`
	Entries []drillEntry `json:"entries"`
}

// find returns where the entry for a result is, or belongs. The entries are sorted by service, and then in the order
// of api.DrillSteps. Steps that this release does not know come first, by name.
func (b *drillResults) find(r api.DrillResult) (int, bool) {
	steps := api.DrillSteps()
	return slices.BinarySearchFunc(b.Entries, r, func(e drillEntry, r api.DrillResult) int {
		return cmp.Or(cmp.Compare(e.Service, r.Service),
			slices.Index(steps, e.Step)-slices.Index(steps, r.Step), cmp.Compare(e.Step, r.Step))
	})
}

// merge takes the entries that are newer, and reports whether there were any. If two have the same serial number, the
// later time wins.
func (b *drillResults) merge(entries []drillEntry) (changed bool) {
	for _, e := range entries {
		i, found := b.find(e.DrillResult)
		if !found {
			b.Entries, changed = slices.Insert(b.Entries, i, e), true
		} else if cmp.Or(cmp.Compare(e.Serial, b.Entries[i].Serial), e.Time.Compare(b.Entries[i].Time)) > 0 {
			b.Entries[i], changed = e, true
		}
	}
	return changed
}

// put replaces the entry of a result's service and step.
func (b *drillResults) put(r api.DrillResult) {
	e := drillEntry{DrillResult: r, Serial: 1}
	if i, found := b.find(r); found {
		e.Serial += b.Entries[i].Serial
	}
	b.merge([]drillEntry{e})
}

// copyTo gives renamed services the results that they have under their old names.
func (b *drillResults) copyTo(renames resource.Renames) {
	for _, e := range slices.Clone(b.Entries) {
		if to := renames["service:"+e.Service]; to != "" && !e.Forgotten {
			e.Service = strings.TrimPrefix(to, "service:")
			b.put(e.DrillResult)
		}
	}
}

// forget drops the results of some services, and reports whether there were any.
func (b *drillResults) forget(drop func(service string) bool) (changed bool) {
	for i := range b.Entries {
		if e := &b.Entries[i]; !e.Forgotten && drop(e.Service) {
			e.Forgotten, e.Serial, changed = true, e.Serial+1, true
		}
	}
	return changed
}

// drillKeeper holds the results of this node. Any goroutine may use it.
type drillKeeper struct {
	d *Daemon
	// saving orders the writes of DrillFile.
	saving sync.Mutex

	// mu guards the fields below.
	mu     sync.Mutex
	latest drillResults
	// conf is the configuration whose names the results have.
	conf *config.Config
	// group is nil until Join has returned, and stays nil if that fails.
	group cluster.Group
}

// KeepDrills serves the results of drills, and exchanges them with each node that joins.
func (d *Daemon) KeepDrills(e cluster.Engine) {
	k := &drillKeeper{d: d, conf: d.Conf(), latest: drillResults{Cluster: d.Conf().Name}}
	saved, err := drillFile.Read(d.Env.FS)
	if err != nil {
		d.Warnf("read %s: %v; only the other nodes know the results of drills", DrillFile, err)
	}
	k.merge(saved)
	g, err := e.Join(drillGroup, k.step)
	if err != nil {
		d.Warnf("this node cannot receive the results of drills: %v", err)
	}
	k.mu.Lock()
	k.group = g
	k.mu.Unlock()
	// The first view may have arrived before k.group was set, when step could not send yet.
	_ = k.send() // It fails only if the cluster engine has failed.
	d.OnReload(k.dropRemoved)
	d.Handle(api.GetDrills.Handle(k.results), api.RecordDrill.Handle(k.record))
}

// merge takes the newer results of this cluster, and reports whether there were any.
func (k *drillKeeper) merge(theirs drillResults) bool {
	k.mu.Lock()
	defer k.mu.Unlock()
	return theirs.Cluster == k.latest.Cluster && k.latest.merge(theirs.Entries)
}

// step handles an event of the group. It saves in the background, so that a slow disk does not hold up the next event.
func (k *drillKeeper) step(ev cluster.Event) {
	switch ev := ev.(type) {
	case cluster.View:
		if len(ev.Joined) > 0 {
			_ = k.send() // It fails only if the cluster engine has failed.
		}
	case cluster.Message:
		var theirs drillResults // Results that cannot be read change nothing.
		if json.Unmarshal(ev.Payload, &theirs) == nil && k.merge(theirs) {
			go k.saveOrWarn()
		}
	}
}

// send gives the members this node's results.
func (k *drillKeeper) send() error {
	k.mu.Lock()
	defer k.mu.Unlock()
	if k.group == nil || len(k.latest.Entries) == 0 {
		return nil
	}
	text, err := json.Marshal(k.latest)
	if err != nil {
		return err
	}
	return k.group.Send(text)
}

func (k *drillKeeper) save() error {
	k.saving.Lock()
	defer k.saving.Unlock()
	k.mu.Lock()
	latest := drillResults{Cluster: k.latest.Cluster, Entries: slices.Clone(k.latest.Entries)}
	k.mu.Unlock()
	return drillFile.Write(k.d.Env.FS, latest)
}

func (k *drillKeeper) saveOrWarn() {
	if err := k.save(); err != nil {
		k.d.Warnf("after a restart, this node will not know the results of drills: %v", err)
	}
}

// dropRemoved keeps a new service from inheriting the results of an old one with the same name. A renamed service
// keeps its results.
func (k *drillKeeper) dropRemoved(conf *config.Config) {
	k.mu.Lock()
	defer k.mu.Unlock()
	old := k.conf
	k.conf = conf
	if len(k.latest.Entries) == 0 {
		return
	}
	k.latest.copyTo(confchange.Renames(old, conf))
	present := map[string]bool{}
	for _, n := range conf.Outline().Tree {
		present[strings.TrimPrefix(n.ID(), "service:")] = true
	}
	for _, s := range conf.Sites() { // The drill of a site is recorded like that of a service.
		present[whatif.SitePrefix+s.Name] = true
	}
	if k.latest.forget(func(service string) bool { return !present[service] }) {
		go k.saveOrWarn()
	}
}

func (k *drillKeeper) results(context.Context) ([]api.DrillResult, error) {
	k.mu.Lock()
	defer k.mu.Unlock()
	all := []api.DrillResult{}
	for _, e := range k.latest.Entries {
		if !e.Forgotten {
			all = append(all, e.DrillResult)
		}
	}
	return all, nil
}

// record serves api.RecordDrill. It stores in.Result if that is set, and drops the results of the service in.Forget.
func (k *drillKeeper) record(_ context.Context, in api.DrillRecord) error {
	name := strings.TrimPrefix(in.Forget, "service:")
	k.mu.Lock()
	changed := k.latest.forget(func(service string) bool { return service == name })
	if in.Result != nil {
		k.latest.put(*in.Result)
	}
	k.mu.Unlock()
	if !changed && in.Result == nil {
		return unixhttp.Refuse(http.StatusNotFound, fmt.Errorf("no drill of %.64q is recorded", name))
	}
	return errors.Join(k.send(), k.save())
}
