package simulate

import (
	"testing"
	"time"

	"github.com/google/go-cmp/cmp"

	"github.com/haobox/haobox/platform/platformtest"
)

func TestProgress(t *testing.T) {
	t.Parallel()
	const prefix = "haobox config simulate: "
	for _, tc := range []struct {
		name     string
		terminal bool
		takes    time.Duration // each of shares
		shares   []float64
		want     string
	}{
		{"a short simulation writes nothing", false, time.Second, []float64{0.25, 0.5, 0.75, 1}, ""},
		{"a line waits for the pause", false, 10 * time.Second, []float64{0.125, 0.25, 0.5, 0.75, 1},
			prefix + "25 % done\n" + prefix + "75 % done\n"},
		{"and for a tenth", false, time.Hour, []float64{0.0625, 0.125, 0.1875, 0.25, 1},
			prefix + "12 % done\n" + prefix + "25 % done\n"},
		{"a terminal gets each new percentage", true, 0, []float64{0.25, 0.251, 1},
			"\r[==========                              ] 25 %" +
				"\r[========================================] 100 %\r\x1b[K"},
	} {
		env := platformtest.NewEnv(t)
		p := newProgress(env.Env)
		p.terminal = tc.terminal
		for _, share := range tc.shares {
			env.Clock.Advance(tc.takes)
			p.show(share)
		}
		p.end()
		if diff := cmp.Diff(tc.want, env.Stderr.String()); diff != "" {
			t.Errorf("%s (-want +got):\n%s", tc.name, diff)
		}
	}
}
