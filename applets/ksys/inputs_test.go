package ksys

import (
	"context"
	"errors"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/haobox/haobox/platform"
	"github.com/haobox/haobox/platform/platformtest"
)

// envWith returns a machine with files, whose names alternate with their texts.
func envWith(t *testing.T, files ...string) platform.Env {
	t.Helper()
	env := platformtest.NewEnv(t)
	for pair := range slices.Chunk(files, 2) {
		name := env.Root + pair[0]
		err := errors.Join(os.MkdirAll(filepath.Dir(name), 0o700), os.WriteFile(name, []byte(pair[1]), 0o600))
		if err != nil {
			t.Fatal(err)
		}
	}
	return env.Env
}

func TestNodeNames(t *testing.T) {
	t.Parallel()
	for given, want := range map[[2]string]string{
		{"a", "b.c"}: "a,b.c,b", {"", "b.c"}: "b.c,b", {"", "b"}: "b", {"b", "b"}: "b", {"a", ""}: "a",
	} {
		if got := strings.Join(NodeNames(given[0], given[1]), ","); got != want {
			t.Errorf("%q: got %s, want %s", given, got, want)
		}
	}
}

func TestNodeID(t *testing.T) {
	t.Parallel()
	const first, second = "/etc/ct_node_id", "/var/ct/cfg/ct_node_id"
	for want, files := range map[uint64][]string{
		0: nil, 1: {first, "1", second, "9"}, 2: {second, "2"}, 3: {first, "1ffffffffffffffff", second, "3"},
	} {
		if got := nodeID(envWith(t, files...).FS); got != want {
			t.Errorf("%q: got %d, want %d", files, got, want)
		}
	}
}

func TestBootID(t *testing.T) {
	t.Parallel()
	const file = "/proc/sys/kernel/random/boot_id"
	aix := platformtest.Program{Stdout: "   .  system boot Jan 04 10:07\n"}
	for _, tc := range []struct {
		files []string
		who   platformtest.Program
		want  string
	}{
		{[]string{file, "a-b\n"}, aix, "a-b"},
		{[]string{file, "\n"}, aix, "-"},
		{[]string{file, "a\nstate=started"}, aix, "-"},
		{nil, aix, "Jan-04-10:07"},
		{nil, platformtest.Program{Stdout: "system boot\n"}, "-"},
		{nil, platformtest.Program{Stdout: "system boot Jan", Result: platform.Result{TimedOut: true}}, "-"},
	} {
		c, _ := commands(map[string]platformtest.Program{"who": tc.who})
		if got := (&Script{Env: envWith(t, tc.files...), Commands: c}).bootID(t.Context()); got != tc.want {
			t.Errorf("%q, %q: got %q, want %q", tc.files, tc.who.Stdout, got, tc.want)
		}
	}
}

func TestJudgeFlag(t *testing.T) {
	t.Parallel()
	now := time.Unix(0, 0)
	whole := string(Flag{Node: "n1", State: FlagStarted, Created: now, Boot: "b", PID: 1}.Encode())
	for _, tc := range []struct{ from, to, boot, why string }{
		{"", "", "b", ""},
		{"", "", "-", ""},
		{"boot=b", "boot=-", "c", ""},
		{"pid=1", "pid=1\npid=\nnew=1\nnew=2", "b", ""},
		{"pid=1", "pid=1\npid=1", "b", "incomplete"},
		{"node=n1", "", "b", "incomplete"},
		{"boot=b", "", "b", "incomplete"},
		{"started", "odd", "b", "incomplete"},
		{"1970", "x", "b", "incomplete"},
	} {
		_, _, why := JudgeFlag([]byte(strings.Replace(whole, tc.from, tc.to, 1)), now, "n1", tc.boot, now, time.Hour)
		if why != tc.why {
			t.Errorf("%+v: got %q", tc, why)
		}
	}
}

func TestParseCounter_TakesNoPartOfABadFile(t *testing.T) {
	t.Parallel()
	if got := ParseCounter([]byte(`{"good":60,"hangs":"x"}`)); got != (Counter{}) {
		t.Errorf("got %+v", got)
	}
}

