//go:build linux

package safeguard

import (
	"cmp"
	"context"
	"fmt"
	"slices"

	"github.com/haobox/haobox/applets/fenced/fencing"
	"github.com/haobox/haobox/applets/fenced/hypervisor"
	"github.com/haobox/haobox/applets/fenced/ondemand"
	"github.com/haobox/haobox/conf/config"
	"github.com/haobox/haobox/conf/secrets"
	"github.com/haobox/haobox/internal/api"
	"github.com/haobox/haobox/internal/cluster/configapply"
	"github.com/haobox/haobox/internal/cluster/fence"
	"github.com/haobox/haobox/internal/util/xmldoc"
	"github.com/haobox/haobox/platform"
)

// This file tries the fence devices that a change of cluster.conf or of a secret affects, before the change is made.
// It only asks for the status, and switches nothing. Without it, a typo in a password would show only when a node has
// to be fenced. A problem refuses the change, and a warning does not.

// tryFenceDevices asks the devices whose arguments or secret change for the status of their nodes. It stops at the
// first that fails, so that a wrong password is sent only once. The failure is a warning if the node is not a member:
// its guest may not exist now.
func tryFenceDevices(ctx context.Context, env platform.Env, c configapply.Candidate) (problems, warnings []string) {
	if c.Secret.ID().Kind == secrets.File {
		// The agent reads such a secret from a file, so it gets the path of a temporary one. A fixed path is safe,
		// because only one change is made at a time.
		const trial = secrets.Dir + "/.trial.file"
		if err := env.FS.WriteFile(trial, []byte(c.Secret.Value), 0o600); err != nil {
			return []string{err.Error()}, nil
		}
		defer env.FS.Remove(trial)
		c.Secret.Value = trial
	}
	conf := changedMethods(c)
	nodes := slices.DeleteFunc(slices.Clone(conf.Nodes), func(n config.Node) bool { return n.Methods == nil })
	if len(nodes) == 0 {
		return nil, nil
	}
	ctx, cancel := context.WithTimeout(ctx, ondemand.CheckLimit)
	defer cancel()
	// Without fenced, no node is known to be a member.
	domain, _ := api.GetFenceDomain.Call(ctx, api.NewClient(env.FS))
	problems, warnings = compareAbsent(conf, domain.Nodes, ondemand.LoadIdentities(env.FS, conf.Name))
	if problems != nil || !conf.FenceDaemon.Prove { // Without Prove, cluster.conf forbids automatic status queries.
		return problems, warnings
	}
	checker := ondemand.NewChecker(env, conf, ondemand.CheckOptions{NoRecord: true, Drivers: hypervisor.Drivers()})
	// Try the members first. The first failure ends the loop, and a mere warning must not hide a problem.
	for _, member := range []bool{true, false} {
		for _, node := range nodes {
			isMember := func(x api.DomainNode) bool { return x.Name == node.Name && x.Member }
			if slices.ContainsFunc(domain.Nodes, isMember) != member {
				continue
			}
			fault, cause := tryNode(ctx, checker, conf, &node)
			switch {
			case cause.Has(fence.CauseOneAddress): // A new password must not have to wait until all systems are up.
				warnings = append(warnings, fault)
			case fault != "" && member:
				return []string{fault}, warnings
			case fault != "":
				return nil, append(warnings, fault)
			}
		}
	}
	return nil, warnings
}

// compareAbsent checks the nodes that are not members. It compares the machine that a node's fence device controls
// with the machine on which the node last ran. If they differ, there are two cases:
//   - The node still has to be fenced. It may be running on the old machine, and the device would switch off another
//     one. That is a problem.
//   - Otherwise the node may be moving to another machine, so that is only a warning.
func compareAbsent(
	conf *config.Config, nodes []api.DomainNode, last fencing.Identities,
) (problems, warnings []string) {
	for _, n := range conf.Nodes {
		var state api.DomainNode
		if i := slices.IndexFunc(nodes, func(x api.DomainNode) bool { return x.Name == n.Name }); i >= 0 {
			state = nodes[i]
		}
		x := conf.CompareNode(&n, last.Of(n.Name).Machine, n.Name)
		switch {
		case x.Match != config.MatchDiffers || state.Member:
			continue
		case state.Victim:
			problems = append(problems, x.Fault+"; correct the port, or wait until "+n.Name+" is fenced")
		default:
			warnings = append(warnings, fmt.Sprintf("as far as is known, %s; the device is not used for %s until it "+
				"has joined from that machine", x.Fault, n.Name))
		}
	}
	return problems, warnings
}

