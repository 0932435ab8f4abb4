package libvirt

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	rpc "github.com/digitalocean/go-libvirt"

	"github.com/haobox/haobox/internal/agentproto"
	"github.com/haobox/haobox/platform"
)

// states has what virsh prints for a state and its reason.
var states = map[string][2]int32{
	"running": {1, 1}, "postcopy": {1, 10}, "blocked": {2, 0}, "paused": {3, 1}, "paused-migration": {3, 2},
	"starting": {3, 11}, "postcopy-failed": {3, 13}, "in-shutdown": {4, 0}, "panicked": {6, 1}, "pmsuspended": {7, 0},
	"no-state": {0, 0}, "unknown": {5, 0}, "shutdown": {5, 1}, "destroyed": {5, 2}, "crashed": {5, 3},
	"migrated": {5, 4}, "saved": {5, 5}, "failed": {5, 6}, "snapshot": {5, 7}, "daemon": {5, 8}, "new-reason": {5, 99},
}

// fakeHost stands in for libvirtd; the system tests have the real one. It is described by words: a key of states or
// "missing", and then traits. "A>B" is a host that says A once, and B from then on.
type fakeHost struct {
	name string
	// looks has the next answers. The last one stays.
	looks  []string
	traits []string
	world  *world
}

// world is the hosts of a test, and the clock, which ends a wait after some pauses.
type world struct {
	platform.Clock
	mu     sync.Mutex
	orders []string
	pauses int
	// lookTime is how long a look takes.
	lookTime time.Duration
}

func (w *world) Sleep(context.Context, time.Duration) error {
	w.pauses++
	if w.pauses > 10 {
		return context.DeadlineExceeded
	}
	return nil
}

func newGuest(hosts ...string) (*guest, *world) {
	w := &world{}
	g := &guest{plug: "g", clock: w, log: &agentproto.Log{}, ledger: &agentproto.Ledger{Now: time.Now}}
	g.awaitPermit = func(context.Context) *agentproto.FaultError { return nil }
	for i, text := range hosts {
		words := strings.Fields(text)
		g.hosts = append(g.hosts, &fakeHost{string(rune('a' + i)), strings.Split(words[0], ">"), words[1:], w})
	}
	return g, w
}

func (h *fakeHost) has(trait string) bool { return slices.Contains(h.traits, trait) }

func (h *fakeHost) drop(trait string) {
	h.traits = slices.DeleteFunc(h.traits, func(t string) bool { return t == trait })
}

func (h *fakeHost) note(order string) {
	h.world.mu.Lock()
	defer h.world.mu.Unlock()
	h.world.orders = append(h.world.orders, order+" "+h.name)
}

func (h *fakeHost) queryGuest(ctx context.Context, _ string) (hostReport, error) {
	time.Sleep(h.world.lookTime)
	if ctx.Err() != nil {
		return hostReport{}, context.Cause(ctx)
	}
	now := h.looks[0]
	if len(h.looks) > 1 {
		h.looks = h.looks[1:]
	}
	switch now {
	case "silent":
		return hostReport{}, errNoAnswer
	case "missing":
		return hostReport{host: h.name}, nil
	}
	s := hostReport{host: h.name, known: true, state: rpc.DomainState(states[now][0]), reason: states[now][1]}
	s.image = h.has("image") && s.state == rpc.DomainShutoff
	s.domain.UUID[1] = 1
	if h.has("namesake") {
		s.domain.UUID[0] = 1
	}
	return s, nil
}

func (h *fakeHost) isLeaving(context.Context, rpc.Domain) (bool, error) {
	if h.has("hangs") {
		return false, errNoAnswer
	}
	return h.has("leaving"), nil
}

func (h *fakeHost) abortJob(context.Context, rpc.Domain) error {
	h.note("abort")
	h.drop("leaving")
	if h.has("too-late") {
		h.looks = []string{"migrated"}
	}
	return nil
}

func (h *fakeHost) lastTransfer(context.Context, rpc.Domain) (transfer, error) {
	switch {
	case h.has("hangs"):
		return transfer{}, errNoAnswer
	case h.has("sent"):
		return transfer{rpc.DomainJobOperationStrMigrationOut, 60, 1000}, nil
	case h.has("received"):
		return transfer{rpc.DomainJobOperationStrMigrationIn, 60, 1000}, nil
	case h.has("received-other"):
		return transfer{rpc.DomainJobOperationStrMigrationIn, 60, 999}, nil
	}
	return transfer{}, nil
}

func (h *fakeHost) hasLockedDisk(context.Context, rpc.Domain) (bool, error) {
	return h.has("disk"), nil
}

func (h *fakeHost) destroy(context.Context, rpc.Domain) error {
	h.note("destroy")
	switch {
	case h.has("mute"):
		return errNoAnswer
	case h.has("unkillable"):
		return errors.New("cannot kill QEMU")
	case h.has("overtaken"):
		return rpc.Error{Code: uint32(rpc.ErrOperationInvalid)}
	case h.has("transient"):
		h.looks = []string{"missing"}
	case h.has("restarts"):
		h.drop("restarts")
	default:
		h.looks = []string{"destroyed"}
	}
	return nil
}

