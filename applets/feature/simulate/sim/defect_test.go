package sim

import (
	"strings"
	"testing"

	"github.com/haobox/haobox/conf/resource"
)

// TestParseDefect reads defects, and refuses those that cannot happen.
func TestParseDefect(t *testing.T) {
	t.Parallel()
	conf := roleScene(t, 2, ocfServices).conf
	for text, want := range map[string]string{
		"start of script:a fails":                    "",
		"restart of ip:10.0.0.1 does nothing on b":   "",
		"promote of ocf:r does not hold once":        "",
		"stop of script:a works but fails on a once": "",
		"start of script:a":                          "is no defect: write",
		"check of script:a does not hold":            "a check either",
		"start of script:a fails on z":               "there is no node z",
		"start of script:z fails":                    "no service starts and checks a resource script:z",
		"demote of script:a fails":                   "no service promotes script:a",
	} {
		d, err := ParseDefect(text)
		if err == nil {
			err = Config{Conf: conf, Rules: resource.Builtin(), Defects: []Defect{d}}.Check()
		}
		if want == "" && (err != nil || d.String() != text) || want != "" && (err == nil ||
			!strings.Contains(err.Error(), want)) {
			t.Errorf("%q: %q, %v; want %q", text, d, err, want)
		}
	}
}
