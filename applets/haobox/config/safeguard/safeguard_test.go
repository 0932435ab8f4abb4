//go:build linux

package safeguard

import (
	"fmt"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/haobox/haobox/conf/config"
	"github.com/haobox/haobox/conf/secrets"
	"github.com/haobox/haobox/internal/api"
	"github.com/haobox/haobox/internal/cluster/configapply"
)

const base = `<cluster name="c" config_version="1"><clusternodes>
<clusternode name="n1" nodeid="1"><fence><method name="a"><device name="vm" port="N1"/></method>
<method name="b"><device name="hmc" port="L1"/></method></fence></clusternode>
<clusternode name="n2" nodeid="2"><fence><method name="a"><device name="vm" port="N2"/></method></fence></clusternode>
</clusternodes><fencedevices>
<fencedevice name="vm" agent="fence_zvmip" passwd="secret:vm"/><fencedevice name="hmc" agent="fence_ibmz" passwd="x"/>
</fencedevices><rm><failoverdomains><failoverdomain name="d" restricted="1"><failoverdomainnode name="n2"/>
</failoverdomain></failoverdomains>
<service name="flat" domain="d"><fs name="f" device="/dev/a" mountpoint="/a"/><script name="s" file="/s"/></service>
<service name="nested"><fs name="g" device="/dev/b" mountpoint="/b"><script name="t" file="/t"/></fs></service>
</rm></cluster>`

func edited(t *testing.T, replacements ...string) *config.Config {
	t.Helper()
	doc, err := config.Parse("cluster.conf", []byte(strings.NewReplacer(replacements...).Replace(base)))
	if err != nil {
		t.Fatal(err)
	}
	return config.Decode(doc)
}

func TestEffects(t *testing.T) {
	t.Parallel()
	for _, c := range []struct {
		from, to     string
		flat, nested effect
	}{
		{`file="/s"`, `file="/s2"`, effect{changed: true}, effect{}},
		{"/dev/a", "/dev/c", effect{changed: true, needsStop: true}, effect{}},
		{"/dev/b", "/dev/c", effect{}, effect{changed: true}}, // Its server stops with the file system.
		{`<fs name="f"`, `<fs name="h" device="/dev/h" mountpoint="/h"/><fs name="f"`,
			effect{changed: true, needsStop: true}, effect{}},
		{`<script name="s"`, `<bind-mount name="m" source="/a/m" mountpoint="/m"/><script name="s"`,
			effect{changed: true, needsStop: true}, effect{}},
		{`<script name="s"`, `<ip address="192.0.2.1"/><script name="s"`, effect{changed: true}, effect{}},
		{`restricted="1"`, `restricted="0"`, effect{}, effect{}},
	} {
		got := effects(edited(t), edited(t, c.from, c.to))
		for id, e := range got { // TestExpectation has the other fields.
			got[id] = effect{changed: e.changed, needsStop: e.needsStop}
		}
		if got["service:flat"] != c.flat || got["service:nested"] != c.nested {
			t.Errorf("%s to %s: %+v", c.from, c.to, got)
		}
	}
}

func TestStranded(t *testing.T) {
	t.Parallel()
	empty := edited(t, `<failoverdomainnode name="n2"/>`, "")
	if got := stranded(edited(t), empty); len(got) != 1 || !strings.Contains(got[0], "service:flat") {
		t.Errorf("an empty domain: %q", got)
	}
	if got := stranded(empty, empty); got != nil {
		t.Errorf("a domain that was empty before: %q", got)
	}
}

func TestAddedWithUnits(t *testing.T) {
	t.Parallel()
	got := addedWithUnits(edited(t), edited(t, `<script name="s" file="/s"/>`, `<systemd name="s" unit="s"/>`,
		"</rm>", `<service name="web"><systemd name="w" unit="w"/></service><service name="plain"/>
		<service name="later" autostart="0"><systemd name="l" unit="l"/></service>
		<service name="pg" copies="all"><postgres name="p" data="/var/lib/pgsql/data"/></service></rm>`))
	if !slices.Equal(got, []configapply.Expectation{{Service: "service:web", Impact: configapply.Impact{New: true}}}) {
		t.Errorf("got %+v", got)
	}
}

// A new service that does not start is rolled back, unless its stop has failed too.
func TestWatch_NewService(t *testing.T) {
	t.Parallel()
	for _, c := range []struct {
		state                api.ServiceState
		restore              bool
		down, unknown, waits bool
	}{
		{state: api.ServiceStarted},
		{state: api.ServiceStarting, waits: true},
		{state: api.ServiceStopped, down: true},
		{state: api.ServiceFailed, unknown: true},
		{state: api.ServiceStopping, restore: true, waits: true},
		{state: api.ServiceStopped, restore: true},
		{state: api.ServiceFailed, restore: true, unknown: true},
	} {
		w := newWatch(configapply.Verification{
			Services: []configapply.Expectation{{Service: "service:a", Impact: configapply.Impact{New: true}}},
			Restore:  c.restore,
		})
		st := &api.Status{Services: []api.Service{{Name: "service:a", State: c.state, Reason: "x"}}}
		l := w.assess(time.Time{}, st)
		if l.verdict.Down != "" != c.down || l.verdict.Unknown != nil != c.unknown || l.waits != "" != c.waits {
			t.Errorf("%+v: %+v", c, l)
		}
	}
}

