// Package prober does the I/O of health checks: it asks for pages, connects to ports, runs commands and lists the
// listening sockets of services. Package healthcheck decides when, and what the results mean. Only Ask works on
// systems other than Linux.
package prober

import (
	"bufio"
	"bytes"
	"cmp"
	"context"
	"crypto/tls"
	"crypto/x509"
	"errors"
	"fmt"
	"io"
	"net"
	"net/http"
	"net/netip"
	"net/url"
	"strings"
	"syscall"
	"time"

	"github.com/haobox/haobox/applets/rgmanager/healthcheck"
	"github.com/haobox/haobox/conf/resource"
	"github.com/haobox/haobox/platform"
	"github.com/haobox/haobox/platform/host"
	"github.com/haobox/haobox/platform/sizelimit"
)

const (
	// closeWait is how long a server gets to close the connection after its answer. Our choice.
	closeWait = 20 * time.Millisecond
)

// Ask makes one attempt at the URL of a check, over a new connection. A Timeout of 0 means the default. The outcome is
// Unknown if ctx is canceled.
func Ask(ctx context.Context, h resource.HealthCheck) healthcheck.Result {
	roots, err := new(caFiles).load(host.NewFS(""), h.CA)
	if err != nil {
		return unusable(err)
	}
	return ask(ctx, h, roots)
}

// ask is Ask with the certificates to trust. nil means those of the system.
func ask(ctx context.Context, h resource.HealthCheck, roots *x509.CertPool) healthcheck.Result {
	h.Timeout = cmp.Or(h.Timeout, resource.DefaultHealthTimeout)
	ctx, cancel := context.WithTimeout(ctx, h.Timeout)
	defer cancel()
	u, err := resource.ParseHealthURL(h.URL)
	if err != nil {
		return unusable(err)
	}
	name, addresses, err := resolve(ctx, u.Hostname(), h)
	if err != nil {
		return lookupFailure(name, err)
	}
	conn, err := dial(ctx, u, addresses)
	if err != nil {
		return failure(ctx, err, h.Timeout)
	}
	defer conn.Close()
	// A TCP check asks for no more than a connection.
	if u.Scheme == "tcp" {
		return passed
	}
	// A deadline in the past interrupts any read or write when ctx ends.
	defer context.AfterFunc(ctx, func() { conn.SetDeadline(time.Unix(1, 0)) })()
	// This is the Host header, and the name that the certificate must have. A URL without a port leaves a colon.
	u.Host = cmp.Or(h.Host, strings.TrimSuffix(net.JoinHostPort(name, u.Port()), ":"))
	stream := net.Conn(conn)
	if u.Scheme == "https" {
		secure := tls.Client(conn,
			&tls.Config{ServerName: u.Hostname(), RootCAs: roots, InsecureSkipVerify: h.CA == resource.NoCA})
		if err := secure.Handshake(); err != nil {
			return failure(ctx, err, h.Timeout)
		}
		stream = secure
	}
	result, err := get(stream, u, h)
	if err != nil {
		return failure(ctx, err, h.Timeout)
	}
	// If the server closes its side within closeWait, this side answers with a reset. That leaves no socket in
	// TIME_WAIT on either side (kubernetes/kubernetes#89898). A server that has not closed would log a reset as an
	// error, so it gets an ordinary close.
	conn.SetDeadline(time.Now().Add(closeWait))
	if _, err := stream.Read(make([]byte, 1)); err != io.EOF {
		stream.Close()
		return result
	}
	if secure, ok := stream.(*tls.Conn); ok {
		_ = secure.CloseWrite() // Some servers wait for it, and others have gone.
	}
	_ = conn.SetLinger(0) // Without it, the close is an ordinary one.
	return result
}

// resolve returns the name and the addresses of the host in a URL. A URL without a host means the address of the
// service, or this machine if the service has none.
func resolve(ctx context.Context, name string, h resource.HealthCheck) (string, []netip.Addr, error) {
	if name == "" && h.Address.IsValid() {
		name = h.Address.String()
	}
	if name == "" || name == "localhost" {
		return "localhost", []netip.Addr{netip.AddrFrom4([4]byte{127, 0, 0, 1}), netip.IPv6Loopback()}, nil
	}
	if a, err := netip.ParseAddr(name); err == nil {
		return name, []netip.Addr{a}, nil
	}
	ctx, cancel := context.WithTimeout(ctx, h.Timeout/2) // A slow name server must leave time for the application.
	defer cancel()
	all, err := net.DefaultResolver.LookupNetIP(ctx, "ip", name)
	return name, all, err
}

