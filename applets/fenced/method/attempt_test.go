package method

import (
	"fmt"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/google/go-cmp/cmp"

	"github.com/haobox/haobox/applets/fenced/fencing"
	"github.com/haobox/haobox/conf/config"
	"github.com/haobox/haobox/internal/api"
	"github.com/haobox/haobox/internal/cluster/fence"
)

// methods is a configuration whose node has a method for each text. A text is the attributes of
// devices, separated by " + ", each after the name of its agent.
func methods(t *testing.T, texts ...string) *config.Config {
	var node, devices strings.Builder
	for m, text := range texts {
		fmt.Fprintf(&node, `<method name="m%d">`, m)
		for d, device := range strings.Split(text, " + ") {
			agent, attributes, _ := strings.Cut(device, " ")
			if agent != "" {
				fmt.Fprintf(&node, `<device name="d%d.%d" %s/>`, m, d, attributes)
			}
			if agent != "undefined" {
				fmt.Fprintf(&devices, `<fencedevice name="d%d.%d" agent=%q/>`, m, d, agent)
			}
		}
		node.WriteString(`</method>`)
	}
	return conf(t, "<fence>"+node.String()+"</fence>", devices.String())
}

// TestAttempt: what a fence daemon asks for, which agents run, and whether it hears that the node is off.
func TestAttempt(t *testing.T) {
	t.Parallel()
	deferred := Ended{Cause: fence.CauseOnDeferred}
	var (
		fence, early, on = fencing.Fence{}, fencing.Fence{Early: true}, fencing.Fence{Early: true, SwitchOn: true}
		look, earlyLook  = fencing.Fence{StatusOnly: true}, fencing.Fence{Early: true, StatusOnly: true}
		works, off       = Ended{}, Ended{Exit: 2}
	)
	type texts = []string
	for _, tc := range []struct {
		name    string
		ask     fencing.Fence
		methods texts
		end     Ended // of every agent
		// asked has what the agents read, without names.
		asked string
		ok    bool
	}{
		{"services do not wait for the logon", fence, texts{"fence_zvm"}, works,
			"skip_wait_on=1 defer_on=1 agent=fence_zvm", true},
		{"a logon that the agent has held back is a step of its own", fence, texts{"fence_zvm"}, deferred,
			"skip_wait_on=1 defer_on=1 agent=fence_zvm action=on agent=fence_zvm", true},
		{"only our agents can ask for that", fence, texts{"a"}, deferred, "agent=a", true},
		{"they learn of the order of another master", fencing.Fence{OpenOff: 1500 * time.Millisecond},
			texts{"fence_zvm + a"}, works, "open_off=2 action=off agent=fence_zvm action=off agent=a " +
				"open_off=2 action=on agent=fence_zvm action=on agent=a", true},
		{"unless they control no hypervisor", fencing.Fence{OpenOff: time.Second}, texts{"fence_qdisk"}, works,
			"agent=fence_qdisk", true},
		{"that is only for a reboot", fence, texts{`fence_zvm action="off"`}, works,
			"action=off agent=fence_zvm", true},
		{"an agent fails", fence, texts{"a"}, Ended{Exit: 1}, "agent=a", false},
		{"an agent that was killed has no exit status", fence, texts{"a"}, Ended{Failure: Killed}, "agent=a", false},
		{"nor one that was asked for the status", look, texts{"a"}, Ended{Failure: TimedOut, Exit: 2},
			"action=status agent=a", false},
		{"enable lets a node in", fence, texts{`a action="enable"`}, works, "", false},
		{"option is the old name of action", fence, texts{`a option=" Status"`}, works, "", false},
		{"a value with a line break", fence, texts{`a port="1&#10;action=status"`}, works, "", false},
		{"only so many devices are used", look, texts{strings.Repeat("a + ", MaxDevices) + "undefined"}, off,
			strings.Repeat("action=status agent=a ", MaxDevices), true},

		{"an early attempt leaves the node off", early, texts{"fence_zvm"}, works, "action=off agent=fence_zvm", true},
		{"it goes on after a device that is not defined", early, texts{"undefined", "a"}, works,
			"action=off agent=a", true},
		{"switching on skips what cuts off", on, texts{"fence_scsi", "fence_kdump + a", "b"}, works,
			"action=on agent=b", true},
		{"so does the look at a member", earlyLook, texts{"fence_scsi", "fence_kdump", "a"}, off,
			"action=status agent=a", true},
		{"a method without a device does not say off", look, texts{""}, off, "", false},
		{"nor does one with a device that is not defined", look, texts{"a + undefined"}, off,
			"action=status agent=a", false},
		{"nor fence_kdump", look, texts{"fence_kdump"}, off, "", false},
		{"methods that cannot tell are skipped", look, texts{"fence_kdump", "", "a", "undefined"}, off,
			"action=status agent=a", true},
		{"fence_kdump does not silence its method", look, texts{"fence_kdump + a"}, off,
			"action=status agent=a", true},
	} {
		tc.ask.Name = "CNODE1"
		run, actions, err := Attempt(epoch, methods(t, tc.methods...), tc.ask, Options{Local: "CNODE2.example.com"})
		if err != nil {
			t.Fatal(err)
		}
		var asked []string
		for s, is := actions[0].(Start); is; s, is = actions[0].(Start) {
			asked = append(asked, strings.Fields(strings.Replace(string(s.Stdin), "nodename=CNODE1", "", 1))...)
			tc.end.ID = s.ID
			actions = run.Step(epoch, tc.end)
		}
		if ok := actions[0].(Done).Answer(tc.ask).OK; ok != tc.ok || !slices.Equal(asked, strings.Fields(tc.asked)) {
			t.Errorf("%s: ok is %v after %q", tc.name, ok, asked)
		}
		if _, certain := run.Off(); certain {
			t.Errorf("%s: the run says off after its end", tc.name)
		}
	}
}

