package method

import (
	"strings"
	"testing"
	"time"

	"github.com/haobox/haobox/applets/fenced/fencing"
	"github.com/haobox/haobox/conf/config"
	"github.com/haobox/haobox/internal/api"
)

// TestCalledOff: the first device of a method has called a running node off. With which device does fencing begin?
func TestCalledOff(t *testing.T) {
	t.Parallel()
	for _, tc := range []struct {
		agent, port string
		second      api.FenceCode
		want        string
	}{
		{"fence_virsh", "guest", api.CodeStatusOn, "a"}, // The guest is on the second host.
		{"fence_virsh", "guest", api.CodeStatusError, "a"},
		{"fence_virsh", "guest", api.CodeStatusOff, "spare"},
		{"fence_apc", "3", api.CodeStatusOn, "spare"},
		{"fence_scsi", "", api.CodeStatusOff, "a"},
	} {
		device := ` agent="` + tc.agent + `" port="` + tc.port + `"/>`
		doc, err := config.Parse("c", []byte(`<cluster name="c" config_version="1"><clusternodes>
			<clusternode name="n" nodeid="1"><fence><method name="1"><device name="a"/><device name="b"/></method>
			<method name="2"><device name="spare"/></method></fence></clusternode></clusternodes><fencedevices>
			<fencedevice name="a" ip="a"`+device+`<fencedevice name="b" ip="b"`+device+`
			<fencedevice name="spare" agent="fence_ilo"/></fencedevices></cluster>`))
		if err != nil {
			t.Fatal(err)
		}
		conf := config.Decode(doc)
		said := []fencing.DeviceResult{{Code: api.CodeStatusOff}, {Device: 1, Code: tc.second}}
		known := fencing.Identity{CalledOff: ProofOfStatus(conf, &conf.Nodes[0], said, true).CalledOff}
		run, actions, _ := Fence(time.Time{}, conf, "n", Options{Identity: known})
		if got := actions[0].(Start).Device; got != tc.want {
			t.Errorf("%+v: got %s", tc, got)
		}
		if said := lines(run.done); (len(said) > 0) != (tc.want == "spare") {
			t.Errorf("%+v: of the first method, the log says %q", tc, said)
		}
	}
}

// TestSharedGuest: two nodes have the same guest. Only one that is known to be that guest is fenced, or proven.
func TestSharedGuest(t *testing.T) {
	t.Parallel()
	const fence = `><fence><method name="1"><device name="z" port="N1"/></method></fence></clusternode>`
	doc, err := config.Parse("c", []byte(`<cluster name="c" config_version="1"><clusternodes>
		<clusternode name="n1" nodeid="1"`+fence+`<clusternode name="n2" nodeid="2"`+fence+`</clusternodes>
		<fencedevices><fencedevice name="z" agent="fence_zvmip" ip="vm"/></fencedevices></cluster>`))
	if err != nil {
		t.Fatal(err)
	}
	conf := config.Decode(doc)
	for _, tc := range []struct{ node, guest, refusal string }{
		{"n1", "", "N1 both for n2 and for n1"},
		{"n2", "", "N1 both for n1 and for n2"},
		{"n1", "N1", ""},
		{"n2", "N2", "as guest N2, not as N1"},
	} {
		known := fencing.Identity{Machine: config.Machine{Hypervisor: config.ZVM, Guest: tc.guest}}
		for _, mode := range []Mode{ModeFence, ModeStatus} {
			_, actions, _ := New(time.Time{}, mode, conf, tc.node, Options{Identity: known})
			done, refused := actions[0].(Done)
			if refused != (tc.refusal != "") {
				t.Fatalf("%+v, %v: the first action is %+v", tc, mode, actions[0])
			}
			if !refused {
				continue
			}
			failure := ProofOfStatus(conf, conf.Node(tc.node), done.Result.Entries, true).Failure()
			if done.Result.OK || failure == nil || !strings.Contains(failure.Detail, tc.refusal) {
				t.Errorf("%+v, %v: the result is %+v", tc, mode, done.Result)
			}
		}
	}
}

// TestOwnGuest: the questions that only plan a run do not mistake a node's own port for that of another.
func TestOwnGuest(t *testing.T) {
	t.Parallel()
	doc, err := config.Parse("c", []byte(`<cluster name="c" config_version="1"><clusternodes>
		<clusternode name="n1" nodeid="1"><fence><method name="1">
		<device name="z" port="N1"/></method></fence></clusternode>
		</clusternodes><fencedevices><fencedevice name="z" agent="fence_zvmip" ip="vm"/></fencedevices></cluster>`))
	if err != nil {
		t.Fatal(err)
	}
	conf := config.Decode(doc)
	if n := &conf.Nodes[0]; !HasPowerStatus(conf, n, nil) || !CanHoldOff(conf, n) {
		t.Error("the method is refused")
	}
}
