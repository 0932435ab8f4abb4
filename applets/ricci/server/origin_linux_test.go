package server

import (
	"context"
	"crypto/x509"
	"crypto/x509/pkix"
	"errors"
	"testing"

	"github.com/haobox/haobox/applets/ricci"
	"github.com/haobox/haobox/internal/api"
	"github.com/haobox/haobox/internal/cluster"
	"github.com/haobox/haobox/internal/cluster/localnode"
)

func TestOriginOf(t *testing.T) {
	t.Parallel()
	s := &session{certs: []*x509.Certificate{{Subject: pkix.Name{CommonName: `luci@a", user "b`}}}}
	r := &ricci.Request{User: "fred\x00as root", Batch: &ricci.Batch{ClientName: "forged", User: "forged"}}
	s.logRequest(r)
	got := originOf(context.WithValue(t.Context(), originKey{}, originOfBatch(r.Batch)))
	if got.By != "fred?as root" || got.Command != `ricci for luci@a", user "b` {
		t.Errorf("got %+v", got)
	}
}

// reworded has the identity of an error, and none of its words.
type reworded struct{ error }

func (reworded) Error() string   { return "other words" }
func (r reworded) Unwrap() error { return r.error }

// TestFailure_Code shows that a client knows a failure whatever its text is.
func TestFailure_Code(t *testing.T) {
	t.Parallel()
	for i, tc := range []struct {
		err  error
		want ricci.ErrorCode
	}{
		{reworded{ricci.ErrNoConfig}, ricci.CodeNoConfig},
		{reworded{cluster.ErrNotRunning}, ricci.CodeNotRunning},
		{reworded{&api.NotRunningError{Daemon: api.Fenced}}, ricci.CodeNotRunning},
		{reworded{&localnode.ConnectError{Stopped: true}}, ricci.CodeNotRunning},
		{reworded{&localnode.ConnectError{Err: cluster.ErrDenied}}, ""},
		{errors.New("this node has no cluster.conf"), ""},
	} {
		response := failure(ricci.Call{}, tc.err)
		if got, _ := errors.AsType[*ricci.FunctionError](response.Err()); got == nil || got.Code != tc.want {
			t.Errorf("error %d: got %#v, want the code %q", i, got, tc.want)
		}
	}
}
