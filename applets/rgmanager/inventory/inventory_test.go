//go:build linux

package inventory

import (
	"context"
	"errors"
	"fmt"
	"io"
	"os"
	"path"
	"strings"
	"testing"

	"github.com/haobox/haobox/applets/rgmanager/inventorydiff"
	"github.com/haobox/haobox/applets/rgmanager/rivals"
	"github.com/haobox/haobox/platform"
	"github.com/haobox/haobox/platform/platformtest"
)

const service = "service:shop"

// machine is a node with the package shop. The lab case nodes-are-compared has the real systemd, dpkg and find.
type machine struct {
	platform.Runner
	t     *testing.T
	env   *platformtest.Env
	watch *Watch
	round Round
	out   Outcome
	units map[string]*platform.Unit
	setup *platform.UnitSetup
	// prints has the output of each program. One without output does not find what it is asked for.
	prints map[string]string
	// hangs names a program that times out. runs counts all of them.
	hangs string
	runs  int
}

func (*machine) Running() bool { return true }

func (m *machine) Describe(_ context.Context, names ...string) (all []platform.Unit, _ error) {
	for _, name := range names {
		all = append(all, *m.units[name])
	}
	return all, nil
}

func (m *machine) Run(_ context.Context, c platform.Cmd) (platform.Result, error) {
	m.runs++
	if c.Path == m.hangs {
		return platform.Result{ExitCode: -1, TimedOut: true}, nil
	}
	out := m.prints[c.Path] + m.prints[strings.Join(c.Args, " ")]
	if out == "" {
		return platform.Result{ExitCode: 2}, nil
	}
	io.WriteString(c.Stdout, out)
	return platform.Result{}, nil
}

func (m *machine) write(name, text string) {
	files := m.env.FS
	if err := errors.Join(files.MkdirAll(path.Dir(name), 0o755),
		os.WriteFile(files.Path(name), []byte(text), 0o644)); err != nil {
		m.t.Fatal(err)
	}
}

func (m *machine) link(target, name string) {
	m.env.FS.Remove(name)
	if err := os.Symlink(target, m.env.FS.Path(name)); err != nil {
		m.t.Fatal(err)
	}
}

func newMachine(t *testing.T, name string) *machine {
	unit := &platform.Unit{Name: "shop.service", Setup: platform.UnitSetup{
		Fragment: "/usr/lib/systemd/system/shop.service", Users: []string{"shop"}, Groups: []string{"shop"},
		EnvironmentFiles: []platform.UnitFile{{Path: "/etc/shop.env"}, {Path: "/etc/optional", Optional: true}},
		Commands:         []platform.UnitFile{{Path: "/opt/shop"}}, Words: []string{"--config=/etc/till/main.conf"},
	}}
	part := &platform.Unit{Name: "part.service", Setup: platform.UnitSetup{Fragment: "/etc/part.service"}}
	m := &machine{
		t: t, env: platformtest.NewEnv(t), setup: &unit.Setup,
		units: map[string]*platform.Unit{unit.Name: unit, part.Name: part},
		prints: map[string]string{"find": "301 301\n",
			"dpkg-query": "shop 1.0 shop\n /lib/systemd/system/shop.service\n" +
				"shop-common 1.0 shop\n /etc/store\n /etc/cron.d\n /etc/cron.d/shop\nother 1 other\n /etc/other\n"},
		round: Round{Secret: []byte("the first secret"), Points: []string{"/srv"}, Applications: []Application{{
			Service: service, Nodes: []string{name}, Points: []string{"/srv"},
			Units: []Unit{{Name: unit.Name, Resource: "systemd:shop", Required: true}},
		}}},
	}
	for _, file := range []string{unit.Setup.Fragment, part.Setup.Fragment, "/run/systemd/system/x", "/opt/shop",
		"/var/lib/dpkg/status", "/etc/shop.env", "/etc/store/a.conf", "/etc/cron.d/shop"} {
		m.write(file, "one")
	}
	m.write("/etc/passwd", "shop:x:301:301::/:\n")
	m.write("/etc/group", "shop:x:301:\n")
	env := m.env.Env
	env.Runner, m.env.Clock.Auto = m, false
	m.watch = NewWatch(NewCollector(rivals.Node{Name: name, Env: env, Units: m}, new(Packages)))
	return m
}

