package sim

import (
	"fmt"
	"strings"
	"testing"
	"text/tabwriter"
	"time"

	"github.com/haobox/haobox/applets/fenced/fencing"
	"github.com/haobox/haobox/applets/rgmanager/executor"
	"github.com/haobox/haobox/conf/resource"
	"github.com/haobox/haobox/internal/api"
	"github.com/haobox/haobox/internal/cluster"
	"github.com/haobox/haobox/internal/daemon/selfcheck"
	"github.com/haobox/haobox/internal/util/goldentest"
)

const (
	reportGroup = "reports"
	// burstGap is the silence after which a message begins another burst. corosync's 30 rounds of the token take about
	// that long between machines.
	burstGap = 10 * time.Millisecond
)

// idleHour is what a whole cluster does in an hour in which nothing happens.
type idleHour struct {
	messages, timers map[string]int
	bursts           int
}

// TestAtRest holds the messages and the timer events of an idle hour. The timers are those of the
// daemons' portable parts, with the end of each agent. After an intended change, run it with -update.
func TestAtRest(t *testing.T) {
	t.Parallel()
	var table strings.Builder
	out := tabwriter.NewWriter(&table, 0, 0, 2, ' ', tabwriter.AlignRight)
	fmt.Fprintln(out, "nodes\tservices\theirs\tclocks\tbursts\tmessages: rgmanager\tfenced\treports\t"+
		"timers of a node: rgmanager\tfenced\t")
	for _, c := range []struct {
		nodes, services        int
		successors, sameClocks bool
		// every is the least mean time between two bursts. -update does not change it.
		every time.Duration
	}{
		{2, 1, true, true, 4 * time.Second},
		{2, 50, true, true, 4 * time.Second},
		{5, 1, true, true, 4 * time.Second},
		{5, 50, true, true, 4 * time.Second},
		{5, 50, true, false, 3 * time.Second},
		{2, 1, false, true, 9 * time.Second},
		{5, 1, false, true, 8 * time.Second},
	} {
		h := rest(t, c.nodes, c.services, c.successors, c.sameClocks)
		fmt.Fprintf(out, "%d\t%d\t%s\t%s\t%d\t%d\t%d\t%d\t%d\t%d\t\n", c.nodes, c.services,
			map[bool]string{true: "yes", false: "no"}[c.successors],
			map[bool]string{true: "agree", false: "jump"}[c.sameClocks],
			h.bursts, h.messages[executor.Group], h.messages[fencing.Group], h.messages[reportGroup],
			h.timers["rgmanager"]/c.nodes, h.timers["fenced"]/c.nodes)
		if h.bursts > int(time.Hour/c.every) {
			t.Errorf("%+v: %d bursts in an hour", c, h.bursts)
		}
	}
	if err := out.Flush(); err != nil {
		t.Fatal(err)
	}
	goldentest.Compare(t, "testdata/at-rest.golden", table.String())
}

// rest starts a cluster, lets it settle, and counts for an hour.
func rest(t *testing.T, nodes, services int, successors, sameClocks bool) idleHour {
	t.Helper()
	var text strings.Builder
	text.WriteString(`<cluster name="c" config_version="1">`)
	if nodes == 2 {
		text.WriteString(`<cman two_node="1" expected_votes="1"/>`)
	}
	if !successors {
		text.WriteString(`<fence_daemon fence_events="0"/>`)
	}
	text.WriteString(`<clusternodes>`)
	for i := range nodes {
		fmt.Fprintf(&text, `<clusternode name="n%d" nodeid="%[1]d"><fence><method name="1">
			<device name="zvm" port="N%[1]d"/></method></fence></clusternode>`, i+1)
	}
	text.WriteString(`</clusternodes><fencedevices>
		<fencedevice name="zvm" agent="fence_zvmip" ipaddr="ZVM1" login="U" passwd="P"/></fencedevices><rm>`)
	for i := range services {
		fmt.Fprintf(&text, `<service name="s%d"><ip address="10.0.0.%[1]d"/><script name="s%[1]d" file="/s%[1]d"/>
			</service>`, i+1)
	}
	text.WriteString(`</rm></cluster>`)

	w := newWorld(Config{Conf: decode(t, text.String()), Rules: resource.Builtin(), Fencing: true}, 0)
	hour, lastAt := idleHour{messages: map[string]int{}, timers: map[string]int{}}, time.Duration(0)
	w.sameClocks, w.meter = sameClocks, &meter{
		sent: func(group string) {
			hour.messages[group]++
			if w.sim.Now()-lastAt > burstGap {
				hour.bursts++
			}
			lastAt = w.sim.Now()
		},
		fired: func(daemon string) { hour.timers[daemon]++ },
	}
	w.build()
	for _, h := range w.hosts {
		w.sim.After(w.upTo(3*time.Second), func() { h.boot() })
	}
	w.run(time.Minute)
	var boards []*selfcheck.Board
	for _, h := range w.hosts {
		boards = append(boards, reportOn(t, h))
		w.run(w.elapsed() + w.upTo(3*time.Second))
	}
	w.run(10*time.Minute + time.Second)
	hour = idleHour{messages: map[string]int{}, timers: map[string]int{}}
	for range time.Hour / time.Second {
		w.run(w.elapsed() + time.Second)
		for i, h := range w.hosts {
			for _, r := range boards[i].Reports(h.now()) {
				if len(r.Problems) > 0 {
					t.Fatalf("%s at %v: %s", h.name, w.elapsed(), r.Problems[0].Text)
				}
			}
		}
	}
	for _, s := range w.hosts[0].rgmanager.Core().Status().Services {
		if s.State != api.ServiceStarted || (s.Successor != "") != successors {
			t.Errorf("%s is %v, and has the successor %q", s.Name, s.State, s.Successor)
		}
	}
	w.finish()
	if wrong := w.res.wrong(); len(wrong) > 0 {
		t.Error(wrong)
	}
	return hour
}

// reportOn gives a host the core of its reports, whose shell is not a part of the simulated daemons.
func reportOn(t *testing.T, h *host) *selfcheck.Board {
	t.Helper()
	e, err := h.w.sim.Engine(h.id)
	if err != nil {
		t.Fatal(err)
	}
	board := &selfcheck.Board{Node: h.id}
	var group cluster.Group
	var send func(message []byte)
	var timerAt time.Time
	send = func(message []byte) {
		if message != nil && group.Send(message) != nil {
			t.Errorf("%s cannot send its report", h.name)
		}
		if at, planned := board.NextRepeat(h.now()); planned && !at.Equal(timerAt) {
			timerAt = at
			h.After(at.Sub(h.now()), func() { send(board.Repeat(h.now())) })
		}
	}
	if group, err = e.Join(reportGroup, func(ev cluster.Event) { send(board.Step(h.now(), ev)) }); err != nil {
		t.Fatal(err)
	}
	send(board.Offer(h.now(), api.NodeReport{Node: h.name}))
	return board
}
