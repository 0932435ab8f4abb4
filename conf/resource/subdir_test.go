package resource

import (
	"testing"

	"github.com/haobox/haobox/internal/util/xmldoc"
)

// Disks keep these names, so none of them may ever change.
func TestDefaultSubdir(t *testing.T) {
	t.Parallel()
	for point, want := range map[string]string{
		"/var/www/": "var-www", "/var-www": "var%2Dwww", "/var%2Dwww": "var%252Dwww", "/.a/b c&d:e": "%2Ea-b%20c&d:e",
	} {
		if got := DefaultSubdir(point); got != want || !IsSubdir(got) {
			t.Errorf("%s: got %q, want %q", point, got, want)
		}
	}
}

func TestLoad_SharedDevice(t *testing.T) {
	t.Parallel()
	const a, b = `<fs name="a" device="/dev/x" mountpoint="/a" `, `<fs name="b" device="/dev/x" mountpoint="/b" `
	const begin, between, end = `<service name="s">`, `</service><service name="t">`, `</service>`
	for name, c := range map[string]struct {
		rm     string
		faults int
	}{
		"two directories":       {begin + a + `subdir="a"/>` + b + `subdir="b"/>` + end, 0},
		"the same directory":    {begin + a + `subdir="a"/>` + b + `subdir="a"/>` + end, 1},
		"beside the whole disk": {begin + a + `/>` + b + `subdir="b"/>` + end, 1},
		"in two services":       {begin + a + `subdir="a"/>` + between + b + `subdir="b"/>` + end, 1},
		"for any service":       {`<resources>` + a + `subdir="a"/>` + b + `subdir="b"/></resources>`, 1},
	} {
		doc, err := xmldoc.Parse("", []byte(`<cluster><rm>`+c.rm+`</rm></cluster>`))
		if err != nil {
			t.Fatal(err)
		}
		if faults := Load(Builtin(), doc.Root).Faults; len(faults) != c.faults {
			t.Errorf("%s: %d faults, want %d", name, len(faults), c.faults)
		}
	}
}
