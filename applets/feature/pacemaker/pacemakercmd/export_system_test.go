//go:build linux && system

package pacemakercmd_test

import (
	"encoding/xml"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"github.com/google/go-cmp/cmp"

	"github.com/haobox/haobox/internal/cib"
	"github.com/haobox/haobox/internal/util/cmdtest"
	"github.com/haobox/haobox/platform/testskip"
)

// exported has one of each kind of thing that is exported, and values that the
// tools' own ways of reading command lines could spoil.
const exported = `<cluster name="c" config_version="1">
  <clusternodes>
    <clusternode name="CNODE1" nodeid="1"><fence delay="5">
      <method name="1"><device name="zvm1" port="LINUX1"/>
      <device name="zvm2" port="it's$(exit)&quot;q&quot;\1"/></method>
    </fence></clusternode>
    <clusternode name="CNODE2" nodeid="2"><attribute name="site" value="far east"/></clusternode>
  </clusternodes>
  <fencedevices>
    <fencedevice name="zvm1" agent="fence_zvmip" ipaddr="192.0.2.1" login="C MANAGER" passwd="a\'&lt;b&gt;&quot;$c"/>
    <fencedevice name="zvm2" agent="fence_zvmip" ipaddr="192.0.2.2" login="A" passwd="it's &amp; \x #y"/>
  </fencedevices>
  <rm>
    <failoverdomains>
      <failoverdomain name="second"><failoverdomainnode name="CNODE2"/></failoverdomain>
    </failoverdomains>
    <service name="data" copies="all"><ocf name="state" agent="pacemaker:Stateful"/></service>
    <service name="db" domain="second" prefer="service:data">
      <promote service="data"><ocf name="app" agent="pacemaker:Dummy" fake="it's a $x" check_level="10"/></promote>
    </service>
  </rm>
</cluster>
`

// loaded is what is compared of a CIB.
type loaded struct {
	Rest    []string `xml:"-"`
	Devices []struct {
		ID         string  `xml:"id,attr"`
		Class      string  `xml:"class,attr"`
		Type       string  `xml:"type,attr"`
		Values     []value `xml:"instance_attributes>nvpair"`
		Operations []struct {
			Name     string `xml:"name,attr"`
			Interval string `xml:"interval,attr"`
		} `xml:"operations>op"`
	} `xml:"configuration>resources>primitive"`
	Levels []struct {
		Target  string `xml:"target,attr"`
		Index   string `xml:"index,attr"`
		Devices string `xml:"devices,attr"`
	} `xml:"configuration>fencing-topology>fencing-level"`
}

type value struct {
	Name  string `xml:"name,attr"`
	Value string `xml:"value,attr"`
}

// meaning describes the nodes, resources and constraints of a CIB, without what each tool writes in its own way.
func meaning(t *testing.T, text []byte) (lines []string) {
	t.Helper()
	c, err := cib.Parse("cib", text)
	if err != nil || len(c.Faults) > 0 {
		t.Fatalf("%v %v\n%s", err, c, text)
	}
	say := func(words ...any) { lines = append(lines, fmt.Sprintln(words...)) }
	say("maintenance", c.Properties.Get("maintenance-mode"), c.Properties.Get("placement-strategy"))
	for _, n := range c.Nodes {
		say(n.Name, n.Attributes, n.Utilization.Map())
	}
	for _, r := range c.Primitives() {
		say(r.ID, "in", r.Top().ID, r.Class, r.Provider, r.Type, r.Params.Map(), r.Meta.Map(), r.Utilization.Map())
		for _, o := range r.Ops {
			say(r.ID, o.Name, o.Interval, o.Settings.Map(), o.Params.Map())
		}
	}
	for _, l := range c.Locations {
		say(l.Resource.ID, l.Role, l.Score, l.Rule)
	}
	for _, k := range c.Colocations {
		say(k.Dependent.ID, k.DependentRole, "with", k.Primary.ID, k.PrimaryRole, k.Score)
	}
	for _, o := range c.Orders {
		say(o.FirstAction, o.First.ID, "then", o.ThenAction, o.Then.ID, o.Kind, o.Symmetrical)
	}
	slices.Sort(lines)
	return lines
}

