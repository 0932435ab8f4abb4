package executor

import (
	"testing"

	"github.com/haobox/haobox/applets/rgmanager/state"
)

// TestCheckChangedRecords breaks the record of web, and then delivers messages.
func TestCheckChangedRecords(t *testing.T) {
	t.Parallel()
	held := func(p *proc, name string) state.Message {
		return state.ReportMsg{Kind: state.ReportHeld, Service: name, Epoch: p.st.Records[name].Epoch, OK: true}
	}
	type message = func(*proc) state.Message
	var (
		aboutWeb  message = func(p *proc) state.Message { return held(p, "service:web") }
		aboutDB   message = func(p *proc) state.Message { return held(p, "service:db") }
		aboutAny  message = func(*proc) state.Message { return state.RetryMsg{} }
		heartbeat message = func(*proc) state.Message { return state.HeartbeatMsg{} }
	)
	for _, tc := range []struct {
		name     string
		messages []message
		found    bool
	}{
		{"none", nil, false},
		{"a heartbeat", []message{heartbeat}, false},
		{"about another service", []message{aboutDB}, false},
		{"about it", []message{aboutWeb}, true},
		{"about it, and then another", []message{aboutWeb, aboutDB}, true},
		{"about any, and then another", []message{aboutAny, aboutDB}, true},
	} {
		_, p, _, w := owner(t, `<service name="db"/>`+web)
		db := p.st.Records["service:db"]
		db.Owner, db.OwnerInstance = w.Owner, w.OwnerInstance
		if err := p.CheckChangedRecords(); err != nil {
			t.Fatal(err)
		}
		w.StartAfterProbes = 1
		for _, m := range tc.messages {
			replicaAdapter{p.Core}.Apply(p.self, m(p).Encode(p.stamp()))
		}
		if err := p.CheckChangedRecords(); (err != nil) != tc.found {
			t.Errorf("%s: %v", tc.name, err)
		}
	}
}