// dial tries the addresses in turn, each for its share of the time. The error is that of the first.
func dial(ctx context.Context, u *url.URL, addresses []netip.Addr) (_ *net.TCPConn, first error) {
	d, port := net.Dialer{KeepAlive: -1}, u.Port()
	switch u.Scheme {
	case "http":
		port = cmp.Or(port, "80")
	case "https":
		port = cmp.Or(port, "443")
	default:
		d.Control = halfOpen // A TCP check stays invisible to the server, which would otherwise log each one.
	}
	end, _ := ctx.Deadline() // ask has set one.
	for i, a := range addresses {
		// A loopback address refuses at once if nobody listens, so it need not save time for the next one.
		if !a.IsLoopback() {
			d.Timeout = time.Until(end) / time.Duration(len(addresses)-i)
		}
		conn, err := d.DialContext(ctx, "tcp", net.JoinHostPort(a.String(), port))
		if err == nil {
			return conn.(*net.TCPConn), nil
		}
		first = cmp.Or(first, err)
	}
	if first == nil { // There was no address.
		return nil, syscall.EHOSTUNREACH
	}
	return nil, first
}

// get asks for a page and judges it. The error is that of the connection, and a wrong answer is a result. It does
// without http.Transport, which costs two goroutines for each connection, and writes to standard error if a server
// speaks first.
func get(conn net.Conn, u *url.URL, h resource.HealthCheck) (healthcheck.Result, error) {
	statuses, err := resource.ParseStatuses(h.Status)
	if err != nil {
		return unusable(err), nil
	}
	if _, err := fmt.Fprintf(conn, "GET %s HTTP/1.1\r\nHost: %s\r\nUser-Agent: haobox-healthcheck\r\nAccept: */*\r\n"+
		"Connection: close\r\n\r\n", u.RequestURI(), u.Host); err != nil {
		return healthcheck.Result{}, err
	}
	answer, err := readAnswer(conn)
	if err != nil {
		return healthcheck.Result{}, err
	}
	// Even a page that nobody needs is read, or the server may log a broken pipe.
	page, err := sizelimit.HealthPage.Read(answer.Body) // A wrong status is reported even if the body cannot be read.
	where := ""
	if errors.Is(err, sizelimit.ErrExceeded) {
		where, err = fmt.Sprintf(" in its first %v", sizelimit.HealthPage), nil
	}
	if statuses.Has(answer.StatusCode) && h.Text == "" {
		return passed, err
	}
	result := healthcheck.Result{Outcome: healthcheck.Rejected, Status: answer.StatusCode}
	switch {
	case !statuses.Has(answer.StatusCode):
		result.Text = fmt.Sprintf("HTTP %d", answer.StatusCode)
	case err != nil:
		return healthcheck.Result{}, err
	case bytes.Contains(page, []byte(h.Text)):
		return passed, nil
	default:
		result.Text = fmt.Sprintf("HTTP %d without the expected text%s", answer.StatusCode, where)
	}
	result.Output = pageSummary(page, u)
	return result, nil
}

// readAnswer reads the headers of the final answer, and skips interim ones such as "103 Early Hints".
func readAnswer(conn net.Conn) (*http.Response, error) {
	limited := &io.LimitedReader{R: conn, N: int64(sizelimit.ReplyHeaders.Max())}
	reader := bufio.NewReader(limited)
	for {
		answer, err := http.ReadResponse(reader, nil)
		if limited.N == 0 {
			return nil, sizelimit.ReplyHeaders.Err()
		}
		if err != nil {
			return nil, err
		}
		if answer.StatusCode >= http.StatusOK || answer.StatusCode == http.StatusSwitchingProtocols {
			// This leaves room for the chunked encoding, in which one byte may take six.
			limited.N = 8 * int64(sizelimit.HealthPage.Max())
			return answer, nil
		}
	}
}

// lookupFailure returns the result for a name that does not resolve, which is never the fault of the application. It
// is Invalid for an unknown name, and Unknown if the name service has failed.
func lookupFailure(name string, err error) healthcheck.Result {
	if dns, ok := errors.AsType[*net.DNSError](err); ok && dns.IsNotFound {
		return unusable(fmt.Errorf("the host name %s is unknown", name))
	}
	return unusable(platform.NoAnswer(fmt.Errorf("cannot look up the host name %s", name)))
}
