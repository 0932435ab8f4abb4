package zvm

import (
	"context"
	"errors"
	"fmt"
	"path"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/haobox/haobox/applets/fence_zvm/smapi"
	"github.com/haobox/haobox/applets/fence_zvm/zvmsim"
	"github.com/haobox/haobox/applets/fence_zvm/zvmsim/zvmtest"
	"github.com/haobox/haobox/internal/agentproto"
	"github.com/haobox/haobox/platform"
	"github.com/haobox/haobox/platform/platformtest"
)

// call is a run of the agent against a z/VM without delays. CNODE1 and CNODE2 are on, LONGNAME is off.
type call struct {
	// options come after those of the manual, separated by "; ".
	options string
	// prepare is "ssi" for a second member, "signal" for one after 1.5 s, "FILE: TEXT", "exit N" for the
	// password script, "ZVM2 STATE", or a fault of z/VM. Several are separated by "; ".
	prepare string
	// want has parts of the result, separated by "; ". One that begins with "!" must not be in it.
	want string
}

// result returns the exit status, the time, the changes of guests, and all that the agent has written.
func (c call) result(t *testing.T) string {
	cfg := zeroDelays(zvmtest.Config("CNODE1", "CNODE2", "LONGNAME"))
	if s := &cfg.Systems[0]; strings.HasPrefix(c.prepare, "ssi") {
		s.Members = append(s.Members, s.Members[0])
		s.Members[1].Name = "ZVM2"
	}
	b := newBench(t, cfg)
	b.sim.Do(zvmsim.LogOff{Guest: "LONGNAME"})
	time.Sleep(time.Minute) // activation times have whole seconds
	ctx, signal := context.WithCancel(t.Context())
	defer signal()
	for step := range strings.SplitSeq(c.prepare, "; ") {
		var script platformtest.Program
		switch file, text, _ := strings.Cut(step, ": "); {
		case strings.HasPrefix(step, "ZVM2 "):
			state, err := zvmsim.ParseMemberState(step[5:])
			if err != nil {
				t.Fatal(err)
			}
			b.sim.Do(zvmsim.SetMember{Member: "ZVM2", State: state})
		case step == "signal":
			time.AfterFunc(1500*time.Millisecond, signal)
		case text != "":
			if err := errors.Join(b.env.FS.MkdirAll(path.Dir(file), 0o700),
				b.env.FS.WriteFile(file, []byte(text), 0o600)); err != nil {
				t.Fatal(err)
			}
		case strings.HasPrefix(step, "exit "):
			script.Result = platform.Result{ExitCode: int(step[5] - '0')}
			b.env.Runner.Programs = map[string]platformtest.Program{"sh": script}
		case strings.Contains(step, "do="):
			b.sim.Fault(t, step)
		}
	}
	began, before := time.Now(), len(b.sim.Actions())
	status := b.agent.Run(ctx, b.env.WithStdin(manualStdin+strings.ReplaceAll(c.options, "; ", "\n")), nil)
	var changes []string
	for _, a := range b.sim.Actions()[before:] {
		if c, is := a.(zvmsim.Changed); is && (c.To == zvmsim.On || c.To == zvmsim.Off) {
			changes = append(changes, c.Guest+" "+strings.ToLower(c.To.String()))
		}
	}
	return fmt.Sprintf("exit %d after %v %v\n%s%s%s",
		status, time.Since(began).Truncate(time.Second), changes, b.env.Stdout, b.env.Stderr, b.env.Log)
}

func runCalls(t *testing.T, calls []call) {
	t.Parallel()
	for _, c := range calls {
		synctest.Test(t, func(t *testing.T) {
			got := c.result(t)
			for part := range strings.SplitSeq(c.want, "; ") {
				if text, not := strings.CutPrefix(part, "!"); strings.Contains(got, text) == not {
					t.Errorf("%s (%s): want %q in\n%.1500s", c.options, c.prepare, part, got)
				}
			}
		})
	}
}

