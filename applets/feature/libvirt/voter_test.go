package libvirt

import (
	"context"
	"strings"
	"testing"
	"testing/synctest"

	"github.com/haobox/haobox/platform/platformtest"
)

// The context and the input both end while Follow is reporting. select may see either first, hence the repetitions.
func TestFollow_OrderlyStop(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		env := platformtest.NewEnv(t).Env
		env.Stdin = strings.NewReader("")
		for range 64 {
			ctx, stop := context.WithCancel(t.Context())
			err := Follow(ctx, env, func(error) { stop(); synctest.Wait() }) // There is no fenced.
			stop()
			if err != nil {
				t.Fatal(err)
			}
		}
	})
}
