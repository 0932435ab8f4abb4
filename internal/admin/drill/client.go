// Package drill tests a running cluster with real faults: it moves a service, kills it, and has its node fenced.
// Meanwhile a client sends requests to the service, to measure each outage. docs/adr/0090 has the reasons.
package drill

import (
	"bufio"
	"bytes"
	"cmp"
	"context"
	"crypto/rand"
	"crypto/tls"
	"errors"
	"fmt"
	"io"
	"net"
	"net/http"
	"net/netip"
	"net/url"
	"slices"
	"sync"
	"time"

	"github.com/haobox/haobox/internal/api"
	"github.com/haobox/haobox/platform"
)

const (
	// RequestEvery is the time between two requests of the client. Our choice: a move takes about 100 ms.
	RequestEvery = 20 * time.Millisecond
	// answerLimit is when a request counts as lost. Our choice: TCP has repeated its first packet by then.
	answerLimit = 2 * time.Second
	// noticeable is the shortest silence that is an outage although no request was lost. Our choice.
	noticeable = 250 * time.Millisecond
	// maxBody is how much of a page the client reads, in bytes. Our choice.
	maxBody = 64 << 10
	// mysqlPort is left alone: MySQL bans a host after 100 connections without a login (max_connect_errors).
	mysqlPort = 3306
)

// ParseURL checks what a person wants the client to ask.
func ParseURL(text string) (*url.URL, error) {
	u, err := url.Parse(text)
	switch {
	case err != nil || u.Hostname() == "" || !slices.Contains([]string{"http", "https", "tcp", "ping"}, u.Scheme),
		u.Scheme == "tcp" && u.Port() == "":
		return nil, errors.New("the URL must look like http://HOST/PATH, https://HOST, tcp://HOST:PORT or ping://HOST")
	case u.User != nil:
		return nil, errors.New("the URL must have no user and no password: name a page that needs none")
	}
	return u, nil
}

// Shown returns a URL without its query, which may hold a secret.
func Shown(u *url.URL) string {
	return (&url.URL{Scheme: u.Scheme, Host: u.Host, Path: u.Path}).String()
}

// candidates returns where a service may answer. What tells most about it comes first.
func candidates(t api.KillTargets) (all []*url.URL) {
	web := map[uint16]string{80: "http", 8000: "http", 8080: "http", 443: "https", 8443: "https"}
	listeners := slices.SortedStableFunc(slices.Values(t.Listeners), func(a, b netip.AddrPort) int {
		return cmp.Compare(a.Port(), b.Port())
	})
	for _, at := range listeners {
		if scheme := web[at.Port()]; scheme != "" {
			all = append(all, &url.URL{Scheme: scheme, Host: at.String(), Path: "/"})
		}
	}
	for _, at := range listeners {
		if at.Port() != mysqlPort {
			all = append(all, &url.URL{Scheme: "tcp", Host: at.String()})
		}
	}
	for _, a := range t.Addresses {
		host := a.String()
		if a.Is6() {
			host = "[" + host + "]"
		}
		all = append(all, &url.URL{Scheme: "ping", Host: host})
	}
	return all
}

// Ask sends one request over a new connection.
func Ask(ctx context.Context, u *url.URL) error {
	ctx, cancel := context.WithTimeout(ctx, answerLimit)
	defer cancel()
	if u.Scheme == "ping" {
		return ping(ctx, u.Hostname())
	}
	port := cmp.Or(u.Port(), map[string]string{"http": "80", "https": "443"}[u.Scheme])
	c, err := new(net.Dialer).DialContext(ctx, "tcp", net.JoinHostPort(u.Hostname(), port))
	if err != nil {
		return err
	}
	defer c.Close()
	if u.Scheme == "tcp" {
		return nil
	}
	deadline, _ := ctx.Deadline()
	_ = c.SetDeadline(deadline) // It fails only on a connection that is closed.
	if u.Scheme == "https" {
		// The certificate seldom names the address, and the client believes nothing of the answer.
		return get(tls.Client(c, &tls.Config{ServerName: u.Hostname(), InsecureSkipVerify: true}), u)
	}
	return get(c, u)
}

// get asks for a page. It does without http.Transport, which writes to standard error if a server speaks first.
func get(c net.Conn, u *url.URL) error {
	request := &http.Request{URL: u, Close: true, Header: http.Header{"User-Agent": {"haobox-drill"}}}
	if err := request.Write(c); err != nil {
		return err
	}
	answer, err := http.ReadResponse(bufio.NewReader(io.LimitReader(c, 2*maxBody)), request)
	if err != nil {
		return err
	}
	defer answer.Body.Close()
	if answer.StatusCode >= http.StatusInternalServerError {
		return fmt.Errorf("the answer has the status %d", answer.StatusCode)
	}
	_, err = io.Copy(io.Discard, io.LimitReader(answer.Body, maxBody))
	return err
}

