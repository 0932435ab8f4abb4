package resource_test

import (
	"testing"
	"time"

	"github.com/haobox/haobox/conf/resource"
	"github.com/haobox/haobox/internal/util/xmldoc"
)

func TestGrace(t *testing.T) {
	t.Parallel()
	every := func(interval string) string {
		return `<script name="x" file="/x"><action name="status" depth="*" interval="` + interval + `"/></script>`
	}
	const script = `<script name="x" file="/x"/>`
	for body, want := range map[string]time.Duration{
		script:                                   time.Minute,
		`<systemd name="x" unit="x"/>`:           time.Minute,
		`<ip address="10.0.0.1"/>`:               0,
		script + `<healthcheck grace="5m"/>`:     5 * time.Minute,
		script + `<healthcheck grace="5"/>`:      30 * time.Second,
		every("10m"):                             10 * time.Minute,
		every("5"):                               5 * time.Second,
		every("5") + `<healthcheck grace="2m"/>`: 2 * time.Minute,
	} {
		doc, err := xmldoc.Parse("", []byte(`<cluster><rm><service name="s">`+body+`</service></rm></cluster>`))
		if err != nil {
			t.Fatal(err)
		}
		if got := resource.Load(resource.Builtin().Clone(), doc.Root).Tree[0].Children[0].Grace(); got != want {
			t.Errorf("%s: %v, want %v", body, got, want)
		}
	}
}
