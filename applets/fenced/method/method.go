// Package method is the core of one attempt to fence a node: it turns the node
// of a cluster.conf(5) into runs of fence agents, one after the other, and their
// exit statuses into a result; see fenced(8).
//
//	run, actions, err := method.Fence(now, conf, "CNODE1", method.Options{Local: "CNODE2"})
//	for {
//		switch a := actions[0].(type) {
//		case method.Start: // run a.Agent with a.Stdin for at most a.Limit
//			actions = run.Step(now, method.Ended{ID: a.ID, Exit: 0})
//		case method.Done:
//			return a.Result
//		}
//	}
//
// Methods are tried in the order of the file until one succeeds; in a method
// all devices must succeed, in order. Both ways to fence in a z/VM SSI
// cluster follow from that. With a method for each server, the answer of any one
// server is enough. With several devices in one method, every server must confirm.
//
// Four things go beyond fenced(8):
//
// A method with several devices switches all off before it switches any on: a
// node with a power supply on each device would otherwise never be without
// power, and with an SSI server on each the second would switch off what the
// first has started. So a reboot becomes "off" and, at the end, "on". When all
// confirmed "off" the method has succeeded, whatever becomes of "on". A method
// in which nothing switches off fails.
// Devices without an action reboot, as the agents' API says, unless the agent is
// known to cut off for good.
//
// verify="1" of a device or fence device asks the agent for the status
// afterwards and believes in nothing but "off" (exit status 2); a reboot becomes
// off, status, on.
//
// agent_limit="SECONDS" bounds a run of the agent.
//
// A run for the status skips a method that cannot tell, as fencing goes on after
// a method that fails. The node is off if one method says so and no device says "on".
//
// verify and agent_limit are not passed to agents.
package method

import (
	"bytes"
	"errors"
	"fmt"
	"log/slog"
	"math"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/haobox/haobox/applets/fenced/fencing"
	"github.com/haobox/haobox/conf/config"
	"github.com/haobox/haobox/internal/api"
	"github.com/haobox/haobox/internal/cluster/fence"
)

// Limits of fenced(8).
const (
	// MaxMethods and MaxDevices are how many are used of a node and of a
	// method.
	MaxMethods = 8
	MaxDevices = 8
	// MaxEntries is how many results of single devices (entries) are kept of an attempt.
	MaxEntries = 32
)

// DefaultAgentLimit bounds a run of an agent. The original waits forever. Our choice:
// our agents end by themselves within 2 minutes, old ones may need power_timeout
// for off and for on.
const DefaultAgentLimit = 5 * time.Minute

// exitOff is the exit status with which an agent answers "off" to the action status (the Fence Agent API).
const exitOff = 2

// ErrSelf means that a node was asked to fence itself. Nobody would be left to see the result.
var ErrSelf = errors.New("a node does not fence itself")

// Mode says what to run.
type Mode uint8

// The modes.
const (
	ModeFence   Mode = iota // ModeFence tries the methods until one succeeds.
	ModeUnfence             // ModeUnfence runs all unfence devices.
	ModeStatus              // ModeStatus asks the devices of all methods, or of one.
)

// String returns the word that fence_node prints for the mode.
func (m Mode) String() string { return [...]string{"fence", "unfence", "status"}[m] }

