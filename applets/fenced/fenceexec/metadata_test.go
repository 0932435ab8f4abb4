//go:build linux

package fenceexec

import (
	"os"
	"strings"
	"testing"
	"time"

	"github.com/haobox/haobox/applets/fenced/method"
	"github.com/haobox/haobox/platform/platformtest"
	"github.com/haobox/haobox/platform/proc"
)

const printMetadata = `cat <<END
a warning <of the agent>
<resource-agent><parameters>
<parameter name="port"><content type="string"/></parameter>
<parameter name="missing_as_off"><getopt mixed="--missing-as-off"/><content type="boolean" /></parameter>
<parameter name='lanplus'><content default='False' type='boolean'/></parameter>
<parameter name="sudo" deprecated="1"><content type="boolean"/></parameter>
<parameter name="use_sudo" obsoletes="sudo"><content type="boolean"/></parameter>
<parameter name="ssh" obsoletes="secure"><content type="boolean" default="1"/></parameter>
<parameter name="secure" deprecated="1"><content type="boolean"/></parameter>
<parameter name="ssl_insecure"><content type="boolean" default="True"/></parameter>
</parameters></resource-agent>
END`

// recordingAgent is a third-party agent that keeps its input, and counts the requests for its metadata.
type recordingAgent struct {
	Runner
	file string
}

func newRecordingAgent(t *testing.T, onMetadata string) recordingAgent {
	t.Helper()
	a := recordingAgent{Runner{Env: platformtest.NewEnv(t).Env}, t.TempDir() + "/fence_site"}
	a.Env.Runner = proc.Runner{}
	script := "#!/bin/sh\n[ $# = 0 ] && exec cat >\"$0.in\"\necho >>\"$0.asked\"\n" + onMetadata + "\n"
	if err := platformtest.WriteFile(a.file, script, 0o755); err != nil {
		t.Fatal(err)
	}
	return a
}

// expect runs the agent with options that are separated by commas.
func (a recordingAgent) expect(t *testing.T, options, want string) {
	t.Helper()
	in := strings.ReplaceAll(options+",", ",", "\n")
	ended := a.Run(t.Context(), method.Start{Agent: a.file, Stdin: []byte(in), Limit: time.Minute})
	read, _ := os.ReadFile(a.file + ".in")
	if got := strings.ReplaceAll(strings.TrimSpace(string(read)), "\n", ","); got != want || ended.Exit != 0 {
		t.Errorf("of %q, the agent read %q, want %q; %+v", options, got, want, ended)
	}
}

func (a recordingAgent) asked() int {
	lines, _ := os.ReadFile(a.file + ".asked")
	return len(lines)
}

func TestRun_FalseSwitches(t *testing.T) {
	t.Parallel()
	a := newRecordingAgent(t, printMetadata)
	a.expect(t, "action=off,lanplus=1", "action=off,lanplus=1")
	if a.asked() != 0 {
		t.Error("the agent was asked for its metadata although no value is false")
	}
	Switches(t.Context(), a.Env, a.file, time.Minute)
	for _, no := range []string{"0", "no", "Off", "FALSE", "n", "", " 0 ", `"0"`} {
		a.expect(t, "missing_as_off="+no+",port=0,lanplus="+no, "port=0")
	}
	a.expect(t, "missing_as_off=1,port=1,missing-as-off=0", "port=1")
	a.expect(t, "missing_as_off=0,missing_as_off=1", "missing_as_off=1")
	a.expect(t, "sudo=1,lanplus=1,use_sudo=0", "lanplus=1")
	a.expect(t, "use_sudo=1,sudo=0", "")
	const others = "action=off,ssh=0,secure=0,ssl_insecure=0,unknown=0"
	a.expect(t, others, others)

	if err := os.Chtimes(a.file, time.Time{}, time.Unix(1, 0)); err != nil {
		t.Fatal(err)
	}
	Switches(t.Context(), a.Env, a.file, time.Minute)
	if a.asked() != 2 {
		t.Errorf("the agent was asked %d times, want once for each version of its file", a.asked())
	}
}

// TestRun_WithoutMetadata: the agent runs all the same, and still does not get the switches that would do harm.
func TestRun_WithoutMetadata(t *testing.T) {
	t.Parallel()
	for script, maxAsked := range map[string]int{
		"exit": 0, "exit 1; " + printMetadata: 1, "sleep 1000; " + printMetadata: 1,
	} {
		a := newRecordingAgent(t, script)
		Switches(t.Context(), a.Env, a.file, 100*time.Millisecond)
		a.expect(t, "missing_as_off=0,port=0,ssl_insecure=no,ssh=0", "port=0,ssh=0")
		if a.asked() > maxAsked {
			t.Errorf("%.10s: the agent was asked %d times", script, a.asked())
		}
	}
}