func TestChangedMethods(t *testing.T) {
	t.Parallel()
	for _, c := range []struct {
		from, to, secret string
		want             []string
	}{
		{`passwd="x"`, `passwd="y"`, "", []string{"n1 b"}},
		{`port="N2"`, `port="N3"`, "", []string{"n2 a"}},
		{`port="N2"`, `port="N2" delay="5"`, "", nil},
		{`passwd="x"`, `passwd="` + secrets.Unknown + `"`, "", nil},
		{`clusternode name="n2"`, `clusternode name="n3"`, "", []string{"n3 a"}},
		{`name="n2" nodeid="2"`, `name="n3" nodeid="3"`, "", nil},
		{"n1", "n1", "vm", []string{"n1 a", "n2 a"}},
		{"n1", "n1", "other", nil},
	} {
		candidate := configapply.Candidate{
			Old: edited(t), New: edited(t, c.from, c.to), Secret: secrets.Change{Name: c.secret, Value: "new"},
		}
		var got []string
		for _, n := range changedMethods(candidate).Nodes {
			for _, m := range n.Methods {
				got = append(got, n.Name+" "+m.Name)
			}
		}
		if !slices.Equal(got, c.want) {
			t.Errorf("%s to %s, secret %q: %q are tried, want %q", c.from, c.to, c.secret, got, c.want)
		}
	}
}

func TestWatch(t *testing.T) {
	t.Parallel()
	const started, stopped, disabled = api.ServiceStarted, api.ServiceStopped, api.ServiceDisabled
	once, blocked := api.Failures{Count: 1}, api.Wait{For: api.WaitForDependency, Text: "it needs db"}
	changed := configapply.Expectation{Impact: configapply.Impact{Changed: true}}
	partial, failedOnce := changed, changed
	partial.Partial = true
	failedOnce.Failures = 1
	for name, c := range map[string]struct {
		before  configapply.Expectation
		restore bool
		now     api.Service
		// want has what three looks make of it, the last one after downLimit.
		want string
	}{
		"runs": {
			changed, false, api.Service{State: started}, "runs runs runs",
		},
		"first failure": {
			changed, false, api.Service{State: api.ServiceRecoverable, Failures: once}, "down down down",
		},
		"an earlier failure": {
			failedOnce, false, api.Service{State: started, Failures: once},
			"runs runs runs",
		},
		"failure of another": {
			configapply.Expectation{}, false, api.Service{State: api.ServiceRecovering, Failures: once},
			"waits waits waits",
		},
		"failure before rollback": {
			changed, true, api.Service{State: started, Failures: once}, "runs runs runs",
		},
		"blocked": {
			changed, false, api.Service{State: stopped, Wait: blocked}, "waits waits down",
		},
		"stopped for its storage": {
			changed, false, api.Service{State: stopped}, "enable waits down",
		},
		"disabled by a person": {
			changed, true, api.Service{State: disabled}, "runs runs runs",
		},
		"disabled by its policy": {
			changed, true, api.Service{State: disabled, Reason: "x"}, "enable waits down",
		},
		"its stop has failed": {
			changed, true, api.Service{State: api.ServiceFailed, Reason: "x"}, "down down down",
		},
		"frozen before it was verified": {
			changed, false, api.Service{State: started, Flags: api.FlagFrozen}, "down down down",
		},
		"frozen during the rollback": {
			changed, true, api.Service{State: stopped, Flags: api.FlagFrozen}, "runs runs runs",
		},
		"another is frozen": {
			configapply.Expectation{}, false, api.Service{State: stopped, Flags: api.FlagFrozen}, "runs runs runs",
		},
		"newly partial": {
			changed, false, api.Service{State: started, Flags: api.FlagPartial}, "waits waits down",
		},
		"partial after rollback": {
			changed, true, api.Service{State: started, Flags: api.FlagPartial}, "convalesce waits down",
		},
		"partial as before": {
			partial, false, api.Service{State: started, Flags: api.FlagPartial, Failures: once}, "runs runs runs",
		},
		"a primary takes longer": {
			changed, false, api.Service{State: stopped, Wait: blocked, Replication: &api.Replication{}},
			"waits waits waits",
		},
	} {
		c.before.Service, c.now.Name = "service:web", "service:web"
		w := newWatch(configapply.Verification{Services: []configapply.Expectation{c.before}, Restore: c.restore})
		var got []string
		for _, after := range []time.Duration{0, 0, downLimit} {
			l, word := w.assess(time.Unix(1, 0).Add(after), &api.Status{Services: []api.Service{c.now}}), "runs"
			switch {
			case l.requests != nil:
				word = l.requests[0].Action
			case l.waits != "":
				word = "waits"
			case l.verdict.Down == "web":
				word = "down"
			}
			got = append(got, word)
		}
		if fmt.Sprint(got) != "["+c.want+"]" {
			t.Errorf("%s: %v, want %s", name, got, c.want)
		}
	}
}
