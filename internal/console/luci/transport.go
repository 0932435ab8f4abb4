package luci

import (
	"context"
	"time"

	"github.com/haobox/haobox/internal/config/confchange"
	"github.com/haobox/haobox/internal/console/ricci/client"
	"github.com/haobox/haobox/internal/util/xmldoc"
)

// sendLimit bounds writing cluster.conf on a node.
const sendLimit = time.Minute

const errNotConnected = refusal("the node is not connected to luci; open it and choose Connect")

// ricciTransport lets package rollout reach the nodes of a cluster through their ricci.
type ricciTransport struct{ state *snapshot }

func (t ricciTransport) Plan(ctx context.Context, host string, doc *xmldoc.Document) (confchange.Plan, error) {
	ctx, cancel := context.WithTimeout(ctx, askLimit)
	defer cancel()
	return t.state.peer(host).client.Check(ctx, doc)
}

func (t ricciTransport) Store(ctx context.Context, host string, doc *xmldoc.Document) error {
	p := t.state.peer(host)
	if p == nil {
		return errNotConnected
	}
	err := p.reachable()
	if err != nil {
		return err
	}
	ctx, cancel := context.WithTimeout(ctx, sendLimit)
	defer cancel()
	return p.client.Run(ctx, client.SetConfig(doc, 0))
}

func (t ricciTransport) Activate(ctx context.Context, host string, version int) (everywhere bool, err error) {
	return t.state.peer(host).client.ActivateOn(ctx, version)
}
