package zvm

import (
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/google/go-cmp/cmp"
	"pgregory.net/rapid"

	"github.com/haobox/haobox/applets/fence_zvm/smapi"
	"github.com/haobox/haobox/internal/agentproto"
	"github.com/haobox/haobox/platform/rapidtest"
)

func TestCore(t *testing.T) {
	t.Parallel()
	tests := []struct {
		name   string
		action string
		world  *world
		plan   func(p *Plan)
		// want is the outcome: "ok", "already", "on", "off", or the start of
		// the fault's text.
		want string
		// calls are the functions called, repetitions of a call left out.
		calls string
		// warning is part of a warning that must be given; "" for none.
		warning string
		// within is the longest time that it may take; 0 for any.
		within time.Duration
	}{
		{
			name: "off asks, forces, and waits for not active", action: "off", world: newWorld(powerOn),
			want: "ok", calls: "Status_Query Deactivate Status_Query",
		},
		{
			name: "the console output is saved before the guest is forced off", action: "off",
			world: newWorld(powerOn),
			plan:  func(p *Plan) { p.Console = true },
			want:  "ok", calls: "Status_Query Console_Get Deactivate Status_Query",
		},
		{
			name: "console output that does not come delays the force by two seconds at most", action: "off",
			world: func() *world {
				w := newWorld(powerOn)
				w.faults = []fault{{function: smapi.ImageStatusQuery}, {delay: time.Hour}}
				return w
			}(),
			plan: func(p *Plan) { p.Console = true },
			want: "ok", calls: "Status_Query Console_Get Deactivate Status_Query", within: 6 * time.Second,
		},
		{
			name: "off of a guest that is off changes nothing", action: "off", world: newWorld(powerOff),
			want: "already", calls: "Status_Query SSI_Query Recycle",
		},
		{
			name: "off of a guest that is going off joins in", action: "off",
			world: func() *world {
				w := newWorld(powerStopping)
				w.members[0].until = w.now.Add(time.Second)
				return w
			}(),
			want: "ok", calls: "Status_Query SSI_Query",
		},
		{
			name: "a misspelt guest is not fenced", action: "off",
			world: func() *world { w := newWorld(powerOff); w.known = false; return w }(),
			want: "Failed: Unable to obtain correct plug status or plug is not available: " +
				"z/VM has no guest CNODE1: refusing to report it as fenced; correct its name",
			calls: "Status_Query SSI_Query Recycle",
		},
		{
			name: "a misspelt guest is not rebooted", action: "reboot",
			world: func() *world { w := newWorld(powerOff); w.known = false; return w }(),
			want:  "Failed: Unable to obtain correct plug status or plug is not available: z/VM has no guest CNODE1",
			calls: "Status_Query SSI_Query Recycle",
		},
		{
			name: "missing_as_off=1 fences a misspelt guest", action: "off",
			world: func() *world { w := newWorld(powerOff); w.known = false; return w }(),
			plan:  func(p *Plan) { p.MissingAsOff = true },
			want:  "already", calls: "Status_Query SSI_Query",
		},
		{
			name: "without Image_Recycle the directory says that a guest is misspelt", action: "off",
			world: func() *world {
				w := newWorld(powerOff)
				w.known, w.members[0].noRecycle = false, true
				return w
			}(),
			want:  "Failed: Unable to obtain correct plug status or plug is not available: z/VM has no guest CNODE1",
			calls: "Status_Query SSI_Query Recycle Name_Query_DM",
		},
		{
			name: "off of a guest that may not exist is not proven", action: "off",
			world: func() *world {
				w := newWorld(powerOff)
				w.members[0].noDirectory, w.members[0].noRecycle = true, true
				return w
			}(),
			want: "Failed: Unable to obtain correct plug status or plug is not available: " +
				"guest CNODE1 is not active, and z/VM does not say whether it exists: check the name",
			calls: "Status_Query SSI_Query Recycle Name_Query_DM Query_DM",
		},
		{
			name: "reboot of a guest that may not exist is proven by Activate", action: "reboot",
			world: func() *world {
				w := newWorld(powerOff)
				w.members[0].noDirectory, w.members[0].noRecycle = true, true
				return w
			}(),
			want: "ok", calls: "Status_Query SSI_Query Recycle Activate Status_Query",
		},
		{
			name: "reboot is disproven by Activate", action: "reboot",
			world: func() *world {
				w := newWorld(powerOff)
				w.known, w.members[0].noDirectory, w.members[0].noRecycle = false, true, true
				return w
			}(),
			want:  "Failed: Unable to obtain correct plug status or plug is not available: z/VM has no guest CNODE1",
			calls: "Status_Query SSI_Query Recycle Activate",
		},
		{
			name: "a guest that is logged on while it is asked about is not off", action: "off",
			world: func() *world {
				w := newWorld(powerOn)
				w.faults = []fault{{kind: "code", reason: 12}}
				return w
			}(),
			want:  "Failed: Timed out waiting to power OFF: guest CNODE1 was logged on while it was being fenced",
			calls: "Status_Query SSI_Query Recycle",
		},
		{
			name: "status of a guest that may not exist is off, with a warning", action: "status",
			world: func() *world { w := newWorld(powerOff); w.members[0].noDirectory = true; return w }(),
			want:  "off", calls: "Status_Query SSI_Query Name_Query_DM Query_DM",
			warning: "a misspelt name looks the same",
		},
		{
			name: "status with verify_plug=1 needs a proof", action: "status",
			world: func() *world { w := newWorld(powerOff); w.members[0].noDirectory = true; return w }(),
			plan:  func(p *Plan) { p.Verify = VerifyAlways },
			want:  "Failed: Unable to obtain correct plug status",
			calls: "Status_Query SSI_Query Name_Query_DM Query_DM",
		},
		{
			name: "verify_plug=0 does not ask", action: "off", world: newWorld(powerOff),
			plan: func(p *Plan) { p.Verify = VerifyNever },
			want: "already", calls: "Status_Query SSI_Query",
		},
		{
			name: "status 200/4 is believed with verify_plug=0", action: "off",
			world: func() *world {
				w := newWorld(powerOff)
				w.faults = []fault{{kind: "code", ret: 200, reason: 4}}
				return w
			}(),
			plan: func(p *Plan) { p.Verify = VerifyNever },
			want: "Failed: Unable to obtain correct plug status", calls: "Status_Query",
		},
		{
			name: "off on one member of an SSI cluster proves nothing", action: "off",
			world: func() *world {
				w := newWorld(powerOff)
				w.members[0].lines = []string{"Joined", "Joined"}
				return w
			}(),
			want: "Failed: Unable to obtain correct plug status or plug is not available: " +
				"guest CNODE1 is not active here, " +
				"but it can run on another member of the SSI cluster (ZVM1, ZVM2): " +
				"name the addresses of all members in ip",
			calls: "Status_Query SSI_Query",
		},
		{
			name: "nor does status", action: "status",
			world: func() *world {
				w := newWorld(powerOff)
				w.members[0].lines = []string{"Joined", "Joined"}
				return w
			}(),
			want: "Failed: Unable to obtain correct plug status or plug is not available: " +
				"guest CNODE1 is not active here",
		},
		{
			name: "nor do two of three members", action: "reboot",
			world: func() *world {
				w := newWorld(powerOff, powerOff)
				w.members[0].lines = []string{"Joined", "Joined", "Joined"}
				return w
			}(),
			want: "Failed: Unable to obtain correct plug status or plug is not available: " +
				"guest CNODE1 is not active here",
		},
		{
			name: "ssi_unreachable=ignore is about members that have an address", action: "off",
			world: func() *world {
				w := newWorld(powerOff)
				w.members[0].lines = []string{"Joined", "Down"}
				return w
			}(),
			plan: func(p *Plan) { p.Unreachable = UnreachableIgnored },
			want: "Failed: Unable to obtain correct plug status or plug is not available: " +
				"guest CNODE1 is not active here",
		},
		{
			name: "ssi_unreachable=down accepts a member without an address that is down", action: "off",
			world: func() *world {
				w := newWorld(powerOff)
				w.members[0].lines = []string{"Joined", "Down"}
				return w
			}(),
			plan: func(p *Plan) { p.Unreachable = UnreachableDown },
			want: "already",
		},
		{
			name: "a guest that was forced off where it ran needs no other member", action: "off",
			world: func() *world {
				w := newWorld(powerOn)
				w.members[0].lines = []string{"Joined", "Joined"}
				return w
			}(),
			want: "ok", calls: "Status_Query Deactivate Status_Query",
		},
		{
			name: "a guest that left before it was forced off may have moved", action: "off",
			world: func() *world {
				w := newWorld(powerOff)
				w.members[0].lines = []string{"Joined", "Joined"}
				w.faults = []fault{{kind: "code", names: []string{"CNODE1"}}}
				return w
			}(),
			want: "Failed: Unable to obtain correct plug status or plug is not available: " +
				"guest CNODE1 is not active here",
			calls: "Status_Query Deactivate Status_Query SSI_Query",
		},
		{
			name: "an SSI_Query without an answer is asked again, then off is unknown", action: "off",
			world: func() *world {
				w := newWorld(powerOff)
				lose := fault{function: smapi.SSIQuery, kind: "lose"}
				w.faults = []fault{{function: smapi.ImageStatusQuery}, lose, lose, lose}
				return w
			}(),
			want: "Connection timed out: guest CNODE1 is not active here, and it is not known whether other z/VM " +
				"systems can run it",
		},
		{
			name: "Activate says that a guest runs elsewhere: the reboot fails", action: "reboot",
			world: func() *world { w := newWorld(powerOff); w.elsewhere, w.members[0].noSSI = true, true; return w }(),
			want: "Failed: Timed out waiting to power OFF: guest CNODE1 is not active here, " +
				"but Image_Activate says that it is already active",
			calls: "Status_Query SSI_Query Recycle Activate",
		},
		{
			name: "also when SSI_Query knows of no other member", action: "reboot",
			world: func() *world { w := newWorld(powerOff); w.elsewhere = true; return w }(),
			want: "Failed: Timed out waiting to power OFF: guest CNODE1 is not active here, " +
				"but Image_Activate says that it is already active",
		},
		{
			name: "on of a guest that runs elsewhere is done", action: "on",
			world: func() *world { w := newWorld(powerOff); w.elsewhere = true; return w }(),
			want:  "already", calls: "Status_Query Activate Status_Query",
		},
		{
			name: "a Deactivate without authority ends at once", action: "off",
			world: func() *world {
				w := newWorld(powerOn)
				w.faults = []fault{{function: smapi.ImageStatusQuery}, {kind: "code", ret: 100, reason: 16}}
				return w
			}(),
			want: "Failed: The user does not have the correct privileges to do the requested action.: " +
				"SMAPI Image_Deactivate returned 100/16",
			calls: "Status_Query Deactivate",
		},
		{
			name: "a wrong password ends at once", action: "off",
			world: func() *world {
				w := newWorld(powerOn)
				w.faults = []fault{{kind: "code", ret: 120}}
				return w
			}(),
			want:  "Unable to connect/login to fencing device: SMAPI Image_Status_Query returned 120/0",
			calls: "Status_Query",
		},
		{
			name: "a lost answer to Deactivate is looked after, not believed", action: "off",
			world: func() *world {
				w := newWorld(powerOn)
				w.faults = []fault{{function: smapi.ImageStatusQuery}, {kind: "lose"}}
				return w
			}(),
			want: "ok", calls: "Status_Query Deactivate Status_Query SSI_Query",
		},
		{
			name: "a Deactivate that was dropped is sent again", action: "off",
			world: func() *world {
				w := newWorld(powerOn)
				w.faults = []fault{{function: smapi.ImageStatusQuery}, {kind: "drop"}}
				return w
			}(),
			want: "ok", calls: "Status_Query Deactivate Status_Query Deactivate Status_Query",
		},
		{
			name: "a Deactivate that was accepted and not done is sent again", action: "off",
			world: func() *world {
				w := newWorld(powerOn)
				w.faults = []fault{{function: smapi.ImageStatusQuery}, {kind: "lie"}}
				return w
			}(),
			want: "ok", calls: "Status_Query Deactivate Status_Query Deactivate Status_Query",
		},
		{
			name: "a Deactivate that says not active is not believed while the guest is on", action: "off",
			world: func() *world {
				w := newWorld(powerOn)
				w.faults = []fault{{function: smapi.ImageStatusQuery}, {kind: "code", ret: 200, reason: 12}}
				return w
			}(),
			want: "ok", calls: "Status_Query Deactivate Status_Query Deactivate Status_Query",
		},
		{
			name: "a status that says not active and names the guest is no answer", action: "off",
			world: func() *world {
				w := newWorld(powerOn)
				w.faults = []fault{{kind: "code", reason: 12, names: []string{"CNODE1"}}}
				return w
			}(),
			want: "ok", calls: "Status_Query Deactivate Status_Query",
		},
		{
			name: "a guest that does not go off is a failure", action: "off",
			world: func() *world { w := newWorld(powerOn); w.logoff = time.Hour; return w }(),
			want:  "Failed: Timed out waiting to power OFF", calls: "Status_Query Deactivate Status_Query",
		},
		{
			name: "a server that refuses is asked until the limit", action: "off",
			world: func() *world { w := newWorld(powerOn); w.members[0].closed = true; return w }(),
			want:  "Unable to connect/login to fencing device", calls: "Status_Query",
		},
		{
			name: "a server that refuses twice is asked a third time", action: "off",
			world: func() *world {
				w := newWorld(powerOn)
				w.faults = []fault{{kind: "refuse"}, {kind: "refuse"}}
				return w
			}(),
			want: "ok", calls: "Status_Query Deactivate Status_Query",
		},
		{
			name: "a silent server is unknown, not off, and asked no longer than the limit says", action: "off",
			world: func() *world { w := newWorld(powerOff); w.members[0].dead = true; return w }(),
			plan:  func(p *Plan) { p.FirstAnswerLimit, p.CallLimit = 10*time.Second, 7*time.Second },
			want:  "Connection timed out", calls: "Status_Query", within: 11 * time.Second,
		},
		{
			name: "WITHIN is not sent twice", action: "off",
			world: func() *world { w := newWorld(powerOn); w.logoff = 8 * time.Second; return w }(),
			plan:  func(p *Plan) { p.ForceTime = "WITHIN 8" },
			want:  "ok", calls: "Status_Query Deactivate Status_Query SSI_Query",
		},
		{
			name: "on of a guest that is off", action: "on", world: newWorld(powerOff),
			want: "ok", calls: "Status_Query Activate Status_Query",
		},
		{
			name: "on of a guest that is on", action: "on", world: newWorld(powerOn),
			want: "already", calls: "Status_Query",
		},
		{
			name: "on is tried once more", action: "on",
			world: func() *world {
				w := newWorld(powerOff)
				w.faults = []fault{{function: smapi.ImageStatusQuery}, {kind: "lie"}}
				return w
			}(),
			plan: func(p *Plan) { p.PowerTimeout, p.FirstAnswerLimit = 2*time.Second, time.Second },
			want: "ok", calls: "Status_Query Activate Status_Query Activate Status_Query",
		},
		{
			name: "on of an unknown guest says why", action: "on",
			world: func() *world { w := newWorld(powerOff); w.known = false; return w }(),
			want:  "Failed: Timed out waiting to power ON: SMAPI Image_Activate returned 200/4",
			calls: "Status_Query Activate",
		},
		{
			name: "reboot is off, proof, on, proof", action: "reboot", world: newWorld(powerOn),
			want: "ok", calls: "Status_Query Deactivate Status_Query Activate Status_Query",
		},
		{
			name: "reboot of a guest that is off is only on", action: "reboot", world: newWorld(powerOff),
			want: "ok", calls: "Status_Query SSI_Query Recycle Activate Status_Query",
		},
		{
			name: "a reboot whose on part fails has fenced", action: "reboot",
			world: func() *world { w := newWorld(powerOn); w.logon = time.Hour; return w }(),
			want:  "ok",
			calls: "Status_Query Deactivate Status_Query Activate Status_Query Activate Status_Query Activate " +
				"Status_Query Activate Status_Query",
			warning: "Timed out waiting to power ON",
		},
		{
			name: "cycle is proven by the activation time", action: "reboot", world: newWorld(powerOn),
			plan: func(p *Plan) { p.Cycle = true },
			want: "ok", // the calls differ in how often it looked
		},
		{
			name: "cycle without an activation time is proven by seeing it off", action: "reboot",
			world: func() *world {
				w := newWorld(powerOn)
				w.faults = []fault{{function: smapi.ImageStatusQuery}, {kind: "code", ret: 900, reason: 12}}
				return w
			}(),
			plan: func(p *Plan) { p.Cycle = true },
			want: "ok", calls: "Status_Query Query_Activate_Time Recycle Status_Query Activate Status_Query",
		},
		{
			name: "a Recycle that was accepted and not done ends in off and on", action: "reboot",
			world: func() *world {
				w := newWorld(powerOn)
				w.faults = []fault{{function: smapi.ImageStatusQuery}, {function: smapi.ImageQueryActivateTime},
					{kind: "lie"}}
				return w
			}(),
			plan:    func(p *Plan) { p.Cycle = true },
			want:    "ok", // the calls differ in how often it looked
			warning: "cannot be proven",
		},
		{
			name: "status on", action: "status", world: newWorld(powerOn), want: "on", calls: "Status_Query",
		},
		{
			name: "status off", action: "status", world: newWorld(powerOff), want: "off",
			calls: "Status_Query SSI_Query Name_Query_DM",
		},
		{
			name: "status of a misspelt guest is no answer", action: "status",
			world: func() *world { w := newWorld(powerOff); w.known = false; return w }(),
			want:  "Failed: Unable to obtain correct plug status", calls: "Status_Query SSI_Query Name_Query_DM",
		},
		{
			name:   "in an SSI cluster the guest is forced where it runs, and every member asked after that",
			action: "off",
			world:  newWorld(powerOff, powerOn),
			want:   "ok",
			calls:  "Status_Query@1 Status_Query@2 Deactivate@2 Status_Query@2 Status_Query@1 Status_Query@2",
		},
		{
			name: "in an SSI cluster a silent member makes off unknown", action: "off",
			world: func() *world { w := newWorld(powerOff, powerOn); w.members[1].closed = true; return w }(),
			want:  "Unable to connect/login to fencing device: ZVM2: ",
		},
		{
			name: "a silent member is given up after the limit for its first answer", action: "off",
			world: func() *world { w := newWorld(powerOff, powerOn); w.members[1].closed = true; return w }(),
			plan:  func(p *Plan) { p.PowerTimeout = time.Hour },
			want:  "Unable to connect/login to fencing device: ZVM2: ", within: time.Minute,
		},
		{
			name: "ssi_unreachable=ignore takes the word of the others", action: "off",
			world: func() *world { w := newWorld(powerOn, powerOff); w.members[1].closed = true; return w }(),
			plan:  func(p *Plan) { p.Unreachable = UnreachableIgnored },
			want:  "ok", warning: "does not answer and is ignored",
		},
		{
			// It may run the guest, and somebody has to give it the right password.
			name: "ssi_unreachable=ignore does not ignore a member that refuses", action: "off",
			world: func() *world { w := newWorld(powerOn, powerOn); w.members[1].locked = true; return w }(),
			plan:  func(p *Plan) { p.Unreachable = UnreachableIgnored },
			want:  "Unable to connect/login to fencing device: member ZVM2: ",
		},
		{
			name: "ssi_unreachable=down asks SSI_Query", action: "off",
			world: func() *world {
				w := newWorld(powerOn, powerOff)
				w.members[1].closed = true
				w.members[0].lines = []string{"Joined", "Down"}
				return w
			}(),
			plan: func(p *Plan) { p.Unreachable = UnreachableDown },
			want: "ok", warning: "SSI_Query says that it is down", within: 5 * time.Second,
		},
		{
			name: "ssi_unreachable=down fails for a member that is only isolated", action: "off",
			world: func() *world {
				w := newWorld(powerOff, powerOn)
				w.members[1].closed = true
				w.members[0].lines = []string{"Joined", "Isolated"}
				return w
			}(),
			plan: func(p *Plan) { p.Unreachable = UnreachableDown },
			want: "Unable to connect/login to fencing device: ZVM2: ",
		},
		{
			name: "in an SSI cluster a reboot activates where the guest ran", action: "reboot",
			world: newWorld(powerOff, powerOn),
			want:  "ok",
			calls: "Status_Query@1 Status_Query@2 Deactivate@2 Status_Query@2 Status_Query@1 Status_Query@2 " +
				"Activate@2 Status_Query@2",
		},
		{
			name: "a guest that moves between two questions is seen in the second round", action: "off",
			world: func() *world { w := newWorld(powerOff, powerOn); w.moves = []int{2}; return w }(),
			want:  "ok",
			calls: "Status_Query@1 Status_Query@2 Status_Query@1 Status_Query@2 Deactivate@1 Status_Query@1 " +
				"Status_Query@2 Status_Query@1 Status_Query@2",
		},
		{
			name: "in an SSI cluster on means on anywhere", action: "on", world: newWorld(powerOff, powerOn),
			want: "already", calls: "Status_Query@1 Status_Query@2",
		},
	}
	for _, tc := range tests {
		t.Run(tc.name, func(t *testing.T) {
			t.Parallel()
			p := tc.world.plan(tc.action)
			if tc.plan != nil {
				tc.plan(&p)
			}
			o, took := tc.world.run(t, p)
			if tc.within > 0 && took > tc.within {
				t.Errorf("took %v of virtual time, more than %v", took, tc.within)
			}
			if got := describe(tc.action, o); !strings.HasPrefix(got, tc.want) {
				t.Errorf("outcome %q, want %q; calls %s", got, tc.want, tc.world.functions())
			}
			if diff := cmp.Diff(tc.calls, tc.world.functions()); tc.calls != "" && diff != "" {
				t.Errorf("calls (-want +got):\n%s", diff)
			}
			warnings := strings.Join(tc.world.log, "\n")
			if tc.warning == "" && warnings != "" || !strings.Contains(warnings, tc.warning) {
				t.Errorf("warnings %q, want %q", warnings, tc.warning)
			}
		})
	}
}

