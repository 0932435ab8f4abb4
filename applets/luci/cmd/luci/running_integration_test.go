//go:build linux && (integration || system)

package luci

import (
	"bufio"
	"crypto/tls"
	"crypto/x509"
	"fmt"
	"io"
	"net/http"
	"net/http/cookiejar"
	"net/url"
	"os"
	"os/exec"
	"strings"
	"sync"
	"syscall"
	"testing"

	"github.com/haobox/haobox/applets/ricci/nodetest"
	"github.com/haobox/haobox/internal/util/cmdtest"
	"github.com/haobox/haobox/platform/platformtest"
)

// console is the real luci with a state folder.
type console struct {
	t           *testing.T
	binary, dir string
}

func newConsole(t *testing.T) console {
	t.Parallel()
	return console{t, cmdtest.Build(t), t.TempDir()}
}

func (c console) command(input string, args ...string) *exec.Cmd {
	cmd := exec.Command(c.binary, append([]string{"luci", "--state", c.dir}, args...)...)
	cmd.Stdin, cmd.SysProcAttr = strings.NewReader(input), &syscall.SysProcAttr{Pdeathsig: syscall.SIGKILL}
	return cmd
}

func (c console) must(input string, args ...string) string {
	c.t.Helper()
	cmd := c.command(input, args...)
	out, err := cmd.CombinedOutput()
	if err != nil {
		c.t.Fatalf("%s: %v\n%s", cmd.Args, err, out)
	}
	return string(out)
}

// running is a luci that serves, and a browser that connects again for each page.
type running struct {
	*exec.Cmd
	t       *testing.T
	url     string
	said    *platformtest.Buffer
	browser *http.Client
	stop    func()
}

func (c console) start() *running {
	t := c.t
	way := &http.Transport{TLSClientConfig: &tls.Config{InsecureSkipVerify: true}, DisableKeepAlives: true}
	r := &running{Cmd: c.command("", "--listen", "127.0.0.1:0", "--cert-names", "console.example"), t: t,
		said: &platformtest.Buffer{}, browser: &http.Client{Jar: must(cookiejar.New(nil)), Transport: way}}
	r.Stderr = r.said
	out := must(r.StdoutPipe())
	check(t, r.Start())
	r.stop = sync.OnceFunc(func() {
		_ = r.Process.Signal(syscall.SIGTERM) // Wait tells.
		if err := r.Wait(); err != nil {
			t.Errorf("luci: %v\n%s", err, r.said)
		}
	})
	t.Cleanup(r.stop)
	_, err := fmt.Fscanf(bufio.NewReader(out), "luci is at %s", &r.url)
	check(t, err)
	return r
}

const password = "long enough"

func (r *running) login() {
	must(r.browser.PostForm(r.url+"login", url.Values{"username": {"ann"}, "password": {password}})).Body.Close()
}

// sees waits until a page has the text, and returns the certificate that it came with.
func (r *running) sees(page, text string) (shown *x509.Certificate) {
	r.t.Helper()
	platformtest.Eventually(r.t, "a page", func() error {
		res, err := r.browser.Get(r.url + page)
		check(r.t, err)
		defer res.Body.Close()
		shown = res.TLS.PeerCertificates[0]
		if got := string(must(io.ReadAll(res.Body))); !strings.Contains(got, text) {
			return fmt.Errorf("no %q in\n%s", text, got)
		}
		return nil
	})
	return shown
}

// TestReload: new certificates, by a new file and by SIGHUP, log nobody out.
func TestReload(t *testing.T) {
	c := newConsole(t)
	c.must(password, "--set-password", "ann")
	r, file := c.start(), c.dir+"/certs/host.pem"
	r.login()
	own := nodetest.Issue("own.example", false, r.sees("about", "Licence").NotAfter, nil)
	check(t, os.WriteFile(file, []byte(own.CertPEM+own.KeyPEM), 0o600))
	if !r.sees("about", "Licence").Equal(own.Leaf) {
		t.Error("luci does not show the new certificate")
	}
	check(t, os.Remove(file))
	check(t, r.Process.Signal(syscall.SIGHUP))
	platformtest.Eventually(t, "a renewal", func() error {
		return r.sees("about", "Licence").VerifyHostname("console.example")
	})
}

func check(t *testing.T, err error) {
	t.Helper()
	if err != nil {
		t.Fatal(err)
	}
}

func must[T any](v T, err error) T {
	if err != nil {
		panic(err)
	}
	return v
}