// Options are the settings of a run. The zero value is valid.
type Options struct {
	// Local is the node that this runs on; fencing it is refused.
	Local string
	// AgentLimit bounds runs of agents without an agent_limit; 0 means
	// DefaultAgentLimit.
	AgentLimit time.Duration
	// Method is the only one to use, from 1; 0 means all.
	Method int
	// Early is for a node that corosync still counts as a member. The run leaves the node off, and the regular fencing
	// switches it on later. An early run uses no method that merely cuts the node off from its disks or its network.
	// It also switches the node off by no method that follows such a cutting method: the regular fencing would succeed
	// with the cutting method and stop there, so nobody would switch the node on again.
	Early bool
	// Probe is for ModeStatus, if the answer decides something about a node that may be healthy. The run uses no
	// method that only cuts the node off, and sets Start.Probe.
	Probe bool
	// IsBuiltin tells our own agents from third-party ones, which Early and Probe runs distrust unless cluster.conf
	// opts in. A method with a distrusted agent switches nothing off, and its "off" is no proof. Its other answers
	// still count.
	IsBuiltin IsBuiltin
	// TrustAll lets an Early run use third-party agents, for a caller that takes its result as no proof.
	TrustAll bool
	// SwitchOn only runs what Early left out: it switches the node on again.
	SwitchOn bool
	// SkipWaitOn asks our own agents not to wait for the logon after a reboot. If they have to hold the logon back,
	// they end when the node is off, and the run switches it on in a step of its own.
	SkipWaitOn bool
	// OpenOffUntil is the time until which an "off" that another node has sent to the device may still take effect.
	// Our own agents do not switch the node on before then, because that "off" could hit its next boot.
	OpenOffUntil time.Time
	// Contest is for a node that may be fencing Local.
	Contest fencing.Contest
	// TestFlag is for ModeStatus. The run tests the flag guest that Local would raise in a race against the node.
	TestFlag bool
	// Seen are the node's guests that are known to exist, so that no agent has to look them up.
	Seen []Guest
	// Running is for ModeStatus. It says that the node is known to be running, so the run is a test of its devices.
	Running bool
	// Brief goes with Running. It says that such a test has lately worked, so one request for the status is enough.
	Brief bool
	// Identity says which machine the node is. A method that names another machine fails without being run.
	Identity fencing.Identity
	// Patience gives slow devices longer limits. It may be nil.
	Patience Patience
}

// Secret is text that no log may show. Its String is redacted.
type Secret []byte

// String says only how long it is.
func (s Secret) String() string { return fmt.Sprintf("(%d bytes)", len(s)) }

// LogValue is String, for slog.
func (s Secret) LogValue() slog.Value { return slog.StringValue(s.String()) }

// Action is what the caller does: Start or Done.
type Action interface{ action() }

// Start runs an agent. It is answered by Ended with the same ID.
type Start struct {
	ID int
	// Victim is the node that is to be fenced, unfenced or asked for.
	Victim string
	// Agent is a name to be looked up in PATH, or a path.
	Agent string
	// Device is the name of the fence device.
	Device string
	// LimitFactor multiplies the agent's own limits if it is above 1.
	LimitFactor int
	// Stdin is written to the agent; it holds passwords.
	Stdin Secret
	// Hide are the values in Stdin that must not be shown.
	Hide []string
	// Limit is when the agent is to be killed; never 0.
	Limit time.Duration
	// Probe says that the agent must not run unless it is known to understand the action status.
	Probe bool
	// SwitchesOff says that the agent is run to fence the node.
	SwitchesOff bool
	// Ticket, unless it is "", makes the agent ask fenced for permission before it switches the node off, because the
	// node may have rejoined meanwhile. fenced adds it; a Run never sets it.
	Ticket string
	// Urge says how urgent the agent's login at the device is. That decides whether it waits for other logins.
	Urge api.LoginUrge
}

// AsksStatus reports whether the agent only asks for the status.
func (s Start) AsksStatus() bool { return bytes.Contains(s.Stdin, []byte("\naction=status\n")) }

// Answered reports whether the agent has done what it was asked for.
func (s Start) Answered(ev Ended) bool {
	if ev.Failure != ExitedItself {
		return false
	}
	saidOff := ev.Exit == exitOff && s.AsksStatus()
	return ev.Exit == 0 || saidOff
}

// Done ends the run.
type Done struct {
	Result fencing.Result
	// Undefined says that there was nothing to run: no such node, or it has no
	// method or unfence device.
	Undefined bool
	// Off is for ModeStatus. It says that all devices of one method have answered "off", and no device "on".
	Off bool
	// Overflow is how many entries are not in the result: only MaxEntries are.
	Overflow int
}

func (Start) action() {}
func (Done) action()  {}

// Failure says whether an agent has exited by itself, and otherwise why it has no exit status.
type Failure uint8

// Failures of agents. Those after ExitedItself have no exit status.
const (
	ExitedItself Failure = iota
	CannotFork           // The machine lacks the resources for a process.
	CannotExec           // There is no such program, or it may not be run.
	Killed               // A signal has ended the agent.
	TimedOut             // The agent has exceeded its Limit.
	NotAsked             // It cannot tell the status of a node without harm.
)

// Ended is the end of an agent.
type Ended struct {
	ID      int
	Exit    int
	Failure Failure
	// Detail is a line on what went wrong, without secrets; "" is fine.
	Detail string
	Cause  fence.Cause
}

// deviceArgs is an attempt's text for one device as -vv shows it: with newlines as
// blanks, and without the values of secrets.
type deviceArgs struct {
	Method, Device int
	Text           string
}