func (h *fakeHost) start(_ context.Context, _ rpc.Domain, paused bool) error {
	order, state := "start", "running"
	if paused {
		order, state = "probe", "paused"
	}
	h.note(order)
	h.drop("image")
	if h.has("overtaken") {
		return rpc.Error{Code: uint32(rpc.ErrOperationInvalid), Message: "not now"}
	}
	if h.has("hangs") {
		h.looks = []string{"starting"}
		return errNoAnswer
	}
	if h.has("locked") {
		h.looks = []string{"failed"}
		return errors.New("failed to get the write lock")
	}
	h.looks = []string{state}
	return nil
}

func TestStatus(t *testing.T) {
	t.Parallel()
	for want, cases := range map[string][]string{
		"on": {
			"running", "blocked", "paused", "in-shutdown", "panicked", "pmsuspended", "no-state", "starting",
			"saved image", "unknown image", "destroyed,running", "destroyed,saved image",
			"running>migrated,destroyed>running",
			// b was asked before the migration, and a after it.
			"migrated sent,destroyed>running received",
		},
		"off": {
			"shutdown", "destroyed", "crashed", "snapshot", "daemon", "destroyed,missing", "unknown,crashed",
			"failed,crashed", "migrated sent,crashed received", "migrated,migrated sent,crashed received",
		},
		"has not seen it stop": {"unknown", "failed", "new-reason", "unknown,missing"},
		"has migrated from a":  {"migrated", "migrated,missing", "migrated,unknown"},
		"remembers its arrival": {
			"migrated,destroyed", "migrated sent,destroyed", "migrated sent,destroyed received-other",
			"migrated received,destroyed received", "migrated sent,destroyed sent",
		},
		"saved it to a file":  {"saved", "destroyed,saved"},
		"no host in uri has":  {"missing", "missing,missing"},
		"no answer":           {"silent", "destroyed,silent", "running,silent", "migrated sent,crashed hangs"},
		"different guests":    {"running,destroyed namesake"},
		"hosts keep changing": {"destroyed>crashed>destroyed>crashed>destroyed,missing"},
	} {
		for _, hosts := range cases {
			g, w := newGuest(strings.Split(hosts, ",")...)
			on, err := g.isOn(t.Context())
			got := map[bool]string{true: "on", false: "off"}[on]
			if err != nil {
				got = "error: " + err.Error()
			}
			if got != want && (len(want) <= len("off") || !strings.Contains(got, want)) || len(w.orders) > 0 {
				t.Errorf("%s: %s after the orders %q; want %s", hosts, got, w.orders, want)
			}
		}
	}
}

