package agents

import (
	"errors"
	"testing"

	"github.com/haobox/haobox/platform/platformtest"
)

// An unset OffVariable is empty, too, and proves nothing.
func TestProveInactive_NoName(t *testing.T) {
	t.Parallel()
	c := &Call{Env: platformtest.NewEnv(t).Env}
	if proof, err := (Machine{}).ProveInactive(t.Context(), c, ""); !errors.Is(err, errNoNode) {
		t.Errorf("got %q, %v; want %v", proof, err, errNoNode)
	}
}
