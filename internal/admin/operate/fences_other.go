//go:build !linux

package operate

import (
	"context"
	"errors"

	"github.com/haobox/haobox/internal/api"
)

// ProveFencing asks the fence devices now about a node, or with "" about all, and returns Proofs. insist sends a
// password however often it was refused.
func (Local) ProveFencing(context.Context, string, bool) ([]api.ProofStatus, error) {
	return nil, errors.New("fenced runs on Linux only")
}
