package state

import (
	"errors"
	"strings"
	"testing"

	"github.com/haobox/haobox/internal/api"
	"github.com/haobox/haobox/internal/cluster"
)

func TestDecode_Refuses(t *testing.T) {
	t.Parallel()
	services := func(all ...ServicePolicy) Message { return ConfigMsg{&Policy{Services: all}} }
	for name, m := range map[string]Message{
		"no policy":            ConfigMsg{},
		"no request":           RequestMsg{ID: 1},
		"an unlisted request":  RequestMsg{ID: 1, Request: api.ResultOK},
		"an unlisted message":  struct{ RetryMsg }{},
		"no order":             ConfigMsg{&Policy{Triggers: []trigger{{Orders: []ServiceRequest{nil}}}}},
		"node 0 in a policy":   ConfigMsg{&Policy{Nodes: []policyNode{{Name: "a"}}}},
		"no name":              services(ServicePolicy{}),
		"a service twice":      services(ServicePolicy{Name: "a"}, ServicePolicy{Name: "a"}),
		"a negative number":    services(ServicePolicy{Name: "a", MaxRestarts: -1}),
		"an unknown recovery":  services(ServicePolicy{Name: "a", Recovery: recoverFence + 1}),
		"no kind of report":    ReportMsg{},
		"an unknown report":    ReportMsg{Kind: reportCount},
		"an unknown operation": SuccessorMsg{{Op: opCount}},
		"too many members":     ViewMsg{Members: make([]cluster.Member, maxNodes+1)},
		"a long question":      QueryMsg{Preflight: make([]byte, MaxPreflight+1)},
	} {
		if _, _, err := New(Version).Decode(at(1).encode(m)); !errors.Is(err, ErrMessage) {
			t.Errorf("%s: the error is %v", name, err)
		}
	}
	if _, _, err := New(Version).Decode([]byte{'R', 'G', Version, 0, 0xa1, 2, 0xf6}); !errors.Is(err, ErrMessage) {
		t.Errorf("null in place of the message: the error is %v", err)
	}
}

// What comes from an agent must never make a message invalid.
func TestEncode_Cuts(t *testing.T) {
	t.Parallel()
	text := "\xff" + strings.Repeat("é", maxName)
	sent := QueryMsg{Findings: make([]api.AnswerItem, maxFindings+1), Preflight: make([]byte, MaxPreflight)}
	sent.Findings[0].Text = text
	m, _, err := New(Version).Decode(sent.Encode(at(1)))
	if err != nil {
		t.Fatal(err)
	}
	got := m.(QueryMsg)
	if len(got.Findings) != maxFindings || got.Findings[0].Text != text[:maxName] {
		t.Errorf("%d findings arrive, the first with %d bytes", len(got.Findings), len(got.Findings[0].Text))
	}
	if len(got.Preflight) != MaxPreflight {
		t.Errorf("%d bytes of the question arrive", len(got.Preflight))
	}
}

func TestSnapshot_KeepsLongTexts(t *testing.T) {
	t.Parallel()
	s := New(Version)
	s.MaintenanceBy = strings.Repeat("\xff", maxName+1)
	if got, err := Restore(s.Snapshot(), Version); err != nil || got.MaintenanceBy != s.MaintenanceBy {
		t.Errorf("the text is lost; the error is %v", err)
	}
}
