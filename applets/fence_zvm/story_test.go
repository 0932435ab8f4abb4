package zvm

import (
	"cmp"
	"fmt"
	"regexp"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/haobox/haobox/applets/fence_zvm/smapi"
	"github.com/haobox/haobox/internal/agentproto"
)

// systemOf reads a z/VM system from text such as "on; Status: - 900/99@2s drop...".
// The first part is the guest's state, or "closed", "dead" or "locked". Each further
// part has the answers to a function, in turn: "-" for the true one, "on", "off",
// codes, a kind of fault, or "=NAME" for success with a name. "@" adds a delay, and
// "..." repeats an answer forever.
func systemOf(t *testing.T, text string) system {
	parts := strings.Split(text, "; ")
	s := system{
		closed: parts[0] == "closed", dead: parts[0] == "dead", locked: parts[0] == "locked",
		script: map[string][]fault{},
	}
	s.power = map[string]power{"on": powerOn, "stopping": powerStopping}[parts[0]]
	functions := map[string]string{
		"Status": smapi.ImageStatusQuery, "Time": smapi.ImageQueryActivateTime, "SSI": smapi.SSIQuery,
	}
	for _, part := range parts[1:] {
		name, answers, _ := strings.Cut(part, ": ")
		function := cmp.Or(functions[name], "Image_"+name)
		for word := range strings.FieldsSeq(answers) {
			var f fault
			var err error
			word, f.stays = strings.CutSuffix(word, "...")
			word, delay, _ := strings.Cut(word, "@")
			if f.delay, err = time.ParseDuration(cmp.Or(delay, "1ms")); err != nil {
				t.Fatal(err)
			}
			word = cmp.Or(map[string]string{"on": "0/0=CNODE1", "off": "0/12"}[word], word)
			word, listed, _ := strings.Cut(word, "=")
			f.kind, f.names = word, strings.Fields(listed)
			if _, err := fmt.Sscanf(cmp.Or(word, "0/0"), "%d/%d", &f.ret, &f.reason); err == nil {
				f.kind = "code"
			}
			s.script[function] = append(s.script[function], f)
		}
	}
	return s
}

// story is a run of the core in virtual time.
type story struct {
	name, action string
	// systems are separated by " | ".
	systems string
	change  func(w *world, p *Plan)
	// want is world.story and the outcome. A "*" stands for any text within an entry.
	want string
}

func (s story) run(t *testing.T) *world {
	w := newWorld()
	for text := range strings.SplitSeq(s.systems, " | ") {
		m := systemOf(t, text)
		if m.power == powerStopping {
			m.until = w.now.Add(w.logoff)
		}
		w.members = append(w.members, m)
	}
	p := w.plan(s.action)
	if s.change != nil {
		s.change(w, &p)
	}
	o, _ := w.run(t, p)
	w.tell(describe(s.action, o))
	want := strings.NewReplacer(`\*`, ".*", ", ", "\n").Replace(regexp.QuoteMeta(s.want))
	if !regexp.MustCompile("^" + want + "$").MatchString(strings.Join(w.story, "\n")) {
		t.Errorf("\n got %s\nwant %s", strings.Join(w.story, ", "), s.want)
	}
	return w
}

func runStories(t *testing.T, all []story) {
	t.Parallel()
	for _, s := range all {
		t.Run(s.name, func(t *testing.T) { s.run(t) })
	}
}

// Changes that several stories share.
func stuck(w *world, _ *Plan)     { w.logoff = time.Hour }
func once(_ *world, p *Plan)      { p.OnAttempts = 1 }
func cycle(_ *world, p *Plan)     { p.Cycle = true }
func ignore(_ *world, p *Plan)    { p.Unreachable = UnreachableIgnored }
func strict(_ *world, p *Plan)    { p.Unreachable = UnreachableFails }
func console(_ *world, p *Plan)   { p.Console = true }
func patient(_ *world, p *Plan)   { p.AnswerLimit, p.CallLimit = time.Minute, time.Minute }
func elsewhere(w *world, _ *Plan) { w.elsewhere = true }