// TestLook: a node that was never seen is off if all devices of one method say so, and no device says on.
func TestLook(t *testing.T) {
	t.Parallel()
	const on, unknown, off = 0, 1, 2
	for _, tc := range []struct {
		exits map[string]int
		want  bool
	}{
		{map[string]int{"a": unknown, "c": off}, true},
		{map[string]int{"a": off, "b": off, "c": unknown}, true},
		{map[string]int{"a": off, "b": unknown, "c": unknown}, false},
		{map[string]int{"a": off, "b": unknown, "c": off}, true},
		{map[string]int{"a": on, "b": unknown, "c": off}, false},
		{map[string]int{"a": off, "b": off, "c": on}, false},
	} {
		look := fencing.Fence{Name: "CNODE1", StatusOnly: true}
		run, actions, _ := Attempt(epoch, methods(t, "a + b", "c"), look, Options{})
		for s, is := actions[0].(Start); is; s, is = actions[0].(Start) {
			actions = run.Step(epoch, Ended{ID: s.ID, Exit: tc.exits[s.Agent]})
		}
		if got := actions[0].(Done).Answer(look).OK; got != tc.want {
			t.Errorf("after the exit statuses %v, the node counts as off: %v", tc.exits, got)
		}
	}
}

func TestNew_UnknownNode(t *testing.T) {
	t.Parallel()
	for _, mode := range []Mode{ModeFence, ModeUnfence, ModeStatus} {
		_, actions, err := New(epoch, mode, methods(t, "a"), "", Options{})
		if err != nil {
			t.Fatal(err)
		}
		if d := actions[0].(Done); d.Result.OK || d.Off || !d.Undefined {
			t.Errorf("mode %d: %+v", mode, d)
		}
	}
}

// TestRun_Input: an agent gets no more than fenced(8) allows, and no name that it would take for two arguments.
func TestRun_Input(t *testing.T) {
	t.Parallel()
	room := config.MaxFenceArgs - len("x=\nnodename=CNODE1\nagent=a\n")
	for _, tc := range []struct {
		node   string
		length int
		runs   bool
	}{{"CNODE1", room, true}, {"CNODE1", room + 1, false}, {"CNODE1\naction=status", 1, false}} {
		doc := methods(t, fmt.Sprintf("a x=%q", strings.Repeat("x", tc.length))).Doc
		doc.Root.Child("clusternodes").Child("clusternode").SetAttr("name", tc.node)
		_, actions, _ := Fence(epoch, config.Decode(doc), tc.node, Options{})
		if _, runs := actions[0].(Start); runs != tc.runs {
			t.Errorf("node %q, %d bytes: the agent runs: %v", tc.node, tc.length, runs)
		}
	}
}

