package report

import (
	"archive/tar"
	"bytes"
	"errors"
	"io"
	"strings"
	"testing"
	"time"

	"github.com/haobox/haobox/applets/haobox/monitor/why"
)

// TestAddFile: names and texts of any length arrive whole.
func TestAddFile(t *testing.T) {
	t.Parallel()
	var b bytes.Buffer
	const block = 512
	w, at := tar.NewWriter(&b), time.Unix(1700000000, 0)
	texts := []string{"", "a", strings.Repeat("b", block), strings.Repeat("c", 3*block+1)}
	for i, text := range texts {
		if err := addFile(w, strings.Repeat("n", 60*i+1), text, at); err != nil {
			t.Fatal(err)
		}
	}
	if err := w.Close(); err != nil {
		t.Fatal(err)
	}
	r := tar.NewReader(&b)
	for i, want := range texts {
		h, err := r.Next()
		if err != nil {
			t.Fatal(err)
		}
		got, err := io.ReadAll(r)
		if err != nil || string(got) != want || h.Mode != 0o600 || !h.ModTime.Equal(at) ||
			len(h.Name) != 60*i+1 {
			t.Errorf("file %d: %+v, %d bytes, %v", i, h, len(got), err)
		}
	}
	if _, err := r.Next(); !errors.Is(err, io.EOF) {
		t.Errorf("after the last file: %v", err)
	}
}

// TestSources: no name is there twice, and a service's name makes no path.
func TestSources(t *testing.T) {
	t.Parallel()
	seen := map[string]bool{}
	all := Sources()
	for _, subject := range []string{"service:web", "service:../../x"} {
		all = append(all, historySource(t.Context(), why.Asker{}, subject, time.UTC))
	}
	for _, s := range all {
		if seen[s.Name] || strings.Contains(s.Name, "..") && strings.Count(s.Name, "/") != 1 ||
			(s.Path != "") == (s.Command != nil) && s.Ask == nil {
			t.Errorf("%+v", s)
		}
		seen[s.Name] = true
	}
}
