package configapply

import (
	"errors"
	"testing"

	"github.com/haobox/haobox/conf/confchange"
	"github.com/haobox/haobox/internal/cluster"
)

// TestErrorOf: the errors that callers act on keep their identity on the way from a daemon, whatever their text is.
func TestErrorOf(t *testing.T) {
	t.Parallel()
	for _, want := range []error{ErrOutdated, ErrAlreadyInForce, ErrPendingEdit, ErrInvalid, cluster.ErrNotRunning} {
		outcome := confchange.Outcome{Error: "other words", Code: codeOf(notReloading(want))}
		if !errors.Is(errorOf(outcome), want) {
			t.Errorf("%q is not recognized by its code %q", want, outcome.Code)
		}
	}
}
