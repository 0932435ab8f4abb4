package drain

import (
	"strings"
	"testing"
	"time"

	"github.com/haobox/haobox/internal/api"
	"github.com/haobox/haobox/internal/cluster"
)

// web returns a status with one service, as some words that are joined by "+" describe it.
func web(words string) *api.Status {
	s := api.Service{Name: "service:web", State: api.ServiceStarted}
	s.Health.State = api.HealthPassing
	for word := range strings.SplitSeq(words, "+") {
		switch word {
		case "n1", "n2":
			s.Owner, s.OwnerName = cluster.NodeID(word[1]-'0'), word
		case "pending", "failing":
			s.Health.State, s.Health.Text = api.HealthState(word), "HTTP 503"
		case "unreached":
			s.Health.Peer = api.HealthFailing
		case "restarted":
			s.Transition = time.Unix(2, 0)
		case "counted":
			s.Failures, s.LastOwner = api.Failures{Count: 1, Last: time.Unix(1, 0)}, 2
		case "repeating":
			s.Failures.Repeating = true
		case "stopped":
			s.State = api.ServiceStopped
		case "disabled":
			s.State = api.ServiceDisabled
		case "failed":
			s.State = api.ServiceFailed
		}
	}
	return &api.Status{Services: []api.Service{s}}
}

// follow returns a word for each look. They are ten seconds apart.
func follow(m *Moves, looks string) string {
	var got []string
	for i, words := range strings.Fields(looks) {
		m.Look(time.Unix(int64(10*i), 0), web(words))
		pending, failed := m.Verdicts()
		returns := m.takeReturns(web(words))
		word := "done"
		switch {
		case returns != nil:
			word = "back"
		case failed != nil:
			word = "failed"
		case pending != nil:
			word = "waits"
		}
		got = append(got, word)
	}
	return strings.Join(got, " ")
}

func TestMoves_OfAStandby(t *testing.T) {
	t.Parallel()
	for name, c := range map[string]struct{ before, after, looks, want string }{
		"it serves":              {"n1", "n2", "n1 n2+pending n2", "waits waits done"},
		"it does not":            {"n1", "n2", "n2+failing", "back"},
		"it keeps crashing":      {"n1", "n2", "n2+pending+counted n2+pending+counted+repeating", "waits back"},
		"it is not reached":      {"n1", "n2", "n2+unreached", "back"},
		"it never was":           {"n1+unreached", "n2", "n2+unreached", "done"},
		"it never served":        {"n1+failing", "n2", "n1+failing n2+failing", "waits done"},
		"rgmanager returns it":   {"n1", "n2", "n2+pending n1+counted", "waits back"},
		"unseen":                 {"n1", "n2", "n1+counted+restarted", "back"},
		"an old failure":         {"n1+counted", "n2", "n1+counted", "waits"},
		"it finds no other node": {"n1", "n2", "n1 n1 n1", "waits waits failed"},
		"it starts nowhere":      {"n1", "n2", "stopped stopped stopped stopped", "waits waits waits back"},
		"it cannot be stopped":   {"n1", "n2", "failed", "failed"},
		"a person stops it":      {"n1", "n2", "disabled", "done"},
		"it is to stop":          {"n1", "stopped", "n1 stopped", "waits done"},
		"it is to stay":          {"n1", "n1", "n1+restarted", "done"},
		"it follows another one": {"n2", "n2", "n2+pending n2", "waits done"},
	} {
		m := planned("n1", api.Plan{Before: web(c.before).Services, After: web(c.after).Services})
		if got := follow(m, c.looks); got != c.want {
			t.Errorf("%s: got %q, want %q", name, got, c.want)
		}
	}
}

// web on n2 has lost its database, which the standby of n1 has moved.
func TestMoves_BackendGoesBack(t *testing.T) {
	t.Parallel()
	both := func(db, front string) *api.Status {
		st := web(db)
		st.Services[0].Name = "service:db"
		st.Services = append(st.Services, web(front).Services...)
		return st
	}
	m := planned("n1", api.Plan{Before: both("n1", "n2").Services, After: both("n2", "n2").Services})
	m.Look(time.Unix(0, 0), both("n2", "n2+failing"))
	got := m.takeReturns(both("n2", "n2+failing"))
	if len(got) != 2 || got[0].Service != "service:db" || got[0].Nodes[0] != "n1" || got[0].why.Failed() {
		t.Errorf("the ways back are %+v", got)
	}
}

func TestMoves_AfterANodeHasGone(t *testing.T) {
	t.Parallel()
	for looks, want := range map[string]string{
		"n1 n1 n1 stopped n2":   "waits waits waits waits done",
		"n2+pending n2+failing": "waits back",
		"stopped n1+restarted":  "waits done", // The administrator has started its node again.
	} {
		if got := follow(After("n1", web("n1"), []string{"service:web"}), looks); got != want {
			t.Errorf("%s: got %q, want %q", looks, got, want)
		}
	}
}
