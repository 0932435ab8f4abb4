//go:build !linux

package confcheck

import (
	"context"

	"github.com/haobox/haobox/internal/config/confchange"
	"github.com/haobox/haobox/internal/util/xmldoc"
	"github.com/haobox/haobox/platform"
)

// Plan returns an empty plan: a cluster runs only on Linux.
func Plan(context.Context, platform.Env, *xmldoc.Document) (confchange.Plan, error) {
	return confchange.Plan{}, nil
}
