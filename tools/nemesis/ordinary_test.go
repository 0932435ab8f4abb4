package main

import (
	"testing"
	"time"
)

func TestWorseThanAlone(t *testing.T) {
	t.Parallel()
	const margin = 300 * time.Millisecond
	wantError(t, "as without a cluster", worseThanAlone("s1", 3600*time.Millisecond, 3*time.Second, margin), "")
	wantError(t, "more", worseThanAlone("s1", 3700*time.Millisecond, 3*time.Second, margin), "only 3s")
	wantError(t, "it stays", movedAway("s1", "n1", map[string]string{"s1": "n1"}), "")
	wantError(t, "it moves", movedAway("s1", "n1", map[string]string{"s1": "n2"}), "from n1 to n2")
}
