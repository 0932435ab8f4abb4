package invitation_test

import (
	"context"
	"net/http"
	"net/http/httptest"
	"net/netip"
	"strings"
	"testing"

	"github.com/haobox/haobox/applets/haobox/setup/invitation"
	"github.com/haobox/haobox/internal/cluster/trust/truststore"
	"github.com/haobox/haobox/internal/util/rpc"
)

// Otherwise strangers who hang up at once could have any number of calls running in the worker.
func TestGuests_HangingUpEndsNoTurn(t *testing.T) {
	t.Parallel()
	ctx, hangUp := context.WithCancel(t.Context())
	defer hangUp()
	awaited := false
	worker := rpc.Table{invitation.Claim.Handle(
		func(ctx context.Context, _ invitation.Visit) (invitation.Claimed, error) {
			hangUp()
			awaited = ctx.Err() == nil
			return invitation.Claimed{}, truststore.ErrNotInvited
		})}
	invitation.NewGuests(worker).Handler(netip.MustParseAddrPort("192.0.2.9:700"), nil).ServeHTTP(
		httptest.NewRecorder(),
		httptest.NewRequestWithContext(ctx, http.MethodPost, rpc.Path, strings.NewReader(`{"input":{}}`)))
	if !awaited {
		t.Error("the listener does not wait for the worker after the stranger has gone")
	}
}
