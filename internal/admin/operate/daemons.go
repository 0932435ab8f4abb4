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

// Why says why a service is where it is, or what has happened to a node.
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

// Predict returns what would happen after an event, such as "kill n1". It changes nothing.
func (l Local) Predict(ctx context.Context, event string) (api.Plan, error) {
	return l.daemons().Plan(ctx, event)
}
