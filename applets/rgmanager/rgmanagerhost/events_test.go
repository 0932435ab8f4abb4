//go:build linux

package rgmanagerhost

import (
	"fmt"
	"testing"
	"time"

	"github.com/google/go-cmp/cmp"

	"github.com/haobox/haobox/applets/rgmanager/executor"
	"github.com/haobox/haobox/applets/rgmanager/record"
	"github.com/haobox/haobox/conf/config"
	"github.com/haobox/haobox/internal/api"
	"github.com/haobox/haobox/internal/cluster"
	"github.com/haobox/haobox/internal/daemon/alert"
)

func TestTransitionAlerts(t *testing.T) {
	t.Parallel()
	web := func(s api.ServiceState, owner cluster.NodeID) record.Service {
		return record.Service{Name: "web", State: s, Owner: owner}
	}
	for _, tc := range []struct {
		name    string
		was, is record.Service
		want    string
	}{
		{"a start", web(api.ServiceStarting, 3), web(api.ServiceStarted, 3), "3 service-started: web started on n3"},
		{"a failed check", web(api.ServiceStarted, 3), web(api.ServiceRecoverable, 3),
			"3 service-recovering: web failed on n3 and is being recovered: why"},
		{"a failed stop", web(api.ServiceStopping, 3), web(api.ServiceFailed, 0),
			"3 service-failed: web could not be stopped on n3 and needs an administrator: why"},
		{"a dead owner", web(api.ServiceStarted, 1), web(api.ServiceStopped, 0),
			"2 service-stopped: web is no longer running on n1: why"},
		{"no autostart", web(api.ServiceStopped, 0), web(api.ServiceDisabled, 0), ""},
		{"state from the others", record.Service{}, web(api.ServiceStarted, 3), ""},
	} {
		got, change := "", executor.Changed{Old: tc.was, New: tc.is}
		for id := cluster.NodeID(1); id <= 3; id++ {
			e := transitionEvent(time.Time{}, change)
			addOwner(&e, change, executor.Status{
				Self: id, Services: []api.Service{{Name: "web", Reason: "why"}},
				Nodes: []executor.NodeStatus{
					{ID: 1, Name: "n1"}, {ID: 2, Name: "n2", RGManager: true}, {ID: 3, Name: "n3", RGManager: true},
				},
			})
			if alert.Due(e) {
				n := alert.Describe(e)
				got += fmt.Sprintf("%d %s: %s", id, n.Kind, n.Text)
			}
		}
		if got != tc.want {
			t.Errorf("%s: got %q, want %q", tc.name, got, tc.want)
		}
	}
}

// TestMoves: only what leaves a node that is away is a move, however many nodes try to start it.
func TestMoves(t *testing.T) {
	t.Parallel()
	var m moveTracker
	doc, err := config.Parse("cluster.conf", []byte(`<cluster name="z" config_version="1"><clusternodes>
<clusternode name="a" nodeid="1"/><clusternode name="b" nodeid="2"/><clusternode name="c" nodeid="3"/>
</clusternodes></cluster>`))
	if err != nil {
		t.Fatal(err)
	}
	conf := config.Decode(doc)
	at := func(seconds int64) time.Time { return time.Unix(seconds, 0).UTC() }
	walk := func(name string, steps ...record.Service) {
		for i := 1; i < len(steps); i++ {
			steps[i].Name, steps[i].StateChangedAt = name, at(9).Unix()
			m.step(executor.Changed{Old: steps[i-1], New: steps[i]}, func(id cluster.NodeID) bool { return id == 2 })
		}
	}
	in := func(s api.ServiceState, owner cluster.NodeID) record.Service {
		return record.Service{State: s, Owner: owner}
	}
	walk("lost", in(api.ServiceStarted, 2), in(api.ServiceStopped, 0), in(api.ServiceStarting, 3),
		in(api.ServiceStarting, 1),
		in(api.ServiceStarted, 1))
	walk("lost", in(api.ServiceStarted, 1), in(api.ServiceStopping, 1), in(api.ServiceStarted, 3))
	walk("disabled", in(api.ServiceStarted, 2), in(api.ServiceDisabled, 0), in(api.ServiceStarted, 1))
	walk("claimed", in(api.ServiceStarted, 3), in(api.ServiceStarting, 1), in(api.ServiceStarted, 1))
	successor := api.Decision{Service: "lost", To: api.ServiceStarted.String(), Why: "as successor"}.Event(9)
	want := []api.Event{{Time: at(9), Kind: api.EventMoved, ID: fmt.Sprint(at(9).Unix(), "/1"), Node: "b",
		Service: "lost", To: "a",
		Detail: "as successor"},
		{Time: at(9), Kind: api.EventMoved, ID: fmt.Sprint(at(9).Unix(), "/1"), Node: "c",
			Service: "claimed", To: "a"}}
	same := func(seconds int64) time.Time { return time.Unix(seconds, 0).UTC() }
	moved := m.takeEvents(at(100), same, []api.Event{successor}, conf)
	if diff := cmp.Diff(want, moved); diff != "" || len(m.finished) > 0 {
		t.Errorf("(-want +got)\n%s", diff)
	}
}