// step is a run of an agent.
type step struct {
	method, device int // They count from 0, as in log lines.
	dev            config.Device
	// action overrides that of the configuration; "" leaves it alone.
	action string
	// expect says what an exit status means.
	expect expectation
	// code is 0 for a step that can be run. Otherwise it says why not, and detail may say more.
	code   api.FenceCode
	detail string
}

// expectation says how the result of a step is judged.
type expectation uint8

const (
	mustSucceed  expectation = iota // The method fails unless the agent succeeds.
	mustBeOff                       // The step verifies the one before it, at the same device.
	maySucceed                      // The step switches on after all are off, and may fail.
	reportStatus                    // The step only asks, in ModeStatus.
)

// Run is one attempt. It is a state machine that has no clock and starts nothing: the caller carries out its actions.
// It is not safe for concurrent use.
type Run struct {
	conf   *config.Config
	opt    Options
	mode   Mode
	victim string
	// methods holds the steps of each method, in order. For unfencing, each device is a method of its own.
	methods [][]step
	// current is the index of the method under way.
	current int
	// next is the index of the step under way in that method.
	next int
	// id is the ID of the newest Start.
	id            int
	stepStartedAt time.Time
	// failed says that some method has failed.
	failed bool
	// methodAnswered says that all devices of some method have told the status.
	methodAnswered bool
	// saidOn says that some device has said "on" of the node.
	saidOn bool
	// offInMethod counts the devices of the method under way that have said "off".
	offInMethod int
	// methodOff says that all devices of some trusted method have said "off".
	methodOff bool
	// done collects the result.
	done Done
	// finished says that done was returned.
	finished bool
	args     []deviceArgs
}

// FindNode returns the node of a configuration that a name means: exactly, up to
// its first dot, or by the short name of the node's second ring, whatever its
// case (fenced(8)). It is nil if there is none.
func FindNode(conf *config.Config, name string) *config.Node {
	short, _, _ := strings.Cut(name, ".")
	for _, want := range []string{name, short} {
		if n := conf.Node(want); n != nil {
			return n
		}
	}
	for i := range conf.Nodes {
		if alt := conf.Nodes[i].AltName; alt != nil {
			if s, _, _ := strings.Cut(alt.Name, "."); strings.EqualFold(s, short) {
				return &conf.Nodes[i]
			}
		}
	}
	return nil
}

// New begins a run, and returns its first action. victim is any name that FindNode accepts; for an unknown one, the
// run ends with Done.Undefined. The only error is ErrSelf.
func New(now time.Time, mode Mode, conf *config.Config, victim string, opt Options) (*Run, []Action, error) {
	if opt.AgentLimit <= 0 {
		opt.AgentLimit = DefaultAgentLimit
	}
	r := &Run{conf: conf, opt: opt, mode: mode, victim: victim}
	n := FindNode(conf, victim)
	if n != nil {
		r.victim = n.Name
	}
	isLocal := opt.Local != "" && r.victim == opt.Local
	if mode == ModeFence && isLocal {
		return nil, nil, fmt.Errorf("fence %s: %w", victim, ErrSelf)
	}
	r.plan(n)
	return r, r.proceed(now), nil
}

// Fence is New with ModeFence.
func Fence(now time.Time, conf *config.Config, victim string, opt Options) (*Run, []Action, error) {
	return New(now, ModeFence, conf, victim, opt)
}

// Attempt is New for what a fence daemon asks for. Done.Answer is its result.
func Attempt(now time.Time, conf *config.Config, a fencing.Fence, opt Options) (*Run, []Action, error) {
	opt.Early, opt.Probe, opt.SwitchOn, opt.SkipWaitOn = a.Early, a.Probe, a.SwitchOn, true
	opt.OpenOffUntil, opt.Contest = now.Add(a.OpenOff), a.Contest
	if a.StatusOnly {
		return New(now, ModeStatus, conf, a.Name, opt)
	}
	return Fence(now, conf, a.Name, opt)
}

// Answer is the result for the fence daemon: OK means that the node is off.
func (d Done) Answer(a fencing.Fence) fencing.Result {
	r := d.Result
	if a.StatusOnly && !d.Off {
		r.OK = false
	}
	return r
}

// Victim is the node's name in the configuration, or what was asked for.
func (r *Run) Victim() string { return r.victim }

// Mode returns what the run is for.
func (r *Run) Mode() Mode { return r.mode }

