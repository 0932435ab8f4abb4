package network

import (
	"context"
	"errors"
	"net/netip"
	"slices"
	"strings"
	"sync"
	"syscall"
	"testing"

	"github.com/google/go-cmp/cmp"

	"github.com/haobox/haobox/applets/rgmanager/agents"
	"github.com/haobox/haobox/applets/rgmanager/agents/agentstest"
	"github.com/haobox/haobox/conf/resource"
	"github.com/haobox/haobox/platform"
	"github.com/haobox/haobox/platform/platformtest"
)

// director stands for the kernel's IPVS with one virtual server, and for the real servers behind it.
type director struct {
	virtual *platform.VirtualServer
	servers []platform.RealServer
	sync    platform.ConnectionSync
	// trash has the servers of a removed virtual server. One that returns has its connections again.
	trash []platform.RealServer

	mu sync.Mutex
	// faults are what the next checks of an address end with.
	faults map[string][]error
	// pages are the statuses of pages, by address and path.
	pages map[string]int
}

func (d *director) open() (agents.IPVS, error) { return d, nil }
func (d *director) Close()                     {}

func (d *director) Find(platform.VirtualServer) (*platform.VirtualServer, error) {
	return d.virtual, nil
}
func (d *director) Set(v platform.VirtualServer) error   { d.virtual = &v; return nil }
func (d *director) Sync(s platform.ConnectionSync) error { d.sync = s; return nil }

func (d *director) Remove(platform.VirtualServer) error {
	d.virtual, d.servers, d.trash = nil, nil, d.servers
	return nil
}

func (d *director) Servers(platform.VirtualServer) ([]platform.RealServer, error) {
	return slices.Clone(d.servers), nil
}

func (d *director) SetServer(_ platform.VirtualServer, r platform.RealServer) error {
	if i := indexOfServer(d.servers, r.At); i >= 0 {
		d.servers[i].Weight, d.servers[i].NAT = r.Weight, r.NAT
		return nil
	}
	if i := indexOfServer(d.trash, r.At); i >= 0 {
		r.Connections = d.trash[i].Connections
	}
	d.servers = append(d.servers, r)
	return nil
}

func (d *director) RemoveServer(_ platform.VirtualServer, r platform.RealServer) error {
	d.servers = slices.DeleteFunc(d.servers, func(s platform.RealServer) bool { return s.At == r.At })
	return nil
}

func (d *director) Connect(_ context.Context, address string) error {
	at := netip.MustParseAddrPort(address)
	d.mu.Lock()
	defer d.mu.Unlock()
	next := d.faults[at.Addr().String()]
	if len(next) == 0 {
		return nil
	}
	d.faults[at.Addr().String()] = next[1:]
	return next[0]
}

func (d *director) Get(ctx context.Context, at netip.AddrPort, page string) (int, error) {
	return d.pages[at.Addr().String()+page], d.Connect(ctx, at.String())
}

// weighted is a real server, by the last byte of its address, with its weight.
type weighted struct{ server, weight int }

// allServe is the table for lvsParams while both servers work.
var allServe = []weighted{{server: 1, weight: 3}, {server: 2, weight: 1}}

// weights returns the table in short.
func (d *director) weights() (all []weighted) {
	for _, s := range d.servers {
		all = append(all, weighted{server: int(s.At.Addr().As4()[3]), weight: int(s.Weight)})
	}
	return all
}

func newDirector(t *testing.T) (*director, *platformtest.Env, *agents.Agent) {
	t.Helper()
	d, env := &director{faults: map[string][]error{}}, platformtest.NewEnv(t)
	agentstest.Write(t, env, ipvsTable, "")
	for _, name := range []string{"sync_threshold", "sync_refresh_period", "expire_quiescent_template"} {
		agentstest.Write(t, env, ipvsSettings+name, "0\n")
	}
	return d, env, LVS(agents.Machine{IPVS: d.open, Checker: d})
}

// lvsParams returns good parameters. The first of a name counts, so more overrides them.
func lvsParams(more ...string) []string {
	return append(more, "address=192.0.2.9/24", "port=80", "servers=10.0.0.1=3 10.0.0.2")
}

func lvsCall(t *testing.T, env *platformtest.Env, more ...string) *agents.Call {
	t.Helper()
	var params []agents.Param
	for _, p := range lvsParams(more...) {
		name, value, _ := strings.Cut(p, "=")
		params = append(params, agents.Param{Name: name, Value: value})
	}
	c, err := LVS(agents.Machine{}).NewCallFor(env.Env, "status", 0, "x", params)
	if err != nil {
		t.Fatal(err)
	}
	return c
}

