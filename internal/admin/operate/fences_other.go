//go:build !linux

package operate

import (
	"context"
	"errors"

	"github.com/haobox/haobox/internal/api"
)

// ProveFencing implements Cluster.
func (Local) ProveFencing(context.Context, string, bool) ([]api.ProofStatus, error) {
	return nil, errors.New("fenced runs on Linux only")
}