// ping sends one echo request (RFC 792, RFC 4443), and waits for its reply.
func ping(ctx context.Context, host string) error {
	found, err := net.DefaultResolver.LookupNetIP(ctx, "ip", host)
	if err != nil {
		return err
	}
	a := found[0].Unmap()
	network, request, reply := "ip4:1", byte(8), byte(0)
	if a.Is6() {
		network, request, reply = "ip6:58", 128, 129
	}
	c, err := net.DialIP(network, nil, &net.IPAddr{IP: a.AsSlice(), Zone: a.Zone()})
	if err != nil {
		return err
	}
	defer c.Close()
	defer context.AfterFunc(ctx, func() { c.Close() })()
	sent := make([]byte, 16)
	sent[0] = request
	rand.Read(sent[4:]) // It never fails.
	// For IPv6, the kernel makes the sum.
	if a.Is4() {
		sum := platform.Checksum(sent)
		sent[2], sent[3] = byte(sum>>8), byte(sum)
	}
	if _, err := c.Write(sent); err != nil {
		return err
	}
	for got := make([]byte, 1500); ; {
		n, _, err := c.ReadFrom(got)
		if err != nil {
			return cmp.Or(ctx.Err(), err)
		}
		if n == len(sent) && got[0] == reply && bytes.Equal(got[4:n], sent[4:]) {
			return nil
		}
	}
}

// tally counts what a client sees. It reads no clock.
type tally struct {
	// pause is the time between two requests.
	pause          time.Duration
	requests, lost int
	// lastAnswer is at first the time at which the client began.
	lastAnswer time.Time
	silence    time.Duration
	// lastLost is when the newest request that was lost had been sent, and lastServed that of the newest answer.
	lastLost, lastServed time.Time
	lastError            error
}

// add counts a request. Calls come in the order of ended.
func (t *tally) add(sent, ended time.Time, err error) {
	t.requests++
	if err != nil {
		t.lost++
		if sent.After(t.lastLost) {
			t.lastLost, t.lastError = sent, err
		}
		return
	}
	t.silence, t.lastAnswer = max(t.silence, ended.Sub(t.lastAnswer)), ended
	if sent.After(t.lastServed) {
		t.lastServed = sent
	}
}

// servedSince reports whether the service has answered after a time, and has lost no request that was sent since.
func (t *tally) servedSince(since time.Time) bool {
	return t.lastServed.After(since) && t.lastLost.Before(since)
}

// outage returns the longest time without an answer, or 0 if a client would not have noticed it.
func (t *tally) outage(now time.Time) time.Duration {
	silence := t.silence
	if !t.lastServed.After(t.lastLost) {
		silence = max(silence, now.Sub(t.lastAnswer))
	}
	if t.lost == 0 && silence < noticeable+t.pause {
		return 0
	}
	return silence
}

// Client asks a service at a steady rate, without waiting for its answers.
type Client struct {
	url     *url.URL
	clock   platform.Clock
	cancel  func()
	running sync.WaitGroup

	mu   sync.Mutex
	seen tally
}

// StartClient sends a request to u after each pause, until ctx ends or Stop is called.
func StartClient(ctx context.Context, clock platform.Clock, u *url.URL, pause time.Duration) *Client {
	sending, cancel := context.WithCancel(ctx)
	c := &Client{url: u, clock: clock, cancel: cancel, seen: tally{lastAnswer: clock.Now(), pause: pause}}
	c.running.Go(func() {
		for next := clock.Now(); sending.Err() == nil; {
			c.running.Go(func() {
				sent := clock.Now()
				err := Ask(context.WithoutCancel(ctx), u)
				c.mu.Lock()
				defer c.mu.Unlock()
				c.seen.add(sent, clock.Now(), err)
			})
			now := clock.Now()
			next = next.Add(pause)
			if next.Before(now) {
				next = now // It does not catch up after a pause.
			}
			_ = clock.Sleep(sending, next.Sub(now)) // The loop ends then.
		}
	})
	return c
}

// ServedSince returns nil if the client has been served without a fault since a time, or else why not.
func (c *Client) ServedSince(since time.Time) error {
	c.mu.Lock()
	defer c.mu.Unlock()
	if c.seen.servedSince(since) {
		return nil
	}
	return fmt.Errorf("%s does not answer: %w", Shown(c.url), cmp.Or(c.seen.lastError, context.DeadlineExceeded))
}

// Stop waits for the requests that are under way, and returns what the client has seen.
func (c *Client) Stop() *api.DrillClient {
	now := c.clock.Now()
	c.cancel()
	c.running.Wait()
	return &api.DrillClient{
		URL: Shown(c.url), Requests: c.seen.requests, Lost: c.seen.lost, OutageMS: c.seen.outage(now).Milliseconds(),
	}
}