// TestRun_Entries: an entry has what the agent said, and the time from switching off to the end of the check.
// The end of an agent counts once.
func TestRun_Entries(t *testing.T) {
	t.Parallel()
	run, actions, _ := Fence(epoch, methods(t, `a verify="1"`, "b"), "CNODE1", Options{})
	at := func(second int) time.Time { return epoch.Add(time.Duration(second) * time.Second) }
	for i, end := range []Ended{{}, {Exit: 1, Detail: "no answer"}, {Exit: 1, Detail: "no route"}} {
		end.ID = actions[0].(Start).ID
		actions = run.Step(at(i+1), end)
		if again := run.Step(at(i+1), end); again != nil {
			t.Fatalf("the end of agent %d counts twice: %v", i+1, again)
		}
	}
	want := []fencing.DeviceResult{
		{Agent: "a", Code: api.CodeStatusError, Start: at(0), End: at(2), Detail: "no answer"},
		{Agent: "b", Code: api.CodeAgent, Start: at(2), End: at(3), Detail: "no route", Method: 1},
	}
	if diff := cmp.Diff(want, actions[0].(Done).Result.Entries); diff != "" {
		t.Errorf("entries (-want +got):\n%s", diff)
	}
}

// TestStart: a useless agent_limit is ignored. The value of an unknown parameter is hidden, unless it is very short.
func TestStart(t *testing.T) {
	t.Parallel()
	for _, limit := range []string{"0", "-1", "soon", "99999999999999999999"} {
		c := methods(t, fmt.Sprintf(`a agent_limit=%q passwd="" login="admin" odd="abcd" other="abc"`, limit))
		_, actions, _ := Fence(epoch, c, "CNODE1", Options{AgentLimit: time.Minute})
		if s := actions[0].(Start); s.Limit != time.Minute || !slices.Equal(s.Hide, []string{"abcd"}) {
			t.Errorf("agent_limit=%s: the limit is %v, and %q are hidden", limit, s.Limit, s.Hide)
		}
	}
}

// TestRun_Go: agents run one after the other. A run that was killed kills its agent, and starts no other.
func TestRun_Go(t *testing.T) {
	t.Parallel()
	for killed, want := range map[bool]string{false: "a b done:true", true: "a killed"} {
		run, actions, _ := Fence(epoch, methods(t, `a action="off" + b action="off"`), "CNODE1", Options{})
		var story []string
		var end func(Ended)
		kill := run.Go(func() time.Time { return epoch }, actions, func(s Start, ended func(Ended)) func() {
			story, end = append(story, s.Agent), ended
			return func() { story = append(story, "killed") }
		}, func(d Done) { story = append(story, fmt.Sprint("done:", d.Result.OK)) })
		if killed {
			kill()
		}
		end(Ended{})
		end(Ended{})
		if got := strings.Join(story, " "); got != want {
			t.Errorf("%q, want %q", got, want)
		}
	}
}

func TestHasPowerStatus(t *testing.T) {
	t.Parallel()
	for text, want := range map[string]bool{"a": true, "fence_scsi": false, "fence_kdump": false, "undefined": false} {
		c := methods(t, text)
		if got := HasPowerStatus(c, &c.Nodes[0], nil); got != want {
			t.Errorf("%s: %v", text, got)
		}
	}
}

// TestStatus_Unanswered: the run neither succeeds nor says off, and its last entry says why. Only agent a answers.
func TestStatus_Unanswered(t *testing.T) {
	t.Parallel()
	for texts, want := range map[string]api.FenceCode{"fence_kdump": api.CodeStatusError, "a b": api.CodeNotAsked} {
		opt := Options{Early: texts == "a b"}
		_, done, _ := play(t, methods(t, strings.Fields(texts)...), ModeStatus, opt, func(s Start) Ended {
			if s.Agent == "a" {
				return Ended{Exit: 2}
			}
			return Ended{Failure: NotAsked}
		})
		if all := done.Result.Entries; done.Result.OK || done.Off || all[len(all)-1].Code != want {
			t.Errorf("%s: %+v", texts, done)
		}
	}
}

