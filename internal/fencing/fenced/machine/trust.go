//go:build linux

package machine

import (
	"context"
	"strings"
	"sync"
	"time"

	"github.com/haobox/haobox/internal/cluster"
	"github.com/haobox/haobox/internal/console/ricci/server"
	"github.com/haobox/haobox/platform"
)

const (
	// trustGroup has every fenced that serves the members' channel. Nothing is sent in it.
	trustGroup = "haobox:trust"
	// trustPause lets nodes that start together share one exchange, and trustLimit bounds it. Both are our choice.
	trustPause = time.Second
	trustLimit = 3 * time.Minute
)

// exchangeTrust takes another member's revocations, and says whom this node trusts.
func (m *machine) exchangeTrust(_ context.Context, _ string, request []byte) ([]byte, error) {
	return (&server.Clients{FS: m.d.Env.FS}).Exchange(m.d.Conf(), m.d.Env.Clock.Now(), request)
}

// passOnRevocations sends this node's revocations to the others whenever a fenced joins. A
// child does that, because this process is in the channel's group already.
func (m *machine) passOnRevocations() {
	joined := make(chan struct{}, 1)
	g, err := m.engine.Join(trustGroup, func(ev cluster.Event) {
		if v, is := ev.(cluster.View); is && len(v.Joined) > 0 && len(v.Members) > 1 {
			select {
			case joined <- struct{}{}:
			default:
			}
		}
	})
	if err != nil {
		m.d.Warnf("nodes that come back do not learn of revocations from this one: %v", err)
		return
	}
	env := m.d.Env
	ctx, cancel := context.WithCancel(context.Background())
	var idle sync.WaitGroup
	idle.Go(func() {
		for {
			select {
			case <-ctx.Done():
				return
			case <-joined:
			}
			if ends, _ := (&server.Clients{FS: env.FS}).Ends(m.d.Conf().Name); len(ends) == 0 ||
				env.Clock.Sleep(ctx, trustPause) != nil {
				continue
			}
			var out strings.Builder
			_, err := env.Runner.Run(ctx,
				platform.Cmd{Path: "/proc/self/exe", Args: []string{"haobox", "trust", "sync"}, Env: env.Environ(),
					Stdout: &out, Stderr: &out, Limit: trustLimit})
			m.d.Debugf("passed on the revocations: %q, %v", out.String(), err)
		}
	})
	m.d.OnStop(func() { cancel(); idle.Wait(); _ = g.Leave() })
}
