//go:build linux

package channel

import (
	"testing"

	"github.com/haobox/haobox/platform/platformtest"
)

func must[T any](value T, err error) T {
	if err != nil {
		panic(err)
	}
	return value
}

func TestFIPS(t *testing.T) {
	platformtest.InFIPSMode(t, "TestTell", "TestTell_Stranger")
}
