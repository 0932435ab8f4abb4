package smapid

import (
	"bufio"
	"io"
	"net"
	"net/http"
	"testing"
	"testing/synctest"

	"github.com/haobox/haobox/platform/platformtest"
)

const hmcRequest = "GET /api/cpcs HTTP/1.0\r\n\r\n"

func startWithHMC(t *testing.T) *rig {
	return start(t, &platformtest.Runner{}, func(s *Setup) { s.HMC = &HMCSetup{Listen: "tls:hmc"} })
}

// hmcAnswers fails the test unless the HMC asks a client to log on.
func (r *rig) hmcAnswers() {
	r.t.Helper()
	conn, err := r.net.dial(r.t.Context(), "tls:hmc")
	if err != nil {
		r.t.Fatal(err)
	}
	defer conn.Close()
	go io.WriteString(conn, hmcRequest)
	res, err := http.ReadResponse(bufio.NewReader(conn), nil)
	if err != nil || res.StatusCode != http.StatusForbidden {
		r.t.Errorf("a client gets %v and %v", res, err)
	}
}

func TestHMC_Strangers(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		r := startWithHMC(t)
		platformtest.Strangers(t, func() (net.Conn, error) { return r.net.dial(t.Context(), "tls:hmc") },
			[]string{"", "G"}, r.hmcAnswers)
	})
}

// FuzzHMC sends anything to the HMC.
func FuzzHMC(f *testing.F) {
	f.Add([]byte(hmcRequest))
	f.Add([]byte("POST /api/sessions HTTP/1.0\r\nContent-Length: 2\r\n\r\n{}"))
	f.Fuzz(func(t *testing.T, data []byte) {
		synctest.Test(t, func(t *testing.T) {
			r := startWithHMC(t)
			conn, err := r.net.dial(t.Context(), "tls:hmc")
			if err != nil {
				t.Fatal(err)
			}
			go conn.Write(data)
			go io.Copy(io.Discard, conn)
			synctest.Wait()
			conn.Close()
			r.hmcAnswers()
		})
	})
}
