package client

import (
	"context"
	"errors"

	"github.com/haobox/haobox/internal/config/confchange"
	"github.com/haobox/haobox/internal/console/ricci"
	"github.com/haobox/haobox/internal/util/xmldoc"
)

const (
	// CheckConf is the function of Module that answers with a confchange.Plan.
	CheckConf = "check_conf"
	// Everywhere is true in the answer to set_cluster_version if all members have activated the file.
	Everywhere = "everywhere"
)

// checkRequest asks what the cluster that runs on a node makes of a cluster.conf. It changes nothing.
func checkRequest(doc *xmldoc.Document) *ricci.Request {
	return ricci.Run(Module, CheckConf, ricci.XML("cluster.conf", doc.Root))
}

// plan reads the answer to checkRequest. The plan is empty if no cluster runs on the node, or
// if its release cannot tell.
func (b budget) plan(batch *ricci.Batch) (p confchange.Plan, err error) {
	vars, err := results(batch)
	if errors.Is(err, ErrUnsupported) {
		return p, nil
	}
	if err == nil {
		err = b.decode(vars, &p)
	}
	return p, err
}

// Check returns what the cluster that runs on the node makes of a cluster.conf. It changes nothing.
func (c *Client) Check(ctx context.Context, doc *xmldoc.Document) (confchange.Plan, error) {
	a, err := c.do(ctx, askLimit, checkRequest(doc))
	if err != nil {
		return confchange.Plan{}, err
	}
	return c.budget(CheckConf).plan(a.Batch)
}

// ActivateOn runs Activate, and reports whether that has done it for all members.
func (c *Client) ActivateOn(ctx context.Context, version int) (everywhere bool, err error) {
	vars, err := c.call(ctx, runLimit, batch([]Step{Activate(version)}, false))
	everywhere, _ = vars.Bool(Everywhere)
	return everywhere, err
}
