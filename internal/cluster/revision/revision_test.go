package revision

import (
	"fmt"
	"testing"
	"time"

	"github.com/haobox/haobox/conf/config"
	"github.com/haobox/haobox/platform/platformtest"
)

func TestRecord_Bounds(t *testing.T) {
	t.Parallel()
	files := platformtest.NewEnv(t).FS
	record := func(cluster string, version int) (versions []int) {
		doc, err := config.Parse("", fmt.Appendf(nil, `<cluster name=%q config_version="%d"/>`, cluster, version))
		if err == nil {
			err = Record(files, time.Time{}, nil, config.Decode(doc))
		}
		if err == nil {
			versions, err = allVersions(files)
		}
		if err != nil {
			t.Fatal(err)
		}
		return versions
	}
	for version := 1; version <= Most; version++ {
		record("a", version)
	}
	if got := record("a", Most+1); len(got) != Most || got[0] != Most+1 || got[Most-1] != 2 {
		t.Errorf("one too many: %v", got)
	}
	if got := fmt.Sprint(record("a", 3)); got != "[3 2]" {
		t.Errorf("the cluster has begun again: %s", got)
	}
	if got := fmt.Sprint(record("b", 9)); got != "[9]" {
		t.Errorf("another cluster: %s", got)
	}
}

func TestRecord_PasswordBecomesSecret(t *testing.T) {
	t.Parallel()
	files := platformtest.NewEnv(t).FS
	var old *config.Config
	for i, password := range []string{"FIRST", "SECOND", "secret:zvm"} {
		doc, err := config.Parse("", fmt.Appendf(nil,
			`<cluster name="c" config_version="%d"><fencedevice name="d" passwd=%q/></cluster>`, i+1, password))
		if err == nil {
			err = Record(files, time.Time{}, old, config.Decode(doc))
		}
		if err != nil {
			t.Fatal(err)
		}
		old = config.Decode(doc)
	}
	for version := 1; version <= 3; version++ {
		doc, err := Read(files, version)
		if err != nil || doc.Root.Child("fencedevice").Get("passwd") != "secret:zvm" {
			t.Errorf("version %d has kept its password: %v", version, err)
		}
	}
}
