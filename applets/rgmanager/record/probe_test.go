package record

import (
	"fmt"
	"testing"

	"github.com/haobox/haobox/internal/cluster"
)

func TestRefresh_Answers(t *testing.T) {
	expect := asking(t, func(r *Record, _ *HealthCheck) string {
		return fmt.Sprint(r.Refresh.Where(SeenUnknown, SeenUnknown), r.Refresh.Where(SeenFault, SeenUnstoppable))
	})
	answers := func(id cluster.NodeID, code int32) healthStep { return func(r *Record) { r.NoteAnswer(id, code) } }
	expect("[] [1 2]", answers(2, int32(SeenWhole)), answers(1, int32(SeenUnstoppable)))
	expect("[1 2] []", answers(1, -1), answers(2, int32(SeenUnstoppable)+1))
}

func TestRefresh_Phases(t *testing.T) {
	expect := asking(t, func(r *Record, _ *HealthCheck) string {
		return fmt.Sprint(r.Refresh.Phase, r.Task, r.DueAt(), r.Refresh.Doubt)
	})
	probes := func(r *Record) { r.BeginRefresh(unseen, nil) }
	due := func(r *Record) { r.RequestRefresh(unseen, false) }
	doubts := func(retry bool) healthStep { return func(r *Record) { r.LeaveUndecided(eventAt(10), "why", retry) } }
	expect(fmt.Sprint(RefreshDue, NoTask, 0), probes, due)
	expect(fmt.Sprint(RefreshDue, TaskStop, 0), func(r *Record) { r.BeginStop(unseen, AfterStopStay) }, due)
	expect(fmt.Sprint(RefreshClearing, TaskProbe, 0), probes, func(r *Record) { r.BeginClearing(unseen, nil) })
	expect(fmt.Sprint(NoRefresh, NoTask, 0), probes, func(r *Record) { r.EndPreview(unseen) })
	expect(fmt.Sprint(RefreshUndecided, NoTask, 70, "why"), doubts(true))
	expect(fmt.Sprint(NoRefresh, NoTask, 0, "why"), doubts(false))
	expect(fmt.Sprint(NoRefresh, NoTask, 0), doubts(false), (*Record).ForgetDoubt)
}
