package client

import (
	"context"
	"errors"

	"github.com/haobox/haobox/applets/ricci"
	"github.com/haobox/haobox/internal/cluster/trust"
	"github.com/haobox/haobox/internal/cluster/trust/truststore"
	"github.com/haobox/haobox/internal/util/rpc"
)

// ID returns the ID under which nodes trust this client. It is made from the first certificate of the chain, which is
// the client's own.
func (c *Client) ID() string { return trust.ID(c.Certificate.Certificate[0]) }

// Trusts returns the records of the clients that the node trusts. It refuses an implausibly long list.
func (c *Client) Trusts(ctx context.Context) ([]trust.Trust, error) {
	const most = 2000 // twice the clients that ricci stores
	r, err := truststore.GetRecords.Call(ctx, c, rpc.None{})
	if err != nil {
		return nil, err
	}
	if len(r.Trusts) > most {
		return nil, c.withAddress(ricci.ErrLimit)
	}
	return r.Trusts, nil
}

// EndOwnTrust ends the node's trust in this client. With everywhere, the node passes that on to
// the other members, also to those that come back later.
func (c *Client) EndOwnTrust(ctx context.Context, everywhere bool) error {
	if everywhere {
		// The error says nothing: if the revocation works, the node no longer trusts this client, and refuses to
		// answer.
		_, _ = truststore.Exchange.Call(ctx, c,
			truststore.Delivery{Revocations: []trust.Revocation{{ID: c.ID(), Cluster: c.Cluster}}})
	}
	_, err := c.do(ctx, askLimit, &ricci.Request{Function: ricci.Unauthenticate})
	if errors.Is(err, ErrNotTrusted) { // The trust has ended already.
		return nil
	}
	return err
}
