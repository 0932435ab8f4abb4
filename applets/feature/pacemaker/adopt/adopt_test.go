package adopt

import (
	"cmp"
	"fmt"
	"strings"
	"testing"
	"time"

	gocmp "github.com/google/go-cmp/cmp"

	"github.com/haobox/haobox/applets/rgmanager/state"
	"github.com/haobox/haobox/conf/config"
	"github.com/haobox/haobox/internal/api"
	"github.com/haobox/haobox/internal/cib"
)

// cluster is a CIB of the nodes n1 and n2. Its fields are about n2, and have attributes as NAME=VALUE.
type cluster struct{ properties, ofAgents, permanent, transient, resource, crmd string }

func (k cluster) parse(t *testing.T) *cib.CIB {
	t.Helper()
	block := func(element, id, values string) string {
		text := fmt.Sprintf(`<%s id=%q>`, element, id)
		for pair := range strings.FieldsSeq(values) {
			name, value, _ := strings.Cut(pair, "=")
			text += fmt.Sprintf(`<nvpair id="%s-%s" name=%[2]q value=%q/>`, id, name, value)
		}
		return text + "</" + element + ">"
	}
	c, err := cib.Parse("cib", fmt.Appendf(nil, `<cib><configuration><crm_config>%s%s</crm_config>
		<nodes><node id="1" uname="n1"/><node id="2" uname="n2">%s</node></nodes><resources>%s</resources>
		</configuration><status><node_state id="1" uname="n1" in_ccm="true" crmd="online" join="member"/>
		<node_state id="2" uname="n2" in_ccm="true" crmd=%q join="member">
		<transient_attributes id="2">%s</transient_attributes></node_state></status></cib>`,
		block("cluster_property_set", "cib-bootstrap-options", k.properties),
		block("cluster_property_set", "replication", k.ofAgents), block("instance_attributes", "p", k.permanent),
		k.resource, cmp.Or(k.crmd, "online"), block("instance_attributes", "t", k.transient)))
	if err != nil {
		t.Fatal(err)
	}
	return c
}

func conf(t *testing.T) *config.Config {
	t.Helper()
	doc, err := config.Parse("cluster.conf", []byte(`<cluster name="c" config_version="1"><clusternodes>
		<clusternode name="n1" nodeid="1"/>
		<clusternode name="n2" nodeid="2"><attribute name="site" value="east"/></clusternode></clusternodes>
		<rm><service name="web"/><service name="mail"/><service name="old" autostart="0"/>
		<service name="fs" copies="all"/></rm></cluster>`))
	if err != nil {
		t.Fatal(err)
	}
	return config.Decode(doc)
}

func TestRefusal(t *testing.T) {
	t.Parallel()
	const dlm = `<clone id="c"><primitive id="dlm" class="ocf" provider="pacemaker" type="controld"/></clone>`
	for want, k := range map[string]cluster{
		"<nil>":                         {properties: "maintenance-mode=false have-watchdog=false", resource: dlm},
		"the cluster is in maintenance": {properties: "maintenance-mode=yes"},
		"the cluster uses sbd":          {properties: "have-watchdog=true"},
		"<nil": {
			properties: "have-watchdog=true", resource: `<primitive id="s" class="stonith" type="external/sbd"/>`,
		},
		"node n2 is in maintenance": {permanent: "maintenance=on"},
		"node n2 is not online":     {crmd: "offline"},
	} {
		if got := fmt.Sprint(refusal(k.parse(t))); !strings.HasPrefix(got, want) {
			t.Errorf("got %q, want %q", got, want)
		}
	}
}

func TestUnmarked(t *testing.T) {
	t.Parallel()
	for _, tc := range []struct{ name, has, crmd, awaited, want string }{
		{"the same plan", "plan-1", "", "plan-1", "n1"},
		{"another plan", "plan-2", "", "plan-1", "n1, n2 (its last run produced a different cluster.conf)"},
		{"the mark of a node that is away", markBack, "offline", markBack, "n1, n2"},
		{"ready is not back", "plan-1", "", markBack, "n1, n2"},
		{"back is not ready", markBack, "", "plan-1", "n1, n2"},
	} {
		c := cluster{transient: mark + "=" + tc.has, crmd: tc.crmd}.parse(t)
		if got := strings.Join(unmarked(c, tc.awaited), ", "); got != tc.want {
			t.Errorf("%s: got %q, want %q", tc.name, got, tc.want)
		}
	}
}

func TestAttributes(t *testing.T) {
	t.Parallel()
	c := cluster{
		properties: "dc-version=2", ofAgents: "pg_REPL_INFO=n1", permanent: "site=east standby=on master-pg=1000",
		transient: "pingd=1 fail-count-web=2 empty= " + mark + "=plan-1",
	}.parse(t)
	want := []api.Attribute{
		{Name: "pg_REPL_INFO", Value: "n1", Lifetime: api.Forever},
		{Node: "n2", Name: "master-pg", Value: "1000", Lifetime: api.Forever},
		{Node: "n2", Name: "pingd", Value: "1", Lifetime: api.UntilReboot},
	}
	got := append(lastingAttributes(c, conf(t)), attributes("n2", c.Node("n2").Transient, api.UntilReboot)...)
	if diff := gocmp.Diff(want, got); diff != "" {
		t.Errorf("(-want +got):\n%s", diff)
	}
}

func TestPlan_Settings(t *testing.T) {
	t.Parallel()
	want := state.SavedSettings{Cluster: "c", Settings: []state.Setting{
		{What: state.SettingMaintenance, On: true, MadeAt: 7, Until: api.AdoptionEnd, By: maintenanceBy},
		{What: state.SettingStandby, Name: "n2", On: true, MadeAt: 7},
		{What: state.SettingFrozen, Name: "service:fs@n1", On: true, MadeAt: 7},
		{What: state.SettingFrozen, Name: "service:fs@n2", On: true, MadeAt: 7},
		{What: state.SettingDisabled, Name: "service:old", On: true, MadeAt: 7},
		{What: state.SettingFrozen, Name: "service:web", On: true, MadeAt: 7},
	}}
	plan := Plan{Frozen: []string{"service:web", "service:fs"}, Standby: []string{"n2"}}
	if diff := gocmp.Diff(want, plan.settings(conf(t), time.Unix(7, 0))); diff != "" {
		t.Errorf("(-want +got):\n%s", diff)
	}
	if plan.id() == (Plan{Frozen: plan.Frozen}).id() {
		t.Error("a node on standby does not change the ID")
	}
}