// ArgsOf returns the arguments of each agent that was started for the device of an entry. They are on one line and
// have no secrets, as "fence_node -vv" shows them.
func (r *Run) ArgsOf(e fencing.DeviceResult) (texts []string) {
	for _, a := range r.args {
		if a.Method == e.Method && a.Device == e.Device {
			texts = append(texts, a.Text)
		}
	}
	return texts
}

// plan fills r.methods with the steps to run. n is nil for an unknown node. A fault of the configuration becomes a
// step with a code, so that it appears in the result like any other failure.
func (r *Run) plan(n *config.Node) {
	fault := func(m int, code api.FenceCode) []step { return []step{{method: m, code: code}} }
	switch {
	case r.mode == ModeUnfence && n != nil:
		all := n.Unfence[:min(len(n.Unfence), MaxDevices)]
		for i, d := range all {
			r.methods = append(r.methods, []step{{device: i, dev: d, code: r.configFault(d)}})
		}
		if len(all) == 0 {
			r.done.Undefined = true
			r.methods = append(r.methods, fault(0, api.CodeNoDevice))
		}
		return
	case n == nil, len(n.Methods) == 0:
		r.done.Undefined = true
		r.methods = append(r.methods, fault(0, api.CodeNoMethod))
		return
	}
	methods := n.Methods[:min(len(n.Methods), MaxMethods)]
	if r.opt.Method > len(methods) {
		r.methods = append(r.methods, fault(r.opt.Method-1, api.CodeMethodNumber))
		return
	}
	for m := range methods {
		if r.opt.Method > 0 && m != r.opt.Method-1 {
			continue
		}
		// As in RHEL 6, a method that repeats the name of an earlier one runs the devices of that one.
		devices := methodNamed(methods, methods[m].Name).Devices
		devices = devices[:min(len(devices), MaxDevices)]
		// refusal is not nil if the method is known not to control this node. It is then the step that fails it.
		switch refusal := r.refusal(m, devices); {
		case r.opt.TestFlag && !slices.ContainsFunc(devices, r.isAsked):
			continue
		case r.mayBeHealthy() && slices.ContainsFunc(devices, r.cutsOff):
			// Such a method is left out, because it does not control the node's power.
			if r.mode == ModeFence && !r.opt.SwitchOn {
				return // The later methods are left out too: see Options.Early.
			}
		case r.opt.Early && slices.ContainsFunc(devices, r.asksHost):
			// This method asks the HMC whether the partition of the node's z/VM system is on. An early proof needs an
			// answer of z/VM itself, which shows that already. So the HMC would only cost time.
			continue
		case len(devices) == 0:
			r.methods = append(r.methods, fault(m, api.CodeNoDevice))
		case refusal != nil:
			r.methods = append(r.methods, refusal)
		case r.mode == ModeStatus:
			r.methods = append(r.methods, r.statusSteps(m, devices))
		default:
			steps := r.powerSteps(m, devices)
			if !r.opt.SwitchOn && slices.ContainsFunc(steps, r.distrusts) {
				// An Early run must not use this third-party agent. It must not use the later methods either,
				// because their turn comes only after this one has failed.
				return
			}
			if len(steps) > 0 { // with SwitchOn, a method may have nothing to do
				r.methods = append(r.methods, steps)
			}
		}
	}
}

// mayBeHealthy reports whether the run is about a node that the cluster has not given up, or that may have quorum too.
func (r *Run) mayBeHealthy() bool { return r.opt.Early || r.opt.Probe }

// statusSteps returns the steps that ask the devices of one method for the status.
func (r *Run) statusSteps(m int, devices []config.Device) (steps []step) {
	for i, d := range devices {
		if r.isAsked(d) {
			steps = append(steps,
				step{method: m, device: i, dev: d, action: "status", expect: reportStatus, code: r.configFault(d)})
		}
	}
	if steps == nil {
		return []step{{method: m, dev: devices[0], code: api.CodeStatusError}}
	}
	return steps
}

// isAsked reports whether a run for the status uses a device.
func (r *Run) isAsked(d config.Device) bool {
	if r.opt.TestFlag {
		return decidesRaces(r.conf, d) && !TurnsOn(r.action(d))
	}
	return HasStatus(r.conf, d)
}

// HasStatus reports whether a device can be asked for the status. fence_kdump(8) has no
// such action: it only waits for a node that writes a dump.
func HasStatus(conf *config.Config, d config.Device) bool {
	return !conf.FenceAgent(d).AwaitsDump
}

