//go:build linux

package rgmanagerhost

import (
	"fmt"
	"net/http"
	"net/url"
	"strconv"
	"time"

	"github.com/haobox/haobox/internal/api"
	"github.com/haobox/haobox/internal/util/unixhttp"
)

// When a cluster splits, both sides may try to fence each other, and the side that runs more should win. The "weight"
// of a node says how much it runs. This file serves that number on the control socket, where fenced and qdiskd
// poll for it.

// maxWeightWait bounds the parameter "wait". Our choice: without a bound, a client could not tell a daemon that hangs
// from a weight that does not change.
const maxWeightWait = time.Minute

// weight answers with the weight of this node's services. With ?not=N&wait=SECONDS it first waits
// that long for the weight to differ from N.
func (h *daemonHost) weight(w http.ResponseWriter, r *http.Request) {
	known, wait, err := weightWait(r.URL.Query())
	if err != nil {
		unixhttp.Fail(w, http.StatusBadRequest, err)
		return
	}
	if wait == 0 {
		known = -1 // No weight is negative, so the answer comes at once.
	}
	type answer struct {
		weight int
		err    error
	}
	// The daemon's state belongs to its event loop, so both the wait and its cancellation run there. The loop answers
	// at most once, and the buffer keeps it from blocking if this handler has returned by then.
	answers, cancel := make(chan answer, 1), func() {}
	err = h.inLoop(r.Context(), func() error {
		cancel = h.AwaitWeight(known, func(weight int, err error) { answers <- answer{weight, err} })
		return nil
	})
	if unixhttp.IsStarting(err) { // A daemon that is still starting reports the weight 0.
		unixhttp.Reply(w, api.Weight{})
		return
	}
	if err != nil {
		unixhttp.Fail(w, http.StatusServiceUnavailable, err)
		return
	}
	timeout, stop := h.d.Env.Clock.After(wait)
	defer stop()
	if wait == 0 {
		timeout = nil // The answer is there already, and an expired timer must not win the select.
	}
	select {
	case a := <-answers:
		if a.err != nil {
			unixhttp.Fail(w, http.StatusServiceUnavailable, a.err)
			return
		}
		unixhttp.Reply(w, api.Weight{Weight: a.weight})
	case <-timeout:
		h.d.Loop.Post(cancel)
		unixhttp.Reply(w, api.Weight{Weight: known}) // It has not changed.
	case <-r.Context().Done():
		h.d.Loop.Post(cancel)
	}
}

// weightWait reads the parameters "not" and "wait". A request must have both or neither.
func weightWait(q url.Values) (known int, wait time.Duration, err error) {
	if q.Get("not") == "" && q.Get("wait") == "" {
		return 0, 0, nil
	}
	if known, err = strconv.Atoi(q.Get("not")); err != nil {
		return 0, 0, fmt.Errorf("not=%.20q: it must be a weight", q.Get("not"))
	}
	seconds, err := strconv.Atoi(q.Get("wait"))
	most := int(maxWeightWait / time.Second)
	inRange := seconds >= 0 && seconds <= most
	if err != nil || !inRange {
		return 0, 0, fmt.Errorf("wait=%.20q: it must be a number of seconds, at most %d", q.Get("wait"), most)
	}
	return known, time.Duration(seconds) * time.Second, nil
}
