package statuspage

import (
	"cmp"
	"fmt"
	"time"

	"github.com/haobox/haobox/internal/api"
	"github.com/haobox/haobox/internal/util/finding"
	"github.com/haobox/haobox/internal/util/phrase"
	"github.com/haobox/haobox/internal/util/shell"
)

// KindDiskFull is the problem of a service whose disk is almost out of space or inodes.
const KindDiskFull finding.Kind = "disk-almost-full"

// DiskRemedy says what to do about a disk of a service that is almost full.
func DiskRemedy(service string, d api.ServiceDisk) string {
	command := shell.Join([]string{"haobox", "service", "grow", shortName(service), d.Dir})
	return `delete files, or enlarge the disk and run "` + command + `"`
}

// judgeDisks adds one problem for all disks of a service that are almost full.
func (j *serviceJudge) judgeDisks(g api.Service, row *ServiceRow) {
	var texts []string
	var remedy string
	for _, d := range g.Disks {
		if d.AlmostFull {
			texts = append(texts, fmt.Sprintf("%s uses %s", d.Dir, d.Usage()))
			remedy = cmp.Or(remedy, DiskRemedy(g.ConfiguredName(), d))
		}
	}
	if texts != nil {
		text := "is running out of disk space: " + phrase.Clauses(texts)
		j.reporter(row)(finding.Bad, KindDiskFull, time.Time{}, text, remedy)
	}
}
