package clustertrust

import (
	"strings"
	"testing"

	"github.com/haobox/haobox/applets/rgmanager/agents"
	"github.com/haobox/haobox/applets/rgmanager/state"
)

func TestEndedAsPrimary(t *testing.T) {
	t.Parallel()
	for _, tc := range []struct {
		name, primary, standby, disabled string
		want                             bool
	}{
		{"the cluster is destroyed", "n1", "n2", "n1 n2", true},
		{"it ran alone until then", "n1", "", "n1", true},
		{"it was the standby", "n2", "n1", "n1 n2", false},
		{"it may have missed a failover", "n1", "n2", "n1", false},
		{"the service continues", "n1", "", "", false},
	} {
		var settings state.Settings
		settings.Merge(state.Pair{Service: "service:d"}.Next(1, tc.primary, tc.standby).Setting())
		for node := range strings.FieldsSeq(tc.disabled) {
			settings.Merge(state.Setting{Name: "service:d@" + node, What: state.SettingDisabled, On: true, MadeAt: 1})
		}
		if endedAsPrimary(settings, agents.Guarded{Service: "d", Node: "n1"}) != tc.want {
			t.Errorf("%s: want %v", tc.name, tc.want)
		}
	}
}
