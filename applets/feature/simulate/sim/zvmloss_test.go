package sim

import (
	"fmt"
	"slices"
	"strings"
	"testing"

	"github.com/google/go-cmp/cmp"
	"github.com/google/go-cmp/cmp/cmpopts"

	"github.com/haobox/haobox/conf/resource"
	"github.com/haobox/haobox/conf/whatif"
)

// recovery says whether a service comes back after its z/VM system was shut down, and after it has crashed.
type recovery struct{ afterShutdown, afterCrash bool }

// TestLoseSystems plays the loss of each z/VM system, and compares what the daemons do with what the validator,
// explain and doctor predict.
func TestLoseSystems(t *testing.T) {
	t.Parallel()
	const twoNode, disk = `<cman two_node="1" expected_votes="1"/>`, `<cman expected_votes="3"/><quorumd label="q"/>`
	never, ifShutDown := recovery{}, recovery{afterShutdown: true}
	always := recovery{afterShutdown: true, afterCrash: true}
	for name, tc := range map[string]struct {
		head string
		// nodes have the devices of their methods.
		nodes []string
		// want has an entry for each system.
		want []recovery
	}{
		"one system":          {twoNode, []string{"a scsi", "a scsi"}, []recovery{never}},
		"two systems":         {twoNode, []string{"a", "b"}, []recovery{never, never}},
		"a dump is no help":   {twoNode, []string{"kdump a", "kdump b"}, []recovery{never, never}},
		"reservations on one": {twoNode, []string{"a scsi", "b"}, []recovery{always, never}},
		"the HMC":             {twoNode, []string{"a hmc", "b hmc"}, []recovery{ifShutDown, ifShutDown}},
		"the SSI":             {twoNode, []string{"ssi", "ssi"}, []recovery{ifShutDown, ifShutDown}},
		"a disk alone":        {disk, []string{"a", "b"}, []recovery{never, never}},
		"the watchdog":        {disk, []string{"a qdisk", "b qdisk"}, []recovery{always, always}},
		"two of three":        {"", []string{"a scsi", "a scsi", "b scsi"}, []recovery{never, always}},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			nodes := ""
			for i, methods := range tc.nodes {
				nodes += fmt.Sprintf(`<clusternode name="n%d" nodeid="%[1]d"><fence>`, i+1)
				for m := range strings.FieldsSeq(methods) {
					nodes += fmt.Sprintf(`<method name=%q><device name=%[1]q port="N%d"/></method>`, m, i+1)
				}
				nodes += `</fence></clusternode>`
			}
			c := decode(t, `<cluster name="c" config_version="1">`+tc.head+`<clusternodes>`+nodes+`</clusternodes>
				<fencedevices><fencedevice name="a" agent="fence_zvmip" ipaddr="a"/>
				<fencedevice name="b" agent="fence_zvmip" ipaddr="b"/>
				<fencedevice name="ssi" agent="fence_zvmip" ipaddr="x,y"/>
				<fencedevice name="hmc" agent="fence_ibmz_host"/><fencedevice name="scsi" agent="fence_scsi"/>
				<fencedevice name="qdisk" agent="fence_qdisk"/><fencedevice name="kdump" agent="fence_kdump"/>
				</fencedevices><rm><service name="s"><script name="s" file="/s"/></service></rm></cluster>`)
			losses, results := LoseSystems(Config{Conf: c, Rules: resource.Builtin(), Seed: 1})
			for _, r := range results {
				if r.Failure != "" || len(r.Violations) > 0 {
					t.Errorf("%s %q", r.Failure, r.Violations)
				}
			}
			if len(losses) != 2*len(tc.want) {
				t.Fatalf("want a shutdown and a crash of %d systems, got %v", len(tc.want), losses)
			}
			comesBack := func(l Loss) bool { return len(l.Down) == 0 && l.Seconds > 0 }
			var got, predicted []recovery
			for pair := range slices.Chunk(losses, 2) {
				got = append(got, recovery{afterShutdown: comesBack(pair[0]), afterCrash: comesBack(pair[1])})
			}
			for _, a := range c.Disasters() {
				if a.Event.Kind != whatif.HostLoss {
					continue
				}
				needsShutdown := strings.Contains(a.Condition(), "LPAR") || strings.Contains(a.Condition(), "go down")
				each := recovery{afterShutdown: a.Survives, afterCrash: a.Survives && !needsShutdown}
				predicted = append(predicted, slices.Repeat([]recovery{each}, 1+strings.Count(a.Event.Name, ","))...)
			}
			if !slices.Equal(got, tc.want) || !slices.Equal(predicted, tc.want) {
				t.Errorf("got %+v, predicted %+v, want %+v: %v", got, predicted, tc.want, losses)
			}
		})
	}
}

// TestLoseSystems_Roles: the role counts, and the instances of the lost nodes do not.
func TestLoseSystems_Roles(t *testing.T) {
	t.Parallel()
	losses, _ := LoseSystems(Config{Conf: roleScene(t, 2, synchronousServices).conf, Rules: resource.Builtin()})
	if len(losses) < 2 || losses[0].Seconds == 0 {
		t.Fatalf("got %v, want a failover after a shutdown, and the result of a crash", losses)
	}
	type down struct{ AfterShutdown, AfterCrash []string }
	want := down{AfterCrash: []string{"service:db"}}
	got := down{AfterShutdown: losses[0].Down, AfterCrash: losses[1].Down}
	if diff := cmp.Diff(want, got, cmpopts.EquateEmpty()); diff != "" {
		t.Errorf("the services that stay down (-want +got):\n%s", diff)
	}
}
