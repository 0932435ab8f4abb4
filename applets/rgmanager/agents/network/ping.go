package network

import (
	"context"
	"errors"
	"io/fs"
	"net/url"
	"strings"
	"sync"
	"time"

	"github.com/haobox/haobox/applets/rgmanager/agents"
	"github.com/haobox/haobox/internal/api"
	"github.com/haobox/haobox/internal/util/phrase"
	"github.com/haobox/haobox/platform"
)

const (
	// pingTries requests go to each host, one every pingPause, and the verdict comes one pause after the last. Our
	// choice: with a check every 2 s, all nodes notice a dead router within 3.5 s, and a move for "prefer" waits 5 s.
	pingTries = 3
	pingPause = 500 * time.Millisecond
	// pingFolder has an empty file for each resource that is started.
	pingFolder = api.SocketDir + "/ping"
)

// Ping returns the agent of a resource that is healthy as long as at least one of its hosts answers echo requests.
func Ping(m agents.Machine) *agents.Agent {
	marker := func(c *agents.Call) string { return pingFolder + "/" + url.PathEscape(c.Instance()) }
	return &agents.Agent{
		Type: "ping",
		Validate: func(_ context.Context, c *agents.Call) error {
			hosts := strings.Fields(c.Param("hosts"))
			if len(hosts) == 0 || !agents.Alphanumeric(strings.Join(hosts, ""), ".:-_%") {
				return c.Misconfigured("parameter hosts of %s is %q; it must be addresses or host names separated "+
					"by spaces", c.Instance(), c.Param("hosts"))
			}
			return nil
		},
		Start: func(ctx context.Context, c *agents.Call) error {
			if err := pingHosts(ctx, c, m); err != nil {
				return err
			}
			return c.WriteText(marker(c), "", 0o644)
		},
		Stop: func(_ context.Context, c *agents.Call) error {
			if err := c.Env.FS.Remove(marker(c)); !errors.Is(err, fs.ErrNotExist) {
				return err
			}
			return nil
		},
		Status: func(ctx context.Context, c *agents.Call) error {
			if !c.Exists(marker(c)) {
				return agents.Fail(agents.NotRunning, "%s is not started", c.Instance())
			}
			return pingHosts(ctx, c, m)
		},
		InProcess: agents.Always,
	}
}

// pingHosts asks all hosts at once, and succeeds at the first answer. A late answer to an earlier request counts. If
// none comes and this node could not ask, as for lack of sockets, it returns that error instead of a failed check.
func pingHosts(ctx context.Context, c *agents.Call, m agents.Machine) error {
	var requests sync.WaitGroup
	hosts := strings.Fields(c.Param("hosts"))
	failures := make(chan error, pingTries*len(hosts))
	// The first answer cancels this context with the cause "answered". That ends the other requests and the pause.
	waiting, end := context.WithCancelCause(ctx)
	answered := errors.New("answered")
	for try := 0; try < pingTries && waiting.Err() == nil; try++ {
		for _, host := range hosts {
			requests.Go(func() {
				if err := m.Ping(waiting, host); err == nil {
					end(answered)
				} else if waiting.Err() == nil {
					failures <- err
				}
			})
		}
		_ = c.Sleep(waiting, pingPause) // If waiting has ended, so does the loop.
	}
	end(nil)
	requests.Wait()
	close(failures)
	if errors.Is(context.Cause(waiting), answered) {
		return nil
	}
	detail := ""
	for err := range failures {
		if platform.Unknown(err) {
			return err
		}
		detail = " (" + err.Error() + ")"
	}
	return agents.Fail(agents.Generic, "%s: no answer from %s in %v%s", c.Instance(), strings.Join(hosts, " or "),
		phrase.Duration(pingTries*pingPause), detail)
}
