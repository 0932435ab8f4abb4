//go:build linux

// This file has the client that measures outages. It sends a request every 10 ms, and records which node has answered.

package main

import (
	"context"
	"fmt"
	"io"
	"net/http"
	"strings"
	"sync"
	"time"
)

const (
	// askEvery is the time between two requests.
	askEvery = 10 * time.Millisecond
	// askLimit is when a request counts as lost. It is shorter than the second after which TCP retransmits a SYN.
	askLimit = 300 * time.Millisecond
	// calmAnswers in a row end an outage.
	calmAnswers = 50
)

// probe is one request. done is zero while it is under way. node is who has answered, or "" if the request was lost.
type probe struct {
	sent, done time.Time
	node       string
}

// client sends requests all the time, each over a new connection. all has them in the order in which they were sent.
type client struct {
	url  string
	http http.Client
	mu   sync.Mutex
	all  []probe
	stop context.CancelFunc
	wg   sync.WaitGroup
}

func newClient(ctx context.Context, url string) *client {
	ctx, stop := context.WithCancel(ctx)
	c := &client{
		url: url, stop: stop,
		http: http.Client{Timeout: askLimit, Transport: &http.Transport{DisableKeepAlives: true}},
	}
	c.wg.Go(func() {
		tick := time.NewTicker(askEvery)
		defer tick.Stop()
		for ctx.Err() == nil {
			c.mu.Lock()
			i := len(c.all)
			c.all = append(c.all, probe{sent: time.Now()})
			c.mu.Unlock()
			c.wg.Go(func() {
				node := c.ask(ctx)
				c.mu.Lock()
				defer c.mu.Unlock()
				c.all[i].done, c.all[i].node = time.Now(), node
			})
			select {
			case <-tick.C:
			case <-ctx.Done():
			}
		}
	})
	return c
}

func (c *client) close() { c.stop(); c.wg.Wait() }

// ask returns the name of the node that answers.
func (c *client) ask(ctx context.Context) string {
	req, err := http.NewRequestWithContext(ctx, http.MethodGet, c.url, nil)
	if err != nil {
		return ""
	}
	answer, err := c.http.Do(req)
	if err != nil {
		return ""
	}
	defer answer.Body.Close()
	text, err := io.ReadAll(io.LimitReader(answer.Body, 64))
	if err != nil || answer.StatusCode != http.StatusOK {
		return ""
	}
	return strings.TrimSpace(string(text))
}

// over returns the finished requests in the order in which they were sent, up to the first that is still under way.
func (c *client) over() []probe {
	c.mu.Lock()
	defer c.mu.Unlock()
	for i, p := range c.all {
		if p.done.IsZero() {
			return append([]probe(nil), c.all[:i]...)
		}
	}
	return append([]probe(nil), c.all...)
}

// calm returns the node that has answered all of the last calmAnswers requests, if they were all sent at or after
// from. Otherwise it returns "".
func calm(all []probe, from time.Time) string {
	if len(all) < calmAnswers {
		return ""
	}
	last := all[len(all)-calmAnswers:]
	for _, p := range last {
		sameNode := p.node != "" && p.node == last[0].node
		if !sameNode || p.sent.Before(from) {
			return ""
		}
	}
	return last[0].node
}

// These are the values of the parameter lossy of served.
const afterOutage, anyTime = true, false

// served waits until one node has answered calmAnswers requests in a row, all sent at or after from, and returns that
// node. Unless want is "", it must be that node. If lossy is set, an outage must also have happened since from.
func (c *client) served(ctx context.Context, from time.Time, want string, lossy bool) (node string, err error) {
	var all []probe
	err = eventually(ctx, "the client is answered by "+want, func() error {
		all = c.over()
		node = calm(all, from)
		wanted := want == "" || node == want
		if node == "" || !wanted {
			return fmt.Errorf("it is answered by %q", node)
		}
		if lossy {
			if _, ok := outage(all, from); !ok {
				return fmt.Errorf("no request was lost")
			}
		}
		return nil
	})
	return node, err
}

// outage returns how long the service was down, judging by the requests sent at or after from. That is the time from
// the last answer before the first lost request to the first answer after the last lost one. If none was lost, it is
// the gap at the first change of the answering node. ok is false if there was neither, or if the answer before or
// after the losses is missing.
func outage(all []probe, from time.Time) (d time.Duration, ok bool) {
	firstLost, lastLost := -1, -1
	for i, p := range all {
		if p.node == "" && !p.sent.Before(from) {
			if firstLost < 0 {
				firstLost = i
			}
			lastLost = i
		}
	}
	if firstLost < 0 {
		for i := 1; i < len(all); i++ {
			if !all[i].sent.Before(from) && all[i].node != all[i-1].node {
				return all[i].done.Sub(all[i-1].done), true
			}
		}
		return 0, false
	}
	// Requests overlap, so their answers may arrive in another order than that of all.
	var before, after time.Time
	for i, p := range all {
		if p.node == "" {
			continue
		}
		earliest := after.IsZero() || p.done.Before(after)
		switch {
		case i < firstLost && p.done.After(before):
			before = p.done
		case i > lastLost && earliest:
			after = p.done
		}
	}
	if before.IsZero() || after.IsZero() {
		return 0, false
	}
	return after.Sub(before), true
}
