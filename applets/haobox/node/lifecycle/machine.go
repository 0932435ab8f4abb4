//go:build linux

// This file has the operations that a machine carries out on itself: starting the cluster, leaving it, and rebooting.
// The leader, which is the node that got the administrator's command, calls them over the node API. ricci is the
// server of that API, and is not among the daemons that are stopped here.

package lifecycle

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io/fs"
	"slices"
	"time"

	"github.com/haobox/haobox/applets/haobox/security/clustertrust"
	"github.com/haobox/haobox/applets/haobox/setup"
	"github.com/haobox/haobox/applets/rgmanager/unitguard"
	"github.com/haobox/haobox/conf/config"
	"github.com/haobox/haobox/conf/corosyncconf"
	"github.com/haobox/haobox/internal/api"
	"github.com/haobox/haobox/internal/cluster/localnode"
	"github.com/haobox/haobox/internal/cluster/stayout"
	"github.com/haobox/haobox/internal/cluster/trust/truststore"
	"github.com/haobox/haobox/internal/daemon"
	"github.com/haobox/haobox/internal/util/access"
	"github.com/haobox/haobox/internal/util/rpc"
	"github.com/haobox/haobox/platform"
	"github.com/haobox/haobox/platform/systemd"
)

const (
	// stopLimit bounds the stop of the daemons. Our choice: the services have moved or stopped before.
	stopLimit = 5 * time.Minute
	// leaveLimit bounds all of a machine's departure. Our choice.
	leaveLimit = stopLimit + time.Minute
	// callLimit bounds a call of systemd that stops nothing. Our choice.
	callLimit = 20 * time.Second
)

// daemonUnits are the units that work in the cluster, but not corosync. systemd orders their stops.
var daemonUnits = []string{
	"haobox-rgmanager.service", "haobox-gfs2.service", "haobox-clvmd.service", "haobox-dlm.service",
	"haobox-fenced.service", "haobox-qdiskd.service",
}

// These are the operations that a leader calls on the nodes.
var (
	Launch = rpc.Operation[rpc.None, rpc.None]{
		Name: "machine.launch", Permission: access.Root, Limit: leaveLimit,
		Summary: "Start the cluster on this machine, now and at every boot.",
	}
	CheckLeave = rpc.Operation[Departure, Presence]{
		Name: "machine.check_leave", Permission: access.Root, ReadOnly: true,
		Summary: "Check whether this machine can leave the cluster.",
	}
	Leave = rpc.Operation[Departure, Result]{
		Name: "machine.leave", Permission: access.Root, Limit: leaveLimit,
		Summary: "Stop the cluster on this machine cleanly.",
	}
	Reboot = rpc.Operation[rpc.None, rpc.None]{
		Name: "machine.reboot", Permission: access.Root, Summary: "Reboot this machine.",
	}
)

// extent says how far a machine leaves the cluster.
type extent string

const (
	// daemonsOnly leaves corosync running, so the node keeps its vote.
	daemonsOnly extent = "daemons only"
	// untilBoot also stops corosync.
	untilBoot extent = "until the next boot"
	// untilStart also keeps a boot from starting the cluster.
	untilStart extent = "until it is started"
	// forGood also removes the configuration, the key, the secrets and the state.
	forGood extent = "for good"
)

// Departure is the input of Leave and CheckLeave.
type Departure struct {
	Extent extent `json:"extent"`
}

// Target implements rpc.Targeted.
func (in Departure) Target() string { return string(in.Extent) }

// Presence is the output of CheckLeave.
type Presence struct {
	// Daemons says that rgmanager, fenced or qdiskd is running.
	Daemons bool `json:"daemons"`
}

// Launch has systemd start the cluster, now and at each boot. It does not wait for the other nodes.
func (h Handlers) Launch(ctx context.Context, none rpc.None) (rpc.None, error) {
	fenced := api.NewClient(h.Node.Env.FS)
	// It is asked before the start, to learn whether it was running.
	domain, askErr := api.GetFenceDomain.Call(ctx, fenced)
	err := setup.Machine{Node: h.Node.Node}.Launch(ctx)
	if errors.As(err, new(*stayout.Reason)) { // The node refuses to join, and the error has its own remedy.
		return none, err
	}
	if err != nil {
		return none, fmt.Errorf(`%w; "haobox doctor" and "journalctl -u haobox-config -u corosync" show why`, err)
	}
	// A fenced that starts joins the fence domain by itself. One that was running may have been told to leave it.
	if askErr == nil && !domain.Joined {
		_ = api.JoinFenceDomain.Call(ctx, fenced) // If it fails, the leader's wait for this node reports that.
	}
	return none, nil
}