// TestAgent_NothingIsDone: neither a slip in the options nor a request for help reboots a guest.
func TestAgent_NothingIsDone(t *testing.T) {
	const refused, done = "exit 1 after 0s []; ", "exit 0 after 0s []; "
	runCalls(t, []call{
		{"delay=x", "", refused + "The value of delay"},
		{"action=of", "", refused + "Unrecognised action"},
		{"debug_file=/no/file", "", refused + "cannot open the debug file"},
		{"", DefaultsFile + "/file: x", refused + "cannot read the defaults"},
		{"notls=1", "", refused + "notls is refused"},
		{"force_time=soon", "", refused + "force_time: "},
		{"login=", "", refused + "set login name"},
		{"login=a b", "", refused + "'A B' is not a z/VM user id"},
		{"ip=,", "", refused + "enter fence address"},
		{"ip=ZVM1:0", "", refused + "not a TCP port"},
		{"ip=ZVM1, ZVM1", "ssi", refused + "given twice"}, // it would count as both members
		{"plug=", "", refused + "enter plug number"},
		{"plug=CNODE1,", "", refused + "an empty name"},
		{"plug=CNODE1,LONGNAMES", "", refused + "longer than 8"},
		{"plug=*", "", refused + "means all guests"},
		{"passwd=WRONG", "", refused + "reboot of CNODE1: ; !all_systems"},
		{"plug=a b", "", refused + "'A B' is not a z/VM user id"},
		{"passwd=", "", refused + "enter password or password script"},
		{"passwd_script=x", "", refused + "could not be run"},
		{"passwd_script=x", "exit 3", refused + "exited with status 3"},
		{"passwd_script=x", "exit 0", refused + "gave an empty one"},
		{"passwd=" + strings.Repeat("x", smapi.MaxPasswordLength+1), "", refused + "the password is longer"},
		{"action=validate-all; inet4_only=1; passwd=" + strings.Repeat("x", smapi.MaxPasswordLength), "",
			done + "!ERROR"},
		{"action=validate-all; passwd_script=x", "", done + "!ERROR"},
		{"help=1", "", done + "--plug"},
		{"action=help", "", done + "--plug"},
		{"version=1", "", done + "v0"},
		{"action=version", "", done + "v0"},
		{"action=metadata", "", done + "<longdesc>fence_zvmip"},
		{"action=manpage", "", done + "<longdesc>.P"},
		{"delay=9", "signal", "exit 1 after 1s []; interrupted during the delay"},
	})
}

// TestAgent_Options: the options of fence_zvmip(8) reach the core, and its answer reaches the caller.
func TestAgent_Options(t *testing.T) {
	const (
		noSSI   = "function=SSI_Query,do=code,rc=100,rs=16"
		noLogon = "function=Image_Activate,do=not-executed"
		both    = "plug=CNODE1,CNODE2"
	)
	runCalls(t, []call{
		{"action=status; plug=LONGNAME", noSSI, "exit 1; may not call SSI_Query; set all_systems=1"},
		{"action=status; plug=LONGNAME; all_systems=1", noSSI, "exit 2; !WARNING; !elapsed"},
		{"action=status; verify_plug=device", noSSI, "exit 1; set all_systems=1"},
		{"action=monitor", noSSI, "exit 1; already off; set all_systems=1"},
		{"action=monitor; all_systems=1", noSSI, "exit 0; !WARNING"},
		{"action=list-status", noSSI, "exit 0; LONGNAME,,unknown; does not prove that a guest is off"},
		{"action=status; plug=LONGNAME; verbose=1", "", "exit 2; Image_Name_Query_DM CMANAGER: 0/0"},
		{"action=off; plug=LONGNAME", "ssi", "exit 1; name the addresses of all members"},
		{"action=off; plug=CNODE9; verify_plug=0", "", "exit 0"},
		{"action=off; plug=CNODE9", DefaultsFile + ": missing_as_off=1", "exit 1"},
		{"action=off; ip=ZVM1,down; ssi_unreachable=fail", "ssi", "exit 1"},
		{"action=off; ip=ZVM1,down; ssi_unreachable=ignore", "ssi", "exit 0"},
		{"action=off; console=1", "", "exit 0; INFO: the console output; guest=CNODE1 elapsed"},
		{"method=cycle; verbose=1", "", "exit 0 after 0s [CNODE1 off CNODE1 on]; !Image_Deactivate"},
		{"delay=3; verbose=1", "", "exit 0 after 3s; waiting for the delay"},
		{"verbose=1", "", "exit 0; DEBUG: ZVM1; !waiting for the delay"},
		{"verbose=1; verbose_level=2", "", "DEBUG: > "},
		{"passwd=x; quiet=1", "", "exit 1; !ERROR: "},
		{"ip=old", "", "WARNING: an old cipher"},
		{"action=on; plug=LONGNAME; force_time=WITHIN 5", noLogon, "exit 1 after 40s; !not IMMED"},
		{"action=status; force_time=WITHIN 5", "", "exit 0; !not IMMED"},
		{"", noLogon, "exit 0 after 20s"},

		{"plug=cnode2; nodename_as_plug=1", "", "[CNODE2 off CNODE2 on]"},
		{"action=off; plug=CNODE1, CNODE1,LONGNAME", "", "Powered OFF; guest=CNODE1,LONGNAME"},
		{"action=off; plug_separator=", "", "exit 0 after 0s [CNODE1 off]"},
		{"action=status; plug=CNODE1,LONGNAME", "", "exit 0"},
		{both, "", "exit 0 after 0s [CNODE1 off CNODE2 off CNODE1 on CNODE2 on]"},
		{both, noLogon + ",target=CNODE1", "exit 0; CNODE2 on]; WARNING: Failed: Timed out waiting to power ON"},
	})
}

