package zvm

import (
	"testing"

	"github.com/haobox/haobox/applets/fence_zvm/smapi"
)

func TestIsStandalone(t *testing.T) {
	t.Parallel()
	for err, want := range map[error]bool{
		&smapi.ResultError{Return: 4, Reason: 3008}: true,
		&smapi.ResultError{Return: 100, Reason: 16}: false,
		smapi.ErrLost: false,
	} {
		if got := IsStandalone(err); got != want {
			t.Errorf("%v: got %t, want %t", err, got, want)
		}
	}
}