// TestLVS_Life follows one virtual server. Each step begins where the last one ended.
func TestLVS_Life(t *testing.T) {
	t.Parallel()
	d, env, a := newDirector(t)
	refused := errors.New("connection refused")
	fails := func(errs ...error) func() { return func() { d.faults["10.0.0.1"] = errs } }
	connections := func(n int) func() { return func() { d.servers[0].Connections = n } }
	onlySecond := []weighted{{server: 1, weight: 0}, {server: 2, weight: 1}}
	http := []string{"check=http", "check_path=/up"}
	for _, step := range []struct {
		name, action string
		before       func()
		params       []string
		code         int
		weights      []weighted
	}{
		{name: "not started", action: "status", code: agents.NotRunning},
		{name: "start", action: "start", weights: allServe},
		{name: "one failed try", action: "status", before: fails(refused), weights: allServe},
		{name: "we lack descriptors", action: "status", before: fails(syscall.EMFILE, syscall.EMFILE),
			weights: allServe},
		{name: "two failed tries", action: "status", before: fails(refused, refused), weights: onlySecond},
		{name: "unknown is not healthy", action: "status", before: fails(syscall.EMFILE, syscall.EMFILE),
			weights: onlySecond},
		{name: "a second start keeps the result", action: "start", weights: onlySecond},
		{name: "it works again", action: "status", weights: allServe},
		{name: "HTTP", action: "reconfig", params: http,
			weights: []weighted{{server: 1, weight: 3}, {server: 2, weight: 0}},
			before:  func() { d.pages = map[string]int{"10.0.0.1/up": 302, "10.0.0.2/up": 400} }},
		{name: "all fail", action: "status", params: http, before: fails(refused, refused),
			weights: []weighted{{server: 1, weight: 0}, {server: 2, weight: 0}}},
		{name: "no check", action: "reconfig", params: []string{"check=none"}, before: fails(refused, refused),
			weights: allServe},
		{name: "drain by weight", action: "reconfig", params: []string{"servers=10.0.0.1,10.0.0.2=0"},
			before:  fails(),
			weights: []weighted{{server: 1, weight: 1}, {server: 2, weight: 0}}},
		{name: "drain by removal", action: "reconfig", params: []string{"servers=10.0.0.2"}, weights: onlySecond},
		{name: "it has a connection", action: "status", params: []string{"servers=10.0.0.2"},
			before: connections(1), weights: onlySecond},
		{name: "the service leaves", action: "stop"},
		{name: "it drains on after the return", action: "start", params: []string{"servers=10.0.0.2"},
			weights: onlySecond},
		{name: "it has drained", action: "status", params: []string{"servers=10.0.0.2"},
			before:  connections(0),
			weights: []weighted{{server: 2, weight: 1}}},
		{name: "somebody removed the servers", action: "status", before: func() { d.servers = nil },
			weights: allServe},
		{name: "a stop needs no servers", action: "stop", params: []string{"servers=wrong"}},
		{name: "stopped", action: "status", code: agents.NotRunning},
	} {
		if step.before != nil {
			step.before()
		}
		code := agentstest.Do(t, env, a, agents.InProcess, step.action, 0, lvsParams(step.params...)...)
		if code != step.code || !slices.Equal(d.weights(), step.weights) {
			t.Fatalf("%s: status %d and weights %+v, want %d and %+v\n%s",
				step.name, code, d.weights(), step.code, step.weights, env.Log)
		}
	}
}

// TestLVS_Repair: what "ipvsadm --clear" and "sysctl --system" take away comes back, but not in a probe.
func TestLVS_Repair(t *testing.T) {
	t.Parallel()
	d, env, a := newDirector(t)
	params, setting := lvsParams("persistence=60"), ipvsSettings+"expire_quiescent_template"
	if _, fault := faultOf(t, env, a, "status", params...); fault != resource.Repairable {
		t.Errorf("a missing virtual server is fault %d", fault)
	}
	if code, _ := faultOf(t, env, a, "recover", params...); code != agents.OK || !slices.Equal(d.weights(), allServe) {
		t.Errorf("recover: status %d and weights %+v", code, d.weights())
	}
	for _, step := range []struct{ probe, want string }{{"true", "0\n"}, {"false", "1\n"}} {
		agentstest.Write(t, env, setting, "0\n")
		faultOf(t, env, a, "status", append(params, resource.MetaPrefix+"probe="+step.probe)...)
		if got, _ := env.FS.ReadFile(setting); string(got) != step.want {
			t.Errorf("probe=%s: the setting is %q", step.probe, got)
		}
	}
}

