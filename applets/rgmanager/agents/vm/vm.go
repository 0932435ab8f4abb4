package vm

import (
	"context"
	"path"
	"slices"
	"strings"
	"time"

	"github.com/haobox/haobox/applets/rgmanager/agents"
	"github.com/haobox/haobox/conf/resource"
	"github.com/haobox/haobox/internal/util/phrase"
	"github.com/haobox/haobox/platform"
	"github.com/haobox/haobox/platform/sizelimit"
)

// This file has the actions of the agent. They go by the state of the guest (guest.state). Besides vmRunning,
// vmPaused and vmOff, that can be:
//   - vmFaulty: the guest is not off, but serves nobody.
//   - vmGone: libvirt does not answer, and the guest has no process here. So it is off.
//   - vmLost: libvirt calls it off, but it has a process here.
//   - vmUnknown: libvirt does not tell, and there is no local QEMU whose process could decide.

// These are the time limits and intervals of the agent.
const (
	// vmWait is the time limit for a guest to shut down if the manager names none, as in rgmanager's agent. It also
	// bounds the wait for a destroyed guest, and for the status program after a start.
	vmWait = 60 * time.Second
	// vmPoll is the time between two checks of a guest. rgmanager's agent looks each 5 s; ours more often, because a
	// look costs little.
	vmPoll = time.Second
	// statusProgramPoll is the time between two calls of the status program on start, as in rgmanager's agent.
	statusProgramPoll = 5 * time.Second
)

// migrateUncertain is the exit status of a migration that has failed while the guest keeps running here. rgmanager
// then leaves the service on this node.
const migrateUncertain = 150

const (
	// statusProgramDepth is the least depth of a status check that also runs the parameter status_program.
	statusProgramDepth = 10
	// noStatusProgram is a value of status_program that means the same as none.
	noStatusProgram = "0"
)

// Agent runs a guest of libvirt, through virsh.
func Agent(m agents.Machine) *agents.Agent {
	v := vm{root: m.IsRoot, kill: m.Kill}
	return &agents.Agent{
		Type: "vm", Validate: v.validate, Start: v.start, Stop: v.stop, Status: v.status,
		Recover: agents.DoNothing,
		More: []agents.NamedAction{
			{Name: "migrate", Do: v.migrate, MaxArgs: 1},
			{Name: "migrate_to", Do: v.migrate, MaxArgs: 1},
			{Name: "migrate_from", Do: v.status},
		},
	}
}

type vm struct {
	root bool
	kill agents.Kill
}

// guest is a validated guest.
type guest struct {
	c *agents.Call
	// kind is the hypervisor: "qemu", "xen", "lxc", "test".
	kind string
	// uri is where virsh connects to.
	uri string
	// xml is the file that describes it, or "" if libvirt knows it.
	xml string
}

// virsh runs one command of virsh.
func (g *guest) virsh(ctx context.Context, limit time.Duration, args ...string) (agents.Output, error) {
	return g.c.Exec(ctx, limit, "virsh", g.args(args...)...)
}

// args returns the arguments of virsh for one command.
func (g *guest) args(command ...string) []string {
	return append([]string{"-q", "-c", g.uri, "--"}, command...)
}

func (v vm) validate(ctx context.Context, c *agents.Call) error {
	_, err := v.findGuest(ctx, c)
	return err
}

// findGuest checks what every action needs. The statuses are those of validate-all;
// see guestForAction.
func (v vm) findGuest(ctx context.Context, c *agents.Call) (*guest, error) {
	if err := v.checkParameters(c); err != nil {
		return nil, err
	}
	g, err := v.connect(ctx, c)
	if err != nil {
		return nil, err
	}
	return g, g.findXML()
}

// checkParameters checks the parameters that a stop does not need. A stop skips it, so that a mistake in them cannot
// keep a guest running.
func (v vm) checkParameters(c *agents.Call) error {
	if u := c.Param("use_virsh"); u != "" && !resource.IsYes(u) {
		return agents.Fail(agents.BadArguments,
			"%s: use_virsh is %q, but the xm command of Xen is gone and only virsh is supported",
			c.Instance(), u)
	}
	m := c.Param("migrate")
	if !slices.Contains([]string{"live", "pause", ""}, m) {
		return agents.Fail(agents.BadArguments, "%s: parameter migrate is %q; it must be live or pause", c.Instance(),
			m)
	}
	for _, p := range []string{"snapshot", "xmlfile"} {
		if f := c.Param(p); f != "" && !path.IsAbs(f) {
			return agents.Fail(agents.BadArguments, "%s: parameter %s is %q; it must be an absolute path",
				c.Instance(), p, f)
		}
	}
	_, err := agents.OptionWords(c, "migrate_options")
	return err
}

