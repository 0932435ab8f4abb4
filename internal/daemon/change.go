//go:build linux

// This file is a daemon's part in the activation of a new configuration. Package configapply has the logic, and needs
// the daemons for three things: they answer its questions about services and fencing, they receive the orders of the
// leading node, and they get a change finished whose leader is gone. The "worker" is the process of ricci that carries
// out the steps of a change, because the sandbox of a daemon does not let it look at disks or start units.

package daemon

import (
	"context"
	"fmt"
	"net"
	"slices"
	"strings"
	"time"

	"github.com/haobox/haobox/conf/confchange"
	"github.com/haobox/haobox/conf/config"
	"github.com/haobox/haobox/internal/api"
	"github.com/haobox/haobox/internal/cluster"
	"github.com/haobox/haobox/internal/cluster/configapply"
	"github.com/haobox/haobox/internal/cluster/localnode"
	"github.com/haobox/haobox/internal/cluster/trust/truststore"
	"github.com/haobox/haobox/internal/util/phrase"
	"github.com/haobox/haobox/internal/util/rpc"
	"github.com/haobox/haobox/internal/util/shell"
	"github.com/haobox/haobox/internal/util/unixhttp"
	"github.com/haobox/haobox/platform"
	"github.com/haobox/haobox/platform/corosync"
)

// localDaemons asks the daemons of this node what package configapply needs to know.
type localDaemons struct{ client api.Client }

// NewConfigApply returns this machine's part in a change of the configuration. It has neither QuorumDisk nor
// Safeguards, because their packages are in a higher layer, which this one must not import. A caller that needs them
// sets them.
func NewConfigApply(env platform.Env) *configapply.Node {
	client := api.NewClient(env.FS).WithLimit(configapply.AskLimit)
	return &configapply.Node{
		Env: env, Daemons: localDaemons{client},
		Worker: rpc.Dialer(func(ctx context.Context) (net.Conn, error) {
			conn, err := client.Dial(ctx, api.NodeAPI)
			return conn, translateNotRunning(err)
		}),
		OnStored: func(conf *config.Config, previous time.Time) {
			truststore.FollowInvitations(env.FS, conf, previous)
		},
	}
}

// superviseChange wakes the loop in superviseChanges, because a change may now be pending on this node. It does not
// wait.
func (d *Daemon) superviseChange() {
	select {
	case d.changeDue <- struct{}{}:
	default: // A wake-up is already pending.
	}
}

// superviseChanges gets each pending change finished if its leader is gone. It checks once at the start and then after
// each wake-up, until ctx ends.
func (d *Daemon) superviseChanges(ctx context.Context) {
	for {
		d.cfg.ConfigApply.Supervise(ctx, func(line string) { d.Log.Warnf("%s", line) })
		select {
		case <-d.changeDue:
		case <-ctx.Done():
			return
		}
	}
}

// Refresh makes a daemon look for a new running configuration, and returns the version that it uses then.
func (c localDaemons) Refresh(ctx context.Context, daemon string) (version int, err error) {
	version, err = api.Refresh(api.Daemon(daemon)).Call(ctx, c.client)
	return version, translateNotRunning(err)
}

// Changeover returns the version that rgmanager uses, and the services that do not run with it yet.
func (c localDaemons) Changeover(ctx context.Context) (version int, pending []string, err error) {
	changeover, err := api.GetChangeover.Call(ctx, c.client)
	return changeover.Version, changeover.Services, translateNotRunning(err)
}

// ServiceOwners returns the nodes that own a service.
func (c localDaemons) ServiceOwners(ctx context.Context) ([]cluster.NodeID, error) {
	status, err := api.GetStatus.Call(ctx, c.client)
	if err != nil {
		return nil, translateNotRunning(err)
	}
	return owners(status.Services), nil
}

// owners returns the owner of each service that has one. It ignores the state, because a service whose owner is gone
// is shown as recovering, and must still count.
func owners(services []api.Service) (ids []cluster.NodeID) {
	for _, s := range services {
		if s.Owner != 0 {
			ids = append(ids, cluster.NodeID(s.Owner))
		}
	}
	return ids
}

// ActiveServices returns the services that may be active on some node, and the version that rgmanager goes by. While
// rgmanager is starting, or does not manage the services, it returns the version 0 and no services.
func (c localDaemons) ActiveServices(ctx context.Context) (version int, active []confchange.Service, err error) {
	st, err := api.GetStatus.Call(ctx, c.client)
	switch {
	case unixhttp.IsStarting(err):
		return 0, nil, nil
	case err != nil:
		return 0, nil, translateNotRunning(err)
	case !isWorking(st):
		return 0, nil, nil
	}
	changeover, err := api.GetChangeover.Call(ctx, c.client)
	return st.ConfigVersion, activeServices(st, changeover.StaleDisks), translateNotRunning(err)
}

