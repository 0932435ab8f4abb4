package postgres

import (
	"os/exec"
	"path/filepath"
	"regexp"
	"slices"
	"testing"

	"github.com/google/go-cmp/cmp"

	"github.com/haobox/haobox/platform/testskip"
)

// TestStoredRecords reads what earlier releases have left beside a standby whose rebuild has failed halfway, after
// two promotions. tools/record-state has made those files.
func TestStoredRecords(t *testing.T) {
	t.Parallel()
	testskip.IfForeign(t, "reads the sources")
	archives, err := filepath.Glob("../../../testdata/compat/stored/*/node.tar.gz")
	if len(archives) == 0 {
		t.Fatalf("there are no stored files: %v", err)
	}
	for _, archive := range archives {
		t.Run(filepath.Base(filepath.Dir(archive)), func(t *testing.T) {
			t.Parallel()
			withFakeNode(t, func(f *fakeNode) {
				if out, err := exec.Command("tar", "-C", f.env.Root, "-xzf", archive).CombinedOutput(); err != nil {
					f.t.Fatalf("%v: %s", err, out)
				}
				checkStoredRecords(f)
			})
		})
	}
}

func checkStoredRecords(f *fakeNode) {
	var guarded []Guarded
	entries, _ := f.env.FS.ReadDir(guardedFolder) // The comparison shows a failure.
	for _, e := range entries {
		if x, ok := readGuarded(f.env.FS, guardedFolder+"/"+e.Name()); ok {
			guarded = append(guarded, x)
		}
	}
	if diff := cmp.Diff([]Guarded{{
		Data: "/data", Name: "db", User: "postgres", Config: "/etc/pg/postgresql.conf", Service: "db-data", Node: "n1",
		WasPrimary: true,
	}}, guarded); diff != "" || len(ListGuarded(f.env.FS)) != 1 {
		f.t.Errorf("the guarded folders (-want +got):\n%s", diff)
	}

	f.params[0].Value = "/data"
	dir := f.parts("start").dir
	if got := parseArchived(dir.readData(archivedFile)); got != (archived{3, 3, 9 << 20, 3}) {
		f.t.Errorf("the archive is complete up to %v", got)
	}

	f.remove("/data") // So the node's own files must come from the saved copy.
	system := regexp.MustCompile(`"system":"(\d+)"`).FindStringSubmatch(f.get("/data.settings/files.json"))[1]
	own := dir.saveLocalFiles(f.t.Context(), &upstream{version: "15", system: system})
	isAutoConf := func(file localFile) bool {
		return file.Name == autoConf && string(file.Content) == "work_mem = '7MB'\n" && file.Mode == 0o600
	}
	if !slices.ContainsFunc(own, isAutoConf) {
		f.t.Errorf("the node's own files are %+v", own)
	}
}
