// An lvs resource is a load balancer in the kernel's IPVS. The kernel's "sync daemons" copy its table of connections
// to the other nodes, so that the connections survive a failover.

package network

import (
	"context"
	"errors"
	"fmt"

	"github.com/haobox/haobox/applets/rgmanager/agents"
	"github.com/haobox/haobox/platform"
)

// syncSettings make the kernel tell of a connection as soon as it is established, and again every 10 s while it has
// traffic, so that a node that has booted learns of it. By default it waits for the third packet, and then for 50
// more. See ipvs-sysctl in the kernel's documentation; the 10 s are our choice.
var syncSettings = [...]agents.Param{{Name: "sync_threshold", Value: "0 0"},
	{Name: "sync_refresh_period", Value: "10"}}

// LVSBackup keeps a node ready to take lvs resources over. No agent runs on a node that does not own the service, but
// that is the node which must learn the connections. It belongs to one goroutine at a time.
type LVSBackup struct {
	// Open connects to IPVS.
	Open func() (agents.IPVS, error)

	syncing bool            // the sync daemons may be running because of this process
	loaded  map[string]bool // the schedulers whose modules it has asked for
}

// Keep loads the kernel's modules and runs the sync daemons for all lvs resources of the cluster, given as one call
// each. It leaves the daemons alone unless a resource asks for them, or did so earlier.
func (s *LVSBackup) Keep(ctx context.Context, resources []*agents.Call) error {
	var want platform.ConnectionSync
	var first *agents.Call // The first resource that asks for a sync, or nil. want has its settings.
	var faults []error
	for _, c := range resources {
		b, err := parseBalancer(c)
		if err != nil {
			faults = append(faults, err)
			continue
		}
		if err := loadIPVS(ctx, c); err != nil {
			return err
		}
		s.loadScheduler(ctx, c, b.virtual.Scheduler)
		if b.sync.Interface == "" {
			continue
		}
		if first == nil {
			want, first = b.sync, c
		} else if b.sync != want {
			faults = append(faults, fmt.Errorf("%s and %s differ in sync_interface or sync_id, "+
				"but a node has only one connection sync; using the first", first.Instance(), c.Instance()))
		}
	}
	// A mistake in a parameter must not stop a sync that runs.
	if first == nil && len(faults) > 0 {
		return errors.Join(faults...)
	}
	if len(resources) == 0 && !s.syncing {
		return nil
	}
	// This is needed even without a sync: the first connection of a process runs modprobe, and a takeover must not
	// wait for that.
	table, err := s.Open()
	if err != nil {
		return err
	}
	defer table.Close()
	if first != nil {
		for _, setting := range syncSettings {
			faults = append(faults, setIPVS(first, setting.Name, setting.Value))
		}
	}
	if first != nil || s.syncing {
		// If no resource asks for a sync, want is zero, which stops the daemons. If that fails, syncing stays set, so
		// that the next call tries again.
		err := table.Sync(want)
		s.syncing = first != nil || err != nil
		faults = append(faults, err)
	}
	return errors.Join(faults...)
}

// loadScheduler spares a takeover the wait for a module. If it fails, the kernel tries again at the start.
func (s *LVSBackup) loadScheduler(ctx context.Context, c *agents.Call, name string) {
	if s.loaded[name] {
		return
	}
	if s.loaded == nil {
		s.loaded = map[string]bool{}
	}
	s.loaded[name] = true
	_ = c.ExecChecked(ctx, agents.QueryLimit, "modprobe", "ip_vs_"+name)
}
