package vmsim

import (
	"maps"
	"slices"
	"strings"
	"time"

	zvm "github.com/haobox/haobox/applets/fence_zvm"
	"github.com/haobox/haobox/applets/fence_zvm/smapi"
	"github.com/haobox/haobox/applets/fenced/method"
	"github.com/haobox/haobox/internal/agentproto"
)

// This file runs the real core of fence_zvmip against the simulated z/VM. An "order" is a request to log a guest off.
// The agent asks fenced for a permit before each order. A power request is "open" while z/VM may still execute it, and
// the agent records such requests in its machine's ledger. A "member" is one z/VM system of an SSI cluster.

// Machine is where agents run. After calls do when d has passed, unless the machine is off by then. While the machine
// is frozen, the call is held back.
type Machine interface {
	After(d time.Duration, do func())
}

// Caller is what an agent knows of the program that has started it. The zero value permits everything.
type Caller struct {
	// AskPermit stands in for permit.Await, and calls answer with the decision of fenced. It may be nil.
	AskPermit func(won bool, answer func(granted bool))
	// Ordering is called for each order that goes out after a permit. It must be set if AskPermit is.
	Ordering func()
	// Reaches reports whether the network carries anything between its machine and the system at an address.
	Reaches func(address string) bool
	// Ledger is that of its machine. Without one, the agent knows only its own requests.
	Ledger *agentproto.Ledger
}

// Order stands in for an agent of another hypervisor. It calls next when its order may go out.
func (c Caller) Order(next func()) {
	if c.AskPermit == nil {
		next()
		return
	}
	c.AskPermit(false, func(granted bool) {
		if granted {
			c.Ordering()
			next()
		}
	})
}

// agentProcess is a process of fence_zvmip on a machine: the core of the agent, asking
// the simulated z/VM. It goes on when the daemon that started it is killed.
type agentProcess struct {
	m       Machine
	hv      *Hypervisor
	caller  Caller
	core    zvm.Operation
	guest   string
	open    map[int]func() // hangs up each call that is under way, by its ID
	done    func(zvm.Outcome)
	members []string
	over    bool          // the process has ended, or was killed
	wake    time.Duration // when the newest timer is due; the older ones do nothing
}

// StartAgent starts fence_zvmip on a machine with the input in. done is called when the agent has ended, unless the
// machine is off by then. kill ends the agent without a call of done.
func (h *Hypervisor) StartAgent(m Machine, in Input, caller Caller, done func(zvm.Outcome)) (kill func()) {
	if caller.Ledger == nil {
		caller.Ledger = &agentproto.Ledger{Now: h.now}
	}
	// An order of another node may still be executed for this long. It stands in the ledger until then, so that the
	// agent does not switch the guest on meanwhile.
	if in.OpenOff > 0 {
		end := caller.Ledger.Begin(agentproto.Off, in.Port, in.OpenOff)
		const stillOpen = false
		m.After(in.OpenOff, func() { end(stillOpen) })
	}
	if in.TestFlag {
		in.Action = zvm.TestFlag
	}
	a := &agentProcess{m: m, hv: h, caller: caller, members: in.Members, open: map[int]func(){}, done: done,
		guest: in.Port, core: zvm.NewOperation(zvm.Plan{
			// Whatever does not come from the input is the default of fence_zvmip.
			Action: in.Action, Guest: in.Port, Members: in.Members, SkipWaitOn: in.SkipWaitOn,
			ForceTime:        smapi.Immediate,
			MissingAsOff:     true,
			FirstAnswerLimit: 10 * time.Second, CallLimit: 10 * time.Second, PowerTimeout: 20 * time.Second,
			AnswerLimit: 5 * time.Second, PollInterval: time.Second, OnAttempts: 1,
			Unreachable: in.Unreachable, DeferOn: in.DeferOn, Race: in.Race,
		}, caller.Ledger)}
	// The start of a process takes a moment.
	m.After(5*time.Millisecond, func() { a.step(nil) })
	return a.end
}

// end ends the process, and hangs up all of its calls.
func (a *agentProcess) end() {
	if a.over {
		return
	}
	a.over = true
	for _, id := range slices.Sorted(maps.Keys(a.open)) { // The order of the map would differ from run to run.
		a.open[id]()
	}
	clear(a.open)
}

// step runs the core once, and does what it asks for. answer is nil at the start and after a timer.
func (a *agentProcess) step(answer *zvm.Answer) {
	if a.over {
		return
	}
	acts := a.core.Step(a.hv.now(), answer)
	if acts.Done != nil {
		a.end()
		a.done(*acts.Done)
		return
	}
	for _, c := range acts.Calls {
		if c.Function == zvm.AskPermit {
			a.askPermit(c)
		} else {
			a.call(c)
		}
	}
	if acts.Wake.IsZero() {
		return
	}
	at := acts.Wake.Sub(a.hv.epoch)
	a.wake = at
	a.m.After(max(at-a.hv.sim.Now(), 0), func() {
		if a.wake == at {
			a.step(nil)
		}
	})
}

