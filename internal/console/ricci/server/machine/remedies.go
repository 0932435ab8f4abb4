//go:build linux

package machine

import (
	"context"

	"github.com/haobox/haobox/internal/admin/drill"
	"github.com/haobox/haobox/internal/api"
)

// PrepareDrill returns what RunDrill would do now.
func (m *machine) PrepareDrill(ctx context.Context, r api.DrillRequest) (api.Drill, error) {
	return drill.Prepare(ctx, m.env, r)
}

// RunDrill leads a drill.
func (m *machine) RunDrill(ctx context.Context, r api.DrillRequest, progress func(api.Drill)) (api.Drill, error) {
	return drill.Run(ctx, m.env, r, progress)
}
