package statefile_test

import (
	"errors"
	"io/fs"
	"testing"

	"github.com/google/go-cmp/cmp"

	"github.com/haobox/haobox/internal/util/statefile"
	"github.com/haobox/haobox/platform/host"
)

type record struct {
	Name  string `json:"name"`
	Count int    `json:"count"`
}

func TestJSON_Bytes(t *testing.T) {
	t.Parallel()
	for want, file := range map[string]statefile.JSON[record]{
		`{"name":"a","count":1}`:                     {Path: "/new/folder/x", Mode: statefile.Private},
		"{\n\t\"name\": \"a\",\n\t\"count\": 1\n}\n": {Path: "/x", Mode: statefile.Public, Indent: true},
	} {
		files := host.NewFS(t.TempDir())
		if got, err := file.Read(files); got != (record{}) || err != nil {
			t.Errorf("a missing file has %v: %v", got, err)
		}
		if err := file.Write(files, record{"a", 1}); err != nil {
			t.Fatal(err)
		}
		text, _ := files.ReadFile(file.Path)
		if diff := cmp.Diff(want, string(text)); diff != "" {
			t.Errorf("(-want +got)\n%s", diff)
		}
		if info, err := files.Stat(file.Path); err != nil || info.Mode() != fs.FileMode(file.Mode) {
			t.Errorf("%s: %v, %v; want the mode %o", file.Path, info, err, file.Mode)
		}
	}
}

func TestJSON_OldContent(t *testing.T) {
	t.Parallel()
	file := statefile.JSON[record]{Path: "/x", Mode: statefile.Public}
	for name, tc := range map[string]struct {
		text              string
		want              record
		readErr, writeErr error
	}{
		"a field of a later release": {`{"name":"a","new":true}`, record{Name: "a"}, nil, nil},
		"empty":                      {"", record{}, statefile.ErrDamaged, nil},
		"half right":                 {`{"name":"a","count":"x"}`, record{}, statefile.ErrDamaged, nil},
		"a later format":             {"haobox format 2\n{}", record{}, statefile.ErrNewer, statefile.ErrNewer},
	} {
		files := host.NewFS(t.TempDir())
		if err := files.WriteFile(file.Path, []byte(tc.text), 0o644); err != nil {
			t.Fatal(err)
		}
		if got, err := file.Read(files); got != tc.want || !errors.Is(err, tc.readErr) {
			t.Errorf("%s: read %v, %v; want %v, %v", name, got, err, tc.want, tc.readErr)
		}
		writeErr := file.Write(files, record{"b", 2})
		appendErr := statefile.File{Path: file.Path}.Append(files, []byte("\n"))
		if !errors.Is(writeErr, tc.writeErr) || !errors.Is(appendErr, tc.writeErr) {
			t.Errorf("%s: write: %v, append: %v; want %v", name, writeErr, appendErr, tc.writeErr)
		}
		want := `{"name":"b","count":2}` + "\n"
		if tc.writeErr != nil {
			want = tc.text
		}
		if text, _ := files.ReadFile(file.Path); string(text) != want {
			t.Errorf("%s: the file has %q, want %q", name, text, want)
		}
	}
}
