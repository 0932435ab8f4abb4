// This file tries the fencing of a new node, with files that need not be on its disk yet. A "guest" is the name of a
// machine at its hypervisor. To "try" or "prove" a fence device is to ask it for the node's state, without fencing.
// Only Prove reports the answer to fenced.

package setup

import (
	"cmp"
	"context"
	"fmt"
	"os"
	"path"
	"slices"

	"github.com/haobox/haobox/applets/fenced/hypervisor"
	"github.com/haobox/haobox/applets/fenced/ondemand"
	"github.com/haobox/haobox/conf/config"
	"github.com/haobox/haobox/conf/secrets"
	"github.com/haobox/haobox/internal/cluster/fence"
	"github.com/haobox/haobox/internal/util/xmldoc"
	"github.com/haobox/haobox/platform"
	"github.com/haobox/haobox/platform/tempfile"
)

// FindGuest asks the hypervisor for this machine's name, and puts it into e.Guest. If no hypervisor can tell, e keeps
// the name that it has.
//
// template is the node of f whose fence devices are asked. For the first node of a cluster, that is e itself. A node
// that joins is not in f yet, and will get the devices of template, changed by e.FenceArgs.
func (m Machine) FindGuest(ctx context.Context, f Files, template string, e *Entry) error {
	conf, remove, err := f.stage()
	if err != nil {
		return err
	}
	defer remove()
	for _, d := range conf.Node(template).Devices() {
		options := conf.FenceOptions(d)
		if template != e.Name { // The node's own devices have these options already.
			for _, a := range e.FenceArgs {
				options = options.With(a.Name, a.Value)
			}
		}
		if options.SendsPassword(conf.Agent(d)) {
			// A refused password can get its user revoked, so it is not sent for this question. e keeps the guest that
			// it has, such as the name that z/VM has told this machine.
			continue
		}
		guest, err := hypervisor.Drivers().Identify(ctx, m.Env, options.With("plug", e.Guest))
		if err != nil || guest.Name != "" {
			e.Guest = guest.Name
			return err
		}
	}
	return nil
}

// TryOwn is Try for this machine, which would be the node of that name. It also compares the node's guest with
// the one that the hypervisor knows this machine as.
func (m Machine) TryOwn(ctx context.Context, f Files, name string) error {
	conf, remove, err := f.stage()
	if err != nil {
		return err
	}
	defer remove()
	verdict, err := hypervisor.Drivers().CheckMachine(ctx, m.Env, conf, name)
	switch {
	case err != nil:
		return err
	// Moved means that the guest is the right one, and only its location differs. That is refused later, at its start.
	case verdict.Err() != nil && !verdict.Moved:
		return fmt.Errorf("%s: correct the device, or omit --guest", verdict.Fault)
	}
	if guest := GuestOf(conf, conf.Node(name)); guest != "" {
		m.Sayf("asking the fence device for guest %s", guest)
	} else if len(conf.Node(name).Methods) > 0 {
		m.Sayf("asking the fence device for %s", name)
	}
	return Try(ctx, m.Env, f, name)
}

// stage returns the configuration of f in a form that works before f is on the disk: with the values of its secrets,
// and with temporary copies of its files. remove deletes these.
func (f Files) stage() (conf *config.Config, remove func(), err error) {
	conf, err = f.Config()
	if err != nil {
		return nil, nil, err
	}
	dir, remove, err := tempfile.Folder()
	if err != nil {
		return nil, nil, err
	}
	conf.Doc.Root.Walk(func(e *xmldoc.Element) {
		for _, a := range e.Attrs {
			if name, named := secrets.Named(a.Value); named && f.Secrets[name] != "" {
				e.SetAttr(a.Name, f.Secrets[name])
			} else if text := f.namedBy(a); text != nil {
				// The element's place in cluster.conf keeps apart files that have the same base name.
				file := fmt.Sprintf("%s/%d-%s", dir, e.Offset(), path.Base(a.Value))
				if err == nil {
					err = os.WriteFile(file, text, 0o600)
				}
				e.SetAttr(a.Name, file)
			}
		}
	})
	if err != nil {
		remove()
		return nil, nil, err
	}
	return config.Decode(conf.Doc), remove, nil
}

// namedBy returns the file of f that an attribute names, or nil.
func (f Files) namedBy(a xmldoc.Attr) []byte {
	switch {
	case a.Value == config.FenceKeyFile:
		return f.FenceKey
	case slices.Contains(trustOptions, canonical(a.Name)):
		return f.Certificates[a.Value]
	}
	return nil
}

// Try asks the fence devices of nodes that run, with files that need not be on the disk. It leaves no proof.
func Try(ctx context.Context, env platform.Env, f Files, nodes ...string) error {
	conf, remove, err := f.stage()
	if err != nil {
		return err
	}
	defer remove()
	// fence_qdisk cannot be tried: it relies on a guarantee about the watchdog, which only a member gives.
	for i, n := range conf.Nodes {
		conf.Nodes[i].Methods = slices.DeleteFunc(n.Methods, conf.RunsQdisk)
	}
	// The check requires each device to report its node as on. A node with <unfence> is cut off from its disks, and so
	// counts as off, until its first start has unfenced it. Such nodes are therefore left out.
	nodes = slices.DeleteFunc(slices.Clone(nodes), func(name string) bool { return conf.Node(name).Unfence != nil })
	return check(ctx, env, conf, ondemand.CheckOptions{NoRecord: true, Running: nodes}, nodes)
}

// Prove asks the fence devices of nodes of the running cluster, and gives fenced the answers as proofs.
func Prove(ctx context.Context, env platform.Env, conf *config.Config, nodes ...string) error {
	return check(ctx, env, conf, ondemand.CheckOptions{}, nodes)
}

// check asks the fence devices of the nodes, one node after the other. It stops at the first node with a failed
// method.
func check(ctx context.Context, env platform.Env, conf *config.Config, o ondemand.CheckOptions, nodes []string) error {
	o.Drivers = hypervisor.Drivers()
	checker := ondemand.NewChecker(env, conf, o)
	for _, name := range nodes {
		var fault error
		err := checker.CheckNode(ctx, conf.Node(name), func(r ondemand.MethodResult) {
			if r.Failed && fault == nil {
				fault = explain(conf, r)
			}
		})
		if err != nil || fault != nil {
			return cmp.Or(err, fault)
		}
	}
	if err := checker.RecordErr(); err != nil {
		return fmt.Errorf("send the result to fenced: %w", err)
	}
	return nil
}

// explain says why a method would not fence its node.
func explain(conf *config.Config, r ondemand.MethodResult) error {
	guest := GuestOf(conf, conf.Node(r.Node))
	off := r.SaidOff()
	wrongGuest := off || r.Cause().Has(fence.CauseNoGuest)
	switch {
	case wrongGuest && guest != "":
		return fmt.Errorf("guest %s is off or does not exist, so it is not %s: specify the right one with --guest",
			guest, r.Node)
	case off:
		return fmt.Errorf("the fence device says that its machine is off, so that is not %s: correct its options",
			r.Node)
	case r.Cause().Has(fence.CauseSystemsUndeclared) && len(conf.Nodes) == 1:
		return fmt.Errorf("%s could not be fenced: %s; with --zvm, that option is --all-systems", r.Node, r.Reason())
	}
	return fmt.Errorf("%s could not be fenced: %s; correct that, and try again", r.Node,
		cmp.Or(r.Reason(), "the agent reports no status"))
}