// methodNamed returns the first method of a name. fenced(8) looks methods up in this way.
func methodNamed(methods []config.Method, name string) config.Method {
	for _, m := range methods {
		if m.Name == name {
			return m
		}
	}
	return config.Method{}
}

// powerSteps returns the steps of one method: all that switch off, and then all that switch on.
func (r *Run) powerSteps(m int, devices []config.Device) []step {
	offDevices := 0
	for _, d := range devices {
		if !TurnsOn(r.action(d)) {
			offDevices++
		}
	}
	if offDevices == 0 { // Success would prove nothing.
		return []step{{method: m, code: api.CodeNoDevice}}
	}
	var off, on []step
	for i, d := range devices {
		st := step{method: m, device: i, dev: d, code: r.configFault(d)}
		if TurnsOn(r.action(d)) {
			st.expect = maySucceed
			on = append(on, st)
			continue
		}
		if OnlyAsks(r.action(d)) {
			st.code = api.CodeConfigArgs
		}
		// A reboot is split into "off" and "on" if something must happen in between: the other devices switch off, the
		// status is verified, or an Early run ends.
		verify := r.conf.FenceOptions(d).Verify()
		splitsReboot := offDevices > 1 || verify || r.opt.Early
		switch {
		case r.reboots(d) && splitsReboot:
			st.action = "off"
			on = append(on, step{method: m, device: i, dev: d, action: "on", expect: maySucceed, code: st.code})
		case verify && r.action(d) == "": // The default of this agent is to cut off, so no "on" follows.
			st.action = "off"
		}
		off = append(off, st)
		if verify {
			off = append(off, step{method: m, device: i, dev: d, action: "status", expect: mustBeOff, code: st.code})
		}
	}
	switch {
	case r.opt.SwitchOn:
		for i := range on {
			on[i].expect = mustSucceed
		}
		return on
	case r.opt.Early:
		return off
	}
	return append(off, on...)
}

// cutsOff reports whether a device fences a node without taking its power. In a run that switches the node off,
// fence_kdump does not count as such a device. It must still run there, so that a dump is not cut short.
func (r *Run) cutsOff(d config.Device) bool {
	agent := r.conf.FenceAgent(d)
	switchesOff := r.mode == ModeFence && !r.opt.SwitchOn
	if agent.AwaitsDump && switchesOff {
		return false
	}
	return agent.CutsOff
}

// asksHost reports whether a device only knows the partition of a node's z/VM system. Its "off" is a proof, but its
// "on" says nothing about the node.
func (r *Run) asksHost(d config.Device) bool {
	return r.conf.FenceAgent(d).AsksHost
}

// Off returns the result as soon as it is certain: the node is off, and the run
// only has to switch it on again.
func (r *Run) Off() (result fencing.Result, certain bool) {
	// The maySucceed steps come last in a method, so all its devices have confirmed "off" by then.
	if r.finished || r.methods[r.current][r.next].expect != maySucceed {
		return fencing.Result{}, false
	}
	return fencing.Result{OK: true, Entries: slices.Clone(r.done.Result.Entries)}, true
}

// TurnsOn reports whether an action of a fence agent lets a node in again.
func TurnsOn(action string) bool { return action == "on" || action == "enable" }

// OnlyAsks reports whether an action of a fence agent leaves the node as it is:
// its success is not a proof that the node is off.
func OnlyAsks(action string) bool {
	switch action {
	case "status", "monitor", "list", "list-status", "metadata", "manpage", "validate-all", "diag":
		return true
	}
	return false
}

// reboots reports whether a device means to switch off and on. A node that was
// cut off for good must not be let in again.
func (r *Run) reboots(d config.Device) bool {
	switch r.action(d) {
	case "reboot", "cycle":
		return true
	case "":
		fd := r.conf.FenceDevice(d.Name)
		return fd != nil && !config.FenceAgentNamed(fd.Agent).CutsOff
	}
	return false
}

// action is the configured action in effect.
func (r *Run) action(d config.Device) string { return r.conf.FenceOptions(d).Action() }

// configFault returns why a device cannot be used, or 0.
func (r *Run) configFault(d config.Device) api.FenceCode {
	fd := r.conf.FenceDevice(d.Name)
	switch {
	case fd == nil, fd.Agent == "":
		return api.CodeConfigAgent
	case len(agentInput(d, *fd, r.victim, "")) > config.MaxFenceArgs,
		hasLineBreak(r.victim), slices.ContainsFunc(d.Args, argHasLineBreak),
		slices.ContainsFunc(fd.Args, argHasLineBreak):
		return api.CodeConfigArgs
	}
	return 0
}

