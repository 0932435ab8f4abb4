//go:build linux

// Package retire takes machines out of a cluster: for good in "haobox node remove", "haobox node replace" and
// "haobox destroy", and for a while in "haobox node stop", "haobox node fence" and "haobox stop". It needs no ricci.
// See docs/adr/0088 and 0127.
package retire

import (
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/haobox/haobox/internal/cluster"
	"github.com/haobox/haobox/internal/cluster/channel"
	"github.com/haobox/haobox/internal/cluster/localnode"
	"github.com/haobox/haobox/internal/cluster/trust/truststore"
	"github.com/haobox/haobox/internal/config"
	"github.com/haobox/haobox/internal/config/corosyncconf"
	"github.com/haobox/haobox/internal/daemon"
	"github.com/haobox/haobox/platform"
	"github.com/haobox/haobox/platform/corosync"
	"github.com/haobox/haobox/platform/systemd"
)

const (
	// topic is the request of the members' channel that takes an order.
	topic = "retire"
	// stopTopic takes an order that removes nothing. It is not a flag of the order, which an older node would ignore.
	stopTopic = "stop"
	// group is where machines report that they are wiped.
	group = "haobox:retire"
	// unit is the transient unit in which a machine retires. It is not part of what it stops.
	unit = "haobox-retire.service"

	// stopLimit bounds the stop of the daemons. Our choice: the services have moved or stopped before.
	stopLimit = 5 * time.Minute
	// reportLimit bounds the wait for the report of a machine, and that machine's wait for the others.
	reportLimit = stopLimit + time.Minute
	// callLimit bounds a call of systemd that stops nothing. Our choice.
	callLimit = 20 * time.Second
)

// daemonUnits are the units that work in the cluster, but not corosync. systemd orders their stops.
var daemonUnits = []string{
	"haobox-rgmanager.service", "haobox-gfs2.service", "haobox-clvmd.service", "haobox-dlm.service",
	"haobox-fenced.service", "haobox-qdiskd.service",
}

// daemons are those that must have ended before a node counts as stopped.
var daemons = []string{"rgmanager", "fenced", "qdiskd"}

// order asks a member to retire.
type order struct {
	// Check only asks whether it would.
	Check bool `json:"check,omitempty"`
	// Moves goes with Check and stopTopic. It asks instead which of these services are not running yet.
	Moves *moves `json:"moves,omitempty"`
}

// report is what a machine says when it has ended its daemons and removed its files, or has failed to.
type report struct {
	Error string `json:"error,omitempty"`
	// Left is what a person has to do there.
	Left []string `json:"left,omitempty"`
}

// Member lets the other members retire this machine. fenced runs it.
type Member struct{}

// Topics answers an order. The work happens in a unit of its own, because it ends fenced.
func (Member) Topics(d *daemon.Daemon) map[string]channel.Handler {
	return map[string]channel.Handler{topic: takeOrder(d, false), stopTopic: takeOrder(d, true)}
}

// takeOrder returns the handler of one topic. keep is as for Obey.
func takeOrder(d *daemon.Daemon, keep bool) channel.Handler {
	return func(ctx context.Context, from string, payload []byte) ([]byte, error) {
		var o order
		err := json.Unmarshal(payload, &o)
		env := daemon.Unconfined(d)
		switch {
		case err != nil:
			return nil, err
		case o.Moves != nil:
			return answerPending(ctx, d.Env, *o.Moves)
		case o.Check && keep:
			return nil, run(ctx, env, callLimit, "systemd-run", "--version")
		case o.Check:
			return nil, cmp.Or(checkOwnCorosync(env), run(ctx, env, callLimit, "systemd-run", "--version"))
		}
		asker := d.Conf().Node(from)
		program, err := os.Executable()
		if err != nil || asker == nil {
			return nil, cmp.Or(err, fmt.Errorf("it knows no node %s", from))
		}
		args := []string{"systemd-run", "--quiet", "--collect", "--unit=" + unit,
			"--description=Departure of this node from the cluster (haobox)", program,
			"retire", "--ordered-by", strconv.Itoa(asker.ID)}
		what := "takes this machine out of the cluster"
		if keep {
			args, what = append(args, "--keep"), "stops the cluster on this machine"
		}
		d.Warnf("node %s %s; see \"journalctl -u %s\"", from, what, unit)
		ctx = context.WithoutCancel(ctx) // The unit may stop this daemon before systemd-run has ended.
		return nil, run(ctx, env, callLimit, args...)
	}
}