// down sets the states that SSI_Query gives.
func down(states string) func(*world, *Plan) {
	return func(w *world, _ *Plan) {
		for i := range w.members {
			w.members[i].lines = strings.Fields(states)
		}
	}
}

func TestStories_Off(t *testing.T) {
	runStories(t, []story{
		{"200/12 is not active as well", "off", "on; Status: - 200/12", nil, "0s Deactivate, 0s ok"},
		{"a logoff that is pending may be the end of a relocation", "off", "off; Status: on; Deactivate: 200/16", nil,
			"0s Deactivate, 0s SSI_Query, 0s ok"},
		{"a guest that has left the directory", "off", "off; Status: on; Deactivate: 200/4", nil,
			"0s Deactivate, 0s SSI_Query, 0s ok"},
		{"a force without effect is repeated after 5 s", "off", "on; Deactivate: lie", nil,
			"0s Deactivate, 5s Deactivate, 6s ok"},
		{"but not one that gives the guest time", "off", "on; Deactivate: lie",
			func(_ *world, p *Plan) { p.ForceTime = "WITHIN 8" },
			"0s Deactivate, 20s *power OFF: guest CNODE1 is still logged on after 20 s"},
		{"a logoff that is pending gets 5 s as well", "off", "on; Deactivate: 200/16", nil,
			"0s Deactivate, 5s Deactivate, 6s ok"},
		{"a syntax error is not a time-out", "off", "on; Deactivate: 24/813", nil,
			"0s Deactivate, 0s " + agentproto.GenericError.String() + ": SMAPI*"},
		{"status gives up on a silent directory", "status", "off; Name_Query_DM: hang", nil,
			"0s SSI_Query, 0s Name_Query_DM, 10s *a misspelt name looks the same, 10s off"},
		{"an answer that contradicts itself is neither on nor off", "off", "on; Status: - on 0/12=CNODE1...", nil,
			"0s Deactivate, 20s *plug status*returned 0/12*"},
		{"nor is an error", "off", "on; Status: - on 900/99...", nil,
			"0s Deactivate, 20s *plug status*returned 900/99*"},
		{"a request that cannot be sent ends at once", "off", "on; Deactivate: unfit...", nil,
			"0s Deactivate, 0s Unable to connect*"},
		{"a refused password is not sent again", "off", "locked", nil, "0s Status_Query, 0s Unable to connect*120/0*"},
		{"the message names the member that has the guest", "off", "off | on", stuck,
			"0s Deactivate@2, 20s *power OFF: member ZVM2: guest CNODE1 is still logged on after 20 s"},
		{"a refusal is named before silence", "off", "closed | locked | closed", nil,
			"0s Status_Query@2, 10s *member ZVM2: *120/0*"},
		{"a guest that stays on is a time-out, whoever is silent", "off", "closed | on", stuck,
			"0s Deactivate@2, 20s *power OFF: ZVM1: *refused*"},
		{"a call that never ends is no answer", "off", "off; Status: hang", patient,
			"30s Connection timed out: no answer on guest CNODE1"},
		{"an error says more than that", "off", "closed | off; Status: hang", patient,
			"30s Unable to connect*: ZVM1: *"},

		{"the console output is noted", "off", "on", console,
			"0s Console_Get, 0s the console output *, 0s Deactivate, 1s ok"},
		{"not if it is refused", "off", "on; Console_Get: 100/16", console, "0s Console_Get, 0s Deactivate, 1s ok"},
		{"or lost", "off", "on; Console_Get: lose", console, "0s Console_Get, 0s Deactivate, 1s ok"},
		{"status changes nothing", "status", "on", console, "0s on"},
	})
}

