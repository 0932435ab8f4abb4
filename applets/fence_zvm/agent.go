// Package zvm switches z/VM guests off and on. It has the two fence agents fence_zvm and fence_zvmip, which differ
// only in the transport.
//
//	agent.go     reads the options and prints the result
//	core.go      switches a guest off, and decides when that is proven
//	operation.go holds each order back for the fence race and for fenced's permit
//	race.go      keeps a split pair from logging both nodes off; flag.go tests its flag guests
//	pacemaker.go does for Pacemaker what fenced does around its agents
//	verify.go    rules out a misspelt name, and an SSI member that was not asked
//	activate.go  switches a guest on
//	open.go      keeps a request with an unknown fate from hitting the next boot
//	slow.go      keeps fencing going while requests wait in SMAPI's queue
//	monitor.go   tests whether a device could fence
//	device.go    makes the SMAPI calls that the core asks for
//	directory.go keeps a directory manager that sleeps from using up SMAPI's workers
//	access.go    reads the options of a fence device for the driver
//	driver/      what fenced and haobox do with z/VM without running an agent
//	smapi/       the protocol
//	zvmsetup/    the files that prepare z/VM for a cluster
//
// Sources: chapters 5.3 to 5.6 and 8 of the manual of the High Availability Option ("the manual"); IBM's "Systems
// Management Application Programming" for the functions and codes. "The Python agent" is fence_zvmip of the project
// fence-agents. docs/design.md says when a guest counts as off.
package zvm

import (
	"cmp"
	"context"
	"errors"
	"io"
	"io/fs"
	"maps"
	"slices"
	"strings"
	"time"

	"github.com/haobox/haobox/applets/fence_zvm/smapi"
	"github.com/haobox/haobox/internal/agentproto"
	"github.com/haobox/haobox/internal/cluster/fence"
	"github.com/haobox/haobox/internal/util/phrase"
	"github.com/haobox/haobox/platform"
	"github.com/haobox/haobox/platform/sizelimit"
)

// Named limits and files.
const (
	// DefaultsFile has key=value lines that stand for options not given, as
	// ssl=0 for systems without TLS.
	DefaultsFile = "/etc/haobox/smapi.conf"
	// unlimitedExchange and unlimitedPower take the place of the limits when
	// disable_timeout leaves them to the caller: an exchange that makes no
	// progress, and a guest that does not go off, end anyway.
	unlimitedExchange = 60 * time.Second
	unlimitedPower    = 10 * time.Minute
)

// Agent is one run of fence_zvm or fence_zvmip.
type Agent struct {
	// Name is the constant IUCV for fence_zvm, or IP for fence_zvmip.
	Name string
	// CalledAs is the name in the metadata and the help. The default is Name.
	CalledAs string
	// Version is what the version action prints.
	Version string
	// Dial returns the way to an endpoint; nothing is connected yet. The
	// error is about the endpoint or the CA file.
	Dial func(Endpoint) (smapi.Dialer, error)
	// AwaitPermit is permit.AwaitInRace. Run needs it, and calls it before each order that logs a guest off.
	AwaitPermit func(ctx context.Context, env platform.Env, won bool) *agentproto.FaultError
	// Pair asks corosync about this machine's cluster. It also returns the user ID of the z/VM guest that this machine
	// is, or "". It is called only under Pacemaker, and may be nil.
	Pair func(context.Context) (pair Pair, guest string)
	// Detach starts this agent again with an input, and lets it outlive this run. It may be nil.
	Detach func(input string) error
}

// Run runs the agent with the options of line or, if line is nil, with those on standard
// input. It writes all texts, and returns the exit status.
func (a *Agent) Run(ctx context.Context, env platform.Env, line *agentproto.CommandLine) int {
	options := Options(a.Name)
	frame := agentproto.Frame{
		Description: agentproto.Description{
			Name: cmp.Or(a.CalledAs, a.Name), Short: shortText(a.Name), Long: longText(a.Name), URL: agentproto.URL,
			Options: options,
		},
		Version:  a.Version,
		Defaults: func(v *agentproto.Values) error { return defaults(env, options, v) },
	}
	return frame.Run(env, line, func(action string, v *agentproto.Values, log *agentproto.Log) int {
		r := request{agent: a, action: action, values: v, warn: log.WarnOnce}
		if err := r.check(ctx, env); err != nil {
			return log.Usage(err)
		}
		if action == agentproto.ValidateAll {
			return agentproto.ExitOK
		}
		id := agentproto.PasswordID(r.user, string(r.password))
		login := agentproto.Login{Action: action, PasswordID: id, Values: v, Log: log}
		return login.Run(env, func() int { return r.execute(ctx, env, log) })
	})
}

