package service

import (
	"strings"
	"testing"

	"github.com/haobox/haobox/internal/util/xmldoc"
)

func TestLeftBehind(t *testing.T) {
	t.Parallel()
	const unit, nfs = `<systemd name="u" unit="app"/>`, `<netfs name="n" host="nas" export="/a" mountpoint="/srv"`
	for resources, want := range map[string]string{
		unit:                           "app.service can start on any node again",
		unit + nfs + "/>":              "first mount the data",
		nfs + "/>":                     "nas:/a, which is no longer mounted",
		nfs + ` no_unmount="1"/>`:      "does not unmount from /srv",
		`<lvm name="l" vg_name="vg"/>`: "vg stays inactive",
		`<apache name="a"/>`:           "httpd.service can start on any node again",
	} {
		doc, err := xmldoc.Parse("", []byte(nodes+`<rm><service name="s">`+resources+"</service></rm></cluster>"))
		if err != nil {
			t.Fatal(err)
		}
		d, _ := Find(doc, "s")
		if got := strings.Join(d.leftBehind(), "\n"); !strings.Contains(got, want) {
			t.Errorf("%s: got %q, want %q", resources, got, want)
		}
	}
}
