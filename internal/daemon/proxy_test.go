//go:build linux

package daemon

import (
	"encoding/base64"
	"encoding/pem"
	"fmt"
	"io"
	"log"
	"net"
	"net/http"
	"net/http/httptest"
	"os"
	"strings"
	"testing"
	"time"

	"github.com/haobox/haobox/conf/config"
	"github.com/haobox/haobox/internal/daemon/alert"
	"github.com/haobox/haobox/platform/platformtest"
)

// startProxy returns the address of a proxy that wants the password "hush". It answers a POST itself, and leads every
// tunnel to one server. The lab case alert-through-tinyproxy has a real one.
func startProxy(t *testing.T, server string) string {
	t.Helper()
	proxy := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		if r.Header.Get("Proxy-Authorization") != "Basic "+base64.StdEncoding.EncodeToString([]byte("ops:hush")) {
			w.WriteHeader(http.StatusProxyAuthRequired)
			return
		}
		if r.Method != http.MethodConnect {
			return
		}
		client, _, _ := http.NewResponseController(w).Hijack()
		defer client.Close()
		to, err := net.Dial("tcp", server)
		if err != nil {
			return
		}
		fmt.Fprint(client, "HTTP/1.1 200 OK\r\n\r\n")
		go func() { _, _ = io.Copy(to, client); to.Close() }()
		_, _ = io.Copy(client, to)
	}))
	t.Cleanup(proxy.Close)
	return proxy.Listener.Addr().String()
}

func TestSendAlert_Proxy(t *testing.T) {
	t.Parallel()
	webhook := httptest.NewUnstartedServer(http.HandlerFunc(func(_ http.ResponseWriter, r *http.Request) {
		if r.Header.Get("Proxy-Authorization") != "" {
			t.Error("safety rule: the webhook has got the proxy's password")
		}
	}))
	webhook.Config.ErrorLog = log.New(io.Discard, "", 0)
	webhook.StartTLS() // Its certificate is for example.com.
	defer webhook.Close()
	ca := t.TempDir() + "/ca.pem"
	text := pem.EncodeToMemory(&pem.Block{Type: "CERTIFICATE", Bytes: webhook.Certificate().Raw})
	if err := os.WriteFile(ca, text, 0o600); err != nil {
		t.Fatal(err)
	}
	at := startProxy(t, webhook.Listener.Addr().String())
	good, wrong := "http://ops:hush@"+at, "http://ops:hush2@"+at
	for name, c := range map[string]struct{ url, proxy, ca, want string }{
		"plain":                      {"http://example.com/x", good, "", "<nil>"},
		"a tunnel":                   {"https://example.com/x", good, ca, "<nil>"},
		"a tunnel to a stranger":     {"https://example.com/x", good, "", "signed by an unknown authority"},
		"a tunnel to another host":   {"https://example.org/x", good, ca, "is for another host"},
		"a wrong password":           {"http://example.com/x", wrong, "", "proxy " + at + ") answered 407"},
		"a wrong one for a tunnel":   {"https://example.com/x", wrong, ca, "Proxy Authentication Required"},
		"a proxy that is down":       {webhook.URL, "http://ops:hush@127.0.0.1:1", ca, "proxy 127.0.0.1:1"},
		"a slash in the password":    {"http://example.com/x", "http://hush:1/hush@" + at, "", "%XX"},
		"a percent sign in it":       {"http://example.com/x", "http://ops:hush%@" + at, "", "%XX"},
		"a secret that is not there": {webhook.URL, "secret:proxy", ca, "the secret proxy is missing"},
	} {
		to := config.Alert{Name: "a", URL: c.url, Proxy: c.proxy, CA: c.ca, Timeout: time.Minute}
		got := fmt.Sprint(SendAlert(t.Context(), platformtest.NewEnv(t).Env, to, alert.Notification{}))
		if !strings.Contains(got, c.want) || strings.Contains(got, "hush") {
			t.Errorf("%s: got %q, want %q", name, got, c.want)
		}
	}
	to := config.Alert{Name: "a", URL: webhook.URL, Proxy: wrong, Direct: true, CA: ca, Timeout: time.Minute}
	if err := SendAlert(t.Context(), platformtest.NewEnv(t).Env, to, alert.Notification{}); err != nil {
		t.Errorf("a direct alert: %v", err)
	}
}
