package ksys

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"strings"
	"testing"
	"time"

	"github.com/google/go-cmp/cmp"

	"github.com/haobox/haobox/platform"
	"github.com/haobox/haobox/platform/platformtest"
)

const header = "Subsystem         Group            PID          Status\n"

func line(name, group, pid, status string) string {
	return fmt.Sprintf(" %-16s %-16s %-12s %s\n", name, group, pid, status)
}

func TestParseDaemon(t *testing.T) {
	t.Parallel()
	for _, tc := range []struct {
		name, text string
		want       Daemon
	}{
		{"active", header + line("IBM.VMR", "rsct_rm", "12845502", "active"),
			Daemon{State: DaemonActive, PID: 12845502}},
		{"as the paper prints it", "Subsystem      Group      PID      Status\n" +
			"IBM.VMR        rsct_rm    15466956  active\n", Daemon{State: DaemonActive, PID: 15466956}},
		{"inoperative without a process", header + line("IBM.VMR", "rsct_rm", "", "inoperative"),
			Daemon{State: DaemonDown}},
		{"stopping", header + line("IBM.VMR", "rsct_rm", "12845502", "stopping"),
			Daemon{State: DaemonStopping, PID: 12845502}},
		{"warned to stop", header + line("IBM.VMR", "rsct_rm", "7", "warned to stop"),
			Daemon{State: DaemonStopping, PID: 7}},
		{"empty group", header + line("IBM.VMR", "", "7", "active"), Daemon{State: DaemonActive, PID: 7}},
		{"two lines: the one with a process wins", header + line("IBM.VMR", "rsct_rm", "7", "active") +
			line("IBM.VMR", "rsct_rm", "", "inoperative"), Daemon{State: DaemonActive, PID: 7}},
		{"two lines, process in the second", header + line("IBM.VMR", "rsct_rm", "", "inoperative") +
			line("IBM.VMR", "rsct_rm", "9", "active"), Daemon{State: DaemonActive, PID: 9}},
		{"not on file", "0513-085 The IBM.VMR Subsystem is not on file.\n", Daemon{State: DaemonAbsent}},
		{"another subsystem", header + line("IBM.VMRX", "rsct_rm", "9", "active"), Daemon{}},
		{"unknown status", header + line("IBM.VMR", "rsct_rm", "9", "dancing"), Daemon{}},
		{"name alone", "IBM.VMR\n", Daemon{}},
		{"nothing", "", Daemon{}},
		{"binary", "\x00\xff\xfe IBM", Daemon{}},
	} {
		t.Run(tc.name, func(t *testing.T) {
			t.Parallel()
			got := ParseDaemon(tc.text)
			if (got.Why != "") != (tc.want.State == DaemonUnknown) {
				t.Errorf("state %v, reason %q", got.State, got.Why)
			}
			got.Why = ""
			if d := cmp.Diff(tc.want, got); d != "" {
				t.Errorf("daemon (-want +got):\n%s", d)
			}
		})
	}
}

func TestParseLeader(t *testing.T) {
	t.Parallel()
	both := "Subsystem         : IBM.ConfigRM\n" +
		"   GroupLeader: node03, 0x7903784ce20081d5, 2\n" +
		"   TieBreaker GroupLeader: node04, 0x1, 1\n"
	for _, tc := range []struct {
		name, text, leader string
		id                 uint64
		err                error
	}{
		{"both lines: the first counts", both, "node03", 0x7903784ce20081d5, nil},
		{"only the tie breaker line", "   TieBreaker GroupLeader: node04, 0x00000000000000a1, 1\n",
			"node04", 0xa1, nil},
		{"full name alone", "GroupLeader: ksys7001.ausprv.stglabs.ibm.com\n", "ksys7001.ausprv.stglabs.ibm.com", 0,
			nil},
		{"an id that does not parse is left out", "GroupLeader: n1, zz, -4\n", "n1", 0, nil},
		{"part of a word does not count", "MyGroupLeader: n1\nGroupLeader_x: n2\nSubsystem: IBM.ConfigRM\n", "",
			0, errNoLeader},
		{"empty name", "   GroupLeader: , 0x1, 1\n", "", 0, errNoLeader},
		{"none", "   GroupLeader: <none>\n", "", 0, errNoLeader},
		{"no colon", "   GroupLeader node03\n", "", 0, errNoLeader},
		{"resource manager down", "0513-036 The request could not be passed to the IBM.ConfigRM subsystem.\n",
			"", 0, errDown},
		{"garbage", "segmentation fault", "", 0, errGarbled},
		{"nothing", "", "", 0, errGarbled},
	} {
		t.Run(tc.name, func(t *testing.T) {
			t.Parallel()
			leader, id, err := ParseLeader(tc.text)
			if leader != tc.leader || id != tc.id || !errors.Is(err, tc.err) {
				t.Errorf("got %q, %#x, %v; want %q, %#x, %v", leader, id, err, tc.leader, tc.id, tc.err)
			}
		})
	}
}

