package haobox

import (
	"errors"
	"net/http"
	"strings"
	"testing"

	"github.com/google/go-cmp/cmp"

	"github.com/haobox/haobox/internal/cmdtest"
	"github.com/haobox/haobox/internal/ctl"
	"github.com/haobox/haobox/internal/fencing"
	"github.com/haobox/haobox/platform/host"
	"github.com/haobox/haobox/platform/platformtest"
)

// virshEvents are lines in the format of virsh 9.0, with and without --timestamp.
const virshEvents = `event 'lifecycle' for domain 'n1': Suspended Paused
event 'lifecycle' for domain 'n1': Stopped Saved
event 'lifecycle' for domain 'n1': Stopped Migrated
event 'lifecycle' for domain 'n1': Crashed Crashloaded
event 'lifecycle' for domain 'stranger': Stopped Shutdown
event 'lifecycle' for domain 'n2': Crashed Panicked
2026-12-24 10:00:00.123+0000: event 'lifecycle' for domain 'n3': Stopped Destroyed
`

// TestVote: what fenced hears of a command line. It is not parallel: urfave/cli
// writes package variables at every run.
func TestVote(t *testing.T) {
	for _, tc := range []struct {
		args, fault string
		heard       []string
	}{
		{args: "off n1", heard: []string{"off n1"}},
		{args: "watch", heard: []string{"watch "}},
		{args: "failed stranger", fault: "no such node"},
		{args: "off", fault: "needs the name of a node"},
		{args: "dead n1", fault: `unknown verb "dead"`},
		{args: "", fault: "use one of"},
		{args: "--virsh off n1", fault: "use one of"},
		{args: "--virsh", fault: "virsh has ended", heard: []string{"watch ", "watch ", "failed n2", "watch ", "off n3", "watch "}},
	} {
		t.Run(tc.args, func(t *testing.T) {
			root, mux := platformtest.ShortDir(t), http.NewServeMux()
			var heard []string
			mux.HandleFunc("POST /v1/vote", func(w http.ResponseWriter, r *http.Request) {
				var in fencing.VoteRequest
				if ctl.Read(r, &in) != nil || in.Check() != nil || in.Name == "stranger" {
					ctl.Fail(w, http.StatusNotFound, errors.New("no such node"))
					return
				}
				heard = append(heard, string(in.Verb)+" "+in.Name)
				ctl.Reply(w, nil)
			})
			cmdtest.ServeControl(t, root, "fenced", mux)
			env := platformtest.NewEnv(t)
			env.FS, env.Vars["HAOBOX_ROOT"] = host.NewFS(root), root
			err := Run(t.Context(), env.WithStdin(virshEvents), nil, append([]string{"haobox", "vote"}, strings.Fields(tc.args)...))
			if (err == nil) != (tc.fault == "") || err != nil && !strings.Contains(err.Error(), tc.fault) || env.Stderr.String() != "" {
				t.Errorf("error %v, want one with %q; standard error: %q", err, tc.fault, env.Stderr.String())
			}
			if diff := cmp.Diff(tc.heard, heard); diff != "" {
				t.Errorf("fenced heard (-want +got):\n%s", diff)
			}
		})
	}
}
