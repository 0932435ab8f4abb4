// Package unixhttp is how our commands talk to our daemons: HTTP with JSON over a
// unix socket that only root and the daemon's own user may open, so that
// "curl --unix-socket" works as well. The routes and their types are in package api.
//
// A handler calls Reply or Fail. An error is the object
// {"error": "text"} with a status of 400 or above; see also Starting. Client reads both. The
// socket itself, with its access rights, is the business of the caller of Serve.
package unixhttp

import (
	"bufio"
	"bytes"
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"net"
	"net/http"
	"strings"
	"sync"
	"time"

	"github.com/haobox/haobox/platform/sizelimit"
)

// These are the limits of a server. Our choice: its clients are on the same machine.
const (
	// headerLimit bounds the time for a request's header.
	headerLimit = 10 * time.Second
	// closeLimit is how long requests under way may take when the server ends.
	closeLimit = 2 * time.Second
	// idleLimit bounds the time between two requests of a connection.
	idleLimit = time.Minute
	// maxConns bounds the connections, so that no client takes the descriptors that services need.
	maxConns = 128
)

// DefaultLimit bounds a call of a Client without a limit of its own.
const DefaultLimit = 30 * time.Second

// Error is an answer with a status of 400 or above.
type Error struct {
	// Status is the HTTP status.
	Status int
	// Text is the error in the words of the daemon.
	Text string
	// starting is true for an error that Starting has made.
	starting bool
}

func (e *Error) Error() string { return e.Text }

// Reply answers with v as JSON; nil is an empty object.
func Reply(w http.ResponseWriter, v any) {
	if v == nil {
		v = struct{}{}
	}
	body, err := json.Marshal(v)
	if err != nil {
		Fail(w, http.StatusInternalServerError, err)
		return
	}
	w.Header().Set("Content-Type", "application/json")
	w.Write(append(body, '\n'))
}

// errorBody is the JSON of an Error.
type errorBody struct {
	Error    string `json:"error"`
	Starting bool   `json:"starting,omitempty"`
}

// Fail answers with an error.
func Fail(w http.ResponseWriter, status int, err error) {
	body, _ := json.Marshal(errorBody{err.Error(), IsStarting(err)}) // These types always marshal.
	w.Header().Set("Content-Type", "application/json")
	w.WriteHeader(status)
	w.Write(append(body, '\n'))
}

// Read decodes a request's JSON object into v. Unknown fields are an error, so that
// a typo cannot silently select a default.
func Read(r *http.Request, v any) error {
	d := json.NewDecoder(sizelimit.DaemonRequest.Reader(r.Body))
	d.DisallowUnknownFields()
	if err := d.Decode(v); err != nil {
		return fmt.Errorf("read the request's JSON: %w", err)
	}
	if d.More() {
		return errors.New("read the request's JSON: unexpected data after the object")
	}
	return nil
}

// Refuse gives err the status that StatusOf returns. nil stays nil.
func Refuse(status int, err error) error {
	if err == nil {
		return nil
	}
	return &Error{Status: status, Text: err.Error()}
}

// Starting marks err as the answer of a daemon that has not finished starting. The daemon has done nothing, so the
// client may repeat its request. The answer has the status 503 and the field "starting": true. nil stays nil.
func Starting(err error) error {
	if err == nil {
		return nil
	}
	return &Error{Status: http.StatusServiceUnavailable, Text: err.Error(), starting: true}
}

// IsStarting reports whether err comes from Starting, in this process or in the daemon that has answered.
func IsStarting(err error) bool {
	e, is := errors.AsType[*Error](err)
	return is && e.starting
}

// StatusOf returns the status with which a daemon reports an error: that of Refuse, or else 503.
func StatusOf(err error) int {
	if refused, is := errors.AsType[*Error](err); is {
		return refused.Status
	}
	return http.StatusServiceUnavailable
}

