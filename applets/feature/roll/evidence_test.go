package roll

import (
	"errors"
	"slices"
	"testing"
	"time"
)

// TestEvidence counts the seconds until web, which has just arrived, has shown that it works.
func TestEvidence(t *testing.T) {
	t.Parallel()
	const page = `url="http://:80/"`
	for name, c := range map[string]struct {
		check           string
		stays, noClient bool
		faults          []int
		want            int
	}{
		"it has not moved":           {check: page, stays: true},
		"three checks pass":          {check: page, want: 6},
		"a lost request starts over": {check: page, faults: []int{5}, want: 11},
		"but not without a check":    {faults: []int{5, 10, 15, 19}, want: 20},
		"a fault after the proof":    {check: page, faults: []int{7}, want: 6},
		"no client":                  {check: page, noClient: true, want: 12},
		"a command":                  {check: `command="true"`, want: 12},
		"a rare check":               {check: page + ` interval="60"`, want: 20},
		"no check":                   {want: 20},
	} {
		s, r, m := midRoll(t, c.check)
		got := 0
		m.watch.Trust(s.st)
		if !c.stays {
			s.st.Services[1].OwnerName = "n1"
		}
		for second := range 30 {
			clients := map[string]error{"service:web": nil}
			if slices.Contains(c.faults, second) {
				clients["service:web"] = errors.New("refused")
			}
			if c.noClient {
				clear(clients)
			}
			if m.assess(time.Unix(int64(second), 0), s, r, clients, nil).holding != nil {
				got = second + 1
			}
		}
		if got != c.want {
			t.Errorf("%s: it is watched for %d s, want %d", name, got, c.want)
		}
	}
}
