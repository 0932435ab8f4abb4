//go:build linux

package daemon

import (
	"slices"
	"testing"

	"github.com/haobox/haobox/internal/util/finding"
	"github.com/haobox/haobox/platform/platformtest"
)

// TestNoteRivals: during an update, the fenced that reads this file and the rgmanager that writes it may differ in
// their release.
func TestNoteRivals(t *testing.T) {
	t.Parallel()
	files := platformtest.NewEnv(t).Env.FS
	if err := files.MkdirAll(RunDir, 0o700); err != nil {
		t.Fatal(err)
	}
	found := []finding.Finding{{Level: finding.Warning, Text: "a", Remedy: "b"}, {Level: finding.Unknown, Text: "c"}}
	if err := NoteRivals(files, found); err != nil {
		t.Fatal(err)
	}
	text, err := files.ReadFile(RunDir + "/rgmanager.rivals")
	if want := `[{"verdict":"warning","text":"a","fix":"b"}]`; string(text) != want {
		t.Errorf("got %s, %v; want %s", text, err, want)
	}
	if got := notedRivals(files); !slices.Equal(got, found[:1]) {
		t.Errorf("read back: %v", got)
	}
}
