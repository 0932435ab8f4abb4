//go:build linux

package ondemand_test

import (
	"testing"

	"github.com/haobox/haobox/applets/fenced/fencing"
	"github.com/haobox/haobox/applets/fenced/ondemand"
	"github.com/haobox/haobox/internal/api"
)

func TestNodeResult_PoweredOff(t *testing.T) {
	t.Parallel()
	for agent, want := range map[string]bool{"fence_zvmip": true, "fence_apc": true, "fence_scsi": false} {
		var r ondemand.NodeResult
		r.Off, r.Result.Entries = true, []fencing.DeviceResult{{Agent: agent, Code: api.CodeStatusOff}}
		if got := r.PoweredOff(); got != want {
			t.Errorf("%s: got %v, want %v", agent, got, want)
		}
	}
}
