package roll

import (
	"cmp"
	"fmt"
	"slices"

	"github.com/haobox/haobox/internal/api"
)

// maxLog is how many lines of progress the record keeps. Our choice: enough for 16 nodes.
const maxLog = 400

// compare orders two records by age. If two processes have taken the same term, all nodes choose the same one.
func compare(a, b *api.Roll) int {
	return cmp.Or(cmp.Compare(a.Term, b.Term), cmp.Compare(a.ID, b.ID), cmp.Compare(a.Takeovers, b.Takeovers),
		cmp.Compare(a.Leader, b.Leader), cmp.Compare(a.Serial, b.Serial))
}

// merge returns the newer of two records, with the stronger request to halt. own may be nil. It changes neither.
func merge(own, offered *api.Roll) *api.Roll {
	if own == nil {
		return offered
	}
	newer := *own
	if compare(offered, own) > 0 {
		newer = *offered
	}
	if own.ID == offered.ID && own.Attempt == offered.Attempt {
		newer.Halt = max(own.Halt, offered.Halt)
	}
	return &newer
}

// clone returns a record that shares nothing with r that a leader changes.
func clone(r *api.Roll) *api.Roll {
	c := *r
	c.Nodes, c.Services, c.Log = slices.Clone(r.Nodes), slices.Clone(r.Services), slices.Clone(r.Log)
	c.Failed = slices.Clone(r.Failed)
	return &c
}

// note adds a line to the progress.
func note(r *api.Roll, format string, args ...any) {
	r.Log = append(r.Log, fmt.Sprintf(format, args...))
	excess := max(0, len(r.Log)-maxLog)
	r.Log, r.Dropped = r.Log[excess:], r.Dropped+excess
}

// successor returns the record of the next term, in which another process writes it.
func successor(r *api.Roll, leader string) *api.Roll {
	next := clone(r)
	next.Term, next.Serial, next.Leader = r.Term+1, 0, leader
	return next
}

// stopped returns the record of the next term for a roll that has no leader and gets none.
func stopped(r *api.Roll, fault string) *api.Roll {
	next := successor(r, "")
	next.State, next.Fault = api.RollStopped, fault
	return next
}