// hasLineBreak reports whether an agent would take a part of s for another argument.
func hasLineBreak(s string) bool { return strings.ContainsAny(s, "\r\n") }

func argHasLineBreak(a config.Arg) bool { return hasLineBreak(a.Value) }

// agentInput is what the agent reads: config.FenceArgs without what is ours. An
// action given here takes the place of the configured ones, in the device's and
// in the fence device's attributes: agents take the last, and a status that
// reboots the node would be a nasty surprise.
func agentInput(d config.Device, fd config.FenceDevice, victim, action string) []byte {
	d.Args, fd.Args = passedArgs(d.Args, action), passedArgs(fd.Args, action)
	out := config.FenceArgs(d, fd, victim)
	if action == "" {
		return out
	}
	// The action goes after the line with "nodename=". FenceArgs adds such a line unless there is one, and ends each
	// line with a newline, so both searches succeed.
	i := bytes.Index(out, []byte("nodename="))
	end := i + bytes.IndexByte(out[i:], '\n') + 1
	return append(append(bytes.Clone(out[:end]), "action="+action+"\n"...), out[end:]...)
}

// passedArgs returns the arguments that an agent gets. A non-empty action replaces the configured one.
func passedArgs(args []config.Arg, action string) (out []config.Arg) {
	for _, a := range args {
		ours := a.Name == "verify" || a.Name == "agent_limit"
		isAction := a.Name == "action" || a.Name == "option"
		replaced := action != "" && isAction
		if !ours && !replaced {
			out = append(out, a)
		}
	}
	return out
}

// Step takes the end of the agent under way. An Ended of another ID is ignored.
// Otherwise the result is exactly one action, as is that of New.
func (r *Run) Step(now time.Time, ev Ended) []Action {
	if r.finished || ev.ID != r.id {
		return nil
	}
	st := r.methods[r.current][r.next]
	good := ev.Failure == ExitedItself && ev.Exit == 0
	code, detail := api.CodeSuccess, ev.Detail
	switch st.expect {
	case mustSucceed, maySucceed:
		if !good {
			code = api.CodeAgent
			if ev.Failure == CannotFork {
				code = api.CodeFork
			}
			if detail == "" {
				detail = describe(ev)
			}
		}
	case mustBeOff, reportStatus:
		switch {
		case good:
			code = api.CodeStatusOn
		case ev.Failure == ExitedItself && ev.Exit == exitOff:
			code = api.CodeStatusOff
		case ev.Failure == NotAsked:
			code = api.CodeNotAsked
		default:
			code = api.CodeStatusError
		}
	}
	cause := ev.Cause
	if code == api.CodeStatusOff && r.opt.Running && misspeltGuest(r.conf, st.dev) != "" {
		cause |= fence.CauseNoGuest
	}
	return r.recordResult(now, st, code, detail, cause)
}

func describe(ev Ended) string {
	switch ev.Failure {
	case CannotFork:
		return "no process could be started"
	case CannotExec:
		return "the agent could not be started"
	case Killed:
		return "the agent was killed"
	case TimedOut:
		return "the agent exceeded its time limit"
	}
	return "exit status " + strconv.Itoa(ev.Exit)
}

// recordResult takes the code of a step and goes on.
func (r *Run) recordResult(now time.Time, st step, code api.FenceCode, detail string, cause fence.Cause) []Action {
	e := fencing.DeviceResult{
		Method: st.method, Device: st.device, Code: code, Start: r.stepStartedAt, End: now,
		Detail: detail, Cause: cause,
	}
	if fd := r.conf.FenceDevice(st.dev.Name); fd != nil {
		e.Agent = fd.Agent
	}
	steps := r.methods[r.current]
	// verified says that the next step asks the same device whether the node is off.
	verified := r.next+1 < len(steps) && steps[r.next+1].expect == mustBeOff && steps[r.next+1].device == st.device
	switch st.expect {
	case mustSucceed:
		if code != api.CodeSuccess {
			r.addEntry(e)
			return r.failMethod(now)
		}
		if verified {
			r.next++ // the status decides what the entry says
			return r.proceed(now)
		}
		r.addEntry(e)
		if r.defersOn(st) && cause.Has(fence.CauseOnDeferred) {
			// The agent has only switched the node off, so the run gets a step that switches it on.
			st.action, st.expect = "on", maySucceed
			r.methods[r.current] = append(steps, st)
		}
	case mustBeOff:
		if code != api.CodeStatusOff {
			if e.Detail == "" {
				e.Detail = "the agent reported success, but its status says otherwise"
			}
			r.addEntry(e)
			return r.failMethod(now)
		}
		e.Code = api.CodeSuccess
		r.addEntry(e)
	case maySucceed:
		if code != api.CodeSuccess {
			e.Detail = strings.TrimSuffix("the node is off, but was not switched on: "+e.Detail, ": ")
			r.addEntry(e)
		}
	case reportStatus:
		r.addEntry(e)
		if code != api.CodeStatusOn && code != api.CodeStatusOff {
			return r.failMethod(now)
		}
		r.countStatus(st, code)
	}
	r.next++
	return r.proceed(now)
}

