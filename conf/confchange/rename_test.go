package confchange

import (
	"fmt"
	"strings"
	"testing"

	"github.com/haobox/haobox/conf/config"
	"github.com/haobox/haobox/conf/resource"
)

func TestRenames(t *testing.T) {
	t.Parallel()
	const disk = `<fs name="f" device="/dev/a" mountpoint="/a"/>`
	parse := func(rm string) *config.Config {
		doc, err := config.Parse("", []byte(`<cluster name="c" config_version="1"><rm>`+rm+`</rm></cluster>`))
		if err != nil {
			t.Fatal(err)
		}
		return config.Decode(doc)
	}
	old := parse(`<service name="a">` + disk + `</service><service name="x"/><service name="y"/>`)
	const renamed, frozen = `<service name="b">` + disk + `</service><service name="z"/>`, "it is frozen"
	for name, c := range map[string]struct {
		rm      string
		active  Service
		refusal string
	}{
		"a frozen service keeps its disk": {renamed, Service{ID: "service:a", Running: true, Hold: frozen}, ""},
		"an older member": {renamed, Service{ID: "service:a", KeepsName: "update all nodes"},
			"a cannot be renamed now: update all nodes"},
		"the name is that of a leftover": {renamed, Service{ID: "service:b"}, "its name is not free"},
		"other resources make another service": {`<service name="b">` + disk + `<ip address="10.0.0.1"/></service>`,
			Service{ID: "service:a", Hold: frozen}, "may still be using a disk"},
		"a clone is another service": {`<service name="b" copies="1">` + disk + `</service>`,
			Service{ID: "service:a", Hold: frozen}, "may still be using a disk"},
		"two candidates make no rename": {renamed, Service{ID: "service:x", KeepsName: "never asked"}, ""},
	} {
		const forced = true
		err := CompareServices(old, parse(c.rm), resource.Builtin()).Check([]Service{c.active}, forced)
		if (err == nil) != (c.refusal == "") || !strings.Contains(fmt.Sprint(err), c.refusal) {
			t.Errorf("%s: got %v, want %q", name, err, c.refusal)
		}
	}
}
