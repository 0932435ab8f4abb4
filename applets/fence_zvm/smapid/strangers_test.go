package smapid

import (
	"io"
	"net"
	"testing"
	"testing/synctest"

	"github.com/haobox/haobox/applets/fence_zvm/smapi"
	"github.com/haobox/haobox/platform/platformtest"
)

// answers fails the test unless an agent is served.
func (r *rig) answers() {
	r.t.Helper()
	conn, err := r.net.dial(r.t.Context(), "tcp:one")
	if err != nil {
		r.t.Fatal(err)
	}
	defer conn.Close()
	go conn.Write(statusRequest)
	if _, err := smapi.ReadResponse(conn, 1<<20); err != nil {
		r.t.Errorf("an agent gets: %v", err)
	}
}

var statusRequest = smapi.AppendRequest(nil,
	smapi.Request{Function: smapi.ImageStatusQuery, User: "CMANAGER", Password: "SECRET", Target: "CNODE1"})

func TestEndpoint_Strangers(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		r := start(t, &platformtest.Runner{}, nil)
		platformtest.Strangers(t, func() (net.Conn, error) { return r.net.dial(t.Context(), "tcp:one") },
			[]string{"", "\x00"}, r.answers)
	})
}

// FuzzEndpoints sends anything to an endpoint and to the control socket.
func FuzzEndpoints(f *testing.F) {
	f.Add(statusRequest)
	f.Add([]byte("GET /v1/guests HTTP/1.0\r\n\r\n"))
	f.Fuzz(func(t *testing.T, data []byte) {
		synctest.Test(t, func(t *testing.T) {
			r := start(t, &platformtest.Runner{}, nil)
			for _, at := range []string{"tcp:one", "control"} {
				conn, err := r.net.dial(t.Context(), at)
				if err != nil {
					t.Fatal(err)
				}
				go conn.Write(data)
				go io.Copy(io.Discard, conn)
				synctest.Wait()
				conn.Close()
			}
			r.answers()
		})
	})
}
