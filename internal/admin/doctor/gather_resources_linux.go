package doctor

import (
	"cmp"
	"context"

	"github.com/haobox/haobox/internal/cluster/localnode"
	"github.com/haobox/haobox/internal/daemon"
	"github.com/haobox/haobox/internal/services/rivals"
)

// resources examines this node itself, so that it works before the cluster runs. It asks rgmanager for the others.
func (e examiner) resources(ctx context.Context, f *Facts) (answer, error) {
	if len(f.claims("")) == 0 {
		return nil, nil
	}
	name, _ := localnode.LocalName(e.env, f.Conf) // names reports it
	found := rivals.ThisNode(e.env, cmp.Or(name, f.Host)).Inspect(ctx, f.claims(name))
	found = append(found, daemon.AskRivals(ctx, e.env, false)...)
	return func(f *Facts) { f.Rivals = found }, nil
}