// Serve answers requests from l until ctx is done, and closes l.
func Serve(ctx context.Context, l net.Listener, h http.Handler) error {
	ctx, cancel := context.WithCancel(ctx)
	defer cancel()
	s := &http.Server{
		Handler: h, ReadHeaderTimeout: headerLimit, IdleTimeout: idleLimit, ConnState: new(conns).changed,
		BaseContext: func(net.Listener) context.Context { return ctx },
	}
	closed := make(chan struct{})
	stop := context.AfterFunc(ctx, func() {
		defer close(closed)
		limit, cancel := context.WithTimeout(context.Background(), closeLimit)
		defer cancel()
		if s.Shutdown(limit) != nil {
			s.Close()
		}
	})
	err := s.Serve(l)
	if !stop() { // The shutdown has begun. s.Serve returns at once then, while requests are still under way.
		<-closed
	}
	if errors.Is(err, http.ErrServerClosed) {
		return nil
	}
	return err
}

// conns limits the open connections of a server to maxConns. It is safe for concurrent use.
type conns struct {
	mu sync.Mutex
	// all has a sequence number for each connection that waits for a request: the lowest has waited longest. It
	// has 0 for a connection whose request is being served.
	all map[net.Conn]uint64
	// changes is the last sequence number that was given out.
	changes uint64
}

// changed follows a connection. If there are too many, the one that has waited
// longest is closed, or the new one if none waits.
func (c *conns) changed(conn net.Conn, state http.ConnState) {
	c.mu.Lock()
	defer c.mu.Unlock()
	if c.all == nil {
		c.all = map[net.Conn]uint64{}
	}
	switch state {
	case http.StateNew, http.StateIdle:
		c.changes++
		c.all[conn] = c.changes
	case http.StateActive:
		c.all[conn] = 0
	default:
		delete(c.all, conn)
	}
	if len(c.all) <= maxConns {
		return
	}
	oldest := conn
	for x, since := range c.all {
		if since != 0 && since < c.all[oldest] {
			oldest = x
		}
	}
	delete(c.all, oldest)
	oldest.Close()
}

// Client calls one daemon. Safe for concurrent use.
type Client struct {
	// Dial connects to the daemon's socket.
	Dial func(ctx context.Context) (net.Conn, error)
	// Limit bounds a call; 0 means DefaultLimit.
	Limit time.Duration
}

func (c *Client) limit() time.Duration { return cmp.Or(c.Limit, DefaultLimit) }

// refusal returns the error for an answer with a status of 400 or above. If the body was written by Fail, the error
// has the daemon's text. Otherwise the answer comes from Go's HTTP server, as for an unknown route.
func refusal(method, path string, status int, text []byte) *Error {
	var e errorBody
	if json.Unmarshal(text, &e) != nil || e.Error == "" {
		e.Error = fmt.Sprintf("%s %s: %s", method, path, strings.TrimSpace(string(text)))
		if status == http.StatusNotFound {
			e.Error = fmt.Sprintf("the daemon does not know the request %s %s, "+
				"so it is probably from a different release: finish updating haobox on this node", method, path)
		}
	}
	return &Error{Status: status, Text: e.Error, starting: e.Starting}
}

// newRequest returns a request whose body is in as JSON, or empty if in is nil.
func newRequest(ctx context.Context, method, path string, in any) (*http.Request, error) {
	var body io.Reader
	if in != nil {
		text, err := json.Marshal(in)
		if err != nil {
			return nil, err
		}
		body = bytes.NewReader(text)
	}
	// The host is not used: Dial knows where to.
	req, err := http.NewRequestWithContext(ctx, method, "http://daemon"+path, body)
	if err == nil {
		req.Close = true
	}
	return req, err
}