func TestRun_ArgsOf(t *testing.T) {
	t.Parallel()
	_, done, run := play(t, methods(t, "a + b", "c"), ModeStatus, Options{}, func(Start) Ended { return Ended{} })
	for i, want := range []string{"agent=a", "agent=b", "agent=c"} {
		if got := run.ArgsOf(done.Result.Entries[i]); len(got) != 1 || !strings.Contains(got[0], want) {
			t.Errorf("%q, want only %s", got, want)
		}
	}
}

// TestLimit: only an agent that waits for a watchdog gets more than the usual time.
func TestLimit(t *testing.T) {
	t.Parallel()
	for _, tc := range []struct {
		agent string
		disk  *config.Quorumd
		want  time.Duration
	}{
		{"a", &config.Quorumd{WatchdogTimeout: time.Hour}, time.Minute},
		{config.AgentQdisk, nil, time.Minute},
		{config.AgentSBD, nil, config.MaxAgentLimit},
	} {
		c := methods(t, tc.agent)
		c.Quorumd = tc.disk
		if got := Limit(c, c.Nodes[0].Methods[0].Devices[0], time.Minute); got != tc.want {
			t.Errorf("%s: %v, want %v", tc.agent, got, tc.want)
		}
	}
}

// TestStart_Purpose: which agents need a permit, and how urgent is their login? The method switches off, asks and
// switches on.
func TestStart_Purpose(t *testing.T) {
	t.Parallel()
	const device = `<device name="d" verify="1"/>`
	c := conf(t, `<fence><method name="m">`+device+`</method></fence><unfence>`+device+`</unfence>`,
		`<fencedevice name="d" agent="a"/>`)
	for i, tc := range []struct {
		mode    Mode
		opt     Options
		urge    api.LoginUrge
		permits []bool
	}{
		{ModeFence, Options{}, api.UrgeFence, []bool{true, false, false}},
		{ModeFence, Options{Early: true}, api.UrgeReport, []bool{true, false}},
		{ModeFence, Options{Early: true, SwitchOn: true}, api.UrgeFence, []bool{false}},
		{ModeStatus, Options{Early: true, Probe: true}, api.UrgeProbe, []bool{false}},
		{ModeUnfence, Options{}, api.UrgeFence, []bool{false}},
	} {
		var permits []bool
		play(t, c, tc.mode, tc.opt, func(s Start) Ended {
			permits = append(permits, s.SwitchesOff)
			if s.Urge != tc.urge {
				t.Errorf("case %d: the urge is %v", i, s.Urge)
			}
			if s.AsksStatus() {
				return Ended{Exit: 2}
			}
			return Ended{}
		})
		if !slices.Equal(permits, tc.permits) {
			t.Errorf("case %d: permits are needed for %v", i, permits)
		}
	}
}

// TestStart_Answered: exit status 2 is an answer only to a question for the status.
func TestStart_Answered(t *testing.T) {
	t.Parallel()
	status, reboot := Start{Stdin: Secret("nodename=n\naction=status\n")}, Start{}
	for end, want := range map[Ended][2]bool{
		{}: {true, true}, {Exit: 2}: {true, false}, {Exit: 1}: {}, {Failure: Killed}: {},
	} {
		if got := [2]bool{status.Answered(end), reboot.Answered(end)}; got != want {
			t.Errorf("%+v: %v", end, got)
		}
	}
}

// Only z/VM's "off" for a running node points to a wrong name. Another device may just not have unfenced it yet.
func TestStatus_OffIsAWrongName(t *testing.T) {
	t.Parallel()
	for _, tc := range []struct {
		device  string
		running bool
		want    fence.Cause
	}{
		{`fence_zvm port="G"`, true, fence.CauseNoGuest},
		{`fence_zvm port="G"`, false, 0},
		{`a port="G"`, true, 0},
	} {
		run, actions, _ := New(epoch, ModeStatus, methods(t, tc.device), "CNODE1", Options{Running: tc.running})
		done := run.Step(epoch, Ended{ID: actions[0].(Start).ID, Exit: exitOff})[0].(Done)
		if got := done.Result.Entries[0].Cause; got != tc.want {
			t.Errorf("%+v: got the cause %#x", tc, got)
		}
	}
}