// request reads the options of a fence device as those of a status request.
func (a *Agent) request(env platform.Env, stdin []byte) (*request, error) {
	options := Options(a.Name)
	v, err := agentproto.FromText(options, stdin)
	if err != nil {
		return nil, err
	}
	return &request{agent: a, action: agentproto.Status, values: v, warn: func(string) {}}, defaults(env, options, v)
}

// defaults fills the options that were not given from DefaultsFile. That file cannot set the action, the guest, the
// password or missing_as_off.
func defaults(env platform.Env, options []agentproto.Option, v *agentproto.Values) error {
	text, err := platform.ReadFileAtMost(env.FS, DefaultsFile, sizelimit.Settings)
	if errors.Is(err, fs.ErrNotExist) {
		return nil
	}
	if err != nil {
		return usagef("Failed: cannot read the defaults: %v", err)
	}
	d, err := agentproto.FromFile(options, DefaultsFile, text)
	if err != nil {
		return usagef("Failed: %s: %v", DefaultsFile, err)
	}
	v.Warnings = append(v.Warnings, d.Warnings...)
	for _, o := range options {
		switch o.Name {
		case "action", "plug", "nodename", "password", "help", "version", "missing_as_off":
			continue
		}
		if value, ok := d.Given(o.Name); ok {
			v.Default(o.Name, value)
		}
	}
	return nil
}

// request is what one run of the agent was asked to do. check fills in the fields from plugs to password. plugs are
// the names of the guests. names are the addresses of the z/VM systems, and dialers[i] connects to names[i].
type request struct {
	agent    *Agent
	action   string
	values   *agentproto.Values
	plugs    []string
	dialers  []smapi.Dialer
	names    []string
	user     string
	password smapi.Secret
	// warn takes the warnings that come up while connecting.
	warn func(text string)
}

// check validates all options before anything is done, and fills in the fields of r from them. The order and the
// first words of the texts are the Python agent's.
func (r *request) check(ctx context.Context, env platform.Env) error {
	v := r.values
	for _, name := range []string{"tls1.0", "notls"} {
		if v.Bool(name) {
			return usagef("Failed: %s is refused: TLS 1.2 is the oldest supported version; disable_ssl=1 is plain TCP",
				name)
		}
	}
	if v.Bool("inet4_only") && v.Bool("inet6_only") {
		return usagef("Failed: inet4_only and inet6_only cannot be combined; remove one of them")
	}
	if _, err := smapi.ParseForceTime(v.Text("force_time")); err != nil {
		return usagef("Failed: force_time: %v", err)
	}
	if err := r.checkUser(); err != nil {
		return err
	}
	if err := r.checkAddress(); err != nil {
		return err
	}
	if agentproto.NeedsPlug(r.action) {
		if err := r.checkPlugs(); err != nil {
			return err
		}
	}
	if r.agent.Name == IP {
		return r.checkPassword(ctx, env)
	}
	return nil
}

// checkUser validates the login name of fence_zvmip, and sets r.user.
func (r *request) checkUser() error {
	if r.agent.Name != IP {
		return nil
	}
	r.user = strings.ToUpper(r.values.Text("username"))
	switch {
	case r.user == "":
		return usagef("Failed: You have to set login name")
	case !smapi.ValidUserID(r.user):
		return usagef("Failed: login name '%s' is not a z/VM user id: 1 to 8 characters without spaces", r.user)
	}
	return nil
}

