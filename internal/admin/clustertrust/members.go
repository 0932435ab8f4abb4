//go:build linux

package clustertrust

import (
	"context"
	"sync"
	"time"

	"github.com/haobox/haobox/internal/cluster"
	"github.com/haobox/haobox/internal/cluster/channel"
	"github.com/haobox/haobox/internal/cluster/localnode"
	"github.com/haobox/haobox/internal/cluster/trust"
	"github.com/haobox/haobox/internal/cluster/trust/truststore"
	"github.com/haobox/haobox/internal/config"
	"github.com/haobox/haobox/internal/console/ricci/client"
	"github.com/haobox/haobox/internal/daemon"
)

const (
	// presenceGroup has every fenced that serves the members' channel. Nothing is sent in it.
	presenceGroup = "haobox:trust"
	// exchangePause lets nodes that start together share one exchange. Our choice.
	exchangePause = time.Second
	// exchangeLimit bounds an exchange. Our choice.
	exchangeLimit = 3 * time.Minute
)

// Member is this node's part in the trust of the cluster. fenced runs it.
type Member struct{}

// Topics answers the other members: it carries out their revocations, and says whom this node trusts and which
// certificate its ricci has.
func (Member) Topics(d *daemon.Daemon) map[string]channel.Handler {
	return map[string]channel.Handler{
		client.FingerprintTopic: client.FingerprintHandler(d.Env),
		admitTopic:              admitHandler(d),
		trust.Topic: func(_ context.Context, _ string, request []byte) ([]byte, error) {
			return (&truststore.Clients{FS: d.Env.FS}).Exchange(d.Conf(), d.Env.Clock.Now(), request)
		},
	}
}

// Serving sends this node's revocations to the other members whenever one of them begins to serve
// the channel, until the daemon stops. e is the engine with which this one serves it.
func (Member) Serving(d *daemon.Daemon, e cluster.Engine) {
	joined := make(chan struct{}, 1)
	g, err := e.Join(presenceGroup, func(ev cluster.Event) {
		if v, is := ev.(cluster.View); is && len(v.Joined) > 0 && len(v.Members) > 1 {
			select {
			case joined <- struct{}{}:
			default:
			}
		}
	})
	if err != nil {
		d.Warnf("nodes that come back do not learn of revocations from this one: %v", err)
		return
	}
	ctx, cancel := context.WithCancel(context.Background())
	var sender sync.WaitGroup
	sender.Go(func() {
		for {
			select {
			case <-ctx.Done():
				return
			case <-joined:
				passOn(ctx, d)
			}
		}
	})
	d.OnStop(func() { cancel(); sender.Wait(); _ = g.Leave() })
}

// passOn makes one exchange, if this node has any revocations.
func passOn(ctx context.Context, d *daemon.Daemon) {
	ends, _ := (&truststore.Clients{FS: d.Env.FS}).Revocations(d.Conf().Name) // Without the folder there are none.
	if len(ends) == 0 {
		return
	}
	if d.Env.Clock.Sleep(ctx, exchangePause) != nil {
		return
	}
	ctx, cancel := context.WithTimeout(ctx, exchangeLimit)
	defer cancel()
	r, err := exchangeEnds(ctx, d.Env, func() (*config.Config, error) { return localnode.RunningConfig(d.Env) })
	d.Debugf("passed on the revocations: missed %v, %v", r.Missed, err)
}
