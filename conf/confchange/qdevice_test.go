package confchange

import (
	"fmt"
	"strings"
	"testing"
)

func TestCompare_Qdevice(t *testing.T) {
	t.Parallel()
	const (
		two, three, four = "a 1,b 2", "a 1,b 2,c 3", "a 1,b 2,c 3,d 4"
		pair             = `<cman two_node="1" expected_votes="1"/>`
		q, r, lms        = `<qdevice host="q"/>`, `<qdevice host="r"/>`, `<qdevice host="q" algorithm="lms"/>`
	)
	added := fmt.Sprint([]Step{InstallCertificate, Write, Reload, Take, StartQdevice, Settle})
	changed := fmt.Sprint([]Step{StopQdevice, InstallCertificate, Write, Take, Reload, StartQdevice, Settle})
	removed := fmt.Sprint([]Step{InstallCertificate, Write, Take, Reload, StopQdevice, Settle})
	lastIsDown := func(c *Cluster) { c.Members = c.Members[:len(c.Members)-1] }
	noVote := func(c *Cluster) { c.DiskAlive = false }
	for _, tc := range []struct {
		name, nodes, from, to string
		live                  func(*Cluster)
		class                 Class
		says                  string
	}{
		{"added", two, pair, q, nil, Steps, added},
		{"added for one of two", two, pair, q, lastIsDown, Refused, "no quorum until it votes"},
		{"added for three of four", four, "", q, lastIsDown, Steps, added},
		{"another host", two, q, r, noVote, Steps, changed},
		{"another certificate", two, q, `<qdevice host="q" certificate="c"/>`, nil, Steps, changed},
		{"the default is written out", two, q, `<qdevice host="q" port="5403"/>`, nil, Live, ""},
		{"another host for one of two", two, q, r, lastIsDown, Refused, "could still get quorum"},
		{"another host for three of four", four, q, r, lastIsDown, Steps, changed},
		{"removed", two, q, pair, noVote, Steps, removed},
		{"removed for one of two", two, q, pair, lastIsDown, Refused, "could still get quorum"},
		{"lms is removed for two of three", three, lms, "", lastIsDown, Refused, "could still get quorum"},
		{"lms is removed", three, lms, "", nil, Steps, removed},
		{"in place of a disk", two, `<cman expected_votes="3"/><quorumd label="q"/>`, q, nil, Refused, inTwoChanges},
		{"replaced by a disk", two, q, `<cman expected_votes="3"/><quorumd label="q"/>`, nil, Refused,
			"switches between"},
		{"an addition is named", two, pair, q, nil, Steps, "the quorum device is added"},
		{"a removal is named", two, q, pair, nil, Steps, "the quorum device is removed"},
		{"removed, with too many expected votes", two, q, `<cman expected_votes="9"/>`,
			func(c *Cluster) { c.Systemd = false }, Refused, "systemd is not running"},
		{"by one daemon", two, pair, q, func(c *Cluster) { c.Alone = true }, Refused, "by itself"},
		{"without systemd", two, pair, q, func(c *Cluster) { c.Systemd = false }, Refused, "systemd is not running"},
		{"in a corosync.conf of their own", two, q, r, func(c *Cluster) { c.Kept = true }, Live, "yourself"},
	} {
		t.Run(tc.name, func(t *testing.T) {
			t.Parallel()
			old := file(t, 1, tc.from, tc.nodes)
			live := Cluster{Quorate: true, Needed: old.Quorum(0), DiskAlive: old.DeviceVotes() > 0, Systemd: true}
			for _, n := range old.Nodes {
				live.Members = append(live.Members, n.ID)
			}
			if tc.live != nil {
				tc.live(&live)
			}
			p := Compare(old, file(t, 2, tc.to, tc.nodes), live)
			text := fmt.Sprint(p)
			if worst(p) != tc.class || !strings.Contains(text, tc.says) || p.ChangesQdevice() != (tc.class == Steps) {
				t.Errorf("%s: %s; want %s and %q", worst(p), text, tc.class, tc.says)
			}
			if tc.says == added && strings.Contains(text, "can no longer survive the loss of") {
				t.Errorf("the new vote is not counted: %s", text)
			}
		})
	}
}
