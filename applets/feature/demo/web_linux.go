// This file has the web service of "haobox demo service": a server whose page names its node, the script that starts
// and stops it, and a client that measures an outage.

package demo

import (
	"context"
	"fmt"
	"io"
	"net"
	"net/http"
	"time"

	"github.com/haobox/haobox/platform"
)

const (
	// webScriptPath is where each node has the script of the service.
	webScriptPath = "/srv/web.sh"
	// requestInterval is the pause between two requests of the client.
	requestInterval = 10 * time.Millisecond
	// maxPageBytes is how much of a page the client reads.
	maxPageBytes = 100
)

// webScript returns the init script of a node's web server. A start returns when the server listens, and a stop when
// it is gone. rgmanager has a timeout for both. The start runs the server in the background, and succeeds if the first
// line that the server prints is "listening". Otherwise that line is the server's error.
func (x *scene) webScript(m *member, address string) string {
	const script = `#!/bin/sh
export %[1]s='%[2]s'
pidfile='%[3]s/r/web.pid'
running() { [ -f "$pidfile" ] && read -r pid <"$pidfile" && kill -0 "$pid" 2>/dev/null; }
case $1 in
start)
	running && exit
	{ '%[2]s/bin/haobox' demo service-web %[4]s %[5]s </dev/null 2>&1 & echo $! >"$pidfile"; } |
		{ read -r said && echo "$said" && [ "$said" = listening ]; } ;;
stop)
	running && kill -s KILL "$pid"
	while running; do sleep 0.01; done
	rm -f "$pidfile" ;;
status) running || exit 3 ;;
esac
`
	// The script gets storyVariable so that the demo's cleanup finds the server, even if the demo is killed.
	return fmt.Sprintf(script, storyVariable, x.dir, m.dir, address, m.name)
}

// serveWeb is the web server of a node. It prints "listening" for its script, and runs until ctx ends.
func (t tool) serveWeb(ctx context.Context, address, node string) error {
	listener, err := net.Listen("tcp", address)
	if err != nil {
		return err
	}
	fmt.Fprintln(t.env.Stdout, "listening")
	page := func(w http.ResponseWriter, _ *http.Request) { fmt.Fprint(w, "Hello from "+node) }
	server := &http.Server{Handler: http.HandlerFunc(page), ReadHeaderTimeout: waitLimit}
	stop := context.AfterFunc(ctx, func() { server.Close() })
	defer stop()
	return server.Serve(listener)
}

// client asks a web server for its page, each time over a new connection. It needs no short timeout, which a busy
// machine could exceed: on the loopback interface, a request to a dead server fails at once.
type client struct {
	url   string
	clock platform.Clock
	http  http.Client
}

func newClient(clock platform.Clock, url string) *client {
	return &client{
		url: url, clock: clock,
		http: http.Client{Transport: &http.Transport{DisableKeepAlives: true}, Timeout: waitLimit},
	}
}

// response is a page, and when it has arrived.
type response struct {
	page string
	at   time.Time
}

// outage is what a client sees of a failover.
type outage struct {
	// before is the last response of the old server, and after the first of the new one.
	before, after response
	// failures counts the requests between them.
	failures int
}

func (o outage) length() time.Duration { return o.after.at.Sub(o.before.at) }

// ask makes one request.
func (c *client) ask(ctx context.Context) (response, error) {
	request, err := http.NewRequestWithContext(ctx, http.MethodGet, c.url, nil)
	if err != nil {
		return response{}, err
	}
	answer, err := c.http.Do(request)
	if err != nil {
		return response{}, err
	}
	defer answer.Body.Close()
	page, err := io.ReadAll(io.LimitReader(answer.Body, maxPageBytes))
	return response{page: string(page), at: c.clock.Now()}, err
}

// awaitOtherPage asks until it gets another page than first. If ctx ends before that, outage.after is zero.
func (c *client) awaitOtherPage(ctx context.Context, first response) outage {
	o := outage{before: first}
	for c.clock.Sleep(ctx, requestInterval) == nil {
		next, err := c.ask(ctx)
		switch {
		case err != nil:
			o.failures++
		case next.page == first.page: // The old server still answers, so the outage has not begun.
			o = outage{before: next}
		default:
			o.after = next
			return o
		}
	}
	return o
}