// Serving does nothing: a Member only answers.
func (Member) Serving(*daemon.Daemon, cluster.Engine) {}

// Obey retires this machine on the order of the node asker. It reports to that node while corosync still runs, and
// keeps its vote until the asker has heard all reports. With keep, it only stops, and removes nothing.
func Obey(ctx context.Context, env platform.Env, asker cluster.NodeID, keep bool) error {
	conf, err := localnode.RunningConfig(env)
	if err != nil {
		return err
	}
	e, err := localnode.OpenEngine(ctx, env, conf, corosync.Config{})
	if err != nil {
		return err
	}
	var r report
	work := stopAndWipe
	if keep {
		work = stopAndKeep
	}
	left, failure := work(ctx, env)
	r.Left = left
	if failure != nil {
		r.Error = failure.Error()
	}
	unheard := tell(ctx, e, asker, r)
	e.Close()
	if failure != nil {
		return failure
	}
	return cmp.Or(stopCorosync(ctx, env), unheard)
}

// tell sends a report, and waits until the asker has left the group.
func tell(ctx context.Context, e cluster.Engine, asker cluster.NodeID, r report) error {
	caller, err := channel.JoinGroup(ctx, e, group)
	if err != nil {
		return fmt.Errorf("report to node %d: %w", asker, err)
	}
	defer caller.Close()
	text, _ := json.Marshal(r) // It has only texts.
	isOwn := func(m cluster.Message) bool { return m.From == caller.Self() }
	return caller.Exchange(ctx, reportLimit, text, isOwn, func() bool {
		return !slices.ContainsFunc(caller.Members, func(m cluster.Member) bool { return m.Node == asker })
	})
}

// OwnConfig returns the configuration of this node's cluster, whether or not that is running.
func OwnConfig(env platform.Env) (*config.Config, error) {
	conf, err := localnode.RunningConfig(env)
	if errors.Is(err, fs.ErrNotExist) {
		return nil, errors.New("this machine belongs to no cluster: run this on a member")
	}
	return conf, err
}

// HasCluster reports whether this machine has a configuration, even one that cannot be read.
func HasCluster(env platform.Env) bool {
	return slices.ContainsFunc(configurations, func(file string) bool {
		_, err := env.FS.Lstat(file)
		return !errors.Is(err, fs.ErrNotExist)
	})
}

// configurations are the files that say which cluster this machine belongs to. A node boots with the last one if
// cluster.conf is broken.
var configurations = []string{config.Path, config.RunningPath, "/var/lib/haobox/cluster.conf"}

// ThisMachine stops the cluster here in order, disables it, and removes its configuration, key, secrets and state.
// It tells no other node. left is what a person still has to do.
func ThisMachine(ctx context.Context, env platform.Env) (left []string, err error) {
	left, err = stopAndWipe(ctx, env)
	if err != nil {
		return left, err
	}
	return left, stopCorosync(ctx, env)
}

// checkOwnCorosync refuses a machine whose corosync and key belong to other software.
func checkOwnCorosync(env platform.Env) error {
	text, err := env.FS.ReadFile(corosyncconf.Path)
	if err == nil && corosyncconf.Foreign(text) {
		return fmt.Errorf("%s was not made by haobox, so another cluster may use corosync and its key; "+
			"move that file away if none does", corosyncconf.Path)
	}
	return nil
}

// stopAndWipe is ThisMachine, but leaves corosync running. It removes nothing while a daemon runs.
func stopAndWipe(ctx context.Context, env platform.Env) (left []string, err error) {
	err = checkOwnCorosync(env)
	if err != nil {
		return nil, err
	}
	stopErr := stopDaemons(ctx, env)
	if stopErr != nil && !errors.Is(stopErr, errNoSystemd) {
		return nil, stopErr
	}
	if stopErr == nil {
		atBoot := slices.Concat(daemonUnits, []string{"haobox-cluster.target", "haobox-cman.service"})
		err = errors.Join(systemctl(ctx, env, callLimit, "disable", atBoot...),
			systemctl(ctx, env, callLimit, "stop", "haobox-agents.service"))
		if err != nil {
			return nil, err
		}
	}
	name := ""
	for _, file := range configurations {
		conf, err := localnode.ReadConfig(env, file, localnode.Running)
		if err == nil {
			name = cmp.Or(name, conf.Name)
		}
	}
	return truststore.WipeOwn(env, name)
}