func TestParseDomains(t *testing.T) {
	t.Parallel()
	text := "Name            OpState        RSCTActiveVersion MixedVersions TSPort GSPort\n" +
		"ksys810_cluster Online         3.2.4.0           No            12347  12348\n" +
		"other           Pending online 3.2.4.0           Yes           12347  12348\n" +
		"short Online\n"
	want := []Domain{{"ksys810_cluster", "Online"}, {"other", "Pending online"}}
	if d := cmp.Diff(want, ParseDomains(text)); d != "" {
		t.Errorf("domains (-want +got):\n%s", d)
	}
	if got := ParseDomains("no header here at all really\n"); got != nil {
		t.Errorf("garbage gave %v", got)
	}
}

func commands(programs map[string]platformtest.Program) (Commands, *platformtest.Runner) {
	r := &platformtest.Runner{Programs: programs}
	return Commands{Runner: r, Dirs: []string{"/bin"}}, r
}

func TestCommands_Daemon(t *testing.T) {
	t.Parallel()
	ok := header + line("IBM.VMR", "rsct_rm", "5", "active")
	for _, tc := range []struct {
		name    string
		prog    platformtest.Program
		state   DaemonState
		missing bool
		why     string
	}{
		{"active", platformtest.Program{Stdout: ok}, DaemonActive, false, ""},
		{"text counts, not the status", platformtest.Program{Stdout: ok, Result: platform.Result{ExitCode: 1}},
			DaemonActive, false, ""},
		{"absent on standard error",
			platformtest.Program{Stderr: "0513-085 The IBM.VMR Subsystem is not on file.\n",
				Result: platform.Result{ExitCode: 1}}, DaemonAbsent, false, ""},
		{"missing", platformtest.Program{Err: fs.ErrNotExist}, DaemonUnknown, true, "look up lssrc in /bin"},
		{"not executable", platformtest.Program{Err: fs.ErrPermission}, DaemonUnknown, true, "look up lssrc in /bin"},
		{"too slow",
			platformtest.Program{Stdout: ok, Result: platform.Result{ExitCode: -1, Signal: 15, TimedOut: true}},
			DaemonUnknown, false, "no answer within 1 s"},
		{"killed", platformtest.Program{Result: platform.Result{ExitCode: -1, Signal: 9}}, DaemonUnknown, false,
			"ended by a signal"},
		{"garbage", platformtest.Program{Stdout: "\x01\x02"}, DaemonUnknown, false, "printed"},
	} {
		t.Run(tc.name, func(t *testing.T) {
			t.Parallel()
			c, _ := commands(map[string]platformtest.Program{"lssrc": tc.prog})
			d := c.Daemon(t.Context(), time.Second)
			if d.State != tc.state || d.Missing != tc.missing || !strings.Contains(d.Why, tc.why) {
				t.Errorf("got %+v; want state %v, missing %v, why %q", d, tc.state, tc.missing, tc.why)
			}
		})
	}
}

func TestCommands_StartAndStopRequests(t *testing.T) {
	t.Parallel()
	refused := platform.Result{ExitCode: 1}
	for _, tc := range []struct {
		name, text string
		res        platform.Result
		level      string
		want       []string
		err        error
	}{
		{"started", "0513-059 The IBM.VMR Subsystem has been started. Subsystem PID is 7.\n", platform.Result{}, "",
			[]string{"/bin/startsrc", "-s", "IBM.VMR"}, nil},
		{"runs already", "0513-029 The IBM.VMR Subsystem is already active.\n", refused, "",
			[]string{"/bin/startsrc", "-s", "IBM.VMR"}, nil},
		{"not on file", "0513-085 The IBM.VMR Subsystem is not on file.\n", refused, "",
			[]string{"/bin/startsrc", "-s", "IBM.VMR"}, errRefused},
		{"stopped", "0513-044 The IBM.VMR Subsystem was requested to stop.\n", platform.Result{}, "",
			[]string{"/bin/stopsrc", "-s", "IBM.VMR"}, nil},
		{"forced", "0513-044\n", platform.Result{}, "-f", []string{"/bin/stopsrc", "-f", "-s", "IBM.VMR"}, nil},
		{"down already", "0513-004 The Subsystem or Group, IBM.VMR, is currently inoperative.\n", refused, "-c",
			[]string{"/bin/stopsrc", "-c", "-s", "IBM.VMR"}, nil},
		{"refused", "0513-001 no\n", refused, "", []string{"/bin/stopsrc", "-s", "IBM.VMR"}, errRefused},
	} {
		t.Run(tc.name, func(t *testing.T) {
			t.Parallel()
			program := platformtest.Program{Stdout: tc.text, Result: tc.res}
			c, r := commands(map[string]platformtest.Program{"startsrc": program, "stopsrc": program})
			var err error
			if tc.want[0] == "/bin/startsrc" {
				err = c.StartDaemon(t.Context(), time.Second)
			} else {
				err = c.StopDaemon(t.Context(), time.Second, tc.level)
			}
			if !errors.Is(err, tc.err) {
				t.Errorf("error %v, want %v", err, tc.err)
			}
			if d := cmp.Diff([][]string{tc.want}, r.Calls); d != "" {
				t.Errorf("calls (-want +got):\n%s", d)
			}
		})
	}
}