// Do sends in as JSON, if it is not nil, and decodes the answer into out, if
// that is not nil. A *[]byte gets the answer as it is. An answer of the daemon that
// is an error is an *Error.
func (c *Client) Do(ctx context.Context, method, path string, in, out any) error {
	ctx, cancel := context.WithTimeout(ctx, c.limit())
	defer cancel()
	req, err := newRequest(ctx, method, path, in)
	if err != nil {
		return err
	}
	conn, err := c.Dial(ctx)
	if err != nil {
		return err
	}
	defer conn.Close()
	// The end of ctx ends reads and writes that wait.
	defer context.AfterFunc(ctx, func() { conn.Close() })()
	// fail reports the end of ctx in place of the closed connection that follows from it.
	fail := func(what string, err error) error {
		if ctx.Err() != nil {
			err = ctx.Err()
		}
		return fmt.Errorf("%s: %w", what, err)
	}
	// An http.Transport would write in the background. Here the caller knows on return whether its request has left,
	// which the command clulog needs.
	if err := req.Write(conn); err != nil {
		return fail("send the request to the daemon", err)
	}
	resp, err := http.ReadResponse(bufio.NewReader(conn), req)
	if err != nil {
		return fail("read the daemon's answer", err)
	}
	defer resp.Body.Close()
	text, err := sizelimit.NodeCall.Read(resp.Body)
	if errors.Is(err, sizelimit.ErrExceeded) {
		return fmt.Errorf("read the daemon's answer: %w", err)
	}
	if err != nil {
		return fail("read the daemon's answer", err)
	}
	if resp.StatusCode >= 400 {
		return refusal(method, path, resp.StatusCode, text)
	}
	if raw, is := out.(*[]byte); is {
		*raw = text
		return nil
	}
	if out == nil {
		return nil
	}
	if err := json.Unmarshal(text, out); err != nil {
		return fmt.Errorf("read the daemon's answer: %w", err)
	}
	return nil
}

// Exchange requests path, whose answer is a stream of JSON objects, one a line,
// and calls each with every line until the daemon ends the stream, each gives
// an error, or ctx is done. Limit bounds only the time until the answer
// begins: a stream may be silent for days.
// It sends in as JSON, if it is not nil.
func (c *Client) Exchange(ctx context.Context, method, path string, in any, each func(line []byte) error) error {
	begin, cancel := context.WithTimeout(ctx, c.limit())
	defer cancel()
	req, err := newRequest(ctx, method, path, in)
	if err != nil {
		return err
	}
	conn, err := c.Dial(begin)
	if err != nil {
		return err
	}
	defer conn.Close()
	defer context.AfterFunc(ctx, func() { conn.Close() })()
	// ctx bounds the whole exchange, but begin only the wait for the header. stopLimit lifts that second limit.
	stopLimit := context.AfterFunc(begin, func() { conn.Close() })
	defer stopLimit()
	fail := func(what string, err error) error {
		switch {
		case ctx.Err() != nil:
			err = ctx.Err()
		case begin.Err() != nil:
			err = begin.Err()
		}
		return fmt.Errorf("%s: %w", what, err)
	}
	if err := req.Write(conn); err != nil {
		return fail("send the request to the daemon", err)
	}
	resp, err := http.ReadResponse(bufio.NewReader(conn), req)
	if err != nil {
		return fail("read the daemon's answer", err)
	}
	// The body is not closed: that reads it to its end, which may never come.
	if !stopLimit() { // The limit has expired first, and closes the connection.
		return fail("read the daemon's answer", context.DeadlineExceeded)
	}
	if resp.StatusCode >= 400 {
		text, _ := sizelimit.NodeCall.Read(resp.Body) // The status is an error even without a text.
		return refusal(method, path, resp.StatusCode, text)
	}
	lines := sizelimit.NodeCall.Lines(resp.Body)
	for lines.Scan() {
		if err := each(lines.Bytes()); err != nil {
			return err
		}
	}
	if err := lines.Err(); err != nil {
		if ctx.Err() == nil {
			return fmt.Errorf("read the daemon's answer: %w", err)
		}
		return fail("read the daemon's answer", err)
	}
	return nil
}

// Stream begins an answer that is a stream of lines for Client.Exchange, and
// returns what writes one. The error of a write means that the client is gone.
func Stream(w http.ResponseWriter) (write func(v any) error) {
	w.Header().Set("Content-Type", "application/jsonl")
	w.WriteHeader(http.StatusOK)
	c := http.NewResponseController(w)
	_ = c.Flush() // This sends the header now. If the client is gone, the first write reports that.
	return func(v any) error {
		b, err := json.Marshal(v)
		if err != nil {
			return err
		}
		if _, err := w.Write(append(b, '\n')); err != nil {
			return err
		}
		return c.Flush()
	}
}
