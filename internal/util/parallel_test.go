package util_test

import (
	"io"
	"slices"
	"sync"
	"testing"

	"github.com/haobox/haobox/internal/util/parallel"
)

func TestRun(t *testing.T) {
	t.Parallel()
	want := []error{nil, io.EOF, nil}
	var begun sync.WaitGroup
	begun.Add(len(want))
	got := parallel.Run(len(want), func(i int) error {
		begun.Done()
		begun.Wait() // No call ends before all have begun.
		return want[i]
	})
	if !slices.Equal(got, want) {
		t.Errorf("got %v, want %v", got, want)
	}
}
