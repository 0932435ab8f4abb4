package platform_test

import (
	"os"
	"slices"
	"testing"

	"pgregory.net/rapid"

	"github.com/haobox/haobox/platform/rapidtest"
)

func TestCheck_RepeatsItsInputs(t *testing.T) {
	draw := func() (all []uint64) {
		rapidtest.Check(t, func(t *rapid.T) { all = append(all, rapid.Uint64().Draw(t, "n")) })
		return all
	}
	fresh := os.Getenv("RAPID_SEED") == "0" || slices.Contains(os.Args, "-rapid.seed=0")
	if same := slices.Equal(draw(), draw()); same == fresh {
		t.Errorf("new inputs are asked for: %t; two runs had the same: %t", fresh, same)
	}
}