// CheckLeave returns the error with which Leave would refuse.
func (h Handlers) CheckLeave(_ context.Context, in Departure) (Presence, error) {
	p := Presence{Daemons: runningDaemon(h.Node.Env) != ""}
	if in.Extent == forGood {
		return p, checkOwnCorosync(h.Node.Env)
	}
	return p, nil
}

// Leave stops the cluster on this machine. It finishes even if the leader is lost, because the other members would
// wait for a node that runs only corosync. It removes nothing while a daemon is running.
func (h Handlers) Leave(ctx context.Context, in Departure) (r Result, err error) {
	ctx, env := context.WithoutCancel(ctx), h.Node.Env
	if _, err := h.CheckLeave(ctx, in); err != nil {
		return r, err
	}
	endWatch := watchCorosync(ctx, env)
	defer func() { r.Notes = append(r.Notes, endWatch()...) }()
	clusterGoesOn := in.Extent == forGood && othersRunServices(ctx, env)
	err = stopDaemons(ctx, env)
	if err != nil || in.Extent == daemonsOnly {
		return r, err
	}
	if in.Extent == forGood {
		r.Notes, err = wipe(ctx, env, clusterGoesOn)
		return r, err
	}
	if in.Extent == untilStart {
		r.Notes, err = stayOut(ctx, env)
	}
	stopErr := stopCorosync(ctx, env) // It stops even if the units could not be disabled.
	return r, cmp.Or(stopErr, err)
}

// Reboot returns when systemd has begun to reboot this machine.
func (h Handlers) Reboot(ctx context.Context, none rpc.None) (rpc.None, error) {
	// This starts a helper unit that is ordered after ricci and luci, and needs two seconds to stop. Units stop in
	// reverse order, so that gives the reply time to get out. Its error is ignored: without the helper the reboot
	// still happens, and the client may only miss the reply.
	_, _ = h.Node.Env.Runner.Run(ctx, platform.Cmd{Path: "systemd-run", Limit: callLimit, Args: []string{
		"systemd-run", "--collect", "--description=Reply to a request for a reboot (haobox)",
		"--property=After=haobox-ricci-worker.service haobox-ricci.service haobox-luci.service",
		"--property=ExecStop=/bin/sleep 2", "/bin/sleep", fmt.Sprint(callLimit.Seconds()),
	}})
	return none, systemd.Ctl{Runner: h.Node.Env.Runner, Limit: callLimit}.Run(ctx, "reboot")
}

// hasCluster reports whether this machine has a configuration, even one that cannot be read.
func hasCluster(env platform.Env) bool {
	return slices.ContainsFunc(configurations, func(file string) bool {
		_, err := env.FS.Lstat(file)
		return !errors.Is(err, fs.ErrNotExist)
	})
}

// configurations are the files that say which cluster this machine belongs to. A node boots with the last one if
// cluster.conf is broken.
var configurations = []string{config.Path, config.RunningPath, "/var/lib/haobox/cluster.conf"}

// clusterName returns the name in the first of the configurations that can be read, or "".
func clusterName(env platform.Env) string {
	for _, file := range configurations {
		if conf, err := localnode.ReadConfig(env, file, localnode.Running); err == nil {
			return conf.Name
		}
	}
	return ""
}

// checkOwnCorosync refuses a machine whose corosync and key may belong to other software. One without a corosync.conf
// is not refused, so that it can still be wiped.
func checkOwnCorosync(env platform.Env) error {
	text, err := env.FS.ReadFile(corosyncconf.Path)
	if errors.Is(err, fs.ErrNotExist) {
		return nil
	}
	if err != nil {
		return fmt.Errorf("find out whether another cluster uses corosync and its key: %w; "+
			"repair that file, or move it away if none does", err)
	}
	if corosyncconf.Foreign(text) {
		return fmt.Errorf("%s was not created by haobox, so another cluster may use corosync and its key; "+
			"move that file away if none does", corosyncconf.Path)
	}
	return nil
}