// connect finds virsh and the hypervisor.
func (v vm) connect(ctx context.Context, c *agents.Call) (*guest, error) {
	if !v.root {
		return nil, agents.Fail(c.Dialect.Choose(agents.Generic, agents.Permission),
			"Cannot control %s as non-root user", c.Instance())
	}
	name := c.Param("name")
	if !isGuestName(name) {
		return nil, agents.Fail(agents.BadArguments,
			"name of the guest is %q; it must not start with - and must have no slash or control character", name)
	}
	if _, err := c.Find("virsh"); err != nil {
		return nil, err
	}
	g := &guest{c: c, kind: c.Param("hypervisor"), uri: c.Param("hypervisor_uri"), xml: c.Param("xmlfile")}
	if g.kind == "auto" || g.kind == "" {
		if err := g.detectHypervisor(ctx); err != nil {
			return nil, err
		}
	} else if !slices.Contains([]string{"qemu", "xen", "test", "lxc"}, g.kind) {
		return nil, agents.Fail(agents.BadArguments, "%s: hypervisor is %q; it must be auto, qemu or xen",
			c.Instance(), g.kind)
	}
	if g.uri == "auto" || g.uri == "" {
		g.uri = g.kind + ":///system"
		if g.kind == "xen" {
			g.uri = "xen:///"
		}
	}
	return g, nil
}

// isGuestName reports whether a name is safe as an argument of virsh and as the name of a file.
func isGuestName(name string) bool {
	if name == "" || strings.HasPrefix(name, "-") {
		return false
	}
	return !strings.ContainsAny(name, "/\x7f") && !strings.ContainsFunc(name, func(r rune) bool { return r < ' ' })
}

// detectHypervisor asks virsh which hypervisor there is. If libvirt does not answer, it
// is taken for KVM: status then looks for the guest's process.
func (g *guest) detectHypervisor(ctx context.Context) error {
	args := []string{"-q"}
	if g.uri != "auto" && g.uri != "" {
		args = append(args, "-c", g.uri)
		if kind, _, ok := strings.Cut(g.uri, ":"); ok {
			// "qemu+ssh://..."
			g.kind, _, _ = strings.Cut(kind, "+")
			return nil
		}
	}
	o, err := g.c.Exec(ctx, agents.ConfigCheckLimit, "virsh", append(args, "version")...)
	if err != nil {
		return err
	}
	g.kind = "qemu"
	for _, l := range o.Lines() {
		if h, ok := strings.CutPrefix(strings.ToLower(l), "running hypervisor: "); ok {
			h, _, _ = strings.Cut(h, " ")
			if slices.Contains([]string{"xen", "lxc", "test"}, h) {
				g.kind = h
			}
		}
	}
	return nil
}

// findXML looks for the guest's description in the folders of the parameter path:
// NAME or NAME.xml.
func (g *guest) findXML() error {
	list := g.c.Param("path")
	if g.xml != "" || list == "" {
		return nil
	}
	for _, dir := range strings.Split(list, ":") {
		if !path.IsAbs(dir) {
			continue
		}
		for _, f := range []string{path.Join(dir, g.c.Param("name")), path.Join(dir, g.c.Param("name")+".xml")} {
			text, err := agents.ReadLimited(g.c, f, sizelimit.ServerConfig)
			if err != nil {
				continue
			}
			if !strings.HasPrefix(strings.TrimSpace(string(text)), "<") {
				return agents.Fail(agents.BadArguments,
					"%s: %s is not XML; the configuration files of xm are not supported",
					g.c.Instance(), f)
			}
			g.xml = f
			return nil
		}
	}
	return nil
}

// guestForAction is findGuest for the other actions, which report every error to rgmanager as status 2.
func (v vm) guestForAction(ctx context.Context, c *agents.Call) (*guest, error) {
	g, err := v.findGuest(ctx, c)
	if err != nil && c.Dialect != agents.OCF {
		return nil, &agents.Error{Code: agents.BadArguments, Err: err}
	}
	return g, err
}