// pair returns two equal nodes. The service is running on the first.
func pair(t *testing.T) (n1, n2 *machine) {
	n1, n2 = newMachine(t, "n1"), newMachine(t, "n2")
	n1.round.Started = map[string]bool{service: true}
	return n1, n2
}

func (m *machine) check(others inventorydiff.Reports) {
	m.round.Others = others
	m.out = m.watch.Check(m.t.Context(), m.round)
}

// exchange lets the reports settle.
func exchange(n1, n2 *machine) inventorydiff.Nodes {
	for range 3 {
		n1.check(inventorydiff.Reports{"n2": n2.out.Report})
		n2.check(inventorydiff.Reports{"n1": n1.out.Report})
	}
	return inventorydiff.Reports{"n1": n1.out.Report, "n2": n2.out.Report}.Of(service)
}

type change func(n1, n2 *machine)

func writes(name, text string) change { return func(_, m *machine) { m.write(name, text) } }

func removes(name string) change { return func(_, m *machine) { m.env.FS.Remove(name) } }

func TestWatch_Remarks(t *testing.T) {
	t.Parallel()
	const extra = " exists on n2 but not on n1"
	const dropIn = "/etc/systemd/system/shop.service.d/a.conf"
	for name, c := range map[string]struct {
		change change
		want   string
	}{
		"its source package": {writes("/etc/store/a.conf", "two"),
			"/etc/store/a.conf differs between n1 and n2"},
		"a new file":                  {writes("/etc/store/d/b", ""), "/etc/store/d/b" + extra},
		"a file beside an argument":   {writes("/etc/till/b", ""), "/etc/till/b" + extra},
		"a drop-in before the reload": {writes(dropIn, ""), dropIn + extra},
		"an optional file":            {writes("/etc/optional", ""), "/etc/optional" + extra},
		"a name with an escape":       {writes("/etc/store/\x1b", ""), `/etc/store/\x1b` + extra},
		"a link to itself":            {func(_, m *machine) { m.link("b", "/etc/store/b") }, "/etc/store/b" + extra},
		"a backup":                    {writes("/etc/store/a.conf.dpkg-old", ""), ""},
		"another package":             {writes("/etc/other/a", ""), ""},
		"a shared directory":          {writes("/etc/cron.d/other", ""), ""},
		"a group that is not needed": {writes("/etc/group", "shop:x:9:\n"),
			"group shop has ID 301 on n1 and 9 on n2"},
		"a problem is not a remark": {writes("/etc/passwd", "shop:x:9:9\n"), ""},
		"a mode": {func(_, m *machine) { os.Chmod(m.env.FS.Path("/etc/shop.env"), 0o400) },
			"the owner or mode of /etc/shop.env differs between n1 and n2"},
		"a version": {func(_, m *machine) {
			m.prints["dpkg-query"] = strings.ReplaceAll(m.prints["dpkg-query"], "1.0", "1.1")
		}, "package shop has version 1.0 on n1 and 1.1 on n2"},
		"a part that one node has forgotten": {func(m, _ *machine) {
			m.units["shop.service"].Parts = []string{"part.service"}
		}, ""},
		"a guard that an older release does not write": {func(m, _ *machine) {
			m.setup.DropIns = []string{"/etc/systemd/system.control/shop.service.d/zz-haobox.conf"}
			m.write(m.setup.DropIns[0], "[Unit]")
		}, ""},
		"a runtime drop-in":   {func(m, _ *machine) { m.setup.DropIns = []string{"/run/systemd/system/x"} }, ""},
		"a change of the key": {func(_, m *machine) { m.round.Secret = []byte("the next secret of it") }, ""},
		"no content without a key": {func(n1, n2 *machine) {
			n1.round.Secret, n2.round.Secret = nil, nil
			n2.write("/etc/shop.env", "two")
		}, ""},
		"the service's own disk": {func(n1, n2 *machine) {
			n1.round.Points, n2.round.Points = []string{"/etc/store/d"}, []string{"/etc/store/d"}
			n1.write("/etc/store/d/b", "")
		}, ""},
		"an exclusion": {func(n1, n2 *machine) {
			n1.round.Applications[0].Exclude, n2.round.Applications[0].Exclude = []string{"d*"}, []string{"d*"}
			n1.write("/etc/store/d/b", "")
		}, ""},
	} {
		n1, n2 := pair(t)
		c.change(n1, n2)
		nodes := exchange(n1, n2)
		if got := strings.Join(nodes.Remarks(nil), "; "); got != c.want || len(nodes) != 2 {
			t.Errorf("%s: %d nodes say %q, want %q", name, len(nodes), got, c.want)
		}
	}
}

