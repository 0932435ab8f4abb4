//go:build linux

package configapply

import (
	"fmt"
	"path/filepath"
	"strings"
	"testing"

	"github.com/haobox/haobox/internal/cluster/machineid"
	"github.com/haobox/haobox/internal/config"
	"github.com/haobox/haobox/internal/config/confchange"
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
