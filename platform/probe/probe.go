// Package probe asks servers whether they answer. From a web server it reads the status line of one HTTP/1.0 response
// (RFC 1945), and from any other server the first bytes.
//
// It needs no TLS: Apache and nginx answer a plain request on a TLS port with status 400, which shows that they are
// running. It follows no redirects and keeps no connections open. It does without net/http, whose initialisation would
// cost a resource agent more than the request.
package probe

import (
	"bufio"
	"context"
	"errors"
	"fmt"
	"io"
	"net"
	"net/netip"
	"strconv"
	"strings"
	"time"
)

// ErrNotHTTP means that the answer does not begin with an HTTP status line.
var ErrNotHTTP = errors.New("answer is not HTTP")

// maxStatusLine is the longest status line that is read, in bytes. Our choice.
const maxStatusLine = 4096

// maxAnswer is how much of an answer Ask reads, in bytes. Our choice.
const maxAnswer = 1024

// Client asks servers. Its zero value is ready; safe for concurrent use.
type Client struct{}

// Get sends "GET page" to the server at an address and returns the status of
// its answer, 100 to 999. ctx bounds it all.
func (Client) Get(ctx context.Context, at netip.AddrPort, page string) (int, error) {
	if strings.ContainsAny(page, " \r\n") || !strings.HasPrefix(page, "/") {
		return 0, fmt.Errorf("ask %s for %q: not a valid path", at, page)
	}
	conn, err := new(net.Dialer).DialContext(ctx, "tcp", at.String())
	if err != nil {
		return 0, err
	}
	defer conn.Close()
	// The context's end, by its deadline or otherwise, ends reads and writes.
	defer context.AfterFunc(ctx, func() { _ = conn.SetDeadline(time.Unix(1, 0)) })()
	if _, err := fmt.Fprintf(conn, "GET %s HTTP/1.0\r\nHost: %s\r\nUser-Agent: haobox\r\nConnection: close\r\n\r\n",
		page, at); err != nil {
		return 0, err
	}
	line, err := bufio.NewReader(io.LimitReader(conn, maxStatusLine)).ReadString('\n')
	if err != nil && !errors.Is(err, io.EOF) {
		return 0, err
	}
	return status(line)
}

// Ask connects to a server, by "tcp" or "unix", sends the question and returns the
// first bytes of the answer. For a server that speaks first, pass "" as the question. ctx bounds it all.
func (Client) Ask(ctx context.Context, network, address, question string) ([]byte, error) {
	conn, err := new(net.Dialer).DialContext(ctx, network, address)
	if err != nil {
		return nil, err
	}
	defer conn.Close()
	defer context.AfterFunc(ctx, func() { _ = conn.SetDeadline(time.Unix(1, 0)) })()
	// A server that refuses us may say why and close at once. The write then fails, but the answer can still be read.
	_, _ = io.WriteString(conn, question)
	buf := make([]byte, maxAnswer)
	n, err := conn.Read(buf)
	if n > 0 {
		return buf[:n], nil
	}
	return nil, fmt.Errorf("read the answer of %s: %w", address, err)
}

// status reads "HTTP/1.1 200 OK".
func status(line string) (int, error) {
	f := strings.Fields(line)
	isStatusLine := len(f) >= 2 && strings.HasPrefix(f[0], "HTTP/") && len(f[1]) == 3
	if !isStatusLine {
		return 0, fmt.Errorf("%w: %.40q", ErrNotHTTP, line)
	}
	n, err := strconv.ParseUint(f[1], 10, 16)
	if err != nil || n < 100 {
		return 0, fmt.Errorf("%w: %.40q", ErrNotHTTP, line)
	}
	return int(n), nil
}
