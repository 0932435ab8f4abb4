package qdisk

import (
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/haobox/haobox/applets/qdiskd/quorumdisk"
	"github.com/haobox/haobox/conf/confchange"
	"github.com/haobox/haobox/conf/config"
	"github.com/haobox/haobox/platform"
	"github.com/haobox/haobox/platform/platformtest"
)

// fine is how a nil error prints.
const fine = "<nil>"

func must(t *testing.T, err error) {
	t.Helper()
	if err != nil {
		t.Fatal(err)
	}
}

// image is a disk in memory.
type image []byte

func (image) SectorSize() int                    { return 512 }
func (m image) ReadAt(b []byte, at int64) error  { copy(b, m[at:][:len(b)]); return nil }
func (m image) WriteAt(b []byte, at int64) error { copy(m[at:], b); return nil }

// beating has a new heartbeat of node 2 at each read.
type beating struct {
	image
	beats uint64
}

func (m *beating) ReadAt(b []byte, at int64) error {
	m.beats++
	_ = quorumdisk.WriteStatus(m, 2, quorumdisk.Status{Node: 2, State: quorumdisk.StateRunning, Timestamp: m.beats})
	return m.image.ReadAt(b, at)
}

func TestCheckContent(t *testing.T) {
	t.Parallel()
	const size = 12<<20 + 512
	for name, tc := range map[string]struct {
		label  string
		dataAt int
		beats  bool
		want   string
	}{
		"zeros":                   {want: fine},
		"a partition table":       {dataAt: 510, want: "holds data"},
		"the second LUKS header":  {dataAt: 4 << 20, want: "holds data"},
		"a signature at the end":  {dataAt: size - 1, want: "holds data"},
		"our old label":           {label: "ours", want: fine},
		"data behind our label":   {label: "ours", dataAt: 1 << 20, want: "holds data"},
		"a heartbeat on our disk": {label: "ours", beats: true, want: "node 2 is writing"},
		"another label":           {label: "theirs", want: "another cluster"},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			m := make(image, size)
			var open quorumdisk.Disk = m
			if tc.label != "" {
				must(t, quorumdisk.Format(m, quorumdisk.Header{Label: tc.label}, 1, nil))
			}
			if tc.dataAt > 0 {
				m[tc.dataAt] = 1
			}
			if tc.beats {
				open = &beating{image: m}
			}
			d := disk{platform.Env{Clock: platform.SystemClock{}}, "/dev/q"}
			_, err := d.checkContent(t.Context(), open, size, func(label string) bool { return label == "ours" })
			if !strings.Contains(fmt.Sprint(err), tc.want) {
				t.Errorf("got %v, want %q", err, tc.want)
			}
		})
	}
}

// TestEdit checks that an edit is valid and complete, and that revert brings the old file back.
func TestEdit(t *testing.T) {
	t.Parallel()
	const hasDisk = `<cman expected_votes="3"/><quorumd label="old" site="X"/>`
	for name, tc := range map[string]struct {
		nodes             int
		head, label, want string
	}{
		"a pair":                  {2, `<cman expected_votes="1" two_node="1"/>`, "new", fine},
		"a pair without two_node": {2, "", "new", fine},
		"four nodes":              {4, "", "new", fine},
		"a disk without fencing":  {2, hasDisk, "", fine},
		"one node":                {1, "", "new", "two nodes"},
		"a quorum device":         {2, `<qdevice host="q"/>`, "new", "quorum device remove"},
		"a disk has come":         {2, hasDisk, "new", "somebody else"},
		"the disk has gone":       {2, "", "", "somebody else"},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			text := fmt.Appendf(nil, `<cluster name="c" config_version="1">%s<clusternodes>`, tc.head)
			for i := range tc.nodes { // The names that we prefer are taken.
				text = fmt.Appendf(text, `<clusternode name="n%d" nodeid="%[1]d"><fence><method name="qdisk">`+
					`<device name="qdisk" port="%[1]d"/></method></fence></clusternode>`, i+1)
			}
			old, err := config.Parse("cluster.conf", append(text,
				`</clusternodes><fencedevices><fencedevice name="qdisk" agent="x"/></fencedevices></cluster>`...))
			must(t, err)
			a, doc := addition{Label: tc.label, Settings: Settings{Site: "C"}}, old.Clone()
			a.Before, err = a.edit(doc)
			if !strings.Contains(fmt.Sprint(err), tc.want) {
				t.Fatalf("got %v, want %q", err, tc.want)
			}
			if err == nil && !isComplete(config.Decode(doc)) {
				t.Errorf("after the edit:\n%s", doc.Bytes())
			}
			a.revert(doc)
			if confchange.SaysMore(old, doc) {
				t.Errorf("after the rollback:\n%s", doc.Bytes())
			}
		})
	}
}

