package roll

import (
	"errors"
	"testing"

	"github.com/haobox/haobox/internal/api"
	"github.com/haobox/haobox/platform/platformtest"
)

func TestStartKeepsItsErrorIfTheRecordIsGone(t *testing.T) {
	env := platformtest.NewEnv(t).Env
	before := api.Operation{OperationSummary: api.OperationSummary{ID: "earlier"}, Attempt: 1}
	refusal := errors.New("the cluster has no quorum")
	if r, err := startResult(env, before, refusal); r.ID != "" || !errors.Is(err, refusal) {
		t.Errorf("got the roll %q and the error %v, want no roll and %v", r.ID, err, refusal)
	}
}