// checkAddress validates the addresses in the option ip, and sets r.names and r.dialers.
func (r *request) checkAddress() error {
	for _, addr := range strings.Split(r.values.Text("ip"), ",") {
		addr = strings.TrimSpace(addr)
		if addr == "" {
			continue
		}
		e, err := endpoint(r.agent.Name, addr, r.values)
		if err != nil {
			return err
		}
		e.Warn = r.warn
		if slices.Contains(r.names, addr) {
			return usagef("Failed: address '%s' is given twice in ip", addr)
		}
		d, err := r.agent.Dial(e)
		if err != nil {
			return usagef("Failed: address '%s': %v", addr, err)
		}
		r.dialers, r.names = append(r.dialers, d), append(r.names, addr)
	}
	if len(r.dialers) == 0 {
		return usagef("Failed: You have to enter fence address")
	}
	return nil
}

// checkPlugs validates the "plugs", which are the names of the guests, and sets r.plugs.
func (r *request) checkPlugs() error {
	v := r.values
	text := v.Text("plug")
	if text == "" && v.Bool("nodename_as_plug") {
		text, _, _ = strings.Cut(v.Text("nodename"), ".")
	}
	if text == "" {
		return usagef("Failed: You have to enter plug number or machine identification")
	}
	parts := []string{text}
	if sep := v.Text("plug_separator"); sep != "" {
		parts = strings.Split(text, sep)
	}
	for _, p := range parts {
		p = strings.ToUpper(strings.TrimSpace(p))
		switch {
		case p == "":
			return usagef("Failed: plug '%s' has an empty name in its list", text)
		case len(p) > smapi.MaxNameLength:
			return usagef("Failed: Name of image can not be longer than 8 characters, as '%s' is", p)
		case p == "*":
			return usagef("Failed: plug '*' means all guests to z/VM; name the user id of one guest")
		case !smapi.ValidUserID(p):
			return usagef("Failed: plug '%s' is not a z/VM user id: 1 to 8 characters without spaces", p)
		}
		if !slices.Contains(r.plugs, p) {
			r.plugs = append(r.plugs, p)
		}
	}
	return nil
}

// checkPassword finds the password, checks its length, and sets r.password.
func (r *request) checkPassword(ctx context.Context, env platform.Env) error {
	password, err := agentproto.Password(ctx, env, r.values, r.action)
	if len(password) > smapi.MaxPasswordLength {
		return usagef("Failed: the password is longer than the %d bytes that SMAPI accepts", smapi.MaxPasswordLength)
	}
	r.password = smapi.Secret(password)
	return err
}

// limits returns the time limits of one connect (login), one exchange with SMAPI (shell) and one change of the guest's
// state (power). They are named after their options. With disable_timeout, they are unlimitedExchange and
// unlimitedPower.
func (r *request) limits(env platform.Env) (login, shell, power time.Duration) {
	v := r.values
	if !agentproto.Unlimited(env, v) {
		login, shell, power = v.Limit("login_timeout"), v.Limit("shell_timeout"), v.Limit("power_timeout")
	}
	// In the Python agent 0 means no limit; ours always has one.
	return cmp.Or(login, unlimitedExchange), cmp.Or(shell, unlimitedExchange), cmp.Or(power, unlimitedPower)
}

// clients returns a client for each address.
func (r *request) clients(env platform.Env, trace func(direction byte, data []byte)) (out []*smapi.Client) {
	login, shell, _ := r.limits(env)
	var first *smapi.FirstLogin
	if r.values.Bool(agentproto.SingleLogin) || agentproto.UnderPacemaker(env) {
		first = smapi.NewFirstLogin(cmp.Or(r.values.Limit("shell_timeout"), shell))
	}
	for _, dialer := range r.dialers {
		out = append(out, &smapi.Client{
			Dialer: dialer, User: r.user, Password: r.password, ConnectLimit: login, ExchangeLimit: shell,
			Clock: env.Clock, Trace: trace, FirstLogin: first,
		})
	}
	return out
}

// device returns the z/VM systems at the addresses.
func (r *request) device(env platform.Env, log *agentproto.Log) *device {
	return &device{names: r.names, clients: r.clients(env, traceTo(log)), clock: env.Clock, log: log,
		self: cmp.Or(r.user, "ALL"),
		awaitPermit: func(ctx context.Context, won bool) *agentproto.FaultError {
			return r.agent.AwaitPermit(ctx, env, won)
		},
		unreachable: UnreachableOf(r.values.Text("ssi_unreachable")),
		allSystems:  r.values.Bool(AllSystems), fs: env.FS, ledger: agentproto.NewLedger(env, r.values),
		directoryLink: directoryLink}
}

