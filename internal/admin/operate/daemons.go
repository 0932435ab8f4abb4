package operate

import (
	"context"
	"strings"
	"sync"

	"github.com/haobox/haobox/internal/admin/status"
	"github.com/haobox/haobox/internal/admin/why"
	"github.com/haobox/haobox/internal/api"
	"github.com/haobox/haobox/internal/config"
	"github.com/haobox/haobox/internal/daemon/history"
)

// Why implements Cluster.
func (l Local) Why(ctx context.Context, subject string) (e why.Explanation, err error) {
	var hint strings.Builder
	asker := why.Asker{Env: l.Env, Conf: sync.OnceValue(func() *config.Config { return status.Conf(l.Env) })}
	asker.Env.Stderr = &hint
	answer, err := asker.Explain(ctx, subject)
	e.Service, _ = answer.(*api.Why)
	e.Node, _ = answer.(*history.Story)
	e.Hint = strings.TrimSpace(hint.String())
	return e, err
}

// Predict implements Cluster.
func (l Local) Predict(ctx context.Context, event string) (api.Plan, error) {
	return l.daemons().Plan(ctx, event)
}

// Disarm implements Cluster.
func (l Local) Disarm(ctx context.Context, d api.Disarm) (unsaved []string, err error) {
	return l.daemons().Disarm(ctx, d)
}
