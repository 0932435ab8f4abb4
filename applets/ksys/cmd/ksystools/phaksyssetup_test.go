package ksystools

import (
	"errors"
	"strings"
	"testing"
)

type heldError struct{ error }

func (heldError) Locked() bool { return true }

func TestStateDirError(t *testing.T) {
	t.Parallel()
	for want, err := range map[string]error{
		"another run is in progress":     heldError{errors.New("the lock is held")},
		"cannot use the state directory": errors.New("no space left on device"),
	} {
		if got := stateDirError(err); !strings.Contains(got.Error(), want) {
			t.Errorf("got %v, want %q", got, want)
		}
	}
}
