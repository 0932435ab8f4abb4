package setup

import (
	"cmp"
	"context"
	"fmt"
	"os"
	"slices"
	"strings"

	"github.com/haobox/haobox/internal/api"
	"github.com/haobox/haobox/internal/config"
	"github.com/haobox/haobox/internal/config/secrets"
	"github.com/haobox/haobox/internal/fencing/ondemand"
	"github.com/haobox/haobox/internal/hypervisor"
	"github.com/haobox/haobox/internal/util/xmldoc"
	"github.com/haobox/haobox/platform"
)

// TryOwn is Try for this machine, which would be the node of that name. It also holds the node's guest against
// what z/VM has told the kernel.
func (m Machine) TryOwn(ctx context.Context, f Files, name string) error {
	conf, err := f.Config()
	if err != nil {
		return err
	}
	actual := m.zvmGuest()
	for _, d := range conf.Node(name).Devices() {
		args := conf.FenceOptions(d)
		guest := valueOf(args, "plug")
		if actual != "" && config.IsZVM(valueOf(args, "agent")) && !strings.EqualFold(guest, actual) {
			return fmt.Errorf("z/VM runs this machine as guest %s, not as %s: leave out --guest", actual, guest)
		}
	}
	if guest := GuestOf(conf, conf.Node(name)); guest != "" {
		m.Sayf("asking the fence device for guest %s", guest)
	} else if len(conf.Node(name).Methods) > 0 {
		m.Sayf("asking the fence device for %s", name)
	}
	return Try(ctx, m.Env, f, name)
}

// Try asks the fence devices of nodes that run, with files that need not be on the disk. It leaves no proof.
func Try(ctx context.Context, env platform.Env, f Files, nodes ...string) error {
	conf, err := f.Config()
	if err != nil {
		return err
	}
	dir, err := os.MkdirTemp("", "haobox-setup")
	if err != nil {
		return err
	}
	defer os.RemoveAll(dir)
	conf.Doc.Root.Walk(func(e *xmldoc.Element) {
		for _, a := range e.Attrs {
			if name, named := secrets.Named(a.Value); named && f.Secrets[name].Value != "" {
				e.SetAttr(a.Name, f.Secrets[name].Value)
			} else if text := f.Certificates[a.Value]; text != nil && canonical(a.Name) == "ssl_ca" {
				file := fmt.Sprintf("%s/%d.pem", dir, e.Offset())
				err = cmp.Or(err, os.WriteFile(file, text, 0o600))
				e.SetAttr(a.Name, file)
			}
		}
	})
	if err != nil {
		return err
	}
	conf = config.Decode(conf.Doc)
	// A node that is cut off from its disks counts as off until its first start has unfenced it.
	nodes = slices.DeleteFunc(slices.Clone(nodes), func(name string) bool { return conf.Node(name).Unfence != nil })
	return check(ctx, env, conf, ondemand.CheckOptions{Trial: true, Running: nodes}, nodes)
}

// Prove asks the fence devices of nodes of the running cluster, and gives fenced the answers as proofs.
func Prove(ctx context.Context, env platform.Env, conf *config.Config, nodes ...string) error {
	return check(ctx, env, conf, ondemand.CheckOptions{}, nodes)
}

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
		return fmt.Errorf("give fenced the proof: %w", err)
	}
	return nil
}

// explain says why a method would not fence its node.
func explain(conf *config.Config, r ondemand.MethodResult) error {
	guest := GuestOf(conf, conf.Node(r.Node))
	off := slices.ContainsFunc(r.Faults, func(d ondemand.DeviceFault) bool { return d.Code == api.CodeStatusOff })
	switch {
	case (off || strings.Contains(r.Reason(), "has no guest")) && guest != "": // The words are those of fence_zvmip.
		return fmt.Errorf("guest %s is off or does not exist, so it is not %s: give the right one with --guest",
			guest, r.Node)
	case off:
		return fmt.Errorf("the fence device says that its machine is off, so that is not %s: correct its options",
			r.Node)
	}
	return fmt.Errorf("%s could not be fenced: %s; correct that, and try again", r.Node,
		cmp.Or(r.Reason(), "the agent gives no status"))
}