// noLibvirt reports whether virsh failed because libvirt did not answer: it is
// being restarted, or it is too busy.
func noLibvirt(o agents.Output) bool {
	text := strings.ToLower(o.Text)
	for _, s := range [...]string{"failed to connect", "cannot recv data", "end of file while reading",
		"socket is closed", "connection refused", "connection reset", "disconnected"} {
		if strings.Contains(text, s) {
			return true
		}
	}
	return o.TimedOut
}

// unknownIfNoLibvirt marks the failure of a command as no answer if there was none.
func unknownIfNoLibvirt(o agents.Output, err error) error {
	if noLibvirt(o) {
		return platform.NoAnswer(err)
	}
	return err
}

func (v vm) status(ctx context.Context, c *agents.Call) error {
	g, err := v.guestForAction(ctx, c)
	if err != nil {
		return err
	}
	s, text := g.state(ctx)
	c.Debugf("Virtual machine %s is %s", c.Name, text)
	switch s {
	case vmOff:
		return agents.Quiet(agents.NotRunning)
	case vmGone:
		return agents.Fail(agents.Generic, "Virtual machine %s is %s", c.Name, text)
	case vmPaused:
		c.Warnf("Virtual machine %s is %s, and is unavailable until it is resumed", c.Name, text)
	}
	if err := g.checkServes(ctx, s, text); err != nil {
		return err
	}
	if c.Depth >= statusProgramDepth {
		return g.runStatusProgram(ctx)
	}
	return nil
}

// runStatusProgram runs the status program, if there is one.
func (g *guest) runStatusProgram(ctx context.Context) error {
	words, err := agents.OptionWords(g.c, "status_program")
	if err != nil {
		return err
	}
	if len(words) == 0 || slices.Equal(words, []string{noStatusProgram}) {
		return nil
	}
	o, err := g.c.Run(ctx, platform.Cmd{Path: words[0], Args: words, Limit: agents.QueryLimit, Env: g.c.Environ()})
	if err != nil {
		return err
	}
	if o.OK() {
		return nil
	}
	return agents.Fail(max(o.ExitCode, agents.Generic), "status program of %s: %s", g.c.Instance(), o.Summary())
}

func (v vm) start(ctx context.Context, c *agents.Call) error {
	g, err := v.guestForAction(ctx, c)
	if err != nil {
		return err
	}
	switch s, text := g.state(ctx); s {
	case vmRunning, vmPaused, vmFaulty:
		c.Infof("Virtual machine %s is already %s", c.Name, text)
		return g.checkServes(ctx, s, text)
	case vmUnknown, vmGone, vmLost:
		// A second instance of the guest would corrupt its disk.
		return platform.NoAnswer(agents.Fail(agents.Generic,
			"Not starting virtual machine %s: cannot tell whether it is already running: %s", c.Name, text))
	}
	if err := g.boot(ctx); err != nil {
		return err
	}
	words, err := agents.OptionWords(c, "status_program")
	hasProgram := len(words) > 0 && words[0] != noStatusProgram
	// A status_program that cannot be parsed does not fail the start. The next deep check reports it.
	if err != nil || !hasProgram {
		return nil
	}
	var last error
	c.Poll(ctx, statusProgramPoll, c.Budget(vmWait), func() bool {
		last = g.runStatusProgram(ctx)
		return last == nil
	})
	if last != nil {
		return agents.Fail(agents.Generic,
			"Virtual machine %s was started, but its status program fails: %w", c.Name, last)
	}
	return nil
}

// boot restores the guest from its snapshot, or starts it.
func (g *guest) boot(ctx context.Context) error {
	c := g.c
	g.discardManagedSave(ctx)
	if restored, err := g.restore(ctx); restored || err != nil {
		return err
	}
	args := []string{"start", "--domain", c.Param("name"), "--force-boot"} // even if the managed save has stayed
	if g.xml != "" {
		args = []string{"create", "--file", c.Env.FS.Path(g.xml)}
	}
	c.Infof("Starting virtual machine %s", c.Name)
	o, err := g.virsh(ctx, c.Budget(agents.ActionLimit), args...)
	if err != nil {
		return err
	}
	if !o.OK() {
		return unknownIfNoLibvirt(o, agents.Fail(agents.Generic, "start virtual machine %s: %s", c.Name, o.Summary()))
	}
	return nil
}

