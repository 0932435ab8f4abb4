package hmc

import (
	"net/http"
	"net/http/httptest"
	"testing"

	"github.com/haobox/haobox/platform/platformtest"
	"github.com/haobox/haobox/platform/sizelimit"
)

func TestAgent_NamesTheLimitOfAReply(t *testing.T) {
	t.Parallel()
	s := httptest.NewTLSServer(http.HandlerFunc(func(w http.ResponseWriter, _ *http.Request) {
		_, _ = w.Write(make([]byte, sizelimit.HMCReply.Max()+1))
	}))
	defer s.Close()
	r := &rig{t: t, env: platformtest.NewEnv(t), address: s.Listener.Addr().String()}
	r.expect(r.run("fence_ibmz", "action=status;plug=C/LP1"), "1 .*the limit for a reply of the HMC is 4 MiB")
}
