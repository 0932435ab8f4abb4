package catalog

import (
	"context"
	"errors"
	"fmt"
	"net/netip"
	"slices"
	"strings"

	"github.com/haobox/haobox/applets/rgmanager/agents"
	"github.com/haobox/haobox/applets/rgmanager/agents/initsys"
	"github.com/haobox/haobox/internal/api"
	"github.com/haobox/haobox/platform"
)

// In a drill, an administrator damages a running service on purpose to test its recovery. This file finds the
// "targets", which are the processes and addresses of the service, and kills or removes them.

// FindTargets returns the processes and addresses that some resources have on this machine, for a drill. Each Call
// needs only Env, Type, Name and Params.
func FindTargets(ctx context.Context, m agents.Machine, resources []*agents.Call) (api.KillTargets, error) {
	t := api.KillTargets{Processes: map[string][]int{}}
	for _, c := range resources {
		if c.Type == "ip" {
			text, _, _ := strings.Cut(c.Param("address"), "/")
			a, _ := netip.ParseAddr(text) // No interface has an address that is invalid.
			_, found, err := findAddress(m, a)
			if err != nil {
				return t, err
			}
			if len(found) > 0 {
				t.Addresses = append(t.Addresses, a)
			}
			continue
		}
		pids, err := runningProcesses(ctx, m, c)
		if err != nil {
			return t, fmt.Errorf("find the processes of %s: %w", c.Instance(), err)
		}
		if len(pids) > 0 {
			t.Processes[c.Instance()] = pids
		}
	}
	return t, nil
}

// runningProcesses lists the processes of a resource in ascending order. A unit has none until it has started.
func runningProcesses(ctx context.Context, m agents.Machine, c *agents.Call) (pids []int, err error) {
	if c.Type == "systemd" {
		if pids, err = initsys.UnitProcesses(ctx, c, m.Units); err != nil {
			return nil, err
		}
	} else {
		pids = c.PIDs(func(pid int) bool {
			mine, _ := c.OwnsProcess(pid) // The second result only says whether the answer is certain.
			return mine && !c.InContainer(pid)
		})
	}
	slices.Sort(pids)
	// A drill must never kill init (1), a process group (0 and below), or a daemon that the node needs.
	return slices.DeleteFunc(pids, func(pid int) bool {
		return pid < 2 || !agents.Alive(c, pid) || c.IsVital(pid)
	}), nil
}

// findAddress returns the places where this machine's interfaces have an address, and the network to remove it from.
// With an error, it finds none.
func findAddress(m agents.Machine, a netip.Addr) (agents.Net, []platform.LinkAddr, error) {
	n, err := m.Net()
	if err != nil {
		return nil, nil, err
	}
	state, err := n.State()
	if err != nil {
		return nil, nil, err
	}
	other := func(x platform.LinkAddr) bool { return x.Prefix.Addr() != a }
	return n, slices.DeleteFunc(slices.Clone(state.Addrs), other), nil
}

// KillTargets kills the processes, and succeeds if it has killed at least one: the others may have ended with their
// parent. Only if there are no processes does it remove the addresses.
func KillTargets(m agents.Machine, t api.KillTargets) error {
	var failures []error
	killed := false
	for _, pids := range t.Processes {
		for _, pid := range pids {
			err := m.Kill(pid, agents.SIGKILL)
			killed = killed || err == nil
			failures = append(failures, err)
		}
	}
	if killed {
		return nil
	}
	if len(failures) > 0 { // Each kill has failed, so no entry is nil.
		return failures[0]
	}
	if len(t.Addresses) == 0 {
		return errors.New("the service has neither processes nor addresses here")
	}
	for _, a := range t.Addresses {
		n, found, err := findAddress(m, a)
		for _, x := range found {
			err = errors.Join(err, n.Remove(x.Link, x.Prefix))
		}
		if err != nil {
			return fmt.Errorf("remove %v: %w", a, err)
		}
	}
	return nil
}
