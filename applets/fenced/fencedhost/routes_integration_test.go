//go:build linux && (integration || system)

package fencedhost

import (
	"errors"
	"net/http"
	"testing"

	"github.com/haobox/haobox/applets/ricci/nodetest"
	"github.com/haobox/haobox/internal/api"
	"github.com/haobox/haobox/internal/daemon"
	"github.com/haobox/haobox/internal/util/unixhttp"
	"github.com/haobox/haobox/platform/host"
)

// TestLeave_SavedServices: an rgmanager that is starting reports the weight 0, as one without services does. Only the
// list that its last process has saved tells them apart.
func TestLeave_SavedServices(t *testing.T) {
	t.Parallel()
	n := nodetest.New(t).Add("n1", `<cluster name="c" config_version="1"><logging to_syslog="no"/>
<clusternodes><clusternode name="n1" nodeid="1"/></clusternodes><rm>
<service name="web"><script name="web" file="/etc/init.d/web"/></service></rm></cluster>`)
	n.Join()
	n.Run("haobox", "status", "--wait-for", "web=started")
	n.Run("clusvcadm", "-d", "web")
	files := host.NewFS(n.Root)
	if err := daemon.SaveServices(files, []byte(`[{"name":"service:web"}]`)); err != nil {
		t.Fatal(err)
	}
	err := api.NewClient(files).Raw(api.Fenced).Do(t.Context(), "POST", "/v1/leave", struct{}{}, nil)
	if e, is := errors.AsType[*unixhttp.Error](err); !is || e.Status != http.StatusConflict {
		t.Errorf("got %v, want the status 409", err)
	}
	if err := daemon.SaveServices(files, []byte("[]")); err != nil { // Or fenced would not stop.
		t.Fatal(err)
	}
}