func isComplete(c *config.Config) bool {
	for _, n := range c.Nodes {
		if len(n.Methods) != 2 || !c.RunsQdisk(n.Methods[1]) {
			return false
		}
	}
	return config.Validate(c.Doc, config.Options{}).Valid() && c.ExpectedVotes() == 2*len(c.Nodes)-1 &&
		c.Quorumd.Site == "C" && c.Quorumd.Watchdog != ""
}

func TestStatus_Err(t *testing.T) {
	t.Parallel()
	voting, next := Node{Voting: true}, Node{NextInLine: true}
	for name, tc := range map[string]struct {
		status Status
		good   bool
	}{
		"all vote":             {Status{Nodes: []Node{voting, voting}}, true},
		"one does not":         {Status{Nodes: []Node{voting, next}}, false},
		"only the master":      {Status{MasterWins: true, Nodes: []Node{next, voting}}, true},
		"no master":            {Status{MasterWins: true, Nodes: []Node{next, next}}, false},
		"no successor":         {Status{MasterWins: true, Nodes: []Node{voting, {}}}, false},
		"one cannot be fenced": {Status{Nodes: []Node{voting, {Voting: true, Fault: "no guarantee"}}}, false},
	} {
		if err := tc.status.Err(); (err == nil) != tc.good {
			t.Errorf("%s: %v", name, err)
		}
	}
}

func write(t *testing.T, files platform.FS, name, text string) {
	t.Helper()
	must(t, files.MkdirAll(filepath.Dir(name), 0o755))
	must(t, os.WriteFile(files.Path(name), []byte(text), 0o600))
}

func TestISCSITarget_BelowMultipath(t *testing.T) {
	t.Parallel()
	files := platformtest.NewEnv(t).FS
	const path = "/sys/devices/platform/host2/session3/target2:0:0/2:0:0:0/block/sdb"
	write(t, files, path+"/dev", "")
	write(t, files, "/sys/class/block/dm-0/slaves/sdb", "")
	write(t, files, "/sys/class/iscsi_session/session3/targetname", "iqn.q\n")
	must(t, os.Symlink(files.Path(path), files.Path("/sys/class/block/sdb")))
	if got := iscsiTarget(files, "/sys/class/block/dm-0"); got != "iqn.q" {
		t.Errorf("got %q", got)
	}
}

func TestDiag288IsTemporary(t *testing.T) {
	t.Parallel()
	files := platformtest.NewEnv(t).FS
	for _, step := range []struct {
		file, text string
		want       bool
	}{
		{"/etc/modules-load.d/a.conf", "# diag288_wdt\n", false},
		{"/sys/module/diag288_wdt/initstate", "live\n", true},
		{"/etc/modules-load.d/b.conf", "loop\ndiag288_wdt\n", false},
	} {
		write(t, files, step.file, step.text)
		if diag288IsTemporary(files) != step.want {
			t.Errorf("with %s: want %v", step.file, step.want)
		}
	}
}