func TestWatch_Lacks(t *testing.T) {
	t.Parallel()
	and := func(a, b change) change { return func(n1, n2 *machine) { a(n1, n2); b(n1, n2) } }
	otherID, noUser := writes("/etc/passwd", "shop:x:302:301\n"), writes("/etc/passwd", "")
	dataOf := func(ids string) change { return func(m, _ *machine) { m.prints["find"] = ids + "\n" } }
	directory := func(line string) change { return func(_, m *machine) { m.prints["getent passwd -- shop"] = line } }
	person := func(n1, n2 *machine) {
		n1.write("/etc/passwd", "shop:x:301:301\nclerk:x:1000:1000\n")
		n2.write("/etc/passwd", "shop:x:301:301\nclerk:x:1001:1001\n")
	}
	dropsRoot := func(passwd string) change {
		return func(n1, n2 *machine) {
			n1.setup.Users, n2.setup.Users = nil, nil
			n1.units["shop.service"].Active, n1.units["shop.service"].Processes = "active", []int{7}
			n1.write("/proc/7/status", "Name:\tshop\nUid:\t301\t301\t301\t301\n")
			n1.write("/proc/7/root/etc/passwd", "")
			n1.link(n1.env.FS.Path(passwd), "/proc/7/root/etc/passwd")
		}
	}
	for name, c := range map[string]struct {
		change change
		want   string
	}{
		"an environment file":      {removes("/etc/shop.env"), "/etc/shop.env is missing"},
		"a program":                {removes("/opt/shop"), "/opt/shop is missing"},
		"a user":                   {noUser, `"useradd -r -g shop -u 301 shop" on n2`},
		"a group":                  {writes("/etc/group", ""), "group shop is missing"},
		"another ID":               {otherID, `has ID 302 there, but the shared data need ID 301`},
		"an ID that is taken":      {writes("/etc/passwd", "shop:x:302:1\nb:x:301:1\n"), "^b: && usermod -u 600 b"},
		"a person's mailbox":       {and(person, dataOf("1000 0 drwx------")), "usermod -u 1000 clerk"},
		"a person's web page":      {and(person, dataOf("1000 0 drwxr-xr-x")), ""},
		"data of root":             {and(otherID, dataOf("0 0")), ""},
		"data of the group":        {and(writes("/etc/group", "shop:x:9:\n"), dataOf("0 301")), "groupmod -g 301"},
		"a server that drops root": {and(otherID, dropsRoot("/etc/passwd")), "usermod -u 301 shop"},
		"a container":              {and(otherID, dropsRoot("/opt/shop")), ""},
		"a user in a directory":    {and(noUser, directory("shop:*:301:1")), ""},
		"another ID there":         {and(noUser, directory("shop:*:302:1")), "in the directory service"},
		"a directory that hangs":   {and(noUser, func(_, m *machine) { m.hangs = "getent" }), ""},
		"a link to the disk":       {func(_, m *machine) { m.link("../srv/env", "/etc/shop.env") }, ""},
		"a wildcard":               {func(_, m *machine) { m.setup.EnvironmentFiles[0].Path = "/etc/st*/*.conf" }, ""},
		"a root of its own":        {and(removes("/opt/shop"), func(_, m *machine) { m.setup.OwnRoot = true }), ""},
		"a script may mount it": {and(removes("/opt/shop"),
			func(_, m *machine) { m.round.Applications[0].LateFiles = true }), ""},
		"an exclusion": {and(otherID,
			func(_, m *machine) { m.round.Applications[0].Exclude = []string{"user:*"} }), ""},
	} {
		n1, n2 := pair(t)
		c.change(n1, n2)
		exchange(n1, n2)
		got := n2.out.Lacks
		if len(got) != min(len(c.want), 1) || !strings.Contains(fmt.Sprint(got), c.want) {
			t.Errorf("%s: n2 lacks %v, want %q", name, got, c.want)
		}
	}
}