// describe is an outcome in a word, or the error's text.
func describe(action string, o Outcome) string {
	switch {
	case o.Err != nil:
		return o.Err.Error()
	case o.Already:
		if action == "status" {
			return "status already"
		}
		return "already"
	case action == "status" && o.On:
		return "on"
	case action == "status":
		return "off"
	}
	return "ok"
}

// TestCore_LogonWithoutEffect: a reboot that needs its logon as the proof waits for the guest, whoever has called it.
func TestCore_LogonWithoutEffect(t *testing.T) {
	t.Parallel()
	for caller, set := range map[string]func(*Plan){
		"a person":  func(*Plan) {},
		"fenced":    func(p *Plan) { p.SkipWaitOn, p.DeferOn = true, true },
		"Pacemaker": func(p *Plan) { p.DeferOn = true },
	} {
		for elsewhere, want := range map[bool]string{
			false: "ok",
			true:  "Failed: Timed out waiting to power ON: guest CNODE1 is not active here",
		} {
			w := newWorld(powerOff)
			w.elsewhere, w.members[0].noSSI = elsewhere, true
			if elsewhere {
				w.faults = []fault{{function: smapi.ImageActivate, kind: "lie"}}
			}
			p := w.plan("reboot")
			set(&p)
			o, _ := w.run(t, p)
			if got := describe("reboot", o); !strings.HasPrefix(got, want) {
				t.Errorf("%s: outcome %q, want %q; calls %s", caller, got, want, w.functions())
			}
		}
	}
}

