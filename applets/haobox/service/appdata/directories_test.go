//go:build linux

package appdata

import (
	"fmt"
	"strings"
	"testing"

	"github.com/haobox/haobox/conf/confchange"
	"github.com/haobox/haobox/internal/api"
)

func TestDecide_SharedDisk(t *testing.T) {
	t.Parallel()
	const (
		whole = `<fs name="a" device="/dev/x" mountpoint="/a"/>`
		both  = `<fs name="a" device="/dev/x" mountpoint="/a" subdir="a"/>` +
			`<fs name="b" device="/dev/x" mountpoint="/b" subdir="b"/>`
		room = 1 << 20
	)
	mounted := func(f *facts) { f.reports[1].Folders["/b"] = Folder{DiskInUse: true} }
	fromDisk := func(f *facts) { f.choice.From = confchange.FromDisk }
	for name, c := range map[string]struct {
		before string
		disk   Disk
		step   func(*facts)
		want   string
	}{
		"an empty disk":        {"", Disk{Room: room}, nil, "n1 looks; n1 looks; copy /a; copy /b; "},
		"room for only one":    {"", Disk{Room: 12 << 12}, nil, "n1 looks; n1 looks; /b on n1 needs 32 KiB"},
		"files of one of them": {"", Disk{FilesAtRoot: true}, fromDisk, "n1 looks; n1 looks; /dev/x has the files"},
		"a further directory": {whole, Disk{Room: room, FilesAtRoot: true}, mounted,
			"n2 looks live; split for a; copy /b; "},
		"that is not copied": {whole, Disk{FilesAtRoot: true}, fromDisk, "n1 looks; split for a; "},
		"after a rollback":   {whole, Disk{Room: room, Split: true}, nil, "n1 looks; copy /b; "},
		"a node is offline": {whole, Disk{Room: room}, func(f *facts) { mounted(f); f.absent = []string{"n3"} },
			"cannot add /b to /dev/x: n3 is offline"},
		"a typo": {whole, Disk{Room: room}, func(f *facts) { delete(f.reports[0].Folders, "/b") },
			"n1 looks; /b does not exist on n1"},
		"a link into the other": {"", Disk{Room: room},
			func(f *facts) { f.reports[0].Folders["/a"] = Folder{Target: "/b/c"} }, "n1 looks; /a is inside /b on n1"},
		"two names of a disk": {"", Disk{}, func(f *facts) { f.reports[1].Synonyms = []string{"/dev/x", "LABEL=x"} },
			"/dev/x and LABEL=x are the same disk"},
	} {
		services, _ := handedOver(confWith(t, c.before), confWith(t, both))
		data := Folder{Summary: files(8, "real"), Exists: true}
		f := facts{service: services[0], local: "n1", reports: []Report{
			{Node: "n1", Running: true, Folders: map[string]Folder{"/a": data, "/b": data}},
			{Node: "n2", Folders: map[string]Folder{}},
		}}
		f.choice.Consent = confchange.WillAsk
		if c.step != nil {
			c.step(&f)
		}
		got := ""
		p := f.decide(func(node string, m Mount) (Disk, error) {
			got += node + map[bool]string{false: " looks; ", true: " looks live; "}[m.Live]
			return c.disk, nil
		})
		got += strings.Join(p.problems, "; ")
		for _, r := range p.copies {
			if r.OnlySplit {
				got += "split for " + r.First + "; "
			} else {
				got += "copy " + r.Dir + "; "
			}
		}
		if !strings.HasPrefix(got, c.want) || p.problems == nil && got != c.want {
			t.Errorf("%s:\n got %s\nwant %s", name, got, c.want)
		}
	}
}

func TestHold(t *testing.T) {
	t.Parallel()
	for want, spoil := range map[string]func(*api.Status){
		"<nil>":                            func(*api.Status) {},
		"the node has lost quorum":         func(st *api.Status) { st.Quorate = false },
		"n2 has left the cluster":          func(st *api.Status) { st.Nodes[0].Online = false },
		"the service is no longer stopped": func(st *api.Status) { st.Services[0].State = api.ServiceStarting },
		"the service was thawed":           func(st *api.Status) { st.Services[0].Flags = 0 },
	} {
		st := &api.Status{Quorate: true, Nodes: []api.Node{{Name: "n2", Online: true}}, Services: []api.Service{
			{Name: "service:db", State: api.ServiceDisabled, Flags: api.FlagFrozen},
		}}
		spoil(st)
		if got := fmt.Sprint(Hold{Service: "service:db", Frozen: true, Leader: "n2"}.check(st)); got != want {
			t.Errorf("got %q, want %q", got, want)
		}
	}
}
