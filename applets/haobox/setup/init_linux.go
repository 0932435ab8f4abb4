// This file is "haobox init", which makes this machine the first node of a new cluster. It builds cluster.conf in
// memory, and tries the fence device with it. Only then does it write the files and start the cluster.

package setup

import (
	"context"
	"fmt"
	"maps"
	"net/netip"
	"path"
	"slices"
	"strings"

	"github.com/haobox/haobox/applets/fenced/hypervisor"
	"github.com/haobox/haobox/applets/fenced/hypervisor/driver"
	"github.com/haobox/haobox/applets/haobox/security/rekey"
	"github.com/haobox/haobox/conf/config"
	"github.com/haobox/haobox/conf/edit"
	"github.com/haobox/haobox/internal/cluster/configapply"
	"github.com/haobox/haobox/internal/cluster/localnode"
	"github.com/haobox/haobox/internal/daemon/selfcheck"
	"github.com/haobox/haobox/internal/util/suggest"
)

// Plan holds the user's choices for a new cluster.
type Plan struct {
	Options
	Name string
	// Agent is the fence agent, and Options.FenceArgs has its options. It is "" for a cluster without fencing.
	Agent string
	// Setup prepares the access to the hypervisor, such as a key and certificates. It is nil unless the agent belongs
	// to one of our hypervisor drivers, and that driver does such work.
	Setup *driver.Setup
	// Password asks for the password of a user.
	Password func(of string) (string, error)
	// Trust asks the user whether a credential really is that of its host. It returns nil if so.
	Trust func(driver.Credential) error
}

// InitOn returns the handler with which the node API runs Machine.Init. It makes a cluster without fencing.
func InitOn(node *configapply.Node) func(context.Context, InitRequest) (Result, error) {
	return func(ctx context.Context, in InitRequest) (Result, error) {
		return in.Make(ctx, node, func(m Machine) (Result, error) {
			return m.Init(ctx, Plan{Options: Options{NodeName: in.Node}, Name: in.Cluster})
		})
	}
}

// Init makes this machine a cluster of one node, whose fencing is proven if it has any. It makes no cluster before
// the fence device has answered. On a node of that cluster it does only what is left to do.
func (m Machine) Init(ctx context.Context, p Plan) (Result, error) {
	own, err := OwnConfig(m.Env)
	if err == nil && !p.NoStart {
		err = m.CheckInstalled(ctx)
	}
	if err != nil {
		return Result{}, err
	}
	if own != nil {
		return m.resume(ctx, p, own)
	}
	err = m.CheckVacant(ctx)
	if err != nil {
		return Result{}, err
	}
	f, name, err := m.firstFiles(ctx, p)
	if err == nil {
		err = m.TryOwn(ctx, f, name)
	}
	if err != nil {
		return Result{}, err
	}
	conf, err := f.Config()
	if err != nil {
		return Result{}, err
	}
	m.Sayf("writing the key and cluster.conf: node %s has the address %s", name, conf.Node(name).Host())
	const force = true // CheckVacant has found no cluster, so an existing key is a leftover.
	err = rekey.WriteFirst(ctx, m.Env, force)
	if err == nil {
		err = f.Write(ctx, m.Env)
	}
	if err == nil {
		m.announceCertificates(ctx, conf)
	}
	if err != nil || p.NoStart {
		return ResultOf(conf, name, NotStarted), err
	}
	err = m.Start(ctx)
	if err != nil {
		// Retreat stops the node and removes its files again, unless it has got quorum. The start has failed anyway.
		_, rollbackErr := m.Retreat(ctx, f)
		if rollbackErr != nil {
			m.Sayf("could not roll everything back: %v", rollbackErr)
		}
		return Result{}, err
	}
	return m.proveFirst(ctx, conf, name)
}

// announceCertificates warns of the certificates that fencing needs, and that expire soon.
func (m Machine) announceCertificates(ctx context.Context, conf *config.Config) {
	for _, x := range selfcheck.Certificates(m.Env.Clock.Now(), hypervisor.Drivers().Inspect(ctx, m.Env, conf, "")) {
		m.Sayf("warning: %s", x.Line())
	}
}