// TestStories_Limits has the limits of fence_zvmip(8).
func TestStories_Limits(t *testing.T) {
	runStories(t, []story{
		{"power_timeout counts from the first answer", "off", "on; Status: refuse@8s", stuck,
			"8s Deactivate, 28s *power OFF*"},
		{"a very late first answer does not get all of it", "off", "on; Status: -@15s",
			func(w *world, p *Plan) { stuck(w, p); patient(w, p) }, "15s Deactivate, 30s *power OFF*"},
		{"status has nothing to do with it", "status", "off; Status: 900/99...",
			func(_ *world, p *Plan) { p.PowerTimeout = time.Second }, "20s *returned 900/99*"},
		{"power_wait does not extend it", "off", "on", func(_ *world, p *Plan) { p.PowerWait = time.Minute },
			"0s Deactivate, 20s *power OFF*"},
		{"a server that has answered may be slow later", "off", "on; Status: - drop@9s drop@2s -@3s...", nil,
			"0s Deactivate, 14s ok"},
		{"the last try to connect ends with the limit", "on", "off; Status: refuse@5s -@1h", once,
			"10s Connection timed out*"},
		{"its answer is awaited", "on", "on; Status: refuse@9800ms -@500ms", once, "10s already"},
	})
}

func TestStories_Cycle(t *testing.T) {
	quick := func(w *world, p *Plan) { w.logon, p.Cycle = 0, true } // the guest is never seen off
	const unproven, held = "10s *cannot be proven*, ", "11s waiting up to *, 1m10s Activate, 1m10s ok"
	runStories(t, []story{
		{"a new activation time is a proof", "reboot", "on", quick, "0s Recycle, 1s ok"},
		{"an error in its place is not", "reboot", "on; Recycle: lie; Time: - 900/99...", quick,
			"0s Recycle, " + unproven + "10s Deactivate, " + held},
		{"the guest is still watched then", "reboot", "on; Time: - 900/99...", cycle,
			"0s Recycle, 1s Activate, 2s ok"},
		{"the warning comes once", "reboot", "on; Recycle: lie; Deactivate: refuse", quick,
			"0s Recycle, " + unproven + "10s Deactivate, 10s Deactivate, " + held},
		{"without authority the guest is forced off", "reboot", "on; Recycle: 100/16", quick,
			"0s Recycle, 0s *forcing the guest off and on instead, 0s Deactivate, 1s Activate, 1s ok"},
		{"off is never a cycle", "off", "on", quick, "0s Deactivate, 1s ok"},
		{"a busy server is asked again", "reboot", "on; Recycle: 900/99", quick, "0s Recycle, 0s Recycle, 1s ok"},
		{"the console output is saved first", "reboot", "on", func(w *world, p *Plan) { quick(w, p); console(w, p) },
			"0s Console_Get, 0s the console output *, 0s Recycle, 1s ok"},
		{"it is on again in an SSI cluster too", "reboot", "on | off", quick, "0s Recycle@1, 1s ok"},
		{"a proof stays when the guest shows on another member", "reboot",
			"on; Time: =a =b | on; Status: -@2s; Time: =a =a =b | closed | off", func(w *world, p *Plan) {
				quick(w, p)
				ignore(w, p)
			},
			"0s Recycle@1, 2s Recycle@2, 10s member ZVM3: does not answer and is ignored*, 10s ok"},
	})
}

