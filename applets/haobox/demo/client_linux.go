// This file has the client that measures the outages of the demo's web service, and the table of results.

package demo

import (
	"context"
	"fmt"
	"io"
	"net/http"
	"strings"
	"sync"
	"time"

	"github.com/haobox/haobox/platform"
)

const (
	// requestInterval is the time between two requests of the client.
	requestInterval = 10 * time.Millisecond
	// requestLimit is when an answer counts as lost. Our choice: longer than an answer of
	// a busy machine, and shorter than the second after which TCP asks again.
	requestLimit = 500 * time.Millisecond
	// demoPage is what the web server of the story shows.
	demoPage = "Cluster Test Page"
)

// probe is one request; doneAt is zero while it is under way.
type probe struct {
	sentAt, doneAt time.Time
	ok             bool
}

// client asks a web server again and again, each time over a new connection,
// and remembers what came of it.
type client struct {
	url   string
	clock platform.Clock
	http  http.Client

	mu     sync.Mutex
	probes []probe
}

// run asks until ctx ends, and waits for the answers.
func (c *client) run(ctx context.Context) {
	var all sync.WaitGroup
	defer all.Wait()
	for next := c.clock.Now(); ; {
		c.mu.Lock()
		i := len(c.probes)
		c.probes = append(c.probes, probe{sentAt: c.clock.Now()})
		c.mu.Unlock()
		all.Go(func() {
			ok := c.ask(ctx)
			c.mu.Lock()
			defer c.mu.Unlock()
			c.probes[i].doneAt, c.probes[i].ok = c.clock.Now(), ok
		})
		// A machine that is late does not ask twice as often afterwards.
		next = next.Add(requestInterval)
		if now := c.clock.Now(); next.Before(now) {
			next = now
		}
		if c.clock.Sleep(ctx, next.Sub(c.clock.Now())) != nil {
			return
		}
	}
}

// ask makes one request, and reports whether the page came.
func (c *client) ask(ctx context.Context) bool {
	req, err := http.NewRequestWithContext(ctx, http.MethodGet, c.url, nil)
	if err != nil {
		return false
	}
	answer, err := c.http.Do(req)
	if err != nil {
		return false
	}
	defer answer.Body.Close()
	page, err := io.ReadAll(io.LimitReader(answer.Body, 4096))
	return err == nil && answer.StatusCode == http.StatusOK && strings.Contains(string(page), demoPage)
}

// outage measures the requests that were sent at or after from. It stops at the first successful one that was sent
// after started, the time at which the service was seen running again.
//
// lost is the number of failed requests. back is the time of the first answer after the last failure, or of the first
// answer if nothing has failed. back is zero if the result is not known yet.
func (c *client) outage(from, started time.Time) (lost int, back time.Time) {
	c.mu.Lock()
	defer c.mu.Unlock()
	for _, p := range c.probes {
		switch {
		case p.sentAt.Before(from):
			continue
		case p.doneAt.IsZero():
			return 0, time.Time{}
		case !p.ok:
			lost++
			back = time.Time{}
		case back.IsZero():
			back = p.doneAt
		}
		if p.ok && p.sentAt.After(started) {
			return lost, back
		}
	}
	return 0, time.Time{}
}

// actResult is a row of the final table. A time is zero if the act has no such event.
type actResult struct {
	name         string
	startedAt    time.Time
	detectedAt   time.Time // rgmanager has shown the fault
	fencedAt     time.Time // the agent has seen the node off
	recoveredAt  time.Time // the client got the first answer after its last lost request
	lostRequests int
	hasLossCount bool // the service was running before the act, so lostRequests means something
}

// printResults prints the table that ends the story.
func (s *story) printResults(acts []actResult) {
	const form = "  %-34s %14s  %12s  %10s  %13s\n"
	fmt.Fprintf(s.out, form, "act", "detected after", "fenced after", "back after", "requests lost")
	for _, a := range acts {
		after := func(when time.Time) string {
			if when.IsZero() {
				return "-"
			}
			return fmt.Sprintf("%.3f s", when.Sub(a.startedAt).Seconds())
		}
		lost := "-"
		if a.hasLossCount {
			lost = fmt.Sprint(a.lostRequests)
		}
		fmt.Fprintf(s.out, form, a.name, after(a.detectedAt), after(a.fencedAt), after(a.recoveredAt), lost)
	}
	fmt.Fprint(s.out,
		"\n  Timed from the start of each act. Detected: rgmanager on CNODE2 "+
			"shows the fault.\n  Fenced: the agent reports CNODE1 off. Back: "+
			"the first response after the last lost request.\n")
}