// proveFirst tests whether the first node can be fenced. The cluster has started, so the result is valid even with an
// error.
func (m Machine) proveFirst(ctx context.Context, conf *config.Config, name string) (Result, error) {
	if len(conf.Node(name).Methods) > 0 {
		m.Sayf("proving that %s can be fenced", name)
	}
	return ResultOf(conf, name, Started), Prove(ctx, m.Env, conf, name)
}

// resume completes an earlier Init with the same plan.
func (m Machine) resume(ctx context.Context, p Plan, own *config.Config) (Result, error) {
	local, _ := localnode.LocalName(ctx, m.Env, own) // Without a name there is no node.
	node := own.Node(local)
	if own.Name != p.Name || node == nil {
		return Result{}, Taken(m.Env, own)
	}
	if !p.matches(own, node) {
		return Result{}, fmt.Errorf("cluster %s exists, with different settings: "+
			`change them with "haobox config edit", or start over after "haobox cluster destroy"`, own.Name)
	}
	m.Sayf("cluster %s already exists; its settings and password are unchanged", own.Name)
	if p.NoStart {
		return ResultOf(own, node.Name, NotStarted), nil
	}
	err := m.Start(ctx)
	if err != nil {
		return Result{}, err
	}
	return m.proveFirst(ctx, own, node.Name)
}

// matches reports whether a node of conf has the address, the site and the fencing that p asks for.
func (p Plan) matches(conf *config.Config, node *config.Node) bool {
	switch {
	case p.Address != "" && p.Address != node.Address:
		return false
	case p.Site != "" && p.Site != node.NamedSite():
		return false
	case p.Agent == "":
		return len(node.Methods) == 0
	}
	return slices.ContainsFunc(node.Devices(), func(d config.Device) bool {
		return p.matchesDevice(conf.FenceOptions(d))
	})
}

// matchesDevice reports whether a fence device has each option to which p gives a value.
func (p Plan) matchesDevice(options config.FenceOptions) bool {
	wanted := append([]config.Arg{{Name: "agent", Value: p.Agent}, {Name: "plug", Value: p.Guest}}, p.FenceArgs...)
	for _, a := range wanted {
		if a.Value == "" || config.Password("device", a.Name) { // cluster.conf has only the name of a password.
			continue
		}
		has := valueOf(options, a.Name)
		// If the user has named a key or a certificate, cluster.conf has the path of the cluster's own copy instead.
		isCopyOfGivenFile := slices.Contains(config.FenceFiles(), has)
		if !strings.EqualFold(has, a.Value) && !isCopyOfGivenFile {
			return false
		}
	}
	return true
}

// firstFiles returns the files of the first node, without corosync's key, and the name of that node. It writes none of
// them.
func (m Machine) firstFiles(ctx context.Context, p Plan) (f Files, node string, err error) {
	e, err := m.Entry(ctx, p.Options, netip.Addr{})
	if err != nil {
		return f, "", err
	}
	if p.Agent != "" {
		f, err = m.settleDevice(ctx, p, &e)
		if err != nil {
			return f, "", err
		}
	}
	doc, passwords, err := firstConf(p.Name, p.Agent, e)
	if err != nil {
		return f, "", err
	}
	f.Conf = doc.Bytes()
	f.Keep(passwords)
	if p.givenGuest() != "" {
		return f, e.Name, nil
	}
	// Asking the hypervisor for the guest's name needs the first draft of cluster.conf. The final one has that name.
	err = m.FindGuest(ctx, f, e.Name, &e)
	if err == nil {
		doc, _, err = firstConf(p.Name, p.Agent, e)
	}
	if err != nil {
		return f, "", err
	}
	f.Conf = doc.Bytes()
	return f, e.Name, nil
}

