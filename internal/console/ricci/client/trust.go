package client

import (
	"context"
	"encoding/json"
	"errors"

	"github.com/haobox/haobox/internal/cluster/trust"
	"github.com/haobox/haobox/internal/console/ricci"
)

// ID returns the ID under which nodes trust this client.
func (c *Client) ID() string { return trust.ID(c.Certificate.Certificate[0]) }

// Trusts returns all that the node trusts.
func (c *Client) Trusts(ctx context.Context) ([]trust.Trust, error) {
	const most = 2000 // twice the clients that ricci stores
	var r trust.Records
	if err := c.askJSON(ctx, &r, "list_trust"); err != nil {
		return nil, err
	}
	if len(r.Trusts) > most {
		return nil, c.withAddress(ricci.ErrLimit)
	}
	return r.Trusts, nil
}

func (c *Client) report(ctx context.Context, function string, in ...ricci.Var) (r trust.Report, err error) {
	vars, err := c.call(ctx, runLimit, ricci.Run(Module, function, in...))
	if err != nil {
		return r, err
	}
	return r, c.withAddress(decode(vars, &r))
}

// Revoke has the node end trusts on all members, and all trust in nodes that were removed but
// that in this client. For removed nodes it also changes the cluster's key.
func (c *Client) Revoke(ctx context.Context, ids, nodes []string) (trust.Report, error) {
	return c.report(ctx, "revoke", ricci.Strings("ids", ids...), ricci.Strings("nodes", nodes...),
		ricci.String("keep", c.ID()))
}

// PassRevocations gives revocations to a node that the members did not reach.
func (c *Client) PassRevocations(ctx context.Context, ends []trust.Revocation) error {
	text, err := json.Marshal(trust.Records{Revocations: ends})
	if err == nil {
		_, err = c.report(ctx, "end_trust", ricci.String(Result, string(text)))
	}
	return err
}

// Wipe removes all that a node, which was removed and is stopped, has of the client's cluster.
func (c *Client) Wipe(ctx context.Context, name string) (trust.Report, error) {
	return c.report(ctx, "wipe", node(name), ricci.String("cluster", c.Cluster), ricci.String("keep", c.ID()))
}

// EndOwnTrust ends the node's trust in this client. With everywhere, the node passes that on to
// the other members, also to those that come back later.
func (c *Client) EndOwnTrust(ctx context.Context, everywhere bool) error {
	if everywhere {
		// if it works, the answer is a refusal
		_ = c.PassRevocations(ctx, []trust.Revocation{{ID: c.ID(), Cluster: c.Cluster}})
	}
	_, err := c.do(ctx, askLimit, &ricci.Request{Function: ricci.Unauthenticate})
	if errors.Is(err, ErrNotTrusted) {
		return nil
	}
	return err
}