func TestLVS_ChangeInPlace(t *testing.T) {
	t.Parallel()
	d, env, a := newDirector(t)
	agentstest.Do(t, env, a, agents.InProcess, "start", 0, lvsParams()...)
	changed := lvsParams("scheduler=mh", "persistence=60", "forward=nat")
	agentstest.Write(t, env, "proc/sys/net/ipv4/ip_forward", "0\n")
	if code := agentstest.Do(t, env, a, agents.InProcess, "reconfig", 0, changed...); code != agents.NotInstalled {
		t.Errorf("NAT without forwarding: status %d, want %d", code, agents.NotInstalled)
	}
	agentstest.Write(t, env, "proc/sys/net/ipv4/ip_forward", "1\n")
	agentstest.Do(t, env, a, agents.InProcess, "reconfig", 0, changed...)
	want := platform.VirtualServer{At: netip.MustParseAddrPort("192.0.2.9:80"), Scheduler: "mh", Persistence: 60}
	if *d.virtual != want || !d.servers[0].NAT {
		t.Errorf("the kernel has %+v with %+v, want %+v with NAT", d.virtual, d.servers, want)
	}
	if got := lvsCall(t, env).ReadText(ipvsSettings + "expire_quiescent_template"); got != "1\n" {
		t.Errorf("expire_quiescent_template is %q: clients would stay with a failed server", got)
	}
}

func TestLVS_CanceledCheckChangesNothing(t *testing.T) {
	t.Parallel()
	d, env, a := newDirector(t)
	agentstest.Do(t, env, a, agents.InProcess, "start", 0, lvsParams()...)
	ctx, cancel := context.WithCancel(t.Context())
	cancel()
	d.faults["10.0.0.1"] = []error{ctx.Err(), ctx.Err()}
	if code := a.Do(ctx, lvsCall(t, env)); code == agents.OK || !slices.Equal(d.weights(), allServe) {
		t.Errorf("status %d and weights %+v", code, d.weights())
	}
}

func TestLVS_Parameters(t *testing.T) {
	t.Parallel()
	env := platformtest.NewEnv(t)
	for params, want := range map[string]string{
		"address=2001:db8::9 forward=nat servers=2001:db8::1=2,[2001:db8::2]:8080": "",
		"address=www":                  "an IPv4 or IPv6 address",
		"port=65536":                   "from 1 to 65535",
		"protocol=sctp":                "one of tcp, udp",
		"scheduler=../x":               "one of rr,",
		"forward=tunnel":               "one of direct, nat",
		"check_path=up":                "begins with /",
		"check_timeout=0":              "from 1 to 10",
		"sync_id=256":                  "from 1 to 255",
		"sync_interface=a/b":           "the name of an interface",
		"servers=,":                    "a list of",
		"servers=web1":                 "numbers instead of names",
		"servers=10.0.0.1=-1":          "the weight must be",
		"servers=2001:db8::1":          "must all use IPv4",
		"servers=192.0.2.9":            "the virtual server's address",
		"servers=10.0.0.1:81":          "cannot change the port",
		"servers=10.0.0.1,10.0.0.1:80": "twice",
	} {
		_, err := parseBalancer(lvsCall(t, env, strings.Fields(params)...))
		if (err == nil) != (want == "") || err != nil && !strings.Contains(err.Error(), want) {
			t.Errorf("%s: %v, want %q", params, err, want)
		}
	}
}

func TestLVS_Backup(t *testing.T) {
	t.Parallel()
	d, env, _ := newDirector(t)
	s := LVSBackup{Open: d.open}
	foreign := platform.ConnectionSync{Interface: "theirs", ID: 9}
	ours := platform.ConnectionSync{Interface: "eth1", ID: 1}
	d.sync = foreign
	for _, step := range []struct {
		name      string
		resources []string
		want      platform.ConnectionSync
		fails     bool
	}{
		{"no load balancer", nil, foreign, false},
		{"none asks for a sync", []string{""}, foreign, false},
		{"one asks", []string{"", "sync_interface=eth1"}, ours, false},
		{"two differ", []string{"sync_interface=eth1", "sync_interface=eth2"}, ours, true},
		{"a mistake", []string{"sync_interface=eth1 port=x"}, ours, true},
		{"the last one is gone", nil, platform.ConnectionSync{}, false},
	} {
		var calls []*agents.Call
		for _, params := range step.resources {
			calls = append(calls, lvsCall(t, env, strings.Fields(params)...))
		}
		err := s.Keep(t.Context(), calls)
		if diff := cmp.Diff(step.want, d.sync); diff != "" || (err != nil) != step.fails {
			t.Errorf("%s: error %v, sync (-want +got):\n%s", step.name, err, diff)
		}
	}
	if got := lvsCall(t, env).ReadText(ipvsSettings + "sync_threshold"); got != "0 0\n" {
		t.Errorf("sync_threshold is %q: the kernel would not tell of quiet connections", got)
	}
}
