package explain_test

import (
	"testing"

	"github.com/google/go-cmp/cmp"

	"github.com/haobox/haobox/applets/haobox/config/explain"
	"github.com/haobox/haobox/conf/resource"
	"github.com/haobox/haobox/internal/util/xmldoc"
)

func TestResourceChanges(t *testing.T) {
	t.Parallel()
	set := func(body string) *resource.Set {
		doc, err := xmldoc.Parse("", []byte(`<cluster><rm><service name="s">`+body+`</service></rm></cluster>`))
		if err != nil {
			t.Fatal(err)
		}
		return resource.Load(resource.Builtin().Clone(), doc.Root)
	}
	const unit = `<systemd name="a" unit="a"/>`
	disk := func(device string) string {
		return `<fs name="d" device="` + device + `" mountpoint="/m">` + unit + `</fs>`
	}
	restarts := "this restarts systemd:a in service:s"
	gone := []string{"this stops systemd:a in service:s", "this removes unit a from service:s"}
	for name, c := range map[string]struct {
		old, now string
		want     []string
	}{
		"another unit under the old name": {unit, `<systemd name="a" unit="b"/>`, gone},
		"or under a new one":              {unit, `<systemd name="b" unit="b"/>`, gone},
		"a second unit":                   {unit, unit + `<systemd name="b" unit="b"/>`, nil},
		"another spelling":                {unit, `<systemd name="a" unit="a.service"/>`, []string{restarts}},
		"another name":                    {unit, `<systemd name="b" unit="a"/>`, []string{restarts}},
		"another disk": {disk("/dev/x"), disk("/dev/y"),
			[]string{"this stops fs:d in service:s", "this removes /dev/x from service:s", restarts}},
		"another address": {`<ip address="10.0.0.1"/>`, `<ip address="10.0.0.2"/>`,
			[]string{"this stops ip:10.0.0.1 in service:s", "this removes ip:10.0.0.1 from service:s"}},
	} {
		got, _ := explain.ResourceChanges(set(c.old), set(c.now), []string{"service:s"})
		if diff := cmp.Diff(c.want, got); diff != "" {
			t.Errorf("%s: %s", name, diff)
		}
	}
}
