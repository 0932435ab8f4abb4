package preflight

import (
	"testing"

	"github.com/google/go-cmp/cmp"
)

// TestQuestion_Wire: the nodes of release 0.4.1 send and expect these texts.
func TestQuestion_Wire(t *testing.T) {
	t.Parallel()
	check := Check{Services: []Service{{XML: "x", Nodes: []string{"n1"}}}, Replaced: []string{"service:a"}, Version: 2}
	const services = `{"services":[{"xml":"x","nodes":["n1"]}],"replaced":["service:a"],`
	for text, q := range map[string]Question{
		services + `"version":2}`:                          check,
		services + `"take_over":true,"version":2}`:         TakeOver(check),
		`{"services":null,"give_back":true,"version":2}`:   Undo{2},
		`{"services":null,"comparison":{"requests":null}}`: Comparison{},
		`{"services":null,"health_checks":"W10="}`:         Trials("[]"),
	} {
		got, err := Decode([]byte(text))
		if diff := cmp.Diff(q, got) + cmp.Diff(text, string(Encode(q))); diff != "" || err != nil {
			t.Errorf("%T: %v (-want +got)\n%s", q, err, diff)
		}
	}
}