// TestExport_RealTools gives each export to the program that it is for, on a
// CIB of two nodes in a file: crm_verify finds no fault in what comes out, and
// all of them understand the same.
func TestExport_RealTools(t *testing.T) {
	t.Parallel()
	testskip.IfForeign(t, "cibadmin, pcs and crm")
	testskip.IfShort(t, "pcs and crm take seconds for each command")
	binary := cmdtest.Build(t)
	dir := t.TempDir()
	conf := filepath.Join(dir, "cluster.conf")
	if err := os.WriteFile(conf, []byte(exported), 0o600); err != nil {
		t.Fatal(err)
	}
	results := make([]loaded, 3)
	tools := [...]struct{ format, load string }{
		{"pacemaker", `cibadmin --modify --allow-create --xml-file "$OUT"`},
		// The file of the CIB is an option of pcs; the commands are as they are.
		{"pcs", `pcs() { command pcs -f "$CIB_file" "$@"; }; . "$OUT"`},
		{"crm", `. "$OUT"`},
	}
	t.Run("load", func(t *testing.T) {
		for i, tool := range tools {
			t.Run(tool.format, func(t *testing.T) {
				t.Parallel()
				out, file := filepath.Join(dir, tool.format), filepath.Join(dir, tool.format+".xml")
				text, err := exec.Command(binary, "config", "export", "--to", tool.format, "--secrets", conf).Output()
				if err != nil {
					t.Fatal(err)
				}
				if err := os.WriteFile(out, text, 0o600); err != nil {
					t.Fatal(err)
				}
				cmd := exec.Command("bash", "-ec", `cibadmin --empty >"$CIB_file"
cibadmin --modify -X '<cib have-quorum="1"/>'
for n in 1 2; do
	cibadmin --modify --allow-create -o nodes -X "<node id='$n' uname='CNODE$n'/>"
	cibadmin --modify --allow-create -o status \
		-X "<node_state id='$n' uname='CNODE$n' in_ccm='true' crmd='online' join='member' expected='member'/>"
done
`+tool.load+"\ncrm_verify -V --xml-file \"$CIB_file\"")
				cmd.Env = append(os.Environ(), "CIB_file="+file, "OUT="+out, "HOME="+t.TempDir(),
					"PATH=/usr/sbin:/usr/bin:/sbin:/bin")
				if text, err := cmd.CombinedOutput(); err != nil {
					t.Fatalf("%v\n%s", err, text)
				}
				got, err := os.ReadFile(file)
				if err != nil {
					t.Fatal(err)
				}
				if err := xml.Unmarshal(got, &results[i]); err != nil {
					t.Fatalf("%v\n%s", err, got)
				}
				results[i].Rest = meaning(t, got)
				for _, d := range results[i].Devices { // pcs sorts them
					slices.SortFunc(d.Values, func(a, b value) int { return strings.Compare(a.Name, b.Name) })
				}
			})
		}
	})
	want := []value{{Name: "ipaddr", Value: "192.0.2.1"}, {Name: "login", Value: "C MANAGER"},
		{Name: "passwd", Value: `a\'<b>"$c`},
		{Name: "pcmk_delay_base", Value: "CNODE1:5s"}, {Name: "pcmk_host_map", Value: "CNODE1:LINUX1"}}
	if got := results[0].Devices; len(got) != 2 || !slices.Equal(want, got[0].Values) || len(results[0].Levels) != 1 {
		t.Errorf("%+v; want two devices, the first with %v, and a level", results[0], want)
	}
	if rest := strings.Join(results[0].Rest, ""); !strings.Contains(rest, "promote data then start db Mandatory") {
		t.Errorf("the services are missing:\n%s", rest)
	}
	for i := range tools {
		if diff := cmp.Diff(results[0], results[i]); diff != "" {
			t.Errorf("%s and %s (-want +got)\n%s", tools[0].format, tools[i].format, diff)
		}
	}
}
