package statuspage

import (
	"context"
	"fmt"
	"strings"
	"testing"

	"github.com/haobox/haobox/internal/api"
	"github.com/haobox/haobox/internal/util/finding"
	"github.com/haobox/haobox/platform/transport"
)

// TestRemedies: the words of a library give way to those of our own commands.
func TestRemedies(t *testing.T) {
	t.Parallel()
	late := fmt.Errorf("read the daemon's answer: %w", context.DeadlineExceeded)
	for want, change := range map[string]func(*Facts){
		"rgmanager on CNODE1 does not answer; systemd restarts it": func(f *Facts) { f.RGManager = late },
		"fenced on CNODE1 does not answer; systemd restarts it":    func(f *Facts) { f.Fenced = late },
		`run "cp /spare /etc/cluster/cluster.conf && haobox node start"`: func(f *Facts) {
			f.SpareConfig = "/spare"
		},
		`run "haobox fence trust z"`: func(f *Facts) {
			f.Proofs[0].Proof = &api.Proof{Answers: []api.DeviceAnswer{
				{Method: "1", Device: "z", Outcome: api.OutcomeFailed, Detail: transport.ErrUntrusted.Error()},
			}}
		},
	} {
		f := well()
		change(&f)
		p := Judge(f)
		for _, x := range []finding.Finding{p.Problems[0], p.Incidents()[0].Cause} {
			if !strings.Contains(x.Line(), want) || strings.Contains(x.Line(), "ssl_ca") {
				t.Errorf("got %q, want %q", x.Line(), want)
			}
		}
	}
}
