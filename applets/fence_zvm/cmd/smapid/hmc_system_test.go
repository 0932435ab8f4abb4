//go:build linux && system

package smapid_test

import (
	"encoding/xml"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"github.com/google/go-cmp/cmp"

	"github.com/haobox/haobox/platform/platformtest"
	"github.com/haobox/haobox/platform/testskip"
)

// pythonHMCAgent is fence_ibmz of Debian 12: a client of the simulated HMC that we did not write.
const pythonHMCAgent = "/usr/sbin/fence_ibmz"

// simulatedHMC is a running smapid with an HMC.
type simulatedHMC struct {
	// device has the options of an agent, and env lets both agents trust the certificate.
	device  string
	env     []string
	control string
}

func startHMC(t *testing.T) simulatedHMC {
	t.Helper()
	dir := platformtest.ShortDir(t)
	config, ready, control := filepath.Join(dir, "yaml"), filepath.Join(dir, "ready"), filepath.Join(dir, "ctl")
	err := os.WriteFile(config, []byte(`hmc:
  listen: tls:127.0.0.1:0
  users:
    - {name: fencer, password: SECRET, tasks: [activate, deactivate, load, start, stop]}
    - {name: watcher, password: SECRET}
  cpcs:
    - {name: CPC1, lpars: [LP1]}
    - {name: DPM1, dpm: true, lpars: [web]}
`), 0o600)
	if err != nil {
		t.Fatal(err)
	}
	s := startSmapid(t, "--config", config, "--ready-file", ready, "--control", control)
	h := simulatedHMC{control: control, env: []string{"REQUESTS_CA_BUNDLE=" + s.cert, "SSL_CERT_FILE=" + s.cert}}
	h.ctl(t) // It answers when the ready file is there.
	text, _ := os.ReadFile(ready)
	_, rest, _ := strings.Cut(string(text), "hmc tls:127.0.0.1:")
	port, _, _ := strings.Cut(rest, "\n")
	h.device = "ip=localhost\nipport=" + port + "\nusername=fencer\npassword=SECRET\n"
	return h
}

// ctl runs "smapid ctl hmc", and returns the table of the partitions.
func (h simulatedHMC) ctl(t *testing.T, args ...string) string {
	t.Helper()
	r := runAgent(t, applet(t, "smapid"), "", nil, append([]string{"ctl", "--control", h.control, "hmc"}, args...)...)
	if r.Status != 0 {
		t.Fatalf("%q: %+v", args, r)
	}
	table, _, _ := strings.Cut(r.Stdout, "\n\n")
	return table
}

// TestHMCAgents_Agree lets the Python fence_ibmz and ours take the same steps, each at an HMC of its own.
func TestHMCAgents_Agree(t *testing.T) {
	testskip.IfForeign(t, "runs the product's binary")
	t.Parallel()
	type step struct {
		options, stdout string
		status          int
	}
	power := []step{
		{"action=off\nusername=watcher", "", 1},
		{"action=status", "Status: ON\n", 0},
		{"action=off", "Success: Powered OFF\n", 0},
		{"action=status", "Status: OFF\n", 2},
		{"action=on", "Success: Powered ON\n", 0},
		{"action=reboot", "Success: Rebooted\n", 0},
	}
	for plug, steps := range map[string][]step{"CPC1/LP1": power, "DPM1/web": power, "CPC1/NONE": {
		{"action=status", "", 1},
		{"action=monitor", "", 0},
		{"action=monitor\npassword=wrong", "", 1},
		{"action=list", "CPC1/LP1,LP1\nDPM1/web,web\n", 0},
		{"action=list-status", "CPC1/LP1,LP1,on\nDPM1/web,web,on\n", 0},
	}} {
		t.Run(plug, func(t *testing.T) {
			t.Parallel()
			agents := []string{pythonHMCAgent, applet(t, "fence_ibmz")}
			hmcs := []simulatedHMC{startHMC(t), startHMC(t)}
			for _, s := range steps {
				for i, h := range hmcs {
					got := runAgent(t, agents[i], h.device+"plug="+plug+"\n"+s.options+"\n", h.env)
					if got.Stdout != s.stdout || got.Status != s.status {
						t.Errorf("%s with %q: %+v", agents[i], s.options, got)
					}
				}
				if diff := cmp.Diff(hmcs[0].ctl(t), hmcs[1].ctl(t)); diff != "" {
					t.Errorf("after %q (-theirs +ours):\n%s", s.options, diff)
				}
			}
		})
	}
}

// TestHMCAgents_Degraded shows where our agent differs on purpose: a degraded partition is running.
func TestHMCAgents_Degraded(t *testing.T) {
	testskip.IfForeign(t, "runs the product's binary")
	t.Parallel()
	h := startHMC(t)
	h.ctl(t, "status", "DPM1/web", "degraded")
	for agent, want := range map[string]string{
		pythonHMCAgent: "Status: OFF\n", applet(t, "fence_ibmz"): "Status: ON\n",
	} {
		if got := runAgent(t, agent, h.device+"plug=DPM1/web\naction=status\n", h.env); got.Stdout != want {
			t.Errorf("%s: got %+v, want %q", agent, got, want)
		}
	}
}

// TestHMCAgents_Metadata wants valid metadata, with all parameters and actions of the Python agent.
func TestHMCAgents_Metadata(t *testing.T) {
	testskip.IfForeign(t, "runs the product's binary")
	t.Parallel()
	var all []metadata
	for _, agent := range []string{pythonHMCAgent, applet(t, "fence_ibmz"), applet(t, "fence_ibmz_host")} {
		text := runAgent(t, agent, "action=metadata\n", nil).Stdout
		cmd := exec.Command("xmllint", "--noout", "--relaxng", "/usr/share/cluster/relaxng/metadata.rng", "-")
		cmd.Stdin = strings.NewReader(text)
		if out, err := cmd.CombinedOutput(); err != nil {
			t.Errorf("%s: %v\n%s", agent, err, out)
		}
		var m metadata
		if err := xml.Unmarshal([]byte(text), &m); err != nil || len(m.Parameters) == 0 {
			t.Fatalf("%s has no parameters: %v", agent, err)
		}
		all = append(all, m)
	}
	theirs, ours := all[0], all[1]
	for _, want := range theirs.Parameters {
		if !slices.ContainsFunc(ours.Parameters, func(p parameter) bool { return cmp.Equal(p, want) }) {
			t.Errorf("this parameter is missing or differs: %+v", want)
		}
	}
	if diff := cmp.Diff(theirs.Actions, ours.Actions); diff != "" {
		t.Errorf("actions (-theirs +ours):\n%s", diff)
	}
}