// TestStories_SilentMembers has ssi_unreachable.
func TestStories_SilentMembers(t *testing.T) {
	const ignored, isDown = " member ZVM2: does not answer and is ignored*, ",
		" does not answer; SSI_Query says that it is down, "
	const (
		twice    = "0s SSI_Query@1, 10s SSI_Query@1, "
		asked    = "0s Deactivate@1, 1s SSI_Query@1, 10s SSI_Query@1, "
		forced   = asked + "10s member ZVM2: does not answer; guest CNODE1 was forced off on ZVM1, "
		unproven = asked + "10s Unable to connect*"
	)
	runStories(t, []story{
		{"fail: a member that is down is not excused", "off", "on | closed",
			func(w *world, p *Plan) { down("Joined Down")(w, p); strict(w, p) },
			"0s Deactivate@1, 10s Unable to connect*"},
		{"fail: a slow member is waited for", "off", "on | off; Status: -@15s",
			func(w *world, p *Plan) { strict(w, p); patient(w, p) }, "0s Deactivate@1, 15s ok"},
		{"a member that answers late starts the second round again", "status",
			"off; Status: off@10s off@1s on | off; Status: refuse@9800ms off@1s", strict, "11s on"},

		{"ignore: somebody must answer", "off", "closed | closed", ignore, "10s Unable to connect*"},
		{"ignore: never the member that had the guest", "off", "off | on; Status: - drop...; Deactivate: drop", ignore,
			"0s Deactivate@2, 20s Connection timed out: ZVM2: *"},
		{"ignore: who has said off must say it again", "off", "off; Status: - drop... | off", ignore,
			"20s Connection timed out: ZVM1: *"},
		{"ignore: also after another one was ignored", "off", "off; Status: - drop... | closed", ignore,
			"20s" + ignored + "30s Connection timed out: ZVM1: *"},
		{"ignore: a member that only has errors", "off", "on | off; Status: 900/99...", ignore,
			"0s Deactivate@1, 20s" + ignored + "20s ok"},
		{"ignore: its last call may be under way", "off", "on | off; Status: refuse@9s hang", ignore,
			"0s Deactivate@1, 10s" + ignored + "10s ok"},
		{"ignore: it need not be down", "status", "off | closed", ignore,
			"10s" + ignored + "10s SSI_Query@1, 10s Name_Query_DM@1, 10s off"},
		{"ignore: the logon does not wait for it", "reboot", "on | dead", ignore,
			"0s Deactivate@1, 10s" + ignored + "10s Activate@1, 10s ok"},

		{"down: a slow member is waited for", "off", "off | on; Status: -@3s", nil,
			"1s SSI_Query@1, 3s Deactivate@2, 4s ok"},
		{"down: the member that is down may be one without an address", "off", "off | closed",
			down("Joined Joined Down"),
			twice + "10s Unable to connect*a guest can be running on a member that does not answer"},
		{"down: the numbers must agree", "off", "off | closed | closed", down("Joined Joined Down"),
			twice + "10s Unable to connect*"},
		{"down: an address too many is not a member", "off", "off | closed | closed", down("Joined Down"),
			twice + "10s Unable to connect*"},
		{"down: a guest that is gone with its member", "reboot", "off | closed", down("Joined Down"),
			"0s SSI_Query@1, 0s member ZVM2:" + isDown + "0s SSI_Query@1, 0s Recycle@1, 0s Activate@1, 0s ok"},
		{"down: a connection that is never refused costs a second", "status", "off | dead", down("Joined Down Down"),
			"1s SSI_Query@1, 1s member ZVM2:" + isDown + "1s SSI_Query@1, 1s Name_Query_DM@1, 1s off"},
		{"down: also while the other member is slow", "status", "off; Status: - -@3s | dead", down("Joined Down"),
			"1s SSI_Query@1, 1s member ZVM2:" + isDown + "3s SSI_Query@1, 3s Name_Query_DM@1, 3s off"},
		{"down: only in mode Stable", "off", "off | closed", func(w *world, p *Plan) {
			down("Joined Down")(w, p)
			w.mode = "Influx"
		},
			twice + "10s Unable to connect*mode Influx*"},
		{"down: a member that has crashed needs a person", "off", "off | closed", down("Joined Unknown"),
			twice + "10s Unable to connect*ZVM2 Unknown*SET SSI MEMBER*"},
		{"down: its late word counts", "off", "off; SSI: - -@5s | on; Status: -@3s", down("Joined Down"),
			"1s SSI_Query@1, 1s member ZVM2:" + isDown + "1s SSI_Query@1, 3s *member ZVM2: reported late*"},
		{"down: but not after our own logon", "reboot", "off | off; Status: on@1200ms", down("Joined Down"),
			"1s SSI_Query@1, 1s member ZVM2:" + isDown + "1s SSI_Query@1, 1s Recycle@1, 1s Activate@1, 1s ok"},
		{"down: it does not get the guest", "reboot", "off; Status: -@3s | off; SSI: - -@5s", down("Down Joined"),
			"1s SSI_Query@2, 1s member ZVM1:" + isDown + "1s SSI_Query@2, 6s Recycle@2, 6s Activate@2, 6s ok"},
		{"down: a needless SSI_Query does not shorten the logoff", "off", "off; SSI: -@3s | on; Status: -@2s", stuck,
			"1s SSI_Query@1, 2s Deactivate@2, 20s *power OFF*"},
		{"down: the others are asked after SSI_Query", "status", "off; Status: - - on; SSI: drop -@1s | closed",
			func(w *world, p *Plan) { down("Joined Down")(w, p); p.FirstAnswerLimit = time.Millisecond },
			"0s SSI_Query@1, 0s SSI_Query@1, 1s member ZVM2:" + isDown + "1s on"},

		{"forced: a silent member does not matter", "reboot", "on | closed", nil, forced + "10s Activate@1, 10s ok"},
		{"forced: nor does authority for SSI_Query", "off", "on; SSI: 100/16... | closed", nil, forced + "10s ok"},
		{"forced: nor an answer to it", "off", "on; SSI: hang... | closed", nil,
			asked + "20s *was forced off on ZVM1, 20s ok"},
		{"forced: nor a call without an end", "off", "on | dead", patient, forced + "10s ok"},
		{"forced: Image_Activate takes it back", "reboot", "on; Activate: 200/8 | closed", nil,
			forced + "10s Activate@1, 12s *it is running on another member*"},
		{"forced: a system that stands alone says nothing about another", "off", "on; SSI: 4/3008... | closed",
			nil, unproven},
		{"forced: a guest that was given time may have moved", "off", "on | closed", func(_ *world, p *Plan) {
			p.ForceTime = "WITHIN 8"
		},
			unproven},
		{"forced: so may one that left by itself", "off", "off; Status: on; Deactivate: 200/12 | closed", nil,
			"0s Deactivate@1, " + twice + "10s Unable to connect*"},

		{"down: the last question and the second round have their own time", "off",
			"on; Status: - -@2s...; SSI: drop -@9s | off; Status: 900/99...", down("Joined Down"),
			"0s Deactivate@1, 4s SSI_Query@1, 20s SSI_Query@1, 29s member ZVM2:" + isDown + "32s ok"},
		{"down: a member that waits for its next question is not silent", "off",
			"on; Status: off; SSI: -@1s | off | closed",
			down("Joined Joined Down"), "0s SSI_Query@1, 0s Deactivate@1, 1s member ZVM3:" + isDown + "1s ok"},
		{"down: nor is one that has said off", "off", "off; SSI: -@1s | off; Status: - drop... | closed",
			down("Joined Joined Down"),
			"0s SSI_Query@1, 1s member ZVM3:" + isDown + "11s Connection timed out: ZVM2: *"},
		{"down: the member may answer before SSI_Query does", "off", "on; SSI: -@5s | off; Status: refuse@2s",
			down("Joined Joined"),
			"0s Deactivate@1, 1s SSI_Query@1, 2s ok"},
	})
}