// TestCore_NeverLies is the promise of the agents: whatever goes wrong, "off"
// is only said of a guest that is off, and "rebooted" only of one that was.
func TestCore_NeverLies(t *testing.T) {
	t.Parallel()
	rapidtest.Check(t, func(t *rapid.T) {
		w := newWorld(make([]power, rapid.IntRange(1, 3).Draw(t, "members"))...)
		if home := rapid.IntRange(-1, len(w.members)-1).Draw(t, "home"); home >= 0 {
			w.members[home].power = powerOn
		}
		for i := range w.members {
			switch rapid.SampledFrom([]string{"", "", "", "closed", "dead", "no directory", "no SSI"}).
				Draw(t, "system") {
			case "no SSI":
				w.members[i].noSSI = true
			case "closed":
				w.members[i].closed = true
			case "dead":
				w.members[i].dead = true
			case "no directory":
				w.members[i].noDirectory = true
			}
		}
		// Members without the guest may be down, and all others say so.
		states := make([]string, len(w.members))
		for i := range w.members {
			s := &w.members[i]
			states[i], s.lines = rapid.SampledFrom([]string{"Joined", "Joined", "Down", "Unknown"}).Draw(t, "state"),
				states
			if !s.closed && !s.dead || s.power == powerOn && states[i] == "Down" {
				states[i] = "Joined"
			}
		}
		w.elsewhere = !w.active() && rapid.Bool().Draw(t, "elsewhere")
		if w.elsewhere {
			for i := range w.members {
				w.members[i].lines = append(slices.Clone(states), "Joined")
			}
		}
		if n := rapid.IntRange(0, 12).Draw(t, "move"); n > 0 && !slices.Contains(states, "Down") {
			w.moves = []int{n}
		}
		w.known = rapid.Bool().Draw(t, "known") || w.active() || w.elsewhere
		w.logoff = time.Duration(rapid.IntRange(0, 40_000).Draw(t, "logoff")) * time.Millisecond
		w.logon = time.Duration(rapid.IntRange(0, 40_000).Draw(t, "logon")) * time.Millisecond
		w.faults = rapid.SliceOfN(rapid.Custom(drawFault), 0, 12).Draw(t, "faults")
		p := w.plan(rapid.SampledFrom([]string{agentproto.Off, agentproto.Reboot, agentproto.On, agentproto.Status}).
			Draw(t, "action"))
		p.AnswerLimit = time.Duration(rapid.IntRange(1, 10).Draw(t, "shell_timeout")) * time.Second
		p.Cycle = rapid.Bool().Draw(t, "cycle")
		p.Console = rapid.Bool().Draw(t, "console")
		p.SkipWaitOn = rapid.Bool().Draw(t, "skip_wait_on")
		p.DeferOn = p.Action == agentproto.Reboot && rapid.Bool().Draw(t, "defer_on")
		p.Verify = rapid.SampledFrom([]Verify{VerifyAuto, VerifyAlways, VerifyNever, VerifyDevice}).Draw(t, "verify")
		p.AllSystems = !w.elsewhere && rapid.Bool().Draw(t, "declared")
		p.MissingAsOff = rapid.Bool().Draw(t, "missing")
		lies, escapes := false, false
		for _, f := range w.faults {
			// A server that forges the answer of a status query, or an
			// activation time, cannot be seen through.
			lies = lies || f.kind == "code" && f.ret == 0 && f.reason == 12
			// Nor can a member of an SSI cluster that claims not to know SSI_Query.
			lies = lies || f.kind == "code" && f.ret == 900 && f.reason == 12 && w.elsewhere
			// Nor can one that confirms a force, and lets the guest move to a silent member
			// instead.
			escapes = escapes || f.kind == "lie" && w.moves != nil
		}
		o, took := w.run(t, p)
		lies = lies || escapes && strings.Contains(strings.Join(w.log, "\n"), "was forced off on")
		lies = lies || escapes && p.Cycle // A guest that moves between two questions looks like one that is recycled.
		off := !w.active() && !w.elsewhere || lies
		succeeded := o.Err == nil
		switch {
		case succeeded && p.Action == agentproto.Off && !off:
			t.Fatalf("off of a guest that is on: %s", w.functions())
		case succeeded && p.Action == agentproto.Reboot && (!w.wasOff || w.elsewhere) && !lies:
			t.Fatalf("reboot of a guest that was never off: %s", w.functions())
		case succeeded && p.Action == agentproto.Status && !o.On && !off:
			t.Fatalf("status off of a guest that is on: %s", w.functions())
		case succeeded && (p.Action == agentproto.Off || p.Action == agentproto.Status && !o.On) && !w.known &&
			p.Verify == VerifyAlways && !p.MissingAsOff && !lies:
			t.Fatalf("off of a guest that does not exist: %s", w.functions())
		}
		// Two stages of at most look + power + one call, three attempts.
		if limit := 4*(p.FirstAnswerLimit+p.PowerTimeout+p.CallLimit) + 3*p.CallLimit; took > limit {
			t.Fatalf("took %v, more than %v: %s", took, limit, w.functions())
		}
	})
}

