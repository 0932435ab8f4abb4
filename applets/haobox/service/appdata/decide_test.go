//go:build linux

package appdata

import (
	"errors"
	"fmt"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/haobox/haobox/conf/confchange"
	"github.com/haobox/haobox/conf/config"
	"github.com/haobox/haobox/platform/filetree"
)

func confWith(t *testing.T, resources string) *config.Config {
	t.Helper()
	if resources != "" {
		resources = `<service name="db">` + resources + `</service>`
	}
	doc, err := config.Parse("", []byte(`<cluster name="c" config_version="1"><clusternodes>`+
		`<clusternode name="n1" nodeid="1"/><clusternode name="n2" nodeid="2"/></clusternodes><rm>`+
		resources+`</rm></cluster>`))
	if err != nil {
		t.Fatal(err)
	}
	return config.Decode(doc)
}

func fsAt(device, dir string) string {
	return fmt.Sprintf(`<fs name="d" device=%q mountpoint=%q/>`, device, dir)
}

func files(count int, digest string) filetree.Summary {
	return filetree.Summary{Entries: count, Files: count, Bytes: uint64(count) << 12, Digest: digest}
}

// scene begins as Debian leaves two nodes: the server is running on both, and n1 has the real data.
type scene struct {
	facts
	n1, n2 Folder
	disk   Disk
}

func (s *scene) decision() string {
	for i, f := range []Folder{s.n1, s.n2}[:len(s.reports)] {
		s.reports[i].Folders = map[string]Folder{"/srv": f}
	}
	text := ""
	p := s.decide(func(string, Mount) (Disk, error) { text = "look, "; return s.disk, nil })
	switch {
	case p.problems != nil:
		return text + "refuse: " + p.problems[0]
	case p.copies == nil:
		return text + "accept: " + strings.Join(p.warnings, "; ")
	case p.copies[0].SetAside:
		text += "set aside, "
	case p.copies[0].Discard != "":
		text += "discard, "
	}
	if p.offers != nil {
		text += "offer, "
	}
	return text + "copy " + p.node
}