// TestStories_Reboot has what Image_Activate proves, and what it takes back.
func TestStories_Reboot(t *testing.T) {
	const checked, runs = "0s SSI_Query, 0s Recycle, 0s Activate, ", " *power OFF: *it is running on another member*"
	slow := func(w *world, _ *Plan) { w.logon = 8 * time.Second }
	runStories(t, []story{
		{"an assumption needs an accepted logon", "reboot", "off; SSI: 100/16; Activate: 100/16", nil,
			checked + "0s *privileges*may not call SSI_Query*Image_Activate returned 100/16*"},
		{"also the one that the guest exists", "reboot", "off; Recycle: 100/16; Activate: 100/16", nil,
			checked + "0s *privileges*does not say whether it exists*"},
		{"or one whose answer is lost, and which starts the guest", "reboot", "off; SSI: 100/16; Activate: lose", nil,
			checked + "0s Activate, 0s ok"},
		{"a proof does not", "reboot", "off; Activate: 100/16", nil, checked + "0s *power ON: *100/16*, 0s ok"},
		{"a guest that was forced off has existed", "reboot", "on; Activate: 200/4", nil,
			"0s Deactivate, 1s Activate, 1s *power ON: *200/4*, 1s ok"},
		{"missing_as_off needs no guest", "reboot", "off; Activate: 200/4", func(_ *world, p *Plan) {
			p.MissingAsOff = true
		},
			"0s SSI_Query, 0s Activate, 0s *power ON: *200/4*, 0s ok"},
		{"active already: somebody else has started it here", "reboot", "off; Status: - - on@3s; Activate: 200/8", nil,
			checked + "3s ok"},
		{"or on another member that has an address", "reboot", "off; Activate: 200/8 | off; Status: - - on", nil,
			"0s SSI_Query@1, 0s Recycle@1, 0s Activate@1, 0s ok"},
		{"or after it was forced off", "reboot", "on; Activate: 200/8", nil,
			"0s Deactivate, 1s Activate, 6s Activate, 7s ok"},
		{"or our own logon is slow", "reboot", "off", slow, checked + "5s Activate, 8s ok"},
		{"also one whose answer was lost", "reboot", "off; Activate: lose refuse", slow,
			checked + "0s Activate, 0s Activate, 5s Activate, 8s ok"},
		{"a request that never arrived has started nothing", "reboot", "off; Activate: refuse", elsewhere,
			checked + "0s Activate, 2s" + runs},
		{"a guest that left by itself may have moved", "reboot", "off; Status: on; Deactivate: drop", elsewhere,
			"0s Deactivate, 0s SSI_Query, 0s waiting up to 60 s *, 1m0s Activate, 1m2s" + runs},
		{"the time to log on counts from the logoff", "reboot", "on; Activate: lie...",
			func(_ *world, p *Plan) { p.PowerTimeout = 4 * time.Second },
			"0s Deactivate, 1s Activate, 5s *not logged on after 4 s, 5s ok"},
	})
}