func (v vm) stop(ctx context.Context, c *agents.Call) error {
	g, err := v.connect(ctx, c)
	cannotUseVirsh := agents.Code(err) == agents.BadArguments || agents.Code(err) == agents.NotInstalled
	switch {
	// A wrong parameter or a missing virsh need not fail the stop, as long as QEMU has no process of the guest.
	case cannotUseVirsh && (&guest{c: c}).qemuPID() == 0:
		c.Warnf("%v; virtual machine %s has no process here", err, c.Name)
		return nil
	case err != nil:
		return err
	}
	s, text := g.state(ctx)
	switch s {
	case vmOff:
		g.discardManagedSave(ctx)
		return nil
	case vmGone:
		return nil
	case vmUnknown:
		return platform.NoAnswer(
			agents.Fail(agents.Generic, "Cannot tell whether virtual machine %s is running: %s", c.Name, text))
	}
	if g.isLocalQEMU() {
		c.Resume(v.kill, g.qemuProcesses()...) // A frozen or stopped QEMU could not obey.
	}
	if snap := g.snapshot(); snap != "" && s.isUp() {
		err := g.save(ctx, snap)
		if err == nil {
			return nil
		}
		c.Warnf("Save virtual machine %s: %v; shutting it down instead", c.Name, err)
	}
	wait := g.shutdownWait()
	// A guest that is paused or faulty cannot react to a request to shut down.
	if s == vmRunning {
		if g.shutDown(ctx, wait) {
			return nil
		}
		text = "still running after " + phrase.Duration(wait)
	}
	if c.Bool("no_kill") {
		return agents.Fail(agents.Generic,
			"Virtual machine %s did not shut down (%s), and no_kill forbids destroying it", c.Name, text)
	}
	return g.destroy(ctx, v.kill, min(wait, vmWait))
}

// shutdownWait is how long the guest may take to shut down.
func (g *guest) shutdownWait() time.Duration {
	switch {
	case g.c.Timeout <= 0:
		// The manager names no timeout. Our rgmanager may still end the action after Enforced, which is 0 otherwise.
		return max(vmWait, g.c.Enforced/2)
	case g.c.Dialect == agents.OCF:
		// Pacemaker enforces its timeout, so half of it is left for destroy.
		return g.c.Timeout / 2
	}
	return g.c.Timeout
}

// isOff reports whether the guest is proven to be off.
func (g *guest) isOff(ctx context.Context) bool {
	s, _ := g.state(ctx)
	return s == vmOff || s == vmGone
}

// shutDown asks the guest to shut down, and reports whether it has. It repeats the request until libvirt takes it:
// libvirtd may be restarting.
func (g *guest) shutDown(ctx context.Context, wait time.Duration) bool {
	c := g.c
	c.Infof("Shutting down virtual machine %s", c.Name)
	asked, warned := false, false
	return c.Poll(ctx, vmPoll, wait, func() bool {
		if !asked {
			err := c.ExecChecked(ctx, agents.QueryLimit, "virsh", g.args("shutdown", "--domain", c.Param("name"))...)
			if !warned {
				c.Warn(err)
			}
			asked, warned = err == nil, true
		}
		return g.isOff(ctx)
	})
}

// destroy ends the guest at once. If libvirt cannot do that, the agent sends the same signals to QEMU itself.
func (g *guest) destroy(ctx context.Context, kill agents.Kill, wait time.Duration) error {
	c := g.c
	if err := ctx.Err(); err != nil {
		return err
	}
	c.Warnf("Destroying virtual machine %s", c.Name)
	o, err := g.virsh(ctx, agents.QueryLimit, "destroy", "--domain", c.Param("name"))
	if err != nil {
		return err
	}
	libvirtFailed := !o.OK() && ctx.Err() == nil
	if libvirtFailed && g.isLocalQEMU() {
		c.Warnf("libvirt cannot destroy %s: %s", c.Name, o.LastLine())
		c.Terminate(ctx, kill, g.qemuProcesses)
	}
	if c.Poll(ctx, vmPoll, wait, func() bool { return g.isOff(ctx) }) {
		return nil
	}
	return unknownIfNoLibvirt(o,
		agents.Fail(agents.Generic, "Virtual machine %s could not be destroyed: %s", c.Name, o.LastLine()))
}

