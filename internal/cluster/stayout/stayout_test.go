package stayout

import (
	"cmp"
	"testing"

	"github.com/haobox/haobox/internal/config/corosyncconf"
	"github.com/haobox/haobox/platform/platformtest"
)

// Only a corosync.conf that haobox has made is set aside.
func TestBegin(t *testing.T) {
	t.Parallel()
	for text, place := range map[string]string{corosyncconf.Marker: CorosyncPath, "totem {}": corosyncconf.Path} {
		files, reason := platformtest.NewEnv(t).FS, &Reason{Text: "it is old", Remedy: "replace it"}
		err := cmp.Or(files.MkdirAll("/etc/corosync", 0o755), files.WriteFile(corosyncconf.Path, []byte(text), 0o644),
			Begin(files, reason), Begin(files, reason))
		if got := Current(files); err != nil || got == nil || *got != *reason {
			t.Fatalf("the reason is %v: %v", got, err)
		}
		for _, name := range []string{CorosyncPath, corosyncconf.Path} {
			if got, _ := files.ReadFile(name); (string(got) == text) != (name == place) {
				t.Errorf("%s has %q", name, got)
			}
		}
		if err := End(files); err != nil || Current(files) != nil {
			t.Errorf("the node still stays out: %v", err)
		}
	}
}
