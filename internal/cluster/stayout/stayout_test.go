package stayout_test

import (
	"strings"
	"testing"

	"github.com/haobox/haobox/conf/corosyncconf"
	"github.com/haobox/haobox/internal/cluster/stayout"
	"github.com/haobox/haobox/platform/platformtest"
)

// Only a corosync.conf that haobox has made is set aside.
func TestBegin(t *testing.T) {
	t.Parallel()
	for text, place := range map[string]string{corosyncconf.Marker: stayout.CorosyncPath,
		"totem {}": corosyncconf.Path} {
		files, reason := platformtest.NewEnv(t).FS, &stayout.Reason{Text: "it is old", Remedy: "replace it"}
		if err := files.MkdirAll("/etc/corosync", 0o755); err != nil {
			t.Fatal(err)
		}
		if err := files.WriteFile(corosyncconf.Path, []byte(text), 0o644); err != nil {
			t.Fatal(err)
		}
		for range 2 { // The second call changes nothing.
			if err := stayout.Begin(files, reason); err != nil {
				t.Fatal(err)
			}
		}
		if got := stayout.Current(files); got == nil || *got != *reason || !stayout.HasBegun(files) {
			t.Fatalf("the reason is %v", got)
		}
		for _, name := range []string{stayout.CorosyncPath, corosyncconf.Path} {
			if got, _ := files.ReadFile(name); (string(got) == text) != (name == place) {
				t.Errorf("%s has %q", name, got)
			}
		}
		if err := stayout.End(files); err != nil || stayout.Current(files) != nil {
			t.Errorf("the node still stays out: %v", err)
		}
	}
}

// A record that cannot be read keeps the node out, but does not prove that corosync has been stopped.
func TestCurrent_Unreadable(t *testing.T) {
	t.Parallel()
	files := platformtest.NewEnv(t).FS
	if reason := stayout.Current(files); reason != nil {
		t.Fatalf("a node without a record stays out: %v", reason)
	}
	if err := files.MkdirAll("/var/lib/haobox/stays-out.json", 0o755); err != nil { // Not even root can read that.
		t.Fatal(err)
	}
	if reason := stayout.Current(files); reason == nil || !strings.Contains(reason.Text, "stays-out.json") {
		t.Errorf("the reason is %v, want one that names the file", reason)
	}
	if stayout.HasBegun(files) {
		t.Error("the node counts as taken out")
	}
}