// TestAgent_MonitorAndList: success means that the device can fence, and "off" in a list is proven.
func TestAgent_MonitorAndList(t *testing.T) {
	const (
		check, busy  = "function=Check_Authentication,do=", "function=Image_Name_Query_DM,do=code,rc=592,count="
		monitor, all = "action=monitor; ", "action=list-status; "
		level        = smapi.QueryAPIFunctionalLevel
	)
	calls := []call{
		{monitor + "plug=; verbose=1", "", "exit 0; !WARNING; !" + level},
		{monitor + "verbose=1", check + "code,rc=900,rs=12", "exit 0; " + level},
		{monitor + "verbose=1", check + "code,rc=24,rs=113", "exit 0; " + level},
		{monitor, "ssi", "exit 1; name the addresses of all members"},
		{monitor, "function=Image_Status_Query,do=code,rc=100,rs=16", "exit 1; Image_Status_Query for CNODE1"},
		{monitor + "plug=", "function=Image_Status_Query,do=code,rc=100,rs=16", "exit 0; WARNING: "},
		{monitor, "function=Image_Name_Query_DM,do=silence", "exit 0 after 5s; WARNING: z/VM's directory manager"},
		{all, "ssi", "exit 0; LONGNAME,,unknown"},
		{all + "ip=ZVM1,ZVM2", "ssi", "exit 0; LONGNAME,,off; !WARNING"},
		{all + "ip=odd", "", "\nCNOD2,,on"},
		{"action=list; verbose=1", "ssi", "exit 0; Image_Name_Query_DM CMANAGER; !WARNING"},
		{all, busy + "9", "exit 0 after 9s"},
		{all, busy + "10", "exit 1 after 9s"},
		{all, "signal; " + busy + "9", "exit 1 after 1s; interrupted by a signal"},
	}
	for _, action := range []string{monitor, all} {
		ignore := action + "ssi_unreachable=ignore; "
		calls = append(calls, []call{
			{action + "passwd=x", "", "exit 1 after 0s"},
			{action + "ip=ZVM1,down", "ssi", "exit 1; !not SMAPI's"},
			{ignore + "ip=ZVM1,down", "ssi", "exit 0; WARNING: ; no route to host"},
			{ignore + "ip=ZVM1,ZVM2", "ssi; member=ZVM2,do=drop", "exit 1"},
			{ignore + "ip=down,down:1", "ssi", "exit 1; no member of the SSI cluster answers"},
			{ignore + "ip=down", "", "exit 1; no route to host; !no member"},
		}...)
	}
	runCalls(t, calls)
}

func TestAgent_ClientsAndNames_BadOptions(t *testing.T) {
	t.Parallel()
	a, env := &Agent{Name: IP}, platformtest.NewEnv(t)
	_, _, first := a.Clients(t.Context(), env.Env, []byte("delay=x\n"))
	_, _, second := a.Names(env.Env, []byte("delay=x\n"))
	if text := fmt.Sprint(first, second); strings.Count(text, "value of delay") != 2 {
		t.Error(text)
	}
}

// lasting is an error of a transport that says whether it stays.
type lasting bool

func (lasting) Error() string     { return "lasting" }
func (l lasting) Permanent() bool { return bool(l) }

// TestFaults: scripts read the text of a fault. Only an error that stays ends the tries.
func TestFaults(t *testing.T) {
	t.Parallel()
	if !permanent(lasting(true)) || permanent(lasting(false)) {
		t.Error("the transport's word does not count")
	}
	for i, tc := range []struct {
		got  *agentproto.FaultError
		want agentproto.Fault
		hint bool
	}{
		{result{smapi.ImageDeactivate, 900, 99}.fault(""), agentproto.WaitingOff, false},
		{result{smapi.ImageRecycle, 900, 99}.fault(""), agentproto.WaitingOff, false},
		{transportFault("", errors.Join(smapi.ErrConnect, smapi.ErrTimeout)), agentproto.LoginDenied, true},
		{transportFault("", context.DeadlineExceeded), agentproto.TimedOut, false},
		{transportFault("", smapi.ErrProtocol), agentproto.ConnectionLost, false},
	} {
		if tc.got.Fault != tc.want || strings.Contains(tc.got.Detail, "login_timeout") != tc.hint {
			t.Errorf("%d: %v, want %v", i, tc.got, tc.want)
		}
	}
}