// isWorking reports whether rgmanager manages the services, so that its status says where they run.
func isWorking(st *api.Status) bool { return st.Quorate && st.Error == "" }

// activeServices returns the services that have an owner, or may be running without one. Hold says why a change could
// not take effect on a service now. While a member has an older release, it returns the other services too, because
// none can be renamed then.
func activeServices(st *api.Status, staleDisks []string) (active []confchange.Service) {
	// While a service waits for one of these, rgmanager cannot tell whether it is running somewhere.
	unseen := []api.Obstacle{
		api.WaitForOwner, api.WaitForNode, api.WaitForLease, api.WaitForRefresh, api.WaitForCleanup,
	}
	const olderMember = "a member runs an older release, which would start it a second time; update all nodes first"
	byHand := []api.Obstacle{api.WaitForThaw, api.WaitForMaintenanceEnd} // A person may have started it.
	for _, s := range st.Services {
		mayRunUnowned := s.StopFailed() || slices.Contains(unseen, s.Wait.For) || slices.Contains(byHand, s.Wait.For)
		if s.Owner == 0 && !mayRunUnowned {
			if st.OlderMember {
				active = append(active, confchange.Service{ID: s.ConfiguredName(), KeepsName: olderMember})
			}
			continue
		}
		service := confchange.Service{
			ID: s.ConfiguredName(), Running: s.Owner != 0, StaleDisk: slices.Contains(staleDisks, s.Name),
		}
		name := strings.TrimPrefix(service.ID, "service:")
		switch {
		case !st.MaintenanceUntil.IsZero():
			service.Hold = `the cluster is in maintenance mode; run "haobox cluster maintenance off" first`
		case s.Flags&api.FlagFrozen != 0, s.Wait.For == api.WaitForThaw:
			service.Hold = fmt.Sprintf(`it is frozen; run "haobox service thaw %s" first`, shell.Word(name))
		case s.StopFailed():
			service.Hold = fmt.Sprintf(`it failed to stop; run "haobox service stop %s" first`, shell.Word(name))
		case st.Locked:
			service.Hold = `services are locked; run "clusvcadm -u" first`
		case slices.Contains(unseen, s.Wait.For):
			service.Hold = fmt.Sprintf(`its state is unknown (%s); resolve that first`, s.Wait.Text)
			if owner := st.Node(s.OwnerName); owner != nil && owner.Joining {
				service.Running = false // The preflight waits for an rgmanager that is starting.
			}
		}
		if st.OlderMember {
			service.KeepsName = olderMember
		} else if s.StopFailed() || slices.Contains(unseen, s.Wait.For) {
			service.KeepsName = service.Hold
		}
		active = append(active, service)
	}
	return active
}

// FenceDomain returns what fenced knows of the nodes.
func (c localDaemons) FenceDomain(ctx context.Context) (configapply.FenceDomain, error) {
	d, err := api.GetFenceDomain.Call(ctx, c.client)
	domain := configapply.FenceDomain{Established: d.Established, Members: d.Members, Victims: d.Victims}
	return domain, translateNotRunning(err)
}

// SetMaintenance suspends fencing and recovery for a length of time, and returns the function that ends this early.
//
// It does nothing if fenced is not running or is not an established member, or if somebody else has turned maintenance
// mode on. end does nothing if somebody else has taken the mode over meanwhile. Both tell that by the text
// MaintenanceBy.
func (c localDaemons) SetMaintenance(
	ctx context.Context, length time.Duration, reason string,
) (end func() error, err error) {
	client := c.client.WithLimit(rpc.DefaultLimit)
	by := "haobox: " + reason
	nothingToEnd := func() error { return nil }
	domain, err := api.GetFenceDomain.Call(ctx, client)
	setByOthers := !domain.MaintenanceUntil.IsZero() && domain.MaintenanceBy != by
	switch {
	case api.IsNotRunning(err):
		return nothingToEnd, nil
	case err != nil:
		return nil, err
	case setByOthers, !domain.Established:
		return nothingToEnd, nil
	}
	st, err := api.GetStatus.Call(ctx, client)
	// client.SetMaintenance tells both rgmanager and fenced. If rgmanager gives no status or manages no services, only
	// fenced is told, so this error is not a failure.
	withServices := err == nil && isWorking(st)
	set := func(mode api.Maintenance) (err error) {
		if withServices {
			_, err = client.SetMaintenance(ctx, mode)
		} else {
			_, err = api.SetFencingMaintenance.Call(ctx, client, mode)
		}
		return err
	}
	end = func() error {
		domain, err := api.GetFenceDomain.Call(ctx, client)
		if err == nil && domain.MaintenanceBy == by {
			err = set(api.Maintenance{By: by}) // 0 seconds end the mode.
		}
		if err != nil {
			return fmt.Errorf("the cluster stays in maintenance mode for up to %v, "+
				`or until "haobox cluster maintenance off": %w`, phrase.Duration(length), err)
		}
		return nil
	}
	return end, set(api.Maintenance{Seconds: int(length / time.Second), By: by})
}

