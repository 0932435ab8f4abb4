package remote

import (
	"context"
	"errors"
	"net/url"
	"strconv"

	"github.com/haobox/haobox/internal/admin/operate"
	"github.com/haobox/haobox/internal/admin/why"
	"github.com/haobox/haobox/internal/api"
	"github.com/haobox/haobox/internal/config"
	"github.com/haobox/haobox/internal/console/webapi"
	"github.com/haobox/haobox/internal/daemon/health"
	"github.com/haobox/haobox/internal/util/xmldoc"
)

// Status implements operate.Cluster.
func (c *Cluster) Status(ctx context.Context) (*api.Status, error) {
	s, err := get[api.Status](ctx, c, "/status")
	return &s, err
}

// Page implements operate.Cluster.
func (c *Cluster) Page(ctx context.Context) (*health.Page, error) {
	p, err := get[health.Page](ctx, c, "/health")
	return &p, err
}

// Why implements operate.Cluster.
func (c *Cluster) Why(ctx context.Context, subject string) (why.Explanation, error) {
	return get[why.Explanation](ctx, c, "/why?subject="+url.QueryEscape(subject))
}

// Predict implements operate.Cluster.
func (c *Cluster) Predict(ctx context.Context, event string) (api.Plan, error) {
	return get[api.Plan](ctx, c, "/plan?event="+url.QueryEscape(event))
}

// Request implements operate.Cluster.
func (c *Cluster) Request(ctx context.Context, r api.Request) (api.Answer, error) {
	return post[api.Answer](ctx, c, "/services/request", r)
}

// Promote implements operate.Cluster.
func (c *Cluster) Promote(ctx context.Context, p api.Promote) (api.Answer, error) {
	return post[api.Answer](ctx, c, "/services/promote", p)
}

// Config implements operate.Cluster. The passwords are masked, and Apply puts them back.
func (c *Cluster) Config(ctx context.Context) (*xmldoc.Document, error) {
	return c.document(ctx, "/config")
}

// History implements operate.Cluster.
func (c *Cluster) History(ctx context.Context) ([]api.Revision, error) {
	return get[[]api.Revision](ctx, c, "/revisions")
}

// Revision implements operate.Cluster, with the masks of Config.
func (c *Cluster) Revision(ctx context.Context, version int) (*xmldoc.Document, error) {
	return c.document(ctx, "/revisions/"+strconv.Itoa(version))
}

func (c *Cluster) document(ctx context.Context, path string) (*xmldoc.Document, error) {
	file, err := get[webapi.Config](ctx, c, path)
	if err != nil {
		return nil, err
	}
	return config.Parse(config.Path, []byte(file.XML))
}

// Apply implements operate.Cluster.
func (c *Cluster) Apply(ctx context.Context, doc *xmldoc.Document, o api.ApplyOptions) (api.Change, error) {
	change, err := post[api.Change](ctx, c, "/config", webapi.Application{XML: string(operate.XMLOf(doc)), ApplyOptions: o})
	if refusal, ok := errors.AsType[*webapi.Error](err); ok && refusal.Change != nil {
		change = *refusal.Change
	} else if ok && refusal.Kind == webapi.Outdated {
		err = operate.ErrOutdated
	}
	return change, err
}