// tryNode returns why a method of a node would not fence it, or "". An agent that has no status is no fault.
func tryNode(
	ctx context.Context, checker *ondemand.Checker, conf *config.Config, node *config.Node,
) (fault string, cause fence.Cause) {
	err := checker.CheckNode(ctx, node, func(r ondemand.MethodResult) {
		if r.Refused && fault == "" {
			failed := node.Methods[r.Method-1] // r.Method counts from 1.
			why := conf.Redactor().Text(cmp.Or(r.Reason(), "its agent has failed"))
			fault = fmt.Sprintf("%s cannot be fenced by the method %s with this change: %s; correct the device or "+
				"its password", node.Name, failed.Name, why)
			cause = r.Cause()
		}
	})
	if err != nil && fault == "" {
		return fmt.Sprintf("the fence devices of %s have not answered: %v", node.Name, err), 0
	}
	return fault, cause
}

// changedMethods returns the new configuration with only those fence methods that have to be tried, and with the new
// value in the place of a secret that changes.
func changedMethods(c configapply.Candidate) *config.Config {
	conf := config.Decode(c.New.Doc.Clone())
	if c.Secret.Name != "" {
		conf.Doc.Root.Walk(func(e *xmldoc.Element) {
			for _, a := range e.Attrs {
				if a.Value == c.Secret.ID().Reference() {
					e.SetAttr(a.Name, c.Secret.Value)
				}
			}
		})
		conf = config.Decode(conf.Doc)
	}
	for i := range conf.Nodes {
		node, was := &conf.Nodes[i], c.Old.NodeByID(conf.Nodes[i].ID)
		if was == nil { // A new node's machine need not exist yet.
			node.Methods = nil
			continue
		}
		var changed []config.Method
		for _, m := range node.Methods {
			all := argumentsOf(conf, m)
			switch {
			case needsUnfencing(node, m), needsNewQdiskd(c, m), hasUnknownSecret(all):
				continue // The method cannot succeed before the change, even if it is right.
			case was.Name != node.Name, hasNewDevice(c.Old, was, all): // Each agent gets the node's name too.
				changed = append(changed, m)
			}
		}
		node.Methods = changed
	}
	return conf
}

// hasUnknownSecret reports whether the arguments of some devices need a secret whose value no node has yet.
func hasUnknownSecret(devices [][]config.Arg) bool {
	return slices.ContainsFunc(slices.Concat(devices...), func(a config.Arg) bool {
		return a.Value == secrets.Unknown
	})
}

// hasNewDevice reports whether any of the devices gets arguments that no device of the node got in the old file.
func hasNewDevice(old *config.Config, was *config.Node, devices [][]config.Arg) bool {
	var known [][]config.Arg
	for _, m := range was.Methods {
		known = append(known, argumentsOf(old, m)...)
	}
	return slices.ContainsFunc(devices, func(args []config.Arg) bool {
		return !slices.ContainsFunc(known, func(k []config.Arg) bool { return slices.Equal(k, args) })
	})
}

// needsNewQdiskd reports whether a method runs fence_qdisk, for which the change has yet to start qdiskd. Each member
// checks its watchdog instead.
func needsNewQdiskd(c configapply.Candidate, m config.Method) bool {
	alreadyFences := c.Old.Quorumd != nil && c.Old.Quorumd.Fencing
	return !alreadyFences && c.New.RunsQdisk(m)
}

// needsUnfencing reports whether a method cuts a node off from its disks. Such a device says "off" until the node has
// unfenced itself.
func needsUnfencing(node *config.Node, m config.Method) bool {
	return slices.ContainsFunc(m.Devices, func(d config.Device) bool {
		return slices.ContainsFunc(node.Unfence, func(u config.Device) bool { return u.Name == d.Name })
	})
}

// argumentsOf returns what the agent of each device of a method gets, sorted. It omits delay, because a change of
// that cannot make the agent fail.
func argumentsOf(conf *config.Config, m config.Method) (all [][]config.Arg) {
	for _, d := range m.Devices {
		args := slices.Clone(d.Args)
		device := conf.FenceDevice(d.Name)
		if device != nil {
			args = append(args, device.Args...)
		}
		args = slices.DeleteFunc(args, func(a config.Arg) bool { return a.Name == "delay" })
		slices.SortStableFunc(args, func(a, b config.Arg) int { return cmp.Compare(a.Name, b.Name) })
		all = append(all, args)
	}
	return all
}
