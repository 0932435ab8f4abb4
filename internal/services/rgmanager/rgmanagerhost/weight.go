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
// of a node says how much it runs. This file answers the question for it on the control socket.

// maxWeightWait bounds "wait" of a question for the weight. Our choice: whoever asks
// wants to know some day that this daemon hangs.
const maxWeightWait = time.Minute

// weight answers with the weight of this node's services. With ?not=N&wait=SECONDS it first waits
// that long for the weight to differ from N.
func (h *daemonHost) weight(w http.ResponseWriter, r *http.Request) {
	not, wait, err := weightWait(r.URL.Query())
	if err != nil {
		unixhttp.Fail(w, http.StatusBadRequest, err)
		return
	}
	if wait == 0 {
		not = -1 // No weight is negative, so the answer comes at once.
	}
	type answer struct {
		n   int
		err error
	}
	c, cancel := make(chan answer, 1), func() {}
	err = h.inLoop(r.Context(), func() error {
		cancel = h.AwaitWeight(not, func(n int, err error) { c <- answer{n, err} })
		return nil
	})
	if unixhttp.IsStarting(err) {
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
		timeout = nil
	}
	select {
	case a := <-c:
		if a.err != nil {
			unixhttp.Fail(w, http.StatusServiceUnavailable, a.err)
			return
		}
		unixhttp.Reply(w, api.Weight{Weight: a.n})
	case <-timeout:
		h.d.Loop.Post(cancel)
		unixhttp.Reply(w, api.Weight{Weight: not})
	case <-r.Context().Done():
		h.d.Loop.Post(cancel)
	}
}

// weightWait reads the parameters of a question for the weight.
func weightWait(q url.Values) (not int, wait time.Duration, err error) {
	if q.Get("not") == "" && q.Get("wait") == "" {
		return 0, 0, nil
	}
	if not, err = strconv.Atoi(q.Get("not")); err != nil {
		return 0, 0, fmt.Errorf("not=%.20q: it must be a weight", q.Get("not"))
	}
	seconds, err := strconv.Atoi(q.Get("wait"))
	most := int(maxWeightWait / time.Second)
	inRange := seconds >= 0 && seconds <= most
	if err != nil || !inRange {
		return 0, 0, fmt.Errorf("wait=%.20q: it must be a number of seconds, at most %d", q.Get("wait"), most)
	}
	return not, time.Duration(seconds) * time.Second, nil
}