// Disk returns what qdiskd sees.
func (c localDaemons) Disk(ctx context.Context) (configapply.DiskStatus, error) {
	disk, err := api.GetDiskStatus.Call(ctx, c.client)
	if disk.Unreachable { // What it saw last says nothing about the present.
		disk.Master, disk.Visible = 0, nil
	}
	status := configapply.DiskStatus{Master: disk.Master, Voting: disk.Vote, Visible: disk.Visible}
	return status, translateNotRunning(err)
}

// CheckFenceByDisk returns nil if qdiskd could fence a member through the quorum disk now.
func (c localDaemons) CheckFenceByDisk(ctx context.Context, node string) error {
	return translateNotRunning(api.CheckFenceByDisk.Call(ctx, c.client, api.DiskFence{Node: node}))
}

// translateNotRunning turns the client's error for a missing daemon into that of package configapply. It returns any
// other error as it is, including nil.
func translateNotRunning(err error) error {
	if api.IsNotRunning(err) {
		return configapply.ErrDaemonNotRunning
	}
	return err
}

// serveOrders lets the member that leads an activation take this node through its steps. If this daemon cannot listen
// for orders, it only warns: it works without them, and the leader of a change then reports this node.
func (d *Daemon) serveOrders(e cluster.Engine) {
	ctx, cancel := context.WithCancel(context.Background())
	// Obey hands each order to the worker. If there is none, it calls this function and does the step in this process.
	warnOfSandbox := func() {
		if d.Env.Getenv(confinedVariable) != "" { // The units that have a sandbox set it.
			d.Log.Warnf("programs run with this daemon's limited privileges: ricci's worker is not listening")
		}
	}
	stop, err := configapply.ServeOrders(e, func(order configapply.Order) configapply.Answer {
		defer d.superviseChange()
		return d.cfg.ConfigApply.Obey(ctx, e.Local().Name, order, warnOfSandbox)
	})
	if err != nil {
		cancel()
		d.Log.Warnf("cannot receive new configurations from other members: %v", err)
		return
	}
	d.OnStop(func() { cancel(); stop() })
}

// checkReload returns why this daemon must not switch from old to next without the other members, or nil. old is nil
// if the daemon has no configuration yet. Then next only has to agree with corosync about which node is which.
func (d *Daemon) checkReload(old, next *config.Config) error {
	if old == nil {
		return localnode.CheckIdentity(context.Background(), d.Env, next, corosync.Config{})
	}
	plan, err := d.cfg.ConfigApply.PlanAlone(context.Background(), old, next)
	if err != nil {
		return err
	}
	err = plan.Err()
	if err != nil {
		return fmt.Errorf("%s is refused: %w", localnode.File(d.Env), err)
	}
	return nil
}

// serveRefresh looks for a new running configuration, and answers with the version in use, or 0 without one. A new
// configuration is posted to the daemon's loop, so the empty job waits until the loop has processed it.
func (d *Daemon) serveRefresh(ctx context.Context) (int, error) {
	d.Refresh()
	d.superviseChange()
	conf := d.Conf()
	if conf == nil {
		return 0, nil
	}
	return conf.Version, d.Loop.Do(ctx, func() {})
}

// TakeNext gives this daemon the file of an activation that is under way, before the others get it. qdiskd needs that
// when the change adds the quorum disk. Without such a file, nothing happens. The daemon must have a configuration.
func (d *Daemon) TakeNext() {
	next, err := localnode.ReadConfig(d.Env, configapply.NextPath, localnode.Running)
	if err == nil && next.Version > d.Conf().Version {
		_ = d.useConfig(next, forThisDaemon) // It writes nothing, so it cannot fail.
	}
}