func TestPower(t *testing.T) {
	t.Parallel()
	for _, c := range []struct{ action, hosts, orders, fault string }{
		{"off", "running", "destroy a", ""},
		{"off", "pmsuspended", "destroy a", ""},
		{"off", "paused", "destroy a", ""},
		{"off", "crashed", "", ""},
		{"off", "running,missing", "destroy a", ""},
		{"off", "running>silent hangs", "", "no answer"},
		{"off", "unknown unkillable", "destroy a, probe a", "cannot kill"},
		{"off", "running transient", "destroy a", ""},
		{"off", "running hangs", "destroy a", ""},
		{"off", "running restarts", "destroy a, destroy a", ""},
		{"off", "running unkillable", "destroy a", "cannot kill"},
		{"off", "running>crashed overtaken", "destroy a", ""},
		{"off", "running>missing overtaken", "destroy a", "no host in uri has"},
		{"off", "running>migrated overtaken,unknown>running", "destroy a, destroy b", ""},
		{"off", "missing", "", "no host in uri has"},
		{"off", "running,silent", "", "no answer"},
		{"off", "running,missing>silent", "destroy a", "no answer"},
		{"off", "running,running namesake", "", "different guests"},
		{"off", "unknown", "destroy a, probe a", ""},
		{"off", "unknown locked", "probe a", "write lock"},
		{"off", "unknown,failed locked", "destroy a, probe a, probe b", "write lock"},
		{"off", "saved image", "destroy a, probe a", ""},
		{"off", "saved image locked", "probe a", "write lock"},
		{"off", "running,unknown image", "destroy a, destroy b, probe b", ""},
		{"off", "migrated,saved image", "destroy b, probe b", ""},
		{"off", "saved", "", "saved it to a file"},
		{"off", "migrated disk,unknown", "", "has migrated"},
		{"off", "migrated,destroyed", "", "remembers its arrival"},
		{"off", "migrated disk,destroyed", "destroy a, probe a", ""},
		{"off", "migrated disk locked,destroyed", "probe a", "write lock"},
		{"off", "running leaving,paused-migration", "destroy a, destroy b", ""},
		{"off", "running leaving", "abort a, destroy a", ""},
		{"off", "running leaving too-late", "abort a", "has migrated"},
		{"off", "running>paused-migration hangs", "", "is migrating"},
		{"off", "running>migrated hangs", "", "has migrated"},
		{"off", "paused-migration", "", "is migrating"},
		{"off", "postcopy", "", "is migrating"},
		{"off", "postcopy-failed", "", "is migrating"},
		{"off", "starting", "", "is migrating"},
		{"off", "starting>running", "destroy a", ""},
		{"on", "paused", "", ""},
		{"on", "silent", "", "no answer"},
		{"on", "destroyed,destroyed", "start a", ""},
		{"on", "destroyed>running overtaken", "start a", ""},
		{"on", "destroyed overtaken", "start a", "not now"},
		{"on", "destroyed hangs", "start a", "no answer"},
		{"on", "unknown", "start a", ""},
		{"on", "unknown,destroyed", "start b", ""},
		{"on", "destroyed,running", "", ""},
		{"on", "migrated", "", "has migrated"},
		{"on", "migrated,destroyed", "", "remembers its arrival"},
		{"on", "missing", "", "no host in uri has"},
		{"on", "destroyed locked", "start a", "write lock"},
		{"reboot", "running,crashed image", "destroy a, destroy b, probe b, start a", ""},
		{"reboot", "destroyed,running", "destroy b, start b", ""},
		{"reboot", "migrated,running transient", "destroy b, start a", ""},
		{"reboot", "running transient", "destroy a", "was transient"},
	} {
		g, w := newGuest(strings.Split(c.hosts, ",")...)
		var err error
		if c.action != "on" {
			_, err = g.switchOff(t.Context(), time.Hour)
		}
		if c.action != "off" && err == nil {
			_, err = g.switchOn(t.Context(), true)
		}
		slices.Sort(w.orders) // Hosts get their orders at the same time.
		orders := strings.Join(w.orders, ", ")
		if orders != c.orders || (err == nil) != (c.fault == "") || !strings.Contains(fmt.Sprint(err), c.fault) {
			t.Errorf("%s of %s: %q, %v; want %q, %q", c.action, c.hosts, orders, err, c.orders, c.fault)
		}
	}
}

// TestSwitchOff_Aftermath: a guest that was on is not reported as "already off". Only a request that libvirt has not
// answered stays open, and so holds the next start back.
func TestSwitchOff_Aftermath(t *testing.T) {
	t.Parallel()
	type aftermath struct{ changed, open bool }
	synctest.Test(t, func(t *testing.T) {
		for host, want := range map[string]aftermath{
			"destroyed":                 {},
			"running":                   {changed: true},
			"saved image":               {changed: true},
			"running>crashed overtaken": {changed: true},
			"running mute":              {changed: true, open: true},
		} {
			g, _ := newGuest(host)
			changed, err := g.switchOff(t.Context(), time.Hour)
			if got := (aftermath{changed, g.ledger.Remaining(agentproto.Off, g.plug) > 0}); got != want {
				t.Errorf("%s: %+v, %v; want %+v", host, got, err, want)
			}
		}
	})
}

// slowHost is a host whose start does not end.
type slowHost struct{ hypervisor }

func (slowHost) start(ctx context.Context, _ rpc.Domain, _ bool) error {
	<-ctx.Done()
	return ctx.Err()
}

func TestSkipWaitOn(t *testing.T) {
	t.Parallel()
	g, w := newGuest("destroyed>destroyed>starting")
	g.hosts[0] = slowHost{g.hosts[0]}
	if changed, err := g.switchOn(t.Context(), false); !changed || err != nil || w.pauses != 2 {
		t.Errorf("changed %t after %d pauses: %v", changed, w.pauses, err)
	}
}

func TestMissingAsOff(t *testing.T) {
	t.Parallel()
	for input, want := range map[string]bool{
		"": false, "missing_as_off=1": true, "missing_as_off=1\nverify_plug=1": false,
	} {
		v, err := agentproto.FromText(options, []byte(input))
		if err != nil {
			t.Fatal(err)
		}
		g, _ := newGuest("missing")
		g.missingAsOff = request{values: v}.guest(nil, "g").missingAsOff
		if _, err := g.switchOff(t.Context(), time.Hour); (err == nil) != want {
			t.Errorf("%q: %v", input, err)
		}
	}
}

func TestNamesLockedDisk(t *testing.T) {
	t.Parallel()
	for disk, want := range map[string]bool{
		"type='file' device='disk'>":             true,
		"type='block' device='disk'>":            false,
		"type='file' device='cdrom'>":            false,
		"type='file' device='disk'><readonly/>":  false,
		"type='file' device='disk'><shareable/>": false,
		"type='file' device='disk'><transient/>": false,
	} {
		if got := namesLockedDisk("<domain><devices><disk " + disk + "</disk></devices></domain>"); got != want {
			t.Errorf("%s: %t", disk, got)
		}
	}
}
