package preflight

import (
	"context"
	"errors"
	"net/netip"
	"strings"
	"testing"

	"github.com/google/go-cmp/cmp"

	"github.com/haobox/haobox/applets/rgmanager/agents"
	"github.com/haobox/haobox/applets/rgmanager/executor"
	"github.com/haobox/haobox/applets/rgmanager/rivals"
	"github.com/haobox/haobox/conf/resource"
	"github.com/haobox/haobox/platform"
	"github.com/haobox/haobox/platform/host"
	"github.com/haobox/haobox/platform/platformtest"
)

// machine has one network, and no units.
type machine struct {
	agents.Net
	// silent makes it answer no question.
	silent bool
}

func (m machine) fault() error {
	if m.silent {
		return platform.NoAnswer(errors.New("no answer"))
	}
	return nil
}

func (m machine) State() (*platform.Network, error) {
	return &platform.Network{
		Links: []platform.Link{{Index: 1, Name: "eth0", Up: true}},
		Addrs: []platform.LinkAddr{{Link: 1, Prefix: netip.MustParsePrefix("10.0.0.1/24")}},
	}, m.fault()
}

func (machine) Running() bool { return true }

func (m machine) Describe(_ context.Context, names ...string) (units []platform.Unit, err error) {
	for _, name := range names {
		units = append(units, platform.Unit{Name: name, Load: "not-found"})
	}
	return units, m.fault()
}

func watchedNode(t *testing.T, services string, m machine) Node {
	env := platformtest.NewEnv(t).Env
	env.Clock = host.Env().Clock
	if err := errors.Join(env.FS.MkdirAll("/run/systemd/system", 0o755), env.FS.MkdirAll("/etc", 0o755)); err != nil {
		t.Fatal(err)
	}
	return Node{
		Node:     rivals.Node{Name: "n2", Env: env, Units: m},
		Machine:  agents.Machine{Net: func() (agents.Net, error) { return m, nil }},
		Current:  confWith(t, services).Set(resource.Builtin()),
		Validate: func(context.Context, executor.RunAgent) string { return "" },
		Room:     func(string) (uint64, error) { return minRoom, nil },
	}
}

func TestWatch_Check(t *testing.T) {
	t.Parallel()
	const (
		disk    = `<fs name="f" device="/dev/gone" mountpoint="/srv"/>`
		address = `<ip address="10.9.0.5" monitor_link="0"/>`
		unit    = `<systemd name="u" unit="u"/>`
	)
	for name, c := range map[string]struct {
		attrs, resources string
		silent, full     bool
		want             string
	}{
		"an address in its network": {resources: `<ip address="10.0.0.6" monitor_link="0"/>`},
		"no network":                {resources: address, want: "ip:10.9.0.5"},
		"no disk":                   {resources: disk, want: "fs:f"},
		"no unit":                   {resources: unit, want: "systemd:u"},
		"no agent":                  {resources: `<ocf name="o" agent="a:b"/>`, want: "ocf:o"},
		"no space":                  {full: true, want: "all"},
		"unknown is not unready":    {resources: address + unit, silent: true},
		"a script may bring the disk, the network and other scripts": {
			resources: `<script name="s" file="/opt/s">` + disk + address +
				`<script name="t" file="/srv/t"/></script>`,
		},
		"no script brings an agent": {
			resources: `<script name="s" file="/opt/s"><oracledb name="d" user="u" home="/h"/></script>`,
			want:      "oracledb:d",
		},
		"no script brings a program": {
			resources: `<script name="s" file="/opt/s"/><script name="t" file="/usr/bin/t"/>`, want: "script:t",
		},
		"another service may bring the disk": {attrs: ` depend="service:old"`, resources: disk},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			n := watchedNode(t, `<service name="new"`+c.attrs+`>`+c.resources+`</service>`, machine{silent: c.silent})
			if c.full {
				n.Room = func(string) (uint64, error) { return minRoom - 1, nil }
			}
			var got []string
			for _, x := range NewWatch(n).Check(t.Context(), []string{"service:new"}, nil) {
				t.Log(x.On("n2"))
				if x.Service == "" {
					x.Resource = "all"
				}
				got = append(got, x.Resource)
			}
			if diff := cmp.Diff(c.want, strings.Join(got, " ")); diff != "" {
				t.Error(diff)
			}
		})
	}
}

// At rest no agent is run. It is asked again when a file that it names has changed.
func TestWatch_RepeatsOnlyAfterChanges(t *testing.T) {
	t.Parallel()
	n := watchedNode(t, `<service name="new"><apache name="a" config_file="/etc/a.conf"/></service>`, machine{})
	runs := 0
	n.Validate = func(_ context.Context, call executor.RunAgent) string {
		if call.Call.Node.ID() != "apache:a" {
			return ""
		}
		runs++
		if _, err := n.Env.FS.Stat("/etc/a.conf"); err != nil {
			return "no file"
		}
		return ""
	}
	w := NewWatch(n)
	expect := func(when string, shortfalls, wantRuns int) {
		t.Helper()
		if found := w.Check(t.Context(), []string{"service:new"}, nil); len(found) != shortfalls || runs != wantRuns {
			t.Errorf("%s: %d runs have found %v", when, runs, found)
		}
	}
	expect("at first", 1, 1)
	if err := n.Env.FS.WriteFile("/etc/a.conf", nil, 0o600); err != nil {
		t.Fatal(err)
	}
	expect("after the repair", 0, 2)
	expect("at rest", 0, 2)
	if err := n.Env.FS.Remove("/etc/a.conf"); err != nil {
		t.Fatal(err)
	}
	expect("after the loss", 1, 3)
}

func TestWatch_Occupied(t *testing.T) {
	t.Parallel()
	w := NewWatch(watchedNode(t, `<service name="new"><ip address="10.0.0.6"/></service>`, machine{}))
	w.Check(t.Context(), []string{"service:new"}, nil)
	ports := []executor.ServicePort{
		{Service: "service:new", Port: 80, Listens: true},
		{Service: "service:new", Port: 81},
		{Service: "service:new", Port: 82, Listens: true},
		{Service: "service:running", Port: 82, Listens: true},
		{Service: "service:running", Port: 83, Listens: true},
	}
	for socket, want := range map[string]int{
		"0.0.0.0:80": 1, "10.0.0.6:80": 1, "10.0.0.1:80": 0, "[::]:81": 0, "[::]:82": 0, "[::]:83": 0,
	} {
		if found := w.Occupied(ports, []netip.AddrPort{netip.MustParseAddrPort(socket)}); len(found) != want {
			t.Errorf("with a socket at %s: %v", socket, found)
		}
	}
}
