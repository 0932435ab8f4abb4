package doctor

import (
	"fmt"
	"time"

	"github.com/haobox/haobox/internal/util/finding"
)

// DiskTimeout is a setting outside of cluster.conf that gives up on a silent disk.
type DiskTimeout struct {
	// What says what happens, such as "multipath fails the I/O of data".
	What string
	// After is how long the disk may be silent before that happens.
	After time.Duration
	// Fix says how to raise it.
	Fix string
}

// checkStoragePause checks that the layers below the cluster outlast max_pause too. If one gives up earlier, the
// services get I/O errors during a pause that the cluster was told to sit out.
//
// The result is the text of the "ok" line, which is shown only if no finding was added to r. It is "" if the check
// does not apply.
func checkStoragePause(f *Facts, r *finding.List) string {
	if f.Conf == nil || f.Conf.Storage.MaxPause == 0 {
		return ""
	}
	pause := f.Conf.Storage.MaxPause
	for _, t := range f.DiskTimeouts {
		if t.After <= pause {
			r.Add(finding.Warning, fmt.Sprintf("%s after %.0f s, but the storage may pause for %.0f s",
				t.What, t.After.Seconds(), pause.Seconds()), t.Fix)
		}
	}
	return fmt.Sprintf("no timeout of multipath, iSCSI, FCP, DASD or sbd expires during a pause of %.0f s",
		pause.Seconds())
}