// execute does what was asked for and returns the exit status.
func (r *request) execute(ctx context.Context, env platform.Env, log *agentproto.Log) int {
	v := r.values
	r.lookUp(ctx, env)
	login, shell, power := r.limits(env)
	d, plan := r.device(env, log), r.plan(login, shell, power)
	switch r.action {
	case agentproto.Monitor:
		d.limitConnect(plan.FirstAnswerLimit)
		if r.checkPlugs() == nil { // The action monitor needs no guest, so an error only leaves Guest empty.
			plan.Guest = r.plugs[0]
		}
		err := d.monitor(ctx, plan)
		if err == nil {
			r.lowerStaleFlag(ctx, env, d, plan)
		}
		return r.conclude(log, err)
	case agentproto.List, agentproto.ListStatus:
		d.limitConnect(plan.FirstAnswerLimit)
		guests, err := d.list(ctx, r.action == agentproto.ListStatus)
		if err != nil {
			return r.conclude(log, err)
		}
		return agentproto.Print(env, r.listing(guests))
	}
	if delay := v.Duration("delay"); delay > 0 && r.switchesOff() {
		log.Debug("waiting for the delay of " + phrase.Duration(delay))
		if err := env.Clock.Sleep(ctx, delay); err != nil {
			return r.conclude(log,
				&agentproto.FaultError{
					Fault: agentproto.GenericError, Detail: "interrupted during the delay; nothing was done",
				})
		}
	}
	plan.Race = r.race(ctx, env)
	if v.Bool(agentproto.TestFlag) && r.action == agentproto.Status {
		return r.testFlag(ctx, log, d, plan)
	}
	plan.DeferOn = plan.DeferOn || r.handsOffLogon(env)
	return r.power(ctx, env, log, d, plan)
}

// testFlag has the exit status 0 if this node's flag guest works, and that of a guest that is off if z/VM lacks it.
func (r *request) testFlag(ctx context.Context, log *agentproto.Log, d *device, p Plan) int {
	p.Action, p.Guest = TestFlag, r.plugs[0]
	o := d.fence(ctx, p)
	if o.Err != nil {
		return r.conclude(log, o.Err)
	}
	_, status := agentproto.Result(agentproto.Status, o.On, o.Already)
	return status
}

// switchesOff reports whether the action logs the guest off.
func (r *request) switchesOff() bool {
	return r.action == agentproto.Off || r.action == agentproto.Reboot
}

// plan returns the Plan that the options describe. The caller sets its Guest.
func (r *request) plan(login, shell, power time.Duration) Plan {
	v := r.values
	p := Plan{
		Action: r.action, Members: r.names, Cycle: v.Text("method") == "cycle", Console: v.Bool("console"),
		ForceTime: strings.ToUpper(v.Text("force_time")), MissingAsOff: v.Bool("missing_as_off"),
		// A refused connection is tried again for this long. The limit comes from the options, and not from login and
		// shell, so that disable_timeout does not lengthen it: the agent's caller may have other devices to try.
		FirstAnswerLimit: v.Limit("login_timeout") + v.Limit("shell_timeout"),
		// A lost query is asked again as soon as without disable_timeout, which only lengthens the wait for an answer.
		AnswerLimit: cmp.Or(v.Limit("shell_timeout"), shell), LateAnswerLimit: shell,
		CallLimit: login + shell, PowerTimeout: power,
		PowerWait: v.Duration("power_wait"), PollInterval: v.Duration("stonith_status_sleep"),
		OnAttempts: v.Int("retry_on"), SkipWaitOn: v.Bool("skip_wait_on"),
		Unreachable: UnreachableOf(v.Text("ssi_unreachable")), AllSystems: v.Bool(AllSystems),
		DeferOn:   r.action == agentproto.Reboot && v.Bool(agentproto.DeferOn),
		HandedOff: r.action == agentproto.On && v.Bool(agentproto.DeferOn),
	}
	if r.action == agentproto.On {
		p.OnAttempts++ // the first one and retry_on more
	}
	// The remaining value, "auto", is the zero value VerifyAuto.
	switch v.Text("verify_plug") {
	case "1":
		p.Verify = VerifyAlways
	case "0":
		p.Verify = VerifyNever
	case "device":
		p.Verify = VerifyDevice
	}
	return p
}