func TestStories_On(t *testing.T) {
	brief := func(_ *world, p *Plan) { p.PowerTimeout = 1500 * time.Millisecond }
	runStories(t, []story{
		{"every member is asked first", "on", "off | off; Status: -@3s", nil, "3s Activate@1, 3s ok"},
		{"the first member that answers gets the guest", "on", "closed | off | off", nil, "0s Activate@2, 0s ok"},
		{"a refused password is not sent again", "on", "locked | off", nil, "0s Status_Query@1, 0s Activate@2, 0s ok"},
		{"a logoff ends first", "on", "off | stopping", nil, "1s Activate@2, 2s ok"},
		{"the others are watched meanwhile", "on", "off; Status: - on | stopping", nil, "0s already"},
		{"a refusal ends it at once", "on", "locked", nil, "0s Status_Query, 0s Unable to connect*120/0*"},
		{"also one of the member that starts the guest", "on", "off; Status: - 100/16 | off", once,
			"0s Activate@1, 0s Status_Query@1, 0s *privileges*"},
		{"the next attempt asks that member again", "on", "off; Status: - 100/16 | off", nil,
			"0s Activate@1, 0s Status_Query@1, 0s Activate@1, 0s ok"},
		{"the only server is named if it is silent", "on", "closed", once, "10s Unable to connect*"},
		{"one of several is not", "on", "off; Activate: lie... | closed", brief,
			"0s Activate@1, 1s Activate@1, 3s *not logged on after 3 s"},
		{"the next attempt looks first", "on", "off; Activate: lie | off; Status: - on", brief,
			"0s Activate@1, 1s ok"},
		{"a guest that runs elsewhere is on, whatever the attempt", "on", "off",
			func(w *world, p *Plan) { brief(w, p); elsewhere(w, p) },
			"0s Activate, 1s Activate, 2s already"},
		{"power_wait is followed by a look", "on", "off", func(_ *world, p *Plan) { p.PowerWait = 6 * time.Second },
			"0s Activate, 6s ok"},
		{"skip_wait_on is for reboots", "on", "off", func(w *world, p *Plan) {
			w.logon, p.SkipWaitOn = 2*time.Second, true
		},
			"0s Activate, 2s ok"},
	})
}

