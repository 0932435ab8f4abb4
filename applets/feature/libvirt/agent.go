// Package libvirt fences KVM guests through libvirt, and tells fenced what happens to them.
//
//	agent.go    fence_libvirt: reads the options and prints the result
//	host.go     reads a URI
//	dial.go     reaches the daemon through its socket, TCP or TLS; ssh.go through ssh
//	conn.go     makes calls, each within a limit
//	verdict.go  decides what the answers of the hosts prove
//	power.go    switches a guest off and on
//	watcher.go  follows the events of the hosts for fenced; reports.go decides what they mean
//	voter.go    passes on the output of "virsh event", for guests that another agent fences
//
// Sources: libvirt's manuals, and runs of libvirtd. docs/design.md says when a guest counts as off.
package libvirt

import (
	"context"
	"errors"
	"fmt"
	"io"
	"maps"
	"slices"
	"strings"

	rpc "github.com/digitalocean/go-libvirt"

	"github.com/haobox/haobox/internal/agentproto"
	"github.com/haobox/haobox/internal/agentproto/permit"
	"github.com/haobox/haobox/platform"
)

// Agent is one run of fence_libvirt.
type Agent struct {
	// Version is what the action version prints.
	Version string
}

// Run runs the agent with the options of line or, if line is nil, with those on standard input. It writes all
// texts, and returns the exit status.
func (a Agent) Run(ctx context.Context, env platform.Env, line *agentproto.CommandLine) int {
	frame := agentproto.Frame{Description: description(), Version: a.Version}
	return frame.Run(env, line, func(action string, v *agentproto.Values, log *agentproto.Log) int {
		hosts, err := Hosts(v)
		switch {
		case err != nil:
			return log.Usage(err)
		case agentproto.NeedsPlug(action) && v.Text("plug") == "":
			return log.Usage(usagef("You have to enter plug number or machine identification"))
		case action == agentproto.ValidateAll:
			return agentproto.ExitOK
		}
		r := request{env: env, log: log, values: v, action: action}
		status, err := r.execute(ctx, hosts)
		if err != nil {
			what := strings.TrimSuffix(action+" of "+v.Text("plug"), " of ") // Some actions have no plug.
			// An error that is not a failure gives the zero value, whose fault is agentproto.GenericError.
			f, _ := errors.AsType[failure](err)
			log.Fail(f.fault.Cause()|agentproto.CauseOf(err), f.fault.String(), what+": "+err.Error())
			return agentproto.ExitFailed
		}
		return status
	})
}

// request is what a run was asked for. Its option "plug" is the name or the UUID of the guest.
type request struct {
	env    platform.Env
	log    *agentproto.Log
	values *agentproto.Values
	action string
}

// execute does what was asked for, prints the result, and returns the exit status.
func (r request) execute(ctx context.Context, hosts []Host) (int, error) {
	if r.action == agentproto.Off || r.action == agentproto.Reboot {
		err := r.env.Clock.Sleep(ctx, r.values.Duration("delay"))
		if err != nil {
			return 0, errors.New("interrupted during the delay; nothing was done")
		}
	}
	conns, err := Connect(ctx, r.env, hosts)
	if err != nil {
		return 0, err
	}
	defer CloseAll(conns)
	if !agentproto.NeedsPlug(r.action) {
		return r.list(ctx, conns)
	}
	g := r.guest(conns, r.values.Text("plug"))
	g.ledger = agentproto.NewLedger(r.env, r.values)
	on, changed, err := r.act(ctx, g)
	if err != nil {
		return 0, err
	}
	text, status := agentproto.Result(r.action, on, !changed)
	if r.action != agentproto.Status {
		r.log.Success(text, "guest", r.values.Text("plug"))
	}
	_, _ = io.WriteString(r.env.Stdout, text+"\n") // The result does not depend on a reader.
	return status, nil
}

// guest returns the guest that plug names, on the hosts of conns.
func (r request) guest(conns []*Conn, plug string) *guest {
	// fenced sets the option verify_plug when it relies on the answer. A guest that no host knows, perhaps because of
	// a wrong name, must not count as off then.
	g := &guest{
		plug: plug, clock: r.env.Clock, log: r.log,
		missingAsOff: r.values.Bool("missing_as_off") && r.values.Text("verify_plug") == "",
		awaitPermit:  func(ctx context.Context) *agentproto.FaultError { return permit.Await(ctx, r.env) },
	}
	for _, c := range conns {
		g.hosts = append(g.hosts, c)
	}
	return g
}

// act carries out status, on, off or reboot. on is the answer to status, and is false for the other actions. changed
// says that the last step has found the guest in another state than the one that was asked for.
func (r request) act(ctx context.Context, g *guest) (on, changed bool, err error) {
	if r.action == agentproto.Status {
		on, err = g.isOn(ctx)
		return on, false, err
	}
	if r.action != agentproto.On {
		changed, err = g.switchOff(ctx, limit(r.values, "power_timeout"))
		if err != nil || r.action == agentproto.Off {
			return false, changed, err
		}
	}
	reboot := r.action == agentproto.Reboot
	// An earlier request to destroy the guest may still be executed, so the start waits until the ledger has none
	// open. With the option DeferOn, a reboot fails here instead of waiting, and fenced switches the guest on later.
	err = g.ledger.AwaitOn(ctx, g.clock, r.log, g.plug, reboot && r.values.Bool(agentproto.DeferOn))
	if err == nil {
		onCtx, cancel := within(ctx, limit(r.values, "power_timeout"))
		defer cancel()
		wait := !reboot || !r.values.Bool("skip_wait_on")
		changed, err = g.switchOn(onCtx, wait)
	}
	if err != nil && reboot { // The guest was off, so the fencing has succeeded even if it does not come back.
		r.log.NotSwitchedOn(err)
		err = nil
	}
	return false, changed, err
}

// list does monitor, list and list-status. A line has the guest's name, its UUID as an alias, and the state.
func (r request) list(ctx context.Context, conns []*Conn) (int, error) {
	lists, err := each(conns, func(c *Conn) ([]rpc.Domain, error) {
		return Ask(ctx, c, func(l *rpc.Libvirt) ([]rpc.Domain, error) {
			domains, _, err := l.ConnectListAllDomains(needResults, 0)
			return domains, err
		})
	})
	if err != nil || r.action == agentproto.Monitor {
		return agentproto.ExitOK, err
	}
	names := map[string]string{} // by UUID, because several hosts may know the same guest
	for _, d := range slices.Concat(lists...) {
		names[formatUUID(d.UUID)] = d.Name
	}
	var lines []string
	for _, id := range slices.Sorted(maps.Keys(names)) {
		fields := []string{names[id], id}
		if r.action == agentproto.ListStatus {
			v, err := r.guest(conns, id).queryHosts(ctx)
			if err != nil {
				return 0, err
			}
			fields = append(fields, statusWord(v))
		}
		lines = append(lines, strings.Join(fields, r.values.Text("separator"))+"\n")
	}
	slices.Sort(lines)
	return agentproto.Print(r.env, strings.Join(lines, "")), nil
}

func statusWord(v hostReports) string {
	on, err := v.isOn(missingIsError)
	switch {
	case err != nil:
		return "UNKNOWN"
	case on:
		return "ON"
	}
	return "OFF"
}

// failure is an error with one of the texts that scripts look for.
type failure struct {
	fault agentproto.Fault
	error
}

func (f failure) Unwrap() error { return f.error }

func failf(fault agentproto.Fault, format string, args ...any) error {
	return failure{fault, fmt.Errorf(format, args...)}
}