func drawFault(t *rapid.T) fault {
	f := fault{
		kind:  rapid.SampledFrom([]string{"", "refuse", "lose", "drop", "lie", "code"}).Draw(t, "kind"),
		delay: time.Duration(rapid.IntRange(0, 12_000).Draw(t, "delay")) * time.Millisecond,
	}
	if f.kind == "lie" {
		f.function = rapid.SampledFrom([]string{smapi.ImageDeactivate, smapi.ImageRecycle, smapi.ImageActivate}).
			Draw(t, "function")
	}
	if f.kind == "code" {
		c := rapid.SampledFrom([][2]int{{0, 12}, {100, 16}, {120, 0}, {200, 4}, {200, 8}, {200, 12}, {200, 16},
			{396, 1}, {900, 8}, {900, 12}, {900, 99}, {592, 7}, {24, 413}}).Draw(t, "code")
		f.ret, f.reason = c[0], c[1]
		if f.ret == 0 {
			f.function = smapi.ImageStatusQuery
		}
		if f.ret == 200 {
			f.function = smapi.ImageDeactivate
		}
	}
	return f
}

// TestProof_MemberThatWasGivenUp: a late answer brings a member back after the second round has begun without it. The
// guest then moves between two questions, wherever that is.
func TestProof_MemberThatWasGivenUp(t *testing.T) {
	t.Parallel()
	for move := range 16 {
		w := newWorld(powerOff, powerOn)
		w.moves = []int{move}
		w.faults = []fault{
			{function: smapi.ImageDeactivate, kind: "code", ret: 200, reason: 4}, {}, {},
			{kind: "refuse", delay: 5026 * time.Millisecond}, {},
			{kind: "code", ret: 100, reason: 16, delay: 26 * time.Millisecond},
		}
		p := w.plan(agentproto.Off)
		p.AnswerLimit, p.Console = time.Second, true
		if o, _ := w.run(t, p); o.Err == nil && w.active() {
			t.Errorf("off of a guest that has moved at call %d: %s", move, w.functions())
		}
	}
}

