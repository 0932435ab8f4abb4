package postgres

import (
	"testing"
	"time"
)

func TestParseTarget(t *testing.T) {
	local := time.FixedZone("", 2*60*60)
	for text, want := range map[string]string{
		"latest":                        " ",
		"0/3000a60":                     "lsn 0/3000A60",
		"before the update":             "name before the update",
		"2026-03-01 14:30":              "time 2026-03-01 14:30:00+02:00",
		"2026-03-01T14:30:05Z":          "time 2026-03-01 14:30:05+00:00",
		"2026-03-01 14:30:05.123456-05": "time 2026-03-01 14:30:05.123456-05:00",
		"2026-03-01 14:30:05 +0530":     "time 2026-03-01 14:30:05+05:30",
		"2026-03-01":                    "error",
		"14:30":                         "error",
		"a\nb":                          "error",
		"":                              "error",
	} {
		target, err := ParseTarget(text, local)
		got := target.Kind + " " + target.Value
		if err != nil {
			got = "error"
		}
		if got != want {
			t.Errorf("%q gives %q, want %q", text, got, want)
		}
	}
}
