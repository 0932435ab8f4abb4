package haobox

import (
	"testing"
	"time"
)

func TestParseLogTime(t *testing.T) {
	t.Parallel()
	now := time.Date(2026, 5, 17, 3, 30, 0, 0, time.FixedZone("", 3600))
	for word, want := range map[string]string{
		"10m": "2026-05-17 03:20:00.000", "2d": "2026-05-15 03:30:00.000", "03:15": "2026-05-17 03:15:00.000",
		"23:00:05": "2026-05-16 23:00:05.000", "2026-05-01": "2026-05-01 00:00:00.000", "": "", "d": "",
		"2026-05-17 03:15:01.250": "2026-05-17 03:15:01.250", "2026-05-17T01:00:00Z": "2026-05-17 02:00:00.000",
	} {
		at, err := parseLogTime(word, now)
		if got := at.In(now.Location()).Format(logTime); err == nil && got != want || err != nil && want != "" {
			t.Errorf("%q: %s, %v", word, got, err)
		}
	}
}
