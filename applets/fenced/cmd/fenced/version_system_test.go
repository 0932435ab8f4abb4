//go:build linux && system

package fenced_test

import (
	"bytes"
	"errors"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"testing"

	"github.com/google/go-cmp/cmp"

	"github.com/haobox/haobox/applets/fenced/fencing"
	"github.com/haobox/haobox/internal/api"
	"github.com/haobox/haobox/internal/cluster/enginetest"
	"github.com/haobox/haobox/internal/cluster/localnode"
	"github.com/haobox/haobox/internal/util/cmdtest"
	"github.com/haobox/haobox/platform/corosync"
	"github.com/haobox/haobox/platform/host"
	"github.com/haobox/haobox/platform/platformtest"
	"github.com/haobox/haobox/platform/testskip"
)

const versionConf = `<cluster name="lab" config_version="1"><cman two_node="1" expected_votes="1"/>
<logging to_syslog="no"/>
<clusternodes><clusternode name="n1" nodeid="1"/><clusternode name="n2" nodeid="2"/></clusternodes>
<fence_daemon clean_start="1"/></cluster>
`

// TestKernel_AnotherVersion: a fenced of a version that is to come joins one that
// runs and is not heard, and the domain goes on when it leaves; then it is there
// first, and this version ends. Each says why, once.
func TestKernel_AnotherVersion(t *testing.T) {
	t.Parallel()
	testskip.IfForeign(t, "a second program")
	bin, dir := cmdtest.Build(t), platformtest.ShortDir(t)
	vars := map[string]string{
		localnode.EngineVariable: "local:" + dir + "/bus", "HAOBOX_RUN": dir + "/run", "HAOBOX_ROOT": dir,
	}
	if err := os.MkdirAll(dir+"/etc/cluster", 0o755); err != nil {
		t.Fatal(err)
	}
	if err := os.WriteFile(dir+"/etc/cluster/cluster.conf", []byte(versionConf), 0o600); err != nil {
		t.Fatal(err)
	}
	var out []*bytes.Buffer
	start := func() (ended chan error) {
		t.Helper()
		cmd := exec.Command(bin, "fenced", "-D", "-q", "--join")
		cmd.Env = append(os.Environ(), localnode.NodeVariable+"=n1", "PATH=/nowhere")
		for k, v := range vars {
			cmd.Env = append(cmd.Env, k+"="+v)
		}
		out = append(out, &bytes.Buffer{})
		cmd.Stderr = out[len(out)-1]
		if err := cmd.Start(); err != nil {
			t.Fatal(err)
		}
		ended = make(chan error, 1)
		done := make(chan bool)
		go func() { ended <- cmd.Wait(); close(done) }()
		t.Cleanup(func() { _ = cmd.Process.Kill(); <-done })
		return ended
	}

	env := platformtest.NewEnv(t)
	env.Env.FS = host.NewFS(dir)
	env.Env.Getenv = func(name string) string {
		if name == localnode.NodeVariable {
			return "n2"
		}
		return vars[name]
	}
	var in api.FenceDomain
	domain := func(want int) {
		t.Helper()
		platformtest.Eventually(t, fmt.Sprintf("the fence domain has %d members", want), func() error {
			var err error
			in, err = api.GetFenceDomain.Call(t.Context(), api.NewClient(env.FS))
			if err != nil {
				return err
			}
			if !in.Joined || len(in.Members) != want || in.Wait != api.PhaseIdle {
				return fmt.Errorf("it is %+v", in)
			}
			return nil
		})
	}
	ended := start()
	domain(1)

	conf, err := localnode.ReadConfig(env.Env, "/etc/cluster/cluster.conf", localnode.Valid)
	if err != nil {
		t.Fatal(err)
	}
	const future = 9
	join := func() *enginetest.Stranger {
		t.Helper()
		engine, err := localnode.OpenEngine(t.Context(), env.Env, conf, corosync.Config{})
		if err != nil {
			t.Fatal(err)
		}
		t.Cleanup(func() { engine.Close() })
		return enginetest.NewStranger(t, engine, fencing.Group, []byte{future, 1, 2, 3})
	}
	stranger := join()
	group := func(n int) {
		t.Helper()
		platformtest.Eventually(t, fmt.Sprintf("the group has %d members", n), func() error {
			if got := stranger.Members(); got != n {
				return fmt.Errorf("there are %d", got)
			}
			return nil
		})
	}
	lines := func() (found []string) {
		text, err := os.ReadFile(filepath.Join(dir, "var/log/cluster/fenced.log"))
		if err != nil {
			t.Fatal(err)
		}
		for line := range strings.Lines(string(text)) {
			if _, said, ok := strings.Cut(strings.TrimSpace(line),
				" fenced "); ok && strings.Contains(said, "incompatible version") {
				found = append(found, said)
			}
		}
		return found
	}
	group(2)
	for i := range byte(3) {
		stranger.Send([]byte{future, i})
	}
	platformtest.Eventually(t, "fenced says that it does not hear it", func() error {
		if len(lines()) == 0 {
			return errors.New("it does not")
		}
		return nil
	})
	stranger.Leave()
	domain(1)
	want := []string{"ignoring fenced on node 2: incompatible version of fenced: it uses version 9, " +
		"and this one supports 5 to 6; install the same haobox version everywhere"}
	if diff := cmp.Diff(want, lines()); diff != "" {
		t.Errorf("the log (-want +got)\n%s", diff)
	}
	select {
	case err := <-ended:
		t.Fatalf("fenced has ended: %v\n%s", err, out[0])
	default:
	}

	// The other way round.
	stranger = join()
	group(2)
	if err := exec.Command("sh", "-c", "kill -KILL $(cat "+dir+"/run/fenced.pid)").Run(); err != nil {
		t.Fatal(err)
	}
	<-ended
	group(1)
	if err := <-start(); err != nil { // the exit status of fenced is 0 whatever ended it
		t.Errorf("fenced ended with %v\n%s", err, out[1])
	}
	want = append(want, "fenced is exiting: incompatible version of fenced: it uses version 9, "+
		"and this one supports 5 to 6: install the same haobox release as on the other nodes")
	if diff := cmp.Diff(want, lines()); diff != "" {
		t.Errorf("the log (-want +got)\n%s", diff)
	}
}
