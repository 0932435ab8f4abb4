//go:build linux && system

package luci

import (
	"crypto/tls"
	"net/http"
	"net/http/httptest"
	"os"
	"os/exec"
	"strings"
	"testing"

	"github.com/haobox/haobox/applets/ricci/nodetest"
)

// python is as strict as it is by default from version 3.13 on.
const python = `import socket, ssl, sys
c = ssl.create_default_context(cafile=sys.argv[1])
c.verify_flags |= ssl.VERIFY_X509_STRICT | ssl.VERIFY_X509_PARTIAL_CHAIN
c.wrap_socket(socket.create_connection(("127.0.0.1", int(sys.argv[3]))), server_hostname=sys.argv[2])`

// TestCertificate_RealClients: clients can trust luci's certificate directly, and then refuse what its key has signed.
func TestCertificate_RealClients(t *testing.T) {
	c := newConsole(t)
	r, dir := c.start(), c.dir
	text := must(os.ReadFile(dir + "/certs/host.pem"))
	pair := must(tls.X509KeyPair(text, text))
	forged := nodetest.Issue("bank.example", false, pair.Leaf.NotAfter, &pair)
	trusted, _, _ := strings.Cut(string(text), "-----BEGIN PRIVATE")
	check(t, os.WriteFile(dir+"/luci.crt", []byte(trusted), 0o600))
	check(t, os.WriteFile(dir+"/forged.crt", []byte(forged.CertPEM), 0o600))
	thief := httptest.NewUnstartedServer(http.NotFoundHandler())
	thief.TLS = &tls.Config{Certificates: []tls.Certificate{forged.Certificate}}
	thief.StartTLS()
	defer thief.Close()

	for _, tc := range []struct {
		name, url, file string
		good            bool
	}{
		{"console.example", r.url, "luci.crt", true},
		{must(os.Hostname()), r.url, "luci.crt", true},
		{"bank.example", r.url, "luci.crt", false},
		{"bank.example", thief.URL, "forged.crt", false},
	} {
		port := strings.Trim(tc.url[strings.LastIndex(tc.url, ":"):], ":/")
		for _, args := range [][]string{
			{"curl", "-sS", "--noproxy", "*", "--cacert", "luci.crt", "--connect-to", "::127.0.0.1:" + port,
				"https://" + tc.name + "/login"},
			{"openssl", "verify", "-x509_strict", "-purpose", "sslserver", "-verify_hostname", tc.name, "-CAfile",
				"luci.crt", tc.file},
			{"python3", "-c", python, "luci.crt", tc.name, port},
		} {
			cmd := exec.Command(args[0], args[1:]...)
			cmd.Dir = dir
			out, err := cmd.CombinedOutput()
			refused := strings.Contains(string(out), "certificate") || strings.Contains(string(out), "mismatch")
			if (err == nil) != tc.good || !tc.good && !refused {
				t.Errorf("%s, with %s as %s: %v\n%s", args[0], tc.file, tc.name, err, out)
			}
		}
	}
}
