//go:build linux

package lifecycle

import (
	"testing"

	"github.com/haobox/haobox/internal/statuspage"
	"github.com/haobox/haobox/internal/util/finding"
)

func TestRefuseByPage(t *testing.T) {
	t.Parallel()
	with := func(kind finding.Kind) *statuspage.Page {
		return &statuspage.Page{Problems: []finding.Finding{{Kind: kind}}}
	}
	for _, tt := range []struct {
		name    string
		page    *statuspage.Page
		refused bool
	}{
		{"stopped", with(statuspage.KindEngineDown), false},
		{"without quorum", with(statuspage.KindNoQuorum), false},
		{"wrong machine", with(statuspage.KindWrongMachine), true},
		{"quorate", &statuspage.Page{Quorate: true}, true},
	} {
		if err := refuseByPage("n2", tt.page); (err != nil) != tt.refused {
			t.Errorf("%s: got %v, want a refusal: %v", tt.name, err, tt.refused)
		}
	}
}
