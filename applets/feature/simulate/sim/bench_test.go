package sim

import (
	"os"
	"strings"
	"testing"
	"time"

	"github.com/haobox/haobox/conf/resource"
)

// BenchmarkMonth is one run of "haobox config simulate" with its defaults, on the manual's cluster.
func BenchmarkMonth(b *testing.B) {
	text, err := os.ReadFile("../../../../conf/cluster.conf.example")
	if err != nil {
		b.Fatal(err)
	}
	twoNode := strings.NewReplacer(`<quorumd label="QDISK"/>`, "", `expected_votes="3"`,
		`two_node="1" expected_votes="1"`)
	for _, c := range []struct{ name, text string }{{"two_node", twoNode.Replace(string(text))},
		{"disk", string(text)}} {
		b.Run(c.name, func(b *testing.B) {
			cfg := Config{Conf: decode(b, c.text), Rules: resource.Builtin(), Faults: 720 * time.Hour,
				Every: 4 * time.Hour,
				Calm:  true, Together: true, Fencing: true, Events: 10}
			hours := 0.0
			for b.Loop() {
				hours += Run(cfg).Length.Hours()
				cfg.Seed++
			}
			b.ReportMetric(hours/b.Elapsed().Seconds(), "hours/s")
		})
	}
}
