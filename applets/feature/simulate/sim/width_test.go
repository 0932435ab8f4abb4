package sim

import (
	"fmt"
	"strings"
	"testing"
	"time"

	"github.com/google/go-cmp/cmp"

	"github.com/haobox/haobox/conf/resource"
)

// wideRun returns the defaults of "haobox config simulate" for a cluster of z/VM guests. Each service has an address,
// a file system and a script, and prefers two neighbouring nodes.
func wideRun(t testing.TB, nodes, services int, faults time.Duration) Config {
	var b strings.Builder
	b.WriteString(`<cluster name="alpha" config_version="1"><fence_daemon post_join_delay="120"/><clusternodes>`)
	for k := 1; k <= nodes; k++ {
		fmt.Fprintf(&b, `<clusternode name="n%d" nodeid="%[1]d"><fence><method name="m">
			<device name="vm" port="N%[1]d"/></method></fence></clusternode>`, k)
	}
	b.WriteString(`</clusternodes><fencedevices><fencedevice name="vm" agent="fence_zvmip" ipaddr="127.0.0.1"
		disable_ssl="1" login="CMANAGER" passwd="SECRET"/></fencedevices><rm><failoverdomains>`)
	for k := 1; k <= nodes; k++ {
		fmt.Fprintf(&b, `<failoverdomain name="d%d" ordered="1"><failoverdomainnode name="n%[1]d" priority="1"/>
			<failoverdomainnode name="n%d" priority="2"/></failoverdomain>`, k, k%nodes+1)
	}
	b.WriteString(`</failoverdomains>`)
	for s := range services {
		fmt.Fprintf(&b, `<service name="s%d" domain="d%d" recovery="restart"><ip address="10.%d.%d.9/24"/>
			<fs name="fs%[1]d" device="LABEL=d%[1]d" mountpoint="/srv/d%[1]d" fstype="ext4"/>
			<script name="app%[1]d" file="/etc/init.d/app%[1]d"/></service>`, s, s%nodes+1, 1+s/250, s%250+1)
	}
	b.WriteString(`</rm></cluster>`)
	return Config{
		Conf: decode(t, b.String()), Rules: resource.Builtin(), Faults: faults, Every: 4 * time.Hour, Calm: true,
		Together: true, Fencing: true, Events: 10,
	}
}

// TestRun_Growth: ten times the services take at most twelve times the allocations.
func TestRun_Growth(t *testing.T) {
	allocations := func(services int) float64 {
		cfg := wideRun(t, 4, services, 24*time.Hour)
		return testing.AllocsPerRun(1, func() { Run(cfg) })
	}
	if few, many := allocations(10), allocations(100); many > 12*few {
		t.Errorf("%.0f allocations, and %.0f with ten times the services", few, many)
	}
}

// TestRunAll_Progress: the share grows in equal steps, also within a run, and ends at 1.
func TestRunAll_Progress(t *testing.T) {
	t.Parallel()
	var got, want []float64
	for step := range 2 * ProgressSteps {
		want = append(want, float64(step+1)/(2*ProgressSteps))
	}
	seeds := Seeds{Config: wideRun(t, 3, 1, 8*time.Hour), Count: 2}
	report, _ := seeds.RunAll(t.Context(), func(share float64) { got = append(got, share) })
	if diff := cmp.Diff(want, got); diff != "" {
		t.Errorf("(-want +got):\n%s", diff)
	}
	if report.Seeds != 2 || len(report.Losses) != 2 {
		t.Errorf("%d runs, and the losses %v", report.Seeds, report.Losses)
	}
}

// BenchmarkWidth is ten days of "haobox config simulate" at several numbers of nodes and services.
func BenchmarkWidth(b *testing.B) {
	for _, size := range [][2]int{{3, 10}, {16, 100}, {16, 1000}} {
		b.Run(fmt.Sprintf("%dx%d", size[0], size[1]), func(b *testing.B) {
			cfg := wideRun(b, size[0], size[1], 240*time.Hour)
			b.ReportAllocs()
			for b.Loop() {
				b.ReportMetric(float64(Run(cfg).Faults), "faults/op")
			}
		})
	}
}
