package executor

import (
	"slices"
	"testing"
	"time"
)

// The retry of a subtree that was left out must not make a check of the rest fail.
func TestRetry_WaitsForACheck(t *testing.T) {
	t.Parallel()
	r := emptyRig(t, 1, `<service name="web"><script name="db" file="/db">
		<script name="exporter" file="/exporter" __independent_subtree="1"/></script></service>`)
	r.fails["1: start exporter"] = true
	r.boot(1)
	r.did, r.slow["1: status db"] = nil, true
	r.send(1, Check{Service: "service:web"})
	r.wait(15 * time.Second)
	r.end("1: status db")
	r.wait(5 * time.Second)
	if !slices.Contains(r.did, "1: start exporter") || slices.Contains(r.did, "1: stop db") {
		t.Errorf("want a retry of the exporter alone, got %q", r.did)
	}
}
