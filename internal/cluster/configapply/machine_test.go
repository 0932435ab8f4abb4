//go:build linux

package configapply

import (
	"errors"
	"fmt"
	"path/filepath"
	"strings"
	"testing"

	"github.com/haobox/haobox/conf/confchange"
	"github.com/haobox/haobox/conf/config"
	"github.com/haobox/haobox/internal/cluster/machineid"
	"github.com/haobox/haobox/platform/platformtest"
)

// TestWrongLPAR checks that a guest neither joins with nor takes a file in which the HMC is asked about another place.
func TestWrongLPAR(t *testing.T) {
	t.Parallel()
	const file = `<cluster name="c" config_version="1"><clusternodes>
		<clusternode name="n1" nodeid="1"><fence>
		<method name="host"><device name="HMC" port="CPC1/ZVM1"/></method></fence></clusternode></clusternodes>
		<fencedevices><fencedevice name="HMC" agent="fence_ibmz_host" ipaddr="hmc" login="u" passwd="p"/>
		</fencedevices></cluster>`
	doc, err := config.Parse("cluster.conf", []byte(file))
	if err != nil {
		t.Fatal(err)
	}
	for lpar, wrong := range map[string]bool{
		"LPAR Name: ZVM1\n": false, "LPAR Name: ZVM2\n": true, "LPAR Name: ZVM1\nLPAR Extended Name: other\n": true,
	} {
		env := platformtest.NewEnv(t)
		env.Vars["HAOBOX_NODE"] = "n1"
		for name, text := range map[string]string{
			config.Path:     file,
			"/proc/sysinfo": lpar + "VM00 Name: CNODE1\nVM00 Control Program: z/VM 7.3.0\n",
		} {
			err := env.FS.MkdirAll(filepath.Dir(name), 0o755)
			if err == nil {
				err = env.FS.WriteFile(name, []byte(text), 0o600)
			}
			if err != nil {
				t.Fatal(err)
			}
		}
		n := &Node{Env: env.Env}
		var plan confchange.Plan
		next, old := config.Decode(doc), config.Decode(doc)
		n.checkMachine(t.Context(), &plan, old, next)
		if plan.Err() != nil {
			t.Errorf("with %q, a fault that is not new: %v", lpar, plan.Err())
		}
		old.Nodes[0].Methods = nil
		n.checkMachine(t.Context(), &plan, old, next)
		misfit := n.explainMisfit(t.Context(), next, errNodeNotFound)
		for _, err := range []error{plan.Err(), misfit, machineid.Check(env.FS, next, "n1").Err()} {
			if strings.Contains(fmt.Sprint(err), "asks the HMC about CPC1/ZVM1") != wrong {
				t.Errorf("with %q: %v", lpar, err)
			}
		}
	}
}

// TestWrongGuest: the guest N1 is the node n1, and gets other ports, while it is stopped and while it is running.
func TestWrongGuest(t *testing.T) {
	t.Parallel()
	file := func(ports string) *config.Config {
		const node = `<clusternode name="n%d" nodeid="%[1]d"><fence><method name="1"><device name="z" port="%s"/>
			</method></fence></clusternode>`
		first, second, _ := strings.Cut(ports, " ")
		doc, err := config.Parse("c", []byte(`<cluster name="c" config_version="1"><clusternodes>`+
			fmt.Sprintf(node, 1, first)+fmt.Sprintf(node, 2, second)+`</clusternodes>
			<fencedevices><fencedevice name="z" agent="fence_zvm"/></fencedevices></cluster>`))
		if err != nil {
			t.Fatal(err)
		}
		return config.Decode(doc)
	}
	for _, tc := range []struct{ name, old, next, stopped, running string }{
		{"another node moves", "N1 N2", "N1 N3", "", ""},
		{"this node moves", "N1 N2", "N3 N2", "", "as guest N1, not as N3"},
		{"a duplicate", "N1 N2", "N1 N1", "N1 both for n1 and for n2", "N1 both for n1 and for n2"},
		{"a swap", "N1 N2", "N2 N1", "fencing n2 would switch this machine off", "as guest N1, not as N2"},
		{"an old duplicate", "N1 N1", "N1 N1", "", ""},
		{"an old swap", "N2 N1", "N2 N1", "", ""},
		{"the correction", "N2 N1", "N1 N2", "", ""},
	} {
		env := platformtest.NewEnv(t)
		env.Vars["HAOBOX_NODE"] = "n1"
		n, old, next := &Node{Env: env.Env}, file(tc.old), file(tc.next)
		err := errors.Join(n.replace(old), env.FS.MkdirAll("/proc", 0o755),
			env.FS.WriteFile("/proc/sysinfo", []byte("VM00 Name: N1\nVM00 Control Program: z/VM 7.3.0\n"), 0o600))
		if err != nil {
			t.Fatal(err)
		}
		var plan confchange.Plan
		n.checkMachine(t.Context(), &plan, old, next)
		check := func(when string, err error, want string) {
			if (err == nil) != (want == "") || !strings.Contains(fmt.Sprint(err), want) {
				t.Errorf("%s, %s: got %v, want %q", tc.name, when, err, want)
			}
		}
		check("running", plan.Err(), tc.running)
		check("stopped", n.Store(t.Context(), next.Doc, StoreOptions{}), tc.stopped)
	}
}
