package doctor

import (
	"path"
	"slices"
	"testing"
	"time"

	"github.com/google/go-cmp/cmp"

	"github.com/haobox/haobox/conf/config"
	"github.com/haobox/haobox/internal/util/finding"
	"github.com/haobox/haobox/platform/platformtest"
)

// TestStoragePause: each timeout that ends within the pause is a warning.
func TestStoragePause(t *testing.T) {
	t.Parallel()
	files := platformtest.NewEnv(t).Env.FS
	for name, value := range map[string]string{
		"class/iscsi_session/session1/recovery_tmo": "120", "class/iscsi_session/session2/recovery_tmo": "15",
		"class/fc_remote_ports/rport-0/dev_loss_tmo": "60", "class/fc_remote_ports/rport-0/fast_io_fail_tmo": "off",
		"bus/ccw/devices/0.0.0200/failfast": "1", "bus/ccw/devices/0.0.0200/timeout": "0",
		"bus/ccw/devices/0.0.0201/failfast": "0", "bus/ccw/devices/0.0.0201/timeout": "30",
	} {
		_ = files.MkdirAll(path.Dir("/sys/"+name), 0o755) // The write reports it.
		err := files.WriteFile("/sys/"+name, []byte(value+"\n"), 0o644)
		if err != nil {
			t.Fatal(err)
		}
	}
	f, r := &Facts{Conf: &config.Config{Storage: config.Storage{MaxPause: time.Minute}}}, new(finding.List)
	f.DiskTimeouts = slices.Concat(transportTimeouts(files), dasdTimeouts(files),
		multipathTimeouts("a on\nb off\nc -\nd 4 chk\ne 24 chk\nf 10 sec\n"))
	checkStoragePause(f, r)
	var got []string
	for _, x := range *r {
		got = append(got, x.Text)
	}
	const but = " s, but the storage may pause for 60 s"
	want := []string{"iSCSI fails the I/O of session2 after 15" + but,
		"Fibre Channel fails the I/O of rport-0 after 60" + but, "DASD 0.0.0200 fails its I/O after 0" + but,
		"DASD 0.0.0201 fails its I/O after 30" + but, "multipath fails the I/O of b after 0" + but,
		"multipath fails the I/O of c after 0" + but, "multipath fails the I/O of d after 20" + but}
	if diff := cmp.Diff(want, got); diff != "" {
		t.Error(diff)
	}
}