// TestPace: a pause between two polls is about an eighth of the time waited so far, within limits.
func TestPace(t *testing.T) {
	t.Parallel()
	for _, tc := range []struct {
		story
		longest time.Duration
	}{
		{story{"default", "off", "on", stuck, "0s Deactivate, 20s *"}, time.Second},
		{story{"stonith_status_sleep=0", "off", "on", func(_ *world, p *Plan) { p.PollInterval = 0 },
			"0s Deactivate, 1s ok"}, firstPause},
		{story{"cycle", "reboot", "on; Time: 900/99", func(w *world, p *Plan) {
			w.logoff, p.Cycle = 8*time.Second, true
		},
			"0s Recycle, 8s Activate, 8s ok"}, cyclePause},
	} {
		w := tc.run(t)
		first := slices.IndexFunc(w.calls, func(c Call) bool {
			return c.Function == smapi.ImageDeactivate || c.Function == smapi.ImageRecycle
		})
		for i := first + 2; i < len(w.calls) && w.calls[i].Function == smapi.ImageStatusQuery; i++ {
			want := min(firstPause+w.times[i-1].Sub(w.begun)/8, tc.longest)
			if pause := w.times[i].Sub(w.times[i-1]); pause < want*3/4 || pause > want*5/4 {
				t.Fatalf("%s: a pause of %v after %v", tc.name, pause, w.times[i-1].Sub(w.begun))
			}
		}
	}
}