// migrate moves the guest to another node: the word after the action, or what
// Pacemaker says.
func (v vm) migrate(ctx context.Context, c *agents.Call) error {
	g, err := v.guestForAction(ctx, c)
	if err != nil {
		return err
	}
	target := c.Env.Getenv("OCF_RESKEY_CRM_meta_migrate_target")
	if len(c.Args) > 0 {
		target = c.Args[0]
	}
	bad := func(r rune) bool { return r <= ' ' || strings.ContainsRune("/\\?#%@\"'", r) }
	wellFormed := !strings.HasPrefix(target, "-") && !strings.ContainsFunc(target, bad)
	if target == "" || !wellFormed {
		return agents.Fail(agents.BadArguments, "%s: migrate needs the name of a node, not %q", c.Instance(), target)
	}
	args, err := g.migrateArgs(target)
	if err != nil {
		return err
	}
	c.Infof("Migrating virtual machine %s to %s", c.Name, target)
	o, err := g.virsh(ctx, c.Budget(agents.ActionLimit), args...)
	if err != nil {
		return err
	}
	if !o.OK() {
		return g.migrateError(ctx, target, o.Summary())
	}
	// virsh can report success and leave the guest running here, as it does with --offline. The target node would then
	// boot a second instance of the guest. The state is vmUnknown only if there is no local QEMU process to look for,
	// and the success of virsh is then all that is known.
	left := func() bool {
		s, _ := g.state(ctx)
		return slices.Contains([]vmState{vmOff, vmGone, vmUnknown}, s)
	}
	if !c.Poll(ctx, vmPoll, agents.ExitWait, left) {
		return g.migrateError(ctx, target, "virsh reported success, but it is still here; check migrate_options")
	}
	return nil
}

// migrateArgs returns the arguments of virsh for a migration to a node.
func (g *guest) migrateArgs(target string) ([]string, error) {
	c := g.c
	host, err := g.migrationHost(target)
	if err != nil {
		return nil, err
	}
	uri := c.Param("migration_uri")
	if uri == "" || uri == "auto" {
		uri = g.kind + "+ssh://%s/system"
		if g.kind == "xen" {
			uri = "xenmigr://%s/"
		}
	}
	uri = strings.ReplaceAll(uri, "%s", host)
	args := []string{"migrate"}
	if c.Param("migrate") != "pause" {
		args = append(args, "--live")
	}
	more, err := agents.OptionWords(c, "migrate_options")
	if err != nil {
		return nil, err
	}
	tunnelled := g.kind == "qemu" && c.Bool("tunnelled")
	if tunnelled {
		args = append(args, "--tunnelled", "--p2p")
	}
	args = append(append(args, more...), c.Param("name"), uri)
	if g.kind == "qemu" && !tunnelled {
		args = append(args, "tcp:"+host)
	}
	return args, nil
}

// migrateError turns a failed migration into a status that says where the guest is: NotConfigured if libvirt does not
// know it here, migrateUncertain if it is still up here (only rgmanager knows that status), and Generic if it may be
// on either node.
func (g *guest) migrateError(ctx context.Context, target, why string) error {
	c := g.c
	code := agents.Generic
	switch s, text := g.state(ctx); {
	case s == vmOff && text == unknownToLibvirt:
		code = agents.NotConfigured
	case c.Dialect != agents.OCF && s.isUp():
		code = migrateUncertain
	}
	return agents.Fail(code, "migrate virtual machine %s to %s: %s", c.Name, target, why)
}

// migrationHost is the host to migrate to for a node: "node:host,node:host".
func (g *guest) migrationHost(node string) (string, error) {
	host := node
	for _, pair := range strings.Split(g.c.Param("migration_mapping"), ",") {
		if n, h, _ := strings.Cut(strings.TrimSpace(pair), ":"); n == node && h != "" {
			host = h
		}
	}
	// host is not empty, because migrate has checked node.
	if host[0] == '-' || strings.ContainsAny(host, " /\\?#@") {
		return "", agents.Fail(agents.BadArguments, "%s: migration_mapping gives %q for %s; it must be a host",
			g.c.Instance(), host, node)
	}
	return host, nil
}
