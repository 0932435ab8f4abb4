package executor

import (
	"bytes"
	"testing"
	"time"

	"github.com/haobox/haobox/applets/rgmanager/state"
)

// TestReceiptTimes: a decision has a time in milliseconds where this process heard of it
// by a clock that agrees with its second.
func TestReceiptTimes(t *testing.T) {
	t.Parallel()
	const second = 1270000000
	at := func(ms int64) time.Time { return time.UnixMilli(second*1000 + ms) }
	h := receiptTimes{first: 5} // it came when there were four
	h.upTo(4, at(0))
	h.upTo(6, at(123))
	h.upTo(6, at(500))
	h.upTo(7, at(1999))
	h.upTo(8, at(2000))
	h.upTo(9, at(-1000))
	h.upTo(10, at(-1001))
	for _, tc := range []struct {
		name   string
		serial uint64
		want   int64
	}{
		{"from before its time", 4, 0},
		{"its first", 5, 123}, {"two at a time", 6, 123},
		{"a second later", 7, 1999}, {"too late", 8, 0}, {"a clock that is behind", 9, -1000},
		{"too far behind", 10, 0},
		{"not heard of", 11, 0},
	} {
		want := int64(0)
		if tc.want != 0 {
			want = second*1000 + tc.want
		}
		if got := h.of(state.Decision{Serial: tc.serial, At: second}, 0); got != want {
			t.Errorf("%s: %d, want %d", tc.name, got, want)
		}
	}
	h.upTo(10*state.MaxHistory, at(7))
	if len(h.at) >= 2*state.MaxHistory {
		t.Errorf("%d times are kept", len(h.at))
	}
	for _, serial := range []uint64{10*state.MaxHistory - state.MaxHistory + 1, 10 * state.MaxHistory} {
		if got := h.of(state.Decision{Serial: serial, At: second}, 0); got != second*1000+7 {
			t.Errorf("decision %d of %d: %d", serial, 10*state.MaxHistory, got)
		}
	}
	if got := h.of(state.Decision{Serial: 6, At: second}, 0); got != 0 {
		t.Errorf("one that is long forgotten: %d", got)
	}
}

func TestHistory_Since(t *testing.T) {
	t.Parallel()
	r, p, l, _ := owner(t, web)
	first, cursor := p.Since(Cursor{})
	r.ask(1, "freeze", "web", 0)
	if news, _ := p.Since(cursor); len(first) == 0 || len(news) != 1 || news[0].Serial != p.st.LastDecision {
		t.Errorf("after %d decisions, the new ones are %+v", len(first), news)
	}
	if why := p.Why(l.Name()); why[len(why)-1].ReceivedAt != r.now.UnixMilli() {
		t.Errorf("the last decision lacks its time: %+v", why)
	}
	replicaAdapter{p.Core}.Restore(p.st.Snapshot(), true)
	if all, _ := p.Since(cursor); len(all) != len(first)+1 {
		t.Errorf("another state has %d new decisions, want all %d", len(all), len(first)+1)
	}
}

// The daemon reads the result while the core goes on, so the two must share nothing.
func TestHistory_WhyReturnsACopy(t *testing.T) {
	t.Parallel()
	_, p, l, _ := owner(t, web)
	before, candidates := p.st.Snapshot(), 0
	for _, d := range p.Why(l.Name()) {
		candidates += len(d.Candidates)
		clear(d.Candidates)
	}
	if candidates == 0 || !bytes.Equal(p.st.Snapshot(), before) {
		t.Errorf("after clearing %d candidates, the history is %+v", candidates, p.History())
	}
}