func TestParseDaemon_OddLines(t *testing.T) {
	t.Parallel()
	for text, want := range map[string]Daemon{
		"IBM.VMR g 5 active\n0513-085 x":             {State: DaemonActive, PID: 5},
		"IBM.VMR\nIBM.VMR inoperative":               {State: DaemonDown},
		"IBM.VMR g -5 active":                        {State: DaemonActive},
		"IBM.VMR g 99999999999999999999 active":      {State: DaemonActive},
		"IBM.VMR g 5 stopping\nIBM.VMR g 6 active\n": {State: DaemonActive, PID: 6},
		"\n  odd \nmore":                             {Why: `lssrc -s IBM.VMR printed "odd"`},
	} {
		if got := ParseDaemon(text); got != want {
			t.Errorf("%q: got %+v, want %+v", text, got, want)
		}
	}
}

func TestParseLeader_NoLeader(t *testing.T) {
	t.Parallel()
	for text, want := range map[string]error{
		"GroupLeader: --": errNoLeader, "GroupLeader: None": errNoLeader, "GroupLeader2: n1": errGarbled,
		"0513-004 IBM.ConfigRM": errDown, "0513-085 IBM.ConfigRM": errDown,
	} {
		if _, _, err := ParseLeader(text); !errors.Is(err, want) {
			t.Errorf("%q: got %v, want %v", text, err, want)
		}
	}
}

func TestParseDomains_NeedsItsHeader(t *testing.T) {
	t.Parallel()
	for _, header := range []string{"", "Name", "Name State", "Node OpState", "Name OpState"} {
		if got := ParseDomains(header + "\nd Online 3 No 1 2\n"); (got != nil) != (header == "Name OpState") {
			t.Errorf("%q: got %v", header, got)
		}
	}
}

// Output that is cut off by a time limit proves nothing.
func TestCommands_UnfinishedOutput(t *testing.T) {
	t.Parallel()
	late := platform.Result{TimedOut: true}
	c, _ := commands(map[string]platformtest.Program{
		"lssrc":      {Stdout: "GroupLeader: n1"},
		"lsrpdomain": {Stdout: "Name OpState\nold Offline 3 No 1 2\n", Result: late},
		"ps":         {Stdout: "100 1 0:00\n", Result: late},
	})
	if got := c.Leader(t.Context(), time.Second, Identity{Names: []string{"n1"}}); got.Where != LeaderLocal {
		t.Errorf("the leader is %v", got)
	}
	if got := c.Activity(t.Context(), time.Second, 100); got != 0 {
		t.Errorf("the activity is %d", got)
	}
}

// A signal is reported only for a command that it has cut short.
func TestCommands_Interrupted(t *testing.T) {
	t.Parallel()
	ctx, cancel := context.WithCancel(t.Context())
	cancel()
	c, _ := commands(map[string]platformtest.Program{"done": {}, "cut": {Result: platform.Result{TimedOut: true}}})
	for name, want := range map[string]error{"done": nil, "cut": context.Canceled} {
		if _, err := c.Run(ctx, time.Second, name); !errors.Is(err, want) {
			t.Errorf("%s: got %v, want %v", name, err, want)
		}
	}
}

func TestCommands_DaemonAnswersOnAnotherNode(t *testing.T) {
	t.Parallel()
	c, r := commands(map[string]platformtest.Program{"cl_rsh": {}})
	if err := c.On("n2").DaemonAnswers(t.Context(), time.Second); err != nil || r.Calls[0][1] != "n2" {
		t.Errorf("%v after %q", err, r.Calls)
	}
}

func TestActivity_IgnoresOrderAndOddLines(t *testing.T) {
	t.Parallel()
	activity := func(ps string) uint32 {
		c, _ := commands(map[string]platformtest.Program{"ps": {Stdout: ps}})
		return c.Activity(t.Context(), time.Second, 1)
	}
	if a, b := activity("1 0 0:01\n2 1 0:02\n3 1 0:03\n"), activity("3 1 0:03\n4 1\n2 1 0:02\n1 0 0:01\n"); a != b {
		t.Errorf("%d is not %d", a, b)
	}
}
