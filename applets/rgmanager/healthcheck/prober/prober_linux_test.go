package prober

import (
	"context"
	"encoding/pem"
	"fmt"
	"io"
	"log"
	"net"
	"net/http"
	"net/http/httptest"
	"net/netip"
	"os"
	"slices"
	"strings"
	"sync"
	"testing"
	"time"

	"golang.org/x/sys/unix"

	"github.com/haobox/haobox/applets/rgmanager/agents"
	"github.com/haobox/haobox/applets/rgmanager/healthcheck"
	"github.com/haobox/haobox/conf/resource"
	"github.com/haobox/haobox/platform/host"
	"github.com/haobox/haobox/platform/platformtest"
	"github.com/haobox/haobox/platform/testskip"
)

type check = resource.HealthCheck

func must[T any](value T, err error) T {
	if err != nil {
		panic(err)
	}
	return value
}

func newProber() *Prober { return New(host.Env(), agents.Machine{}) }

// expect compares the beginning of "outcome: text: output".
func expect(t *testing.T, p *Prober, h check, want string) {
	t.Helper()
	if h.Timeout == 0 {
		h.Timeout = time.Minute
	}
	r := p.Check(t.Context(), h)
	outcome := []string{"unknown", "passed", "silent", "rejected", "invalid"}[r.Outcome]
	if got := outcome + ": " + r.Text + ": " + r.Output; !strings.HasPrefix(got, want) {
		t.Errorf("%s%s: got %q, want %q", h.URL, h.Command, got, want)
	}
}

func pages(w http.ResponseWriter, r *http.Request) {
	switch r.URL.Path {
	case "/broken":
		http.Error(w, "<head><title>x</title></head><p>no\x1b\ndatabase for "+r.URL.RawQuery,
			http.StatusServiceUnavailable)
	case "/moved":
		http.Redirect(w, r, "/broken", http.StatusFound)
	case "/hints":
		w.WriteHeader(http.StatusEarlyHints)
	case "/cut":
		w.Header().Set("Content-Length", "10")
	case "/stalls":
		w.(http.Flusher).Flush()
		<-r.Context().Done()
	case "/endless":
		for r.Context().Err() == nil {
			w.Write(make([]byte, 4096))
		}
	case "/ssh":
		conn, _, _ := w.(http.Hijacker).Hijack()
		io.WriteString(conn, "SSH-2.0\r\n")
		conn.Close()
	default:
		io.WriteString(w, "this is ")
		w.(http.Flusher).Flush()
		io.WriteString(w, r.Host)
	}
}

func TestCheck_HTTP(t *testing.T) {
	t.Parallel()
	server := httptest.NewServer(http.HandlerFunc(pages))
	defer server.Close()
	port := strings.TrimPrefix(server.URL, "http://127.0.0.1")
	at := "http://" + port
	for h, want := range map[check]string{
		{URL: at, Text: "is localhost" + port}:           "passed",
		{URL: at, Host: "shop", Text: "is shop"}:         "passed",
		{URL: at, Text: "ready"}:                         "rejected: HTTP 200 without the expected text: this is",
		{URL: at + "/broken?k=S3CRET"}:                   "rejected: HTTP 503: no database for k=***",
		{URL: at + "/broken", Status: "200,503"}:         "passed",
		{URL: at + "/moved"}:                             "passed",
		{URL: at + "/hints"}:                             "passed",
		{URL: at + "/endless"}:                           "passed",
		{URL: at + "/cut"}:                               "silent: the connection was closed",
		{URL: at + "/stalls", Timeout: time.Second / 10}: "silent: no answer within 0.1 s",
		{URL: at + "/ssh"}:                               "rejected: the answer is not valid HTTP",
		{URL: "https://" + port}:                         "rejected: the server does not speak TLS",
		{URL: "tcp://" + port}:                           "passed",
		{URL: "http://no..name"}:                         "invalid: the host name",
		{URL: "ftp://"}:                                  "invalid",

		{URL: at, Address: netip.MustParseAddr("127.0.0.2")}: "silent: connection refused",

		{URL: at + "/endless", Text: "ready"}: "rejected: HTTP 200 without the expected text in its first 1 MiB",
	} {
		expect(t, newProber(), h, want)
	}
}

func TestCheck_IPv6(t *testing.T) {
	t.Parallel()
	l, err := net.Listen("tcp", "[::1]:0")
	if err != nil {
		return // This machine has no IPv6.
	}
	defer l.Close()
	go http.Serve(l, http.HandlerFunc(pages))
	at := fmt.Sprintf("http://:%d", addressOf(l).Port())
	expect(t, newProber(), check{URL: at, Address: netip.IPv6Loopback(), Text: "is [::1]:"}, "passed")
}

func TestCheck_Certificates(t *testing.T) {
	t.Parallel()
	server := httptest.NewUnstartedServer(http.HandlerFunc(pages))
	server.Config.ErrorLog = log.New(io.Discard, "", 0)
	server.StartTLS()
	defer server.Close()
	p, h := newProber(), check{URL: server.URL, CA: t.TempDir() + "/ca.pem"}
	expect(t, p, check{URL: h.URL}, "invalid: the certificate is not trusted")
	expect(t, p, check{URL: h.URL, CA: resource.NoCA}, "passed")
	expect(t, p, h, "invalid: cannot read the CA file")
	os.WriteFile(h.CA, pem.EncodeToMemory(&pem.Block{Type: "CERTIFICATE", Bytes: server.Certificate().Raw}), 0o600)
	expect(t, p, h, "passed")
	expect(t, p, check{URL: h.URL, CA: h.CA, Host: "example.com:443"}, "passed")
	expect(t, p, check{URL: h.URL, CA: h.CA, Host: "shop"}, "invalid: the certificate is not valid for shop")
	os.WriteFile(h.CA, []byte("replaced"), 0o600)
	expect(t, p, h, "invalid: the CA file")
}