// wipe disables the cluster, stops corosync and removes the cluster's files. left is what a person still has to do.
func wipe(ctx context.Context, env platform.Env, clusterGoesOn bool) (left []string, err error) {
	name := clusterName(env)
	atBoot := slices.Concat(daemonUnits, []string{"haobox-cluster.target", "haobox-cman.service"})
	err = errors.Join(systemctl(ctx, env, callLimit, "disable", atBoot...), stopCorosync(ctx, env),
		systemctl(ctx, env, callLimit, "stop", "haobox-agents.service"))
	if err != nil {
		return nil, err
	}
	notes, err := unitguard.Release(ctx, env, clusterGoesOn)
	if err != nil {
		return notes, err
	}
	notes = append(notes, clustertrust.ReleaseDatabases(env)...)
	left, err = truststore.WipeOwn(env, name)
	return append(notes, left...), err
}

// othersRunServices reports whether this node sees another one whose rgmanager works. When a whole cluster is
// destroyed, all daemons have stopped before the first node is wiped.
func othersRunServices(ctx context.Context, env platform.Env) bool {
	st, err := api.GetStatus.Call(ctx, api.NewClient(env.FS))
	return err == nil && slices.ContainsFunc(st.Nodes, func(n api.Node) bool { return n.RGManager && !n.Local })
}

// runningDaemon returns the name of a daemon that is running on this machine, or "".
func runningDaemon(env platform.Env) string {
	for _, name := range []string{"rgmanager", "fenced", "qdiskd"} {
		if daemon.LockHolder(env, name) != 0 {
			return name
		}
	}
	return ""
}

// stopDaemons ends all that works in the cluster, but not corosync.
func stopDaemons(ctx context.Context, env platform.Env) error {
	err := systemctl(ctx, env, stopLimit, "stop", daemonUnits...)
	if name := runningDaemon(env); name != "" {
		why := cmp.Or(err, errors.New("systemd has not started it"))
		return fmt.Errorf(`%s has not exited (%w); see "haobox status" there`, name, why)
	}
	return err
}

// stayOut keeps a boot from starting the cluster. It makes ricci listen after a boot, so that another node can start
// this one. If that is not possible, as without a secret cluster key, the result is a note and not an error.
func stayOut(ctx context.Context, env platform.Env) (notes []string, err error) {
	// A later start of the target brings all of these back. corosync is disabled too, because it alone would make the
	// node a member for which the services wait.
	err = systemctl(ctx, env, callLimit, "disable", "haobox-cluster.target", "haobox-cman.service",
		"haobox-rgmanager.service", "haobox-fenced.service", "haobox-qdiskd.service", "corosync.service")
	if err != nil {
		return nil, err
	}
	conf, err := localnode.RunningConfig(env)
	if err == nil && !localnode.HasSecret(env, conf) {
		err = localnode.ErrNoSecret
	}
	if err == nil {
		err = systemctl(ctx, env, callLimit, "enable", "haobox-ricci.socket")
	}
	if err == nil {
		err = systemctl(ctx, env, callLimit, "start", "haobox-ricci.socket")
	}
	if err != nil {
		notes = []string{`only "haobox node start" on the node itself can start it again: ` + err.Error()}
	}
	return notes, nil
}

// stopCorosync ends corosync, whether or not systemd has started it.
func stopCorosync(ctx context.Context, env platform.Env) error {
	err := systemctl(ctx, env, stopLimit, "stop", "haobox-cluster.target")
	if err != nil {
		return err
	}
	if err := localnode.StackOf(env).End(ctx); err != nil {
		return fmt.Errorf(`stop corosync: %w; run "systemctl stop corosync"`, err)
	}
	return nil
}

// systemctl acts on those of the units that are installed. Without systemd there are none.
func systemctl(ctx context.Context, env platform.Env, limit time.Duration, verb string, units ...string) error {
	_, err := env.FS.Stat("/run/systemd/system") // This is the test of sd_booted(3).
	hasSystemd := err == nil
	units = slices.DeleteFunc(slices.Clone(units), func(name string) bool {
		unit, _ := systemd.Ctl{Runner: env.Runner, Limit: callLimit}.Show(ctx, name, "LoadState")
		if unit["LoadState"] == "" { // Show has failed. If there is a systemd, the unit counts as installed.
			return !hasSystemd
		}
		return unit["LoadState"] == "not-found"
	})
	if len(units) == 0 {
		return nil
	}
	return systemd.Ctl{Runner: env.Runner, Limit: limit}.Run(ctx, append([]string{verb}, units...)...)
}