// TestProof_EveryMemberTwice checks that each member is asked a second time. A guest that moves
// between two questions is on neither member in the first round.
func TestProof_EveryMemberTwice(t *testing.T) {
	t.Parallel()
	const twice = "Status_Query@1 Status_Query@2 Status_Query@1 Status_Query@2"
	moving := newWorld(powerOff, powerOn)
	moving.moves = []int{2}
	for w, want := range map[*world]string{newWorld(powerOff, powerOff): "off", moving: "on"} {
		o, _ := w.run(t, w.plan("status"))
		if describe("status", o) != want || !strings.HasPrefix(w.functions(), twice) {
			t.Errorf("outcome %q, want %q; calls %s", describe("status", o), want, w.functions())
		}
	}
}

// TestCore_Syntax: a request that z/VM refuses for its syntax is sent once, and ends the operation at once.
func TestCore_Syntax(t *testing.T) {
	t.Parallel()
	for _, tc := range []struct {
		action, function string
		members          []power
	}{
		{"off", smapi.ImageDeactivate, []power{powerOn}},
		{"reboot", smapi.ImageDeactivate, []power{powerOn}},
		{"off", smapi.ImageDeactivate, []power{powerOn, powerOff}},
		{"off", smapi.ImageDeactivate, []power{powerOff, powerOn}},
		{"on", smapi.ImageActivate, []power{powerOff}},
		{"on", smapi.ImageActivate, []power{powerOff, powerOff}},
		{"status", smapi.ImageStatusQuery, []power{powerOn, powerOff}},
	} {
		w := newWorld(tc.members...)
		for i := range w.members {
			w.members[i].script = map[string][]fault{tc.function: {{kind: "code", ret: 24, reason: 943, stays: true}}}
		}
		p := w.plan(tc.action)
		p.OnAttempts = 3
		o, took := w.run(t, p)
		sent := map[int]int{}
		for _, c := range w.calls {
			if c.Function == tc.function {
				sent[c.Member]++
			}
		}
		got := describe(tc.action, o)
		if sent[0] > 1 || sent[1] > 1 || took > time.Second || !strings.Contains(got, "SYNTAX") ||
			strings.Contains(got, "Timed out") {
			t.Errorf("%s with %v: %q after %v of virtual time; calls %s", tc.action, tc.members, got, took,
				w.functions())
		}
	}
}