func TestCheck_Command(t *testing.T) {
	t.Setenv("OF_THE_DAEMON", "1")
	for command, want := range map[string]string{
		`test "$HAOBOX_ADDRESS$OF_THE_DAEMON" = ::1`: "passed",
		"echo a; echo password=b >&2; exit 3":        "rejected: the command exited with status 3: password=***",
		"no-such-program":                            "invalid: the command was not found",
		"/dev/null":                                  "invalid: the command is not executable",
	} {
		expect(t, newProber(), check{Command: command, Address: netip.IPv6Loopback()}, want)
	}
}

// oomKills only grows, like the kernel's number.
var oomKills int

func TestCheck_CommandIsKilled(t *testing.T) {
	env := host.Env()
	env.FS = platformtest.NewEnv(t).FS
	p, h := New(env, agents.Machine{}), check{Command: "kill -9 $$"}
	oomKills++
	if err := env.FS.MkdirAll("/proc", 0o755); err != nil {
		t.Fatal(err)
	}
	vmstat := fmt.Appendf(nil, "pgfault 1\noom_kill %d\n", oomKills)
	if err := env.FS.WriteFile("/proc/vmstat", vmstat, 0o644); err != nil {
		t.Fatal(err)
	}
	expect(t, p, h, "unknown: the command was killed for lack of memory")
	expect(t, p, h, "rejected: the command was killed by signal 9")
}

func TestCheck_CommandLeavesNothing(t *testing.T) {
	t.Parallel()
	file := t.TempDir() + "/pids"
	background := "sleep 600 >/dev/null 2>&1 & echo $! >>" + file
	expect(t, newProber(), check{Command: background}, "passed")
	expect(t, newProber(), check{Command: background + "; wait", Timeout: time.Second / 5}, "silent: the command did")
	for pid := range strings.FieldsSeq(string(must(os.ReadFile(file)))) {
		// A killed process ends only when it next gets a processor.
		platformtest.Eventually(t, "process "+pid+" ends", func() error {
			if line := new(procReader).text(pid, "cmdline"); strings.Contains(line, "sleep") {
				return fmt.Errorf("%q is left", line)
			}
			return nil
		})
	}
}

func TestCheck_Canceled(t *testing.T) {
	t.Parallel()
	ctx, cancel := context.WithCancel(t.Context())
	cancel()
	for _, h := range []check{{URL: "tcp://:1"}, {Command: "false"}} {
		if r := newProber().Check(ctx, h); r.Outcome != healthcheck.Unknown {
			t.Errorf("%v: %v", h, r)
		}
	}
}

func TestBounded_NoPileUp(t *testing.T) {
	t.Parallel()
	p, late, release := newProber(), silent("late"), make(chan healthcheck.Result)
	var all sync.WaitGroup
	for range maxStuck {
		all.Go(func() { p.bounded(t.Context(), check{}, late, func() healthcheck.Result { return <-release }) })
	}
	all.Wait()
	begins := func() bool {
		return p.bounded(t.Context(), check{}, late, func() healthcheck.Result { return passed }) == passed
	}
	if begins() {
		t.Error("another attempt has begun")
	}
	close(release)
	for !begins() {
		time.Sleep(time.Millisecond)
	}
}

func addressOf(l net.Listener) netip.AddrPort { return netip.MustParseAddrPort(l.Addr().String()) }

func socketsAt(l net.Listener, states uint32) []socket {
	return slices.DeleteFunc(must(listSockets(states)), func(s socket) bool {
		return s.local != addressOf(l) && s.remote != addressOf(l)
	})
}

// A pause of this process lets a connection through, so the next two tests tolerate some.
const rounds = 20

func TestReach_ServerSeesNothing(t *testing.T) {
	testskip.IfForeign(t, "needs the kernel's socket options")
	t.Parallel()
	l := must(net.Listen("tcp", "127.0.0.1:0"))
	defer l.Close()
	for range rounds {
		if r := newProber().Reach(t.Context(), addressOf(l)); r != passed {
			t.Fatal(r)
		}
		expect(t, newProber(), check{URL: "tcp://" + l.Addr().String()}, "passed")
	}
	if seen := socketsAt(l, listening)[0].queued; seen > rounds/2 {
		t.Errorf("the server has got %d connections", seen)
	}
}

func TestAsk_NoTimeWait(t *testing.T) {
	server := httptest.NewServer(http.HandlerFunc(pages))
	defer server.Close()
	before := len(socketsAt(server.Listener, 1<<unix.BPF_TCP_TIME_WAIT))
	for range rounds {
		Ask(t.Context(), check{URL: server.URL})
	}
	if left := len(socketsAt(server.Listener, 1<<unix.BPF_TCP_TIME_WAIT)) - before; left > rounds/2 {
		t.Errorf("%d sockets are left", left)
	}
}

// BenchmarkCheck_HTTP includes the server's time.
func BenchmarkCheck_HTTP(b *testing.B) {
	server := httptest.NewServer(http.HandlerFunc(pages))
	defer server.Close()
	p := newProber()
	for b.Loop() {
		if r := p.Check(b.Context(), check{URL: server.URL}); r != passed {
			b.Fatal(r)
		}
	}
}