// countStatus adds the answer "on" or "off" of the step under way to what the run knows of the node's power.
func (r *Run) countStatus(st step, code api.FenceCode) {
	if code == api.CodeStatusOn && !r.asksHost(st.dev) {
		r.saidOn = true
	}
	if r.next == 0 {
		r.offInMethod = 0
	}
	if code == api.CodeStatusOff {
		r.offInMethod++
	}
	steps := r.methods[r.current]
	if r.offInMethod == len(steps) && r.provesOff(steps) {
		r.methodOff = true
	}
}

// failMethod ends the method under way, and goes on with the next. An Early run for the status fails as a whole
// instead. Its node is still a member, so the proof needs every device: a silent one might have said "on".
func (r *Run) failMethod(now time.Time) []Action {
	if r.mode == ModeStatus && r.opt.Early {
		return r.finish(false)
	}
	r.failed = true
	r.current, r.next = r.current+1, 0
	return r.proceed(now)
}

// proceed starts what comes next.
func (r *Run) proceed(now time.Time) []Action {
	for r.current < len(r.methods) {
		steps := r.methods[r.current]
		if r.next == len(steps) { // All steps of the method have succeeded.
			if r.mode == ModeFence {
				return r.finish(true)
			}
			r.methodAnswered = true
			r.current, r.next = r.current+1, 0
			continue
		}
		st := steps[r.next]
		if st.expect != mustBeOff { // A verification shares its entry, and so its start, with the step before it.
			r.stepStartedAt = now
		}
		if st.code != 0 {
			return r.skipUnusable(now, st)
		}
		return []Action{r.startAgent(now, st)}
	}
	switch r.mode {
	case ModeUnfence:
		return r.finish(!r.failed)
	case ModeStatus:
		return r.finish(r.methodAnswered)
	}
	return r.finish(false)
}

// startAgent returns the Start for a step, and records its arguments for ArgsOf. The step has no code, so its fence
// device exists.
func (r *Run) startAgent(now time.Time, st step) Start {
	fd := *r.conf.FenceDevice(st.dev.Name)
	r.id++
	// A slow device gets a multiple of the limit, but the factor alone never takes it beyond DefaultAgentLimit.
	factor := r.opt.Patience[fd.Name]
	usual := max(r.opt.AgentLimit, min(r.opt.AgentLimit*time.Duration(factor), DefaultAgentLimit))
	s := Start{
		ID: r.id, Victim: r.victim, Agent: fd.Agent, Stdin: agentInput(st.dev, fd, r.victim, st.action),
		Limit: Limit(r.conf, st.dev, usual), Probe: r.opt.Probe, Device: fd.Name, LimitFactor: factor,
		Urge: r.urge(), SwitchesOff: r.mode == ModeFence && st.expect == mustSucceed && !r.opt.SwitchOn,
	}
	if config.FenceAgentNamed(fd.Agent).Builtin {
		s.Stdin = slices.Concat(r.builtinDefaults(now, st), r.raceArgs(st.dev), s.Stdin)
	}
	s.Stdin = append(s.Stdin, r.knownGuestArg(st.dev)...)
	s.Hide = secretValues(st.dev.Args, fd.Args)
	r.args = append(r.args,
		deviceArgs{Method: st.method, Device: st.device, Text: redactedInput(st.dev, fd, r.victim, st.action)})
	return s
}

// urge returns how urgent the logins of the run are. A Probe or Early run only saves time, so it ranks below the
// fencing that services wait for.
func (r *Run) urge() api.LoginUrge {
	switch {
	case r.opt.Probe:
		return api.UrgeProbe
	case r.opt.Early && !r.opt.SwitchOn:
		return api.UrgeReport
	}
	return api.UrgeFence
}