// settleDevice completes the options of the first fence device in e, and returns the files that they name. It asks
// the person last.
func (m Machine) settleDevice(ctx context.Context, p Plan, e *Entry) (f Files, err error) {
	agent, err := m.AskAgent(ctx, p.Agent, e.FenceArgs)
	if err != nil {
		return f, err
	}
	// The option "plug" names the guest. So far e.Guest may be a guess, which is kept only if the agent needs one.
	takesGuest := func(o edit.Param) bool { return canonical(o.Name) == "plug" && o.Required }
	if p.givenGuest() == "" && !slices.ContainsFunc(agent.Params, takesGuest) {
		e.Guest = ""
	}
	_, _, err = firstConf(p.Name, p.Agent, *e) // Refuse an invalid configuration before the user is asked anything.
	if err != nil {
		return f, err
	}
	if p.Setup != nil {
		access, err := p.Setup.Prepare(ctx, m.Env,
			driver.Request{Options: e.FenceArgs, Progress: m.Sayf, Trust: p.Trust})
		if err != nil {
			return f, err
		}
		e.FenceArgs = access.Options
		f.FenceKey, f.Certificates = access.Files[config.FenceKeyFile], access.Files
		delete(f.Certificates, config.FenceKeyFile) // That leaves all files but the private key.
	}
	if NeedsPassword(agent, e.FenceArgs) {
		e.FenceArgs = append(e.FenceArgs, config.Arg{Name: "password"}) // AskPasswords fills in the value.
	}
	e.FenceArgs, err = AskPasswords(e.FenceArgs, p.Password)
	return f, err
}

// Keep adds passwords to the secrets.
func (f *Files) Keep(passwords Passwords) {
	all := map[string]string{}
	maps.Copy(all, f.Secrets)
	maps.Copy(all, passwords)
	f.Secrets = all
}

// NeedsPassword reports whether args name a user, but no way to log in.
func NeedsPassword(agent edit.Agent, args []config.Arg) bool {
	return valueOf(args, "username") != "" &&
		slices.ContainsFunc(agent.Params, func(o edit.Param) bool { return canonical(o.Name) == "password" }) &&
		!slices.ContainsFunc(args, func(a config.Arg) bool {
			return strings.HasPrefix(a.Name, "passw") || a.Name == "identity_file"
		})
}

// AskPasswords returns args with a value for each password that has none.
func AskPasswords(args []config.Arg, ask func(of string) (string, error)) (_ []config.Arg, err error) {
	args = slices.Clone(args)
	for i, a := range args {
		if a.Value != "" || !config.Password("device", a.Name) {
			continue
		}
		what := a.Name
		if user := valueOf(args, "username"); user != "" {
			what += " of " + user
		}
		args[i].Value, err = ask(what)
		if err != nil {
			return nil, fmt.Errorf("read the %s: %w", what, err)
		}
	}
	return args, nil
}

// AskAgent returns the description of a fence agent. It refuses options that the agent would ignore.
func (m Machine) AskAgent(ctx context.Context, name string, args []config.Arg) (agent edit.Agent, err error) {
	ourDriver, ours := hypervisor.Find(name)
	if ourDriver != nil && !path.IsAbs(name) { // The options of a built-in agent are known without running it.
		for _, o := range ours.Options {
			for _, spelling := range slices.Concat([]string{o.Name}, o.Deprecated, o.Aliases) {
				agent.Params = append(agent.Params, edit.Param{Name: spelling, Required: o.Required})
			}
		}
	} else {
		installed, file := edit.InstalledFenceAgents(m.Env), name
		if !path.IsAbs(name) {
			file = installed[name]
		}
		if file == "" {
			names := slices.Sorted(maps.Keys(installed))
			for _, a := range hypervisor.Agents() {
				names = append(names, a.Name)
			}
			return agent, fmt.Errorf("the fence agent %s is not installed; the package fence-agents has most%s",
				name, suggest.Hint(name, names))
		}
		agent, err = edit.AskFenceAgent(ctx, m.Env, file)
		if err != nil {
			m.Sayf("the options cannot be checked: %v", err) // A script of one's own may have no metadata.
			return agent, nil
		}
	}
	var known []string
	for _, o := range agent.Params {
		known = append(known, o.Name)
	}
	for _, a := range args {
		if !slices.Contains(known, a.Name) {
			return agent, fmt.Errorf(`%s has no option %s; "ccs --lsfenceopts %[1]s" lists them%[3]s`,
				name, a.Name, suggest.Hint(a.Name, known))
		}
	}
	return agent, nil
}