// This node leads only in a domain that is online, as far as that is known.
func TestCommands_Leader(t *testing.T) {
	t.Parallel()
	head := "Name OpState RSCTActiveVersion MixedVersions TSPort GSPort\n"
	for _, tc := range []struct {
		name   string
		prog   platformtest.Program
		leader Where
	}{
		{"online", platformtest.Program{Stdout: head + "a Online 3 No 1 2\n"}, LeaderLocal},
		{"pending", platformtest.Program{Stdout: head + "a Pending online 3 No 1 2\n"}, LeaderUnknown},
		{"one of two", platformtest.Program{Stdout: head + "a Offline 3 No 1 2\nb Online 3 No 1 2\n"}, LeaderLocal},
		{"empty", platformtest.Program{}, LeaderLocal},
		{"missing", platformtest.Program{Err: fs.ErrNotExist}, LeaderLocal},
		{"failing", platformtest.Program{Stdout: head + "a Offline 3 No 1 2\n", Result: platform.Result{ExitCode: 1}},
			LeaderLocal},
	} {
		t.Run(tc.name, func(t *testing.T) {
			t.Parallel()
			c, _ := commands(
				map[string]platformtest.Program{"lssrc": {Stdout: "GroupLeader: n1\n"}, "lsrpdomain": tc.prog})
			if l := c.Leader(t.Context(), time.Second, Identity{Names: []string{"n1"}}); l.Where != tc.leader {
				t.Errorf("leader %+v, want %v", l, tc.leader)
			}
		})
	}
}

// A command that prints without end costs a bounded amount of memory, and it
// inherits nothing.
func TestCommands_BoundsOutputAndEnvironment(t *testing.T) {
	t.Setenv("ODMDIR", "/tmp/evil")
	var seen platform.Cmd
	c, _ := commands(
		map[string]platformtest.Program{"lssrc": {Do: func(
			_ context.Context, c platform.Cmd,
		) (platform.Result, error) {
			seen = c
			chunk := bytes.Repeat([]byte("x"), 1<<16)
			for range 40 {
				if n, err := c.Stdout.Write(chunk); n != len(chunk) || err != nil {
					return platform.Result{ExitCode: 1}, io.ErrShortWrite
				}
			}
			return platform.Result{}, nil
		}}})
	o, err := c.Run(t.Context(), 10*time.Second, "lssrc", "-a")
	if err != nil || len(o.Stdout) != maxOutput {
		t.Errorf("kept %d bytes, error %v", len(o.Stdout), err)
	}
	if seen.Limit != 10*time.Second || seen.Stdin != nil || seen.Dir != "/" {
		t.Errorf("limit %v stdin %v dir %q", seen.Limit, seen.Stdin, seen.Dir)
	}
	want := []string{"LC_ALL=C", "LANG=C", "HOME=/", "ODMDIR=/etc/objrepos", "CT_MANAGEMENT_SCOPE=2", "PATH=/bin"}
	if d := cmp.Diff(want, seen.Env); d != "" {
		t.Errorf("environment (-want +got):\n%s", d)
	}
}

func FuzzParsers(f *testing.F) {
	f.Add(header + line("IBM.VMR", "rsct_rm", "12845502", "active"))
	f.Add("   GroupLeader: node03, 0x7903784ce20081d5, 2\n")
	f.Add("Name OpState RSCTActiveVersion MixedVersions TSPort GSPort\na Pending online 3 No 1 2\n")
	f.Add("GroupLeader")
	f.Add("GroupLeader:,,,,")
	f.Add("IBM.VMR warned to stop")
	f.Fuzz(func(t *testing.T, text string) {
		if d := ParseDaemon(text); d.PID < 0 || (d.State == DaemonUnknown) != (d.Why != "") {
			t.Errorf("daemon %+v", d)
		}
		if name, _, err := ParseLeader(text); err == nil && (name == "" || strings.ContainsAny(name, ",\n")) {
			t.Errorf("leader %q", name)
		}
		for _, d := range ParseDomains(text) {
			if d.Name == "" || d.OpState == "" {
				t.Errorf("domain %+v", d)
			}
		}
	})
}