// power runs on, off, reboot or status over the plugs. Several plugs are one
// machine with several parts: off and reboot succeed only if all are off, a
// reboot switches off all before it switches any on, and status is on if one
// is.
func (r *request) power(ctx context.Context, env platform.Env, log *agentproto.Log, d *device, p Plan) int {
	leavesRunning := r.action == agentproto.On || r.action == agentproto.Status
	if p.ForceTime != smapi.Immediate && !leavesRunning {
		log.Warn("force_time is '" + p.ForceTime +
			"', not IMMED: the guest keeps running for a time, which is not what fencing is for")
	}
	steps := []string{r.action}
	if r.action == agentproto.Reboot && len(r.plugs) > 1 {
		steps = []string{agentproto.Off, agentproto.On}
	}
	started := env.Clock.Now()
	r.noteIntent(d.ledger)
	// Already stays true only if every guest was in the wanted state before.
	all := Outcome{Already: true}
	for _, step := range steps {
		logonOfReboot := step == agentproto.On && r.action == agentproto.Reboot
		for _, plug := range r.plugs {
			p.Guest, p.Action = plug, step
			o := d.fence(ctx, p)
			if o.Err == nil && o.On && r.testsAddresses() {
				o.Err = d.proveAddresses(ctx, p)
			}
			if o.Err != nil && logonOfReboot {
				log.Warn(agentproto.WaitingOn.String() + ": " + o.Err.Detail)
				continue // All guests are off, so the reboot has fenced.
			}
			if o.Err != nil {
				return r.conclude(log, o.Err)
			}
			all.On = all.On || o.On
			all.Already = all.Already && o.Already
			all.Deferred = all.Deferred || o.Deferred
			p.Race = Race{} // The other node has lost a part already.
		}
	}
	if all.Deferred {
		log.NotSwitchedOn(agentproto.ErrOnDeferred)
	}
	if all.Deferred && r.handsOffLogon(env) {
		r.handOffLogon(log)
	}
	return r.report(env, log, all, env.Clock.Now().Sub(started))
}

// report prints the result of a power action. The text goes out last: it
// changes nothing if nobody reads it.
func (r *request) report(env platform.Env, log *agentproto.Log, o Outcome, took time.Duration) int {
	text, status := agentproto.Result(r.action, o.On, o.Already)
	if r.action != agentproto.Status {
		log.Success(text, "guest", strings.Join(r.plugs, ","), "elapsed", took.Round(time.Millisecond).String())
	}
	_, _ = io.WriteString(env.Stdout, text+"\n")
	return status
}

// conclude turns the error of an action into texts and the exit status.
func (r *request) conclude(log *agentproto.Log, err error) int {
	if err == nil {
		return agentproto.ExitOK
	}
	var fault *agentproto.FaultError
	if !errors.As(err, &fault) {
		fault = &agentproto.FaultError{Detail: err.Error()}
	}
	detail := fault.Detail
	if len(r.plugs) > 0 && !strings.Contains(detail, r.plugs[0]) {
		detail = r.action + " of " + strings.Join(r.plugs, ",") + ": " + detail
	}
	// A user whose TLS is not working is setting the device up, and would run into the lack of all_systems next.
	if fault.Cause.Has(fence.CauseNoTLS) && !r.values.Bool(AllSystems) {
		detail += "; " + LikelyAdvice
	}
	log.Fail(fault.FenceCause(), fault.Fault.String(), detail)
	return agentproto.ExitFailed
}

// listing is the output of list and list-status: name, separator, alias, and
// for list-status one more separator and the state. There is no alias:
// Pacemaker would take it for another guest.
func (r *request) listing(guests map[string]string) string {
	var b strings.Builder
	sep := r.values.Text("separator")
	for _, name := range slices.Sorted(maps.Keys(guests)) {
		b.WriteString(name + sep)
		if r.action == agentproto.ListStatus {
			b.WriteString(sep + guests[name])
		}
		b.WriteByte('\n')
	}
	return b.String()
}
