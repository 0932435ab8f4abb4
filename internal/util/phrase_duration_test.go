package util_test

import (
	"testing"
	"time"

	"github.com/haobox/haobox/internal/util/phrase"
)

func TestDuration(t *testing.T) {
	t.Parallel()
	for text, want := range map[string]string{
		"0s": "0 s", "250us": "0.25 ms", "200ms": "200 ms", "999.7ms": "1 s", "1.5s": "1.5 s", "3.651s": "3.65 s",
		"-2s": "-2 s", "90s": "90 s", "119.999s": "2 min", "150s": "2 min 30 s", "10m": "10 min", "59m59.9s": "1 h",
		"2h5m3s": "2 h 5 min", "24h": "24 h", "47h59m50s": "2 days", "75h": "3 days 3 h",
	} {
		d, err := time.ParseDuration(text)
		if got := phrase.Duration(d); err != nil || got != want {
			t.Errorf("Duration(%s) = %q, %v; want %q", text, got, err, want)
		}
	}
}
