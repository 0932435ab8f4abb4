package service

import (
	"strings"
	"testing"

	"github.com/haobox/haobox/internal/util/xmldoc"
)

func TestEdit_SharedDisk(t *testing.T) {
	t.Parallel()
	shop := func(inner string) string { return `<service name="shop">` + inner + `</service>` }
	const (
		whole = `<fs name="a" device="/dev/x" mountpoint="/a" options="noatime"/>`
		a     = `<fs name="a" device="/dev/x" mountpoint="/a" options="noatime" subdir="a"/>`
		b     = `<fs name="shop" device="/dev/x" mountpoint="/b" force_unmount="1" subdir="b" options="noatime"/>`
	)
	for name, c := range map[string]struct{ rm, line, want string }{
		"a second directory": {shop(whole), "add true fs /dev/x:/b", shop(a + b)},
		"in another order":   {shop(a + b), "fs /dev/x:/b fs /dev/x:/a", shop(a + b)},
		"beside a reference": {`<resources>` + whole + `</resources>` + shop(`<fs ref="a"/>`), "add true fs /dev/x:/b",
			shop(a + b)},
		"the last keeps its place": {shop(a + b), "fs /dev/x:/b", shop(b)},
		"no other files appear": {shop(a + b), "fs /dev/x:/a fs /dev/x:/c",
			`mountpoint="/c" force_unmount="1" subdir="c"`},
		"a disk of its own": {shop(a + b), "fs /dev/y:/a fs /dev/x:/b",
			shop(strings.Replace(whole, "/dev/x", "/dev/y", 1) + b)},
		"one inside the other": {shop(whole), "add true fs /dev/x:/a/b", "/a/b is inside /a"},
		"an export twice":      {shop(""), "fs nas:/x:/a fs nas:/x:/b", "would show the same files of nas:/x"},
		"colons after a label": {shop(""), "fs LABEL=x:/a:/b&c", `device="LABEL=x" mountpoint="/a:/b&amp;c"`},
	} {
		if got := edited(t, c.rm, "set", c.line); !strings.Contains(got, c.want) {
			t.Errorf("%s:\n got %s\nwant %s", name, got, c.want)
		}
	}
}

func TestCheckEdit_NamesTheOwner(t *testing.T) {
	t.Parallel()
	for line, want := range map[string]string{
		"fs /dev/x:/b":              "/dev/x already belongs to db, and two services cannot share a disk",
		"fs /dev/x:/b fs /dev/x:/c": "/dev/x already belongs to db, and two services cannot share a disk",
		"fs /dev/y:/a":              "/a already belongs to db; choose another mountpoint",
		"ip 10.0.0.5":               "10.0.0.5 already belongs to db; choose another address",
	} {
		old, err := xmldoc.Parse("", []byte(nodes+`<rm><service name="db"><ip address="10.0.0.5"/>`+
			`<fs name="a" device="/dev/x" mountpoint="/a" subdir="a"/></service></rm></cluster>`))
		s, specErr := specOf(line)
		if err != nil || specErr != nil {
			t.Fatal(err, specErr)
		}
		now := old.Clone()
		if err := s.AddTo(now, "shop"); err != nil {
			t.Fatal(err)
		}
		if err := s.checkEdit(old, now); err == nil || !strings.HasPrefix(err.Error(), want) {
			t.Errorf("%s: %v", line, err)
		}
	}
}
