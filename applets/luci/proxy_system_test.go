//go:build linux && system

package luci

import (
	"bufio"
	"context"
	"crypto/tls"
	"crypto/x509"
	"encoding/pem"
	"fmt"
	"net"
	"net/http"
	"net/url"
	"os"
	"os/exec"
	"strings"
	"testing"

	"github.com/haobox/haobox/applets/ricci/nodetest"
	"github.com/haobox/haobox/internal/util/gate"
	"github.com/haobox/haobox/platform/platformtest"
	"github.com/haobox/haobox/platform/testskip"
	"github.com/haobox/haobox/platform/transport"
)

// TestProxy_Nginx runs nginx with the configuration of docs/guides/luci.md. Only its ports and files are
// others.
func TestProxy_Nginx(t *testing.T) {
	testskip.IfNoGuestProgram(t, "nginx")
	t.Parallel()
	const name = "luci.example.com"
	dir, o := platformtest.ShortDir(t), plainOptions(t)
	config, cert, err := transport.ServerTLS{}.Config(transport.Endpoint{Host: name})
	check(t, err)
	key := pem.EncodeToMemory(
		&pem.Block{Type: "PRIVATE KEY", Bytes: must(x509.MarshalPKCS8PrivateKey(config.Certificates[0].PrivateKey))})
	check(t, os.WriteFile(dir+"/luci.pem", append(key, cert...), 0o600))
	o.Proxies = must(gate.ParseProxies("127.0.0.1"))
	c, l := &console{Server: New(o), t: t}, must(net.Listen("tcp", "127.0.0.1:0"))
	done := make(chan error)
	go func() { done <- c.Serve(t.Context(), l, config) }()
	t.Cleanup(func() { check(t, <-done) })

	// luci's port is free on the other addresses of the loopback device.
	_, port, _ := net.SplitHostPort(l.Addr().String())
	front := "127.73.0.1:" + port
	c.url = "https://" + name + ":" + port
	_, printed, _ := strings.Cut(string(must(os.ReadFile("../../docs/guides/luci.md"))), "\n    server {")
	printed, _, _ = strings.Cut(printed, "\n\n")
	printed = strings.NewReplacer("listen 443", "listen "+front, "127.0.0.1:8084", l.Addr().String(),
		"/etc/nginx", dir,
		"/etc/ssl/certs/ca-certificates.crt", dir+"/luci.pem").Replace(printed)
	whole := "daemon off; master_process off; pid pid; events {} http { access_log off;\n"
	for _, kind := range []string{"client_body", "proxy", "fastcgi", "uwsgi", "scgi"} {
		whole += kind + "_temp_path tmp;\n"
	}
	check(t, os.WriteFile(dir+"/nginx.conf", []byte(whole+"server {"+printed+"}"), 0o600))
	var log platformtest.Buffer
	nginx := exec.CommandContext(t.Context(), "nginx", "-p", dir, "-c", "nginx.conf", "-e", "stderr")
	nginx.Stderr = &log
	check(t, nginx.Start())
	t.Cleanup(func() { _ = nginx.Wait() })
	nodetest.Eventually(t, func() string { return "nginx: " + log.String() }, func() bool {
		conn, err := net.Dial("tcp", front)
		return err == nil && conn.Close() == nil
	})

	// These browsers are too old for Sec-Fetch-Site, and lie about their addresses.
	at := func(from, origin string) *browser {
		b, d := c.browser(), net.Dialer{LocalAddr: &net.TCPAddr{IP: net.ParseIP(from)}}
		way := &http.Transport{TLSClientConfig: &tls.Config{InsecureSkipVerify: true},
			DialContext: func(ctx context.Context, _, _ string) (net.Conn, error) {
				return d.DialContext(ctx, "tcp", front)
			}}
		b.client.Transport = withHeader{way, http.Header{"Origin": {origin}, "X-Forwarded-For": {"203.0.113.9"},
			"X-Forwarded-Host": {must(url.Parse(origin)).Host}}}
		return b
	}
	at("127.73.0.2", "https://forged.example").tries("403", root, userPassword)
	at("127.73.0.2", "http://"+name+":"+port).tries("403", root, userPassword)
	at("127.73.0.2", c.url).tries("401", root, "x")
	for range 3 * gate.NetworkBurst {
		c.guesses.Begin(gate.Attempt{From: gate.Address("127.73.0.2")}, c.now().Add(gate.AccountInterval))
	}
	at("127.73.0.2", c.url).tries("429", root, userPassword)
	admin := at("127.73.0.3", c.url).open("/admin/audit").login(root, userPassword).
		sees("127.73.0.2", "127.73.0.3", "!203.0.113.9")

	// Each event arrives while the stream is open. A buffer would hold them for hours.
	ctx, end := context.WithCancel(t.Context())
	defer end()
	events := make(chan string, 100)
	go func() {
		defer close(events)
		if res, err := admin.client.Do(
			must(http.NewRequestWithContext(ctx, "GET", c.url+"/events", nil))); err == nil {
			defer res.Body.Close()
			for lines := bufio.NewScanner(res.Body); lines.Scan(); {
				events <- lines.Text()
			}
		}
	}()
	for i := range 2 {
		nodetest.Eventually(t, func() string { return fmt.Sprint("event ", i+1) }, func() bool {
			return len(events) >= 2
		})
		if got := <-events + <-events; got != "data: changed" {
			t.Fatalf("the event is %q", got)
		}
		c.changes.fire()
	}
}

type withHeader struct {
	http.RoundTripper
	header http.Header
}

func (w withHeader) RoundTrip(req *http.Request) (*http.Response, error) {
	req = req.Clone(req.Context())
	for name, values := range w.header {
		req.Header[name] = values
	}
	return w.RoundTripper.RoundTrip(req)
}