// askPermit asks fenced whether an order may go out.
func (a *agentProcess) askPermit(c zvm.Call) {
	answer := func(granted bool) {
		result := zvm.Answer{ID: c.ID}
		if !granted {
			result.Err = &agentproto.FaultError{Detail: "fenced gave no permit"}
		}
		// Going through the machine holds the answer back while that is frozen, and drops it if that is off.
		a.m.After(0, func() { a.step(&result) })
	}
	if a.caller.AskPermit == nil {
		answer(true)
		return
	}
	a.caller.AskPermit(c.Won, answer)
}

// call sends a request to z/VM. The core gets its answer or a timeout, whichever comes first.
func (a *agentProcess) call(c zvm.Call) {
	if c.IsOrder() && c.Target == a.guest && a.caller.Ordering != nil {
		a.caller.Ordering()
	}
	req := c.Request(smapiUser)
	answered := false
	recordAnswer := c.Record(a.caller.Ledger, c.Limit)
	answer := func(resp smapi.Response, err error) {
		if answered || a.over {
			return
		}
		answered = true
		delete(a.open, c.ID)
		ans := zvm.AnswerOf(c.ID, req, resp, err)
		recordAnswer(ans)
		a.step(&ans)
	}
	hangup := a.hv.Call(a.members[c.Member], a.caller.Reaches, req, func(r smapi.Response, err error) {
		a.m.After(time.Millisecond, func() { answer(r, err) })
	})
	a.open[c.ID] = hangup
	a.m.After(c.Limit, func() {
		if !answered && !a.over {
			if hangup := a.open[c.ID]; hangup != nil {
				hangup()
			}
			answer(smapi.Response{},
				&smapi.TransportError{Function: c.Function, Kind: smapi.ErrLost, Err: smapi.ErrTimeout})
		}
	})
}

// Input is what an agent reads on standard input, as far as it matters here. Port is the guest, and Members are the
// addresses of the z/VM systems. OpenOff is how long an order of another node may still be executed. The other fields
// are passed on to zvm.Plan.
type Input struct {
	Port, Action string
	Members      []string
	SkipWaitOn   bool
	DeferOn      bool
	OpenOff      time.Duration
	Unreachable  zvm.Unreachable
	Race         zvm.Race
	TestFlag     bool
}

// Complete reports whether it names a guest and a system.
func (in Input) Complete() bool { return in.Port != "" && len(in.Members) > 0 }

// ReadInput parses the lines KEY=VALUE of an agent's standard input. It ignores unknown keys.
func ReadInput(stdin string) Input {
	in := Input{Action: agentproto.Reboot}
	yields := ""
	for line := range strings.Lines(stdin) {
		key, value, _ := strings.Cut(strings.TrimSuffix(line, "\n"), "=")
		switch key {
		case "port", "plug", "target":
			in.Port = value
		case "skip_wait_on":
			in.SkipWaitOn = value == "1"
		case agentproto.DeferOn:
			in.DeferOn = value == "1"
		case agentproto.OpenOff:
			in.OpenOff, _ = agentproto.ParseSeconds(value) // fenced itself writes this number.
		case agentproto.RaceGuest:
			in.Race.Self, in.Race.KeepsFlag = value, true
		case agentproto.RaceFlags:
			in.Race.Flags = value == "1"
		case agentproto.RaceYields:
			yields = value
		case agentproto.TestFlag:
			in.TestFlag = value == "1"
		case "ssi_unreachable":
			in.Unreachable = zvm.UnreachableOf(value)
		case "action", "option":
			in.Action = value
		case "ipaddr", "ip", "members":
			in.Members = strings.Fields(strings.ReplaceAll(value, ",", " "))
		}
	}
	in.Race.Yields = yields == "1" || yields == "" && in.Race.Self > strings.ToUpper(in.Port)
	return in
}

// Within returns a program that is killed when its time limit is over, and then ends with method.TimedOut. Its end is
// reported at most once, and not after the caller has killed it.
func Within(m Machine, program method.Program) method.Program {
	return func(a method.Start, ended func(method.Ended)) (kill func()) {
		over, killProgram := false, func() {}
		kill = func() {
			over = true
			killProgram()
		}
		killProgram = program(a, func(e method.Ended) {
			if !over {
				over = true
				ended(e)
			}
		})
		m.After(a.Limit, func() {
			if !over {
				kill()
				ended(method.Ended{Failure: method.TimedOut})
			}
		})
		return kill
	}
}
