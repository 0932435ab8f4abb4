package statuspage

import (
	"slices"
	"testing"

	"github.com/haobox/haobox/internal/api"
	"github.com/haobox/haobox/internal/util/finding"
)

func TestJudge_DiskAlmostFull(t *testing.T) {
	t.Parallel()
	f := well()
	g := &f.Status.Services[0]
	g.Disks = []api.ServiceDisk{{Dir: "/srv/a b", Size: 20 << 30, UsedPercent: 12, InodesPercent: 97}}
	before := Judge(f)
	g.Disks[0].AlmostFull = true
	p := Judge(f)
	if !before.OK() || len(p.Problems) != 1 || !slices.Equal(p.CanLose, before.CanLose) {
		t.Fatalf("before: %+v; after: %+v, and it can lose %v", before.Problems, p.Problems, p.CanLose)
	}
	name := shortName(g.Name)
	want := finding.Finding{
		Level: finding.Bad, Kind: KindDiskFull, Object: name,
		Text:   name + " is running out of disk space: /srv/a b uses 97% of its inodes and 12% of 20 GiB",
		Remedy: `delete files, or enlarge the disk and run "haobox service grow ` + name + ` '/srv/a b'"`,
	}
	if x := p.Problems[0]; x.Line() != want.Line() || x.Kind != want.Kind || !new(Remembered).deservesAlert(x) {
		t.Errorf("got %+v, want %+v", x, want)
	}
}
