package roll

import (
	"errors"
	"maps"
	"slices"
	"testing"
	"time"

	"github.com/haobox/haobox/conf/config"
	"github.com/haobox/haobox/conf/resource"
	"github.com/haobox/haobox/internal/api"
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

// databaseRoll is midRoll for a replicated database, whose instance on n2 has just started. db also has extra.
func databaseRoll(t *testing.T, extra string) (snapshot, *Roll, *monitor) {
	t.Helper()
	s, r, m := midRoll(t, "")
	doc, err := config.Parse("cluster.conf", []byte(`<cluster><rm>
		<service name="pg" copies="all"><postgres name="pg" data="/srv/pg"/></service>
		<service name="db"><promote service="pg"/><ip address="192.0.2.8"/>`+extra+`</service>
		<service name="web"><script name="web" file="/etc/init.d/web"/></service>
		<service name="report" depend="service:pg"/></rm></cluster>`))
	if err != nil {
		t.Fatal(err)
	}
	m.set = resource.Load(resource.Builtin(), doc.Root)
	s.st.Services = append(s.st.Services, api.Service{Name: "service:pg@n2", InstanceOf: "service:pg",
		InstanceOn: "n2", State: api.ServiceStarted, Owner: 2, OwnerName: "n2"})
	m.trust(s.st, r)
	return s, r, m
}

// TestEvidence_Database: the agent's checks are the proof, unless the service has a server that they do not ask.
// A new leader watches the instance on the last node, and no other.
func TestEvidence_Database(t *testing.T) {
	t.Parallel()
	for extra, want := range map[string]int{"": 6, `<script name="pool" file="/etc/init.d/pool"/>`: 20} {
		s, r, m := databaseRoll(t, extra)
		s.st.Services[0].OwnerName = "n3"
		primary, instances := 0, map[string]int{}
		for second := range 30 {
			found := m.assess(time.Unix(int64(second), 0), s, r, nil, nil)
			if found.holding != nil {
				primary = second + 1
			}
			for _, w := range found.watched {
				instances[w.node] = second + 1
			}
		}
		if primary != want || !maps.Equal(instances, map[string]int{"n2": 6}) {
			t.Errorf("%q: db is watched for %d s, want %d; the instances for %v", extra, primary, want, instances)
		}
	}
}

func TestWouldRelyOn(t *testing.T) {
	t.Parallel()
	_, _, m := databaseRoll(t, "")
	watched := []watchedInstance{{clone: "service:pg", node: "n2"}}
	for _, c := range []struct {
		service, to      string
		withOthers, want bool
	}{
		{service: "service:web", to: "n2"},
		{service: "service:web", to: "n2", withOthers: true, want: true},
		{service: "service:db", to: "n1"},
		{service: "service:db", to: "n2", want: true},
		{service: "service:report", to: "n2", want: true},
	} {
		if got := m.wouldRelyOn(watched, c.service, c.to, c.withOthers); got != c.want {
			t.Errorf("%+v: got %v", c, got)
		}
	}
}

func TestProvenSince(t *testing.T) {
	t.Parallel()
	left, now := time.Unix(100, 0), time.Unix(110, 0)
	older, newer := &api.Proof{Time: time.Unix(99, 0)}, &api.Proof{Time: time.Unix(109, 0)}
	for name, c := range map[string]struct {
		status       api.ProofStatus
		left         time.Time
		proven, asks bool
	}{
		"after the reboot":     {status: api.ProofStatus{Name: "n1", Proof: newer}, left: left, proven: true},
		"before it":            {status: api.ProofStatus{Name: "n1", Proof: older}, left: left},
		"never":                {status: api.ProofStatus{Name: "n1"}, left: left},
		"it has not left":      {status: api.ProofStatus{Name: "n1", Proof: newer}, asks: true},
		"fenced does not ask":  {status: api.ProofStatus{Name: "n1", WaitReason: "off"}, left: left, asks: true},
		"that of another node": {status: api.ProofStatus{Name: "n2", Proof: newer}, left: left, asks: true},
	} {
		err := provenSince([]api.ProofStatus{c.status}, "n1", c.left, now)
		if (err == nil) != c.proven || errors.As(err, new(fatal)) != c.asks {
			t.Errorf("%s: %v", name, err)
		}
	}
}