// stopDaemons ends all that works in the cluster, but not corosync. errNoSystemd means that none was running.
func stopDaemons(ctx context.Context, env platform.Env) error {
	err := systemctl(ctx, env, stopLimit, "stop", daemonUnits...)
	for _, name := range daemons {
		if daemon.LockHolder(env, name) != 0 {
			why := cmp.Or(err, errors.New("systemd has not started it"))
			return fmt.Errorf("%s has not ended (%s); see \"haobox status\" there", name, why.Error())
		}
	}
	return err
}

// stopAndKeep stops the daemons, and keeps a boot from starting them. It leaves corosync running. ricci listens from
// now on, because nothing else could take the order to start again. notes say what a person should know.
func stopAndKeep(ctx context.Context, env platform.Env) (notes []string, err error) {
	err = stopDaemons(ctx, env)
	if err == nil {
		// The target starts all of these again. corosync alone would be a member for which the services wait.
		err = systemctl(ctx, env, callLimit, "disable", "haobox-cluster.target", "haobox-cman.service",
			"haobox-rgmanager.service", "haobox-fenced.service", "haobox-qdiskd.service", "corosync.service")
	}
	if errors.Is(err, errNoSystemd) {
		return nil, nil
	}
	if err != nil {
		return nil, err
	}
	const onlyThere = `only "haobox node start" on the node itself can start it again: `
	conf, _ := localnode.RunningConfig(env) // SecretKey takes nil.
	if localnode.SecretKey(env, conf) == nil {
		return []string{onlyThere + `the cluster has no key, which "haobox key" would make`}, nil
	}
	err = systemd.Ctl{Runner: env.Runner, Limit: callLimit}.Run(ctx, "enable", "--now", "haobox-ricci.socket")
	if err != nil {
		notes = []string{onlyThere + err.Error()}
	}
	return notes, nil
}

// stopCorosync ends corosync, whether or not systemd has started it.
func stopCorosync(ctx context.Context, env platform.Env) error {
	err := systemctl(ctx, env, stopLimit, "stop", "haobox-cluster.target")
	if err != nil && !errors.Is(err, errNoSystemd) {
		return err
	}
	if localnode.OnCorosync(env) {
		err = localnode.EndCorosync(ctx, env, false)
		if err != nil {
			return fmt.Errorf(`stop corosync: %w; run "systemctl stop corosync"`, err)
		}
	}
	return nil
}

// errNoSystemd means that nothing starts or stops units on this machine.
var errNoSystemd = errors.New("systemd does not run")

// systemctl acts on those of the units that are installed.
func systemctl(ctx context.Context, env platform.Env, limit time.Duration, verb string, units ...string) error {
	_, err := env.FS.Stat("/run/systemd/system") // This is the test of sd_booted(3).
	if err != nil {
		return errNoSystemd
	}
	units = slices.DeleteFunc(slices.Clone(units), func(name string) bool {
		unit, _ := systemd.Ctl{Runner: env.Runner, Limit: callLimit}.Show(ctx, name, "LoadState")
		return unit["LoadState"] == "not-found" // Without an answer, the unit counts as installed.
	})
	if len(units) == 0 {
		return nil
	}
	return systemd.Ctl{Runner: env.Runner, Limit: limit}.Run(ctx, append([]string{verb}, units...)...)
}

// run runs a program. The error has what it has printed.
func run(ctx context.Context, env platform.Env, limit time.Duration, args ...string) error {
	var out strings.Builder
	res, err := env.Runner.Run(ctx, platform.Cmd{Path: args[0], Args: args, Stdout: &out, Stderr: &out, Limit: limit})
	switch {
	case err != nil:
		return fmt.Errorf("run %s: %w", args[0], err)
	case res.TimedOut:
		return fmt.Errorf(`"%s %s" has not ended within %v`, args[0], args[1], limit)
	case !res.OK():
		return fmt.Errorf(`"%s %s" has failed: %s`, args[0], args[1], strings.Join(strings.Fields(out.String()), " "))
	}
	return nil
}
