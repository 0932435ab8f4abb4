package method

import (
	"testing"
	"time"

	"github.com/haobox/haobox/internal/api"
	"github.com/haobox/haobox/internal/config"
	"github.com/haobox/haobox/internal/fencing"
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