func TestDecide(t *testing.T) {
	t.Parallel()
	type steps []func(*scene)
	from := func(name string) func(*scene) { return func(s *scene) { s.choice.From = name } }
	stopped := func(node int) func(*scene) { return func(s *scene) { s.reports[node-1].Running = false } }
	onN2 := func(s *scene) { s.local = "n2" }
	used := func(s *scene) { s.disk.Summary = files(3, "disk") }
	defaults := func(s *scene) { s.n1 = s.n2 }
	empty := func(s *scene) { s.n1.Summary, s.n2.Summary = files(0, ""), files(0, "") }
	mute := func(s *scene) { s.choice.Consent = confchange.CannotAsk }
	offline := func(s *scene) { s.reports, s.absent = s.reports[:1], []string{"n2"} }
	abandoned := func(s *scene) { s.n1.Abandoned = "disk" }
	replaces := func(s *scene) { s.Mounts[0].Replaces = "/dev/old" }
	const (
		copies = "look, offer, copy n1"
		unsure = "look, refuse: cannot tell which node"
		both   = "look, refuse: both /dev/a and /srv have data"
		hides  = "accept: /dev/a hides the files in /srv on n1, n2"
		unseen = "refuse: /dev/a would hide the data in /srv, and cannot be examined: "
	)
	for name, c := range map[string]struct {
		steps steps
		want  string
	}{
		"typed on the right node": {nil, copies},
		"typed on the wrong node": {steps{onN2}, unsure},
		"which is named":          {steps{from("n2")}, "look, offer, copy n2"},
		"an unknown node":         {steps{from("n9")}, "refuse: cannot copy /srv: n9"},
		"only the other one runs": {steps{onN2, stopped(2)}, copies},
		"the other one is larger": {steps{stopped(2), func(s *scene) { s.n2.Bytes = 1 << 30 }}, unsure},
		"just stopped by hand": {steps{stopped(1), func(s *scene) {
			s.n1.Summary = files(5, "real")
			s.n1.Changed = time.Unix(1, 0)
		}}, unsure},
		"nothing is saved yet":    {steps{empty}, "look, copy n1"},
		"an unused mount point":   {steps{empty, stopped(1), stopped(2)}, "accept: "},
		"both have data":          {steps{used}, both},
		"the disk is chosen":      {steps{used, from("disk")}, hides},
		"the node is chosen":      {steps{used, from("n1")}, "look, set aside, offer, copy n1"},
		"copied by hand":          {steps{func(s *scene) { s.disk.Summary = s.n1.Summary }}, "look, " + hides},
		"defaults, prepared disk": {steps{defaults, used}, "look, " + hides},
		"defaults, empty disk":    {steps{defaults}, copies},
		"defaults, nobody to ask": {steps{defaults, mute}, "look, " + hides},
		"data, nobody to ask":     {steps{mute}, "look, refuse: /dev/a is empty"},
		"an abandoned copy":       {steps{used, abandoned}, "look, discard, offer, copy n1"},
		"that the service has used": {
			steps{used, func(s *scene) { s.n1.Abandoned = usedMark + "disk" }}, "look, set aside, offer, copy n1",
		},
		"a link on n1":           {steps{from("disk"), func(s *scene) { s.n1.Target = "/a" }}, "accept: /srv leads"},
		"a wrong folder":         {steps{empty, func(s *scene) { s.n1.Exists = false }}, "accept: /srv does not"},
		"that was changed since": {steps{used, func(s *scene) { s.n1.Abandoned = "older" }}, both},
		"whose original is gone": {steps{used, abandoned, empty}, "look, accept: "},
		"a small disk":           {steps{func(s *scene) { s.disk.Room = 1 }}, "look, refuse: /srv on n1 needs"},
		"a foreign writer": {
			steps{stopped(1), stopped(2), func(s *scene) { s.n1.Writer = "x" }},
			"look, refuse: cannot copy /srv on n1 while",
		},
		"mounted elsewhere":      {steps{func(s *scene) { s.n2.DiskInUse = true }}, unseen + "it is in use on n2"},
		"active elsewhere":       {steps{func(s *scene) { s.n2.GroupActive = true }}, unseen + "it is in use on n2"},
		"a disk of the cluster":  {steps{func(s *scene) { s.Mounts[0].Managed = true }}, unseen + "the cluster"},
		"a silent member":        {steps{from("n1"), func(s *scene) { s.doubt = errors.New("x") }}, unseen + "x"},
		"an offline node":        {steps{offline}, unseen + "n2 is offline"},
		"and unsaved data":       {steps{offline, empty}, unseen + "n2 is offline"},
		"and a named source":     {steps{offline, from("n1")}, copies},
		"an empty replacement":   {steps{replaces}, "look, refuse: /dev/a is empty"},
		"a prepared replacement": {steps{replaces, used}, "look, accept: /dev/a replaces /dev/old"},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			services, _ := handedOver(confWith(t, ""), confWith(t, fsAt("/dev/a", "/srv/")))
			s := scene{
				facts: facts{service: services[0], local: "n1"},
				n1:    Folder{Summary: files(8, "real"), Exists: true},
				n2:    Folder{Summary: files(5, "fresh"), Exists: true},
				disk:  Disk{Room: 1 << 20},
			}
			s.choice.Consent = confchange.WillAsk
			s.reports = []Report{{Node: "n1", Running: true}, {Node: "n2", Running: true}}
			for _, step := range c.steps {
				step(&s)
			}
			if got := s.decision(); !strings.HasPrefix(got, c.want) {
				t.Errorf("got %q, want %q", got, c.want)
			}
		})
	}
}

func TestHandedOver(t *testing.T) {
	t.Parallel()
	type mount struct {
		replaces string
		managed  bool
	}
	for next, want := range map[string]struct {
		dropped int
		added   []mount
	}{
		fsAt("/dev/a", "/srv/"): {},
		fsAt("/dev/b", "/srv"):  {added: []mount{{replaces: "/dev/a"}}},
		fsAt("/dev/a", "/opt"):  {dropped: 1, added: []mount{{managed: true}}},
	} {
		services, warnings := handedOver(confWith(t, fsAt("/dev/a", "/srv")), confWith(t, next))
		var added []mount
		for _, s := range services {
			added = append(added, mount{s.Mounts[0].Replaces, s.Mounts[0].Managed})
		}
		if len(warnings) != want.dropped || !slices.Equal(added, want.added) {
			t.Errorf("%s: got %d dropped and the mounts %+v, want %+v", next, len(warnings), added, want)
		}
	}
}

func TestMissesAddress(t *testing.T) {
	t.Parallel()
	services, _ := handedOver(confWith(t, ""), confWith(t, fsAt("/dev/a", "/srv")+`<ip address="192.0.2.5/24"/>`))
	for listeners, want := range map[string]bool{
		"127.0.0.1:1 [::1]:1": true, "192.0.2.1:1": false,
		"": false, "127.0.0.1:1 0.0.0.0:2": false, "[::]:1": false, "192.0.2.5:1": false,
	} {
		if got := services[0].missesAddress(Report{Listeners: strings.Fields(listeners)}); got != want {
			t.Errorf("%q: got %v, want %v", listeners, got, want)
		}
	}
}