// TestStories_Undeclared has a user who may not call SSI_Query.
func TestStories_Undeclared(t *testing.T) {
	const no, doubt = "; SSI: 100/16...", " *it is not known whether*all_systems=1*"
	declared := func(_ *world, p *Plan) { p.AllSystems, p.Verify = true, VerifyNever }
	known := func(_ *world, p *Plan) { p.Verify = VerifyNever }
	test := func(_ *world, p *Plan) { p.Verify = VerifyDevice }
	runStories(t, []story{
		{"off", "off", "off" + no, known, "0s SSI_Query, 0s" + doubt},
		{"status", "status", "off" + no, nil, "0s SSI_Query, 0s" + doubt},
		{"several addresses need not be all", "status", "off" + no + " | off", known, "0s SSI_Query@1, 0s" + doubt},
		{"an error says no more", "off", "off; SSI: 900/99...", nil,
			"0s SSI_Query, 0s SSI_Query, 1s SSI_Query, 1s" + doubt},
		{"not for a reboot either", "reboot", "off; SSI: 900/99...", nil,
			"0s SSI_Query, 0s SSI_Query, 1s SSI_Query, 1s" + doubt},
		{"a wrong name is told first", "status", "off; Status: 200/4@1s" + no, known, "0s SSI_Query, 1s *no guest*"},
		{"a logoff that we have not begun", "off", "stopping" + no, nil, "1s SSI_Query, 1s" + doubt},
		{"a guest that had time to move", "off", "on" + no, func(_ *world, p *Plan) { p.ForceTime = "WITHIN 8" },
			"0s Deactivate, 1s SSI_Query, 1s" + doubt},
		{"a guest that we have forced off is off", "off", "on" + no, nil, "0s Deactivate, 1s ok"},
		{"so was one that z/VM logs on", "reboot", "off" + no, known, "0s SSI_Query, 0s Activate, 0s ok"},
		{"a guest that is on is on", "status", "on" + no, known, "0s SSI_Query, 0s on"},
		{"but the test of the device fails", "status", "on" + no, test, "0s SSI_Query, 0s" + doubt},
		{"as it does without a member", "status", "on", func(w *world, p *Plan) {
			declared(w, p)
			test(w, p)
			down("Joined Joined")(w, p)
		}, "0s SSI_Query, 0s *is on*another member*"},
		{"and passes with all", "status", "off | on", test, "0s SSI_Query@2, 0s on"},
		{"also during a logoff", "status", "off | stopping", test, "0s SSI_Query@2, 0s on"},
		{"it needs no directory", "status", "off", test, "0s SSI_Query, 0s off"},

		{"declared: off", "off", "off" + no, declared, "0s SSI_Query, 0s already"},
		{"declared: an error", "status", "off; SSI: 900/99...", declared, "0s SSI_Query, 0s off"},
		{"declared: z/VM knows better", "status", "off", func(w *world, p *Plan) {
			declared(w, p)
			down("Joined Joined")(w, p)
		}, "0s SSI_Query, 0s *another member*"},
		{"declared: the silence of an ignored member hides nothing", "status", "closed | off",
			func(w *world, p *Plan) { declared(w, p); ignore(w, p); down("Joined Joined Joined")(w, p) },
			"0s SSI_Query@1, 10s *is ignored*, 10s SSI_Query@2, 10s *another member*"},
		{"declared: z/VM must repeat that a member is down", "off", "off; SSI: - drop... | closed",
			func(w *world, p *Plan) { declared(w, p); down("Joined Down")(w, p) },
			"0s SSI_Query@1, 0s *is down, 0s SSI_Query@1, 0s SSI_Query@1, 1s SSI_Query@1, 1s *set the limits"},
		{"declared: a silent member is not down", "status", "off" + no + " | closed", declared,
			"0s SSI_Query@1, 0s SSI_Query@1, 10s SSI_Query@1, 10s Unable to connect*"},
	})
}

// TestStories_RoundTrips: with a second for each call, the time is the number of round trips.
// The members of a cluster answer a little sooner, so that they do not count as silent, and are asked twice.
func TestStories_RoundTrips(t *testing.T) {
	const slow = "off; Status: -@1s...; SSI: -@1s..."
	known := func(_ *world, p *Plan) { p.Verify = VerifyNever }
	runStories(t, []story{
		{"one system", "status", slow, known, "0s SSI_Query, 1s off"},
		{"with verify_plug=1", "status", slow, func(_ *world, p *Plan) { p.Verify = VerifyAlways },
			"0s SSI_Query, 1s Name_Query_DM, 1s off"},
		{"a late SSI_Query is not sent twice", "status", "off; SSI: -@1s", known, "0s SSI_Query, 1s off"},
		{"a declared system", "status", "off; Status: -@1s; SSI: 100/16@1s",
			func(w *world, p *Plan) { known(w, p); p.AllSystems = true }, "0s SSI_Query, 1s off"},
		{"an SSI cluster", "status", strings.ReplaceAll(slow+" | "+slow+" | "+slow, "1s", "900ms"), known,
			"0s SSI_Query@1, 1s off"},
		{"that a member is down is asked last", "status", slow,
			func(w *world, p *Plan) { known(w, p); down("Joined Down")(w, p) }, "0s SSI_Query, 1s SSI_Query, 2s off"},
	})
}