// builtinDefaults are arguments for our own agents. What is configured comes later and wins.
func (r *Run) builtinDefaults(now time.Time, st step) (args Secret) {
	if st.expect == reportStatus {
		// "Off" decides here: a guest that may run elsewhere or have another name is not off.
		return Secret("verify_plug=1\n")
	}
	if r.skipsWaitOn(st) {
		args = Secret("skip_wait_on=1\n")
	}
	if r.defersOn(st) {
		args = append(args, "defer_on=1\n"...)
	}
	if open := r.opt.OpenOffUntil.Sub(now); open > 0 && r.conf.FenceAgent(st.dev).AsksPermit() {
		args = fmt.Appendf(args, "open_off=%.0f\n", math.Ceil(open.Seconds()))
	}
	return args
}

// skipsWaitOn reports whether a step is a reboot whose agent need not wait until the node is on again.
func (r *Run) skipsWaitOn(st step) bool {
	return r.opt.SkipWaitOn && st.action == "" && r.reboots(st.dev)
}

// defersOn reports whether a step is a reboot whose agent may leave the "on" to the run. The agent does so while an
// earlier "off" may still hit the next boot, and the services need not wait for that.
func (r *Run) defersOn(st step) bool {
	return r.skipsWaitOn(st) && r.conf.FenceAgent(st.dev).AsksPermit()
}

// skipUnusable records a step that cannot be run, and fails its method.
func (r *Run) skipUnusable(now time.Time, st step) []Action {
	e := fencing.DeviceResult{
		Method: st.method, Device: st.device, Code: st.code, Start: now, End: now, Detail: st.detail,
	}
	if fd := r.conf.FenceDevice(st.dev.Name); fd != nil && st.dev.Name != "" {
		e.Agent = fd.Agent
	}
	r.addEntry(e)
	return r.failMethod(now)
}

// Limit returns after how long the agent of a device is ended. usual is the limit for a device that needs no other.
func Limit(conf *config.Config, d config.Device, usual time.Duration) time.Duration {
	switch own := conf.FenceOptions(d).AgentLimit(); {
	case own > 0:
		return own
	case conf.Agent(d) == config.AgentQdisk && conf.Quorumd != nil:
		return max(usual, config.QdiskFenceLimit(conf.Quorumd.WatchdogTimeout))
	case conf.Agent(d) == config.AgentSBD:
		return config.MaxAgentLimit // The agent has its limits from the disks.
	}
	return usual
}

// addEntry keeps an entry.
func (r *Run) addEntry(e fencing.DeviceResult) {
	if len(r.done.Result.Entries) == MaxEntries {
		r.done.Overflow++
		return
	}
	r.done.Result.Entries = append(r.done.Result.Entries, e)
}

func (r *Run) finish(ok bool) []Action {
	r.finished = true
	r.done.Result.OK = ok && !r.done.Undefined
	r.done.Off = r.mode == ModeStatus && r.done.Result.OK && !r.saidOn && r.methodOff
	return []Action{r.done}
}

// minHidden is how long the value of an unknown parameter must be to be hidden in
// what agents say. Our choice: a "1" or "on" is everywhere.
const minHidden = 4

// secretValues lists the secrets among arguments, the longest first: one may be the
// beginning of another.
func secretValues(lists ...[]config.Arg) (out []string) {
	for _, l := range lists {
		for _, a := range l {
			isPassword := a.Value != "" && config.Password("fencedevice", a.Name)
			isLongSecret := a.Secret() && len(a.Value) >= minHidden
			if isPassword || isLongSecret {
				out = append(out, a.Value)
			}
		}
	}
	slices.SortStableFunc(out, func(a, b string) int { return len(b) - len(a) })
	return out
}

// redactedInput is agentInput with newlines as blanks and without secrets.
func redactedInput(d config.Device, fd config.FenceDevice, victim, action string) string {
	redact := func(args []config.Arg) (out []config.Arg) {
		for _, a := range args {
			_, v, _ := strings.Cut(a.String(), "=")
			out = append(out, config.Arg{Name: a.Name, Value: v})
		}
		return out
	}
	d.Args, fd.Args = redact(d.Args), redact(fd.Args)
	return strings.ReplaceAll(string(agentInput(d, fd, victim, action)), "\n", " ")
}