func TestSurvey_EachItemLacksOnce(t *testing.T) {
	t.Parallel()
	var s survey
	for _, item := range []string{"/etc/a b", "/etc/a", "/etc/a"} {
		s.lack("systemd:shop", item, "is missing")
	}
	if len(s.lacks) != 2 || s.lacks[1].Text != "/etc/a is missing" {
		t.Errorf("got %v", s.lacks)
	}
}

func TestWatch_AWrongIDOutlastsTheOwner(t *testing.T) {
	t.Parallel()
	n1, n2 := pair(t)
	n2.write("/etc/passwd", "shop:x:9:9\n")
	exchange(n1, n2)
	n2.check(nil)
	if n2.out.Lacks == nil {
		t.Error("n2 is ready as soon as n1 is lost")
	}
	n1.round.Started = nil
	n1.write("/etc/passwd", "shop:x:9:9\n")
	exchange(n1, n2)
	if n2.out.Lacks != nil {
		t.Errorf("after n1 has taken the same ID, n2 lacks %v", n2.out.Lacks)
	}
}

func TestWatch_WaitsForAnUpdate(t *testing.T) {
	t.Parallel()
	n1, n2 := pair(t)
	exchange(n1, n2)
	n2.write("/proc/7/status", "")
	n2.write("/run/zypp.pid", "7")
	n2.env.FS.Remove("/opt/shop")
	for _, want := range []int{0, 1} {
		exchange(n1, n2)
		if len(n2.out.Lacks) != want {
			t.Errorf("n2 lacks %v, want %d", n2.out.Lacks, want)
		}
		n2.env.Clock.Advance(updateLimit)
	}
}

func TestWatch_AtRest(t *testing.T) {
	t.Parallel()
	n1, n2 := pair(t)
	exchange(n1, n2)
	runs, digest := n1.runs+n2.runs, n1.out.Report.Digest
	n1.write("/etc/shop.env", "one")
	exchange(n1, n2)
	if n1.runs+n2.runs != runs || n1.out.Report.Digest != digest {
		t.Errorf("%d more programs have run, and the report is %+v", n1.runs+n2.runs-runs, n1.out.Report)
	}
}

func TestWatch_Accepted(t *testing.T) {
	t.Parallel()
	n1, n2 := pair(t)
	n2.write("/etc/shop.env", "two")
	before := exchange(n1, n2)
	accepted := before.Differences()[0].Fingerprints
	n1.round.Secret, n2.round.Secret = []byte("the next secret of it"), []byte("the next secret of it")
	after := exchange(n1, n2)
	if got := after.Remarks(accepted); got != nil {
		t.Errorf("after a change of the key: %q", got)
	}
	if before["n1"].Items[0].Value == after["n1"].Items[0].Value {
		t.Error("the hash does not depend on the key")
	}
	n1.write("/etc/shop.env", "three")
	if exchange(n1, n2).Remarks(accepted) == nil {
		t.Error("a later difference is not shown")
	}
}
