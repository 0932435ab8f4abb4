package explain_test

import (
	"bytes"
	"encoding/json"
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/google/go-cmp/cmp"

	"github.com/haobox/haobox/applets/haobox/config/explain"
	"github.com/haobox/haobox/conf/config"
	"github.com/haobox/haobox/conf/resource"
	"github.com/haobox/haobox/internal/util/goldentest"
	"github.com/haobox/haobox/internal/util/xmldoc"
)

func page(t testing.TB, name string, text []byte) *explain.Page {
	t.Helper()
	doc, err := config.Parse(name, text)
	if err != nil {
		t.Fatal(err)
	}
	return explain.New(doc, resource.Builtin())
}

func render(t testing.TB, p *explain.Page, format func(*explain.Page, *bytes.Buffer) error) string {
	t.Helper()
	var b bytes.Buffer
	if err := format(p, &b); err != nil {
		t.Fatal(err)
	}
	return b.String()
}

func asText(p *explain.Page, b *bytes.Buffer) error { return p.Text(b) }
func asJSON(p *explain.Page, b *bytes.Buffer) error { return p.JSON(b) }
func asSVG(p *explain.Page, b *bytes.Buffer) error  { return p.SVG(b) }

// The example cluster is explained as text, as JSON, and as the picture that the guide shows.
func TestExample(t *testing.T) {
	t.Parallel()
	text, err := os.ReadFile("../../../../conf/cluster.conf.example")
	if err != nil {
		t.Fatal(err)
	}
	p := page(t, "cluster.conf", text)
	goldentest.Compare(t, "testdata/example.txt", render(t, p, asText))
	goldentest.Compare(t, "../../../../docs/images/explain.svg", render(t, p, asSVG))
	goldentest.Compare(t, "testdata/example.json", render(t, p, asJSON))
}

const rich = `<cluster name="zc" config_version="3">
 <totem token="21000"/>
 <cman expected_votes="5"/>
 <clusternodes>
  <clusternode name="A" nodeid="1"><altname name="A2"/>
   <fence><method name="zvm"><device name="z1" port="LA"/><device name="z2" port="LA" passwd="HUSH"/></method>` +
	`<method name="second"><device name="z2"/></method></fence>
   <unfence><device name="z1" action="on"/></unfence></clusternode>
  <clusternode name="B" nodeid="2" votes="2"/>
  <clusternode name="C" nodeid="3"/>
 </clusternodes>
 <fencedevices><fencedevice name="z1" agent="fence_zvmip" ipaddr="192.0.2.1" passwd="HUSH"/>` +
	`<fencedevice name="z2" agent="fence_zvm"/></fencedevices>
 <quorumd device="/dev/q" votes="1" interval="1" tko="6"><heuristic program="ping -c1 gw" score="2"/></quorumd>
 <rm>
  <failoverdomains>
   <failoverdomain name="one" restricted="1"><failoverdomainnode name="A"/></failoverdomain>
   <failoverdomain name="two" ordered="1"><failoverdomainnode name="B" priority="2"/>` +
	`<failoverdomainnode name="A" priority="1"/></failoverdomain>
  </failoverdomains>
  <resources><script name="shared" file="/s"/></resources>
  <service name="a" domain="one" recovery="disable" autostart="0" exclusive="1"><script ref="shared"/></service>
  <service name="b" domain="two" recovery="restart-disable" max_restarts="3" restart_expire_time="1h" ` +
	`depend="service:a">
   <fs name="f" device="/dev/f" mountpoint="/f">` +
	`<mysql name="m" __independent_subtree="1" __max_restarts="2" __restart_expire_time="600"/></fs>
   <ip address="192.0.2.9/24"/><script ref="shared" /><apache name="w" __independent_subtree="2"/>
  </service>
  <vm name="guest" recovery="relocate"/>
  <service name="broken"><ip ref="none"/></service>
 </rm>
</cluster>`

func TestRich(t *testing.T) {
	t.Parallel()
	p := page(t, "cluster.conf", []byte(rich))
	goldentest.Compare(t, "testdata/rich.txt", render(t, p, asText))
	for name, out := range map[string]string{
		"text": render(t, p, asText), "json": render(t, p, asJSON), "svg": render(t, p, asSVG),
	} {
		if strings.Contains(out, "HUSH") {
			t.Errorf("a secret in %s", name)
		}
	}
}

// TestFlags_AsTheDaemonReadsThem: a service that rgmanager starts is not called
// one that waits for a person.
func TestFlags_AsTheDaemonReadsThem(t *testing.T) {
	t.Parallel()
	for _, tc := range []struct {
		auto, alone          string
		autostart, exclusive bool
	}{{"yes", "YES", true, true}, {"true", "2", true, true}, {"no", "no", false, false}, {"0", "0", false, false},
		{"On", "", true, false}} {
		text := strings.Replace(rich, `autostart="0" exclusive="1"`,
			fmt.Sprintf("autostart=%q exclusive=%q", tc.auto, tc.alone), 1)
		if s := page(t, "cluster.conf", []byte(text)).Services[0]; s.Autostart != tc.autostart ||
			s.Exclusive != tc.exclusive {
			t.Errorf("%+v: autostart %v, exclusive %v", tc, s.Autostart, s.Exclusive)
		}
	}
}

// Every file that can be read can be explained in every format, and the
// picture is XML whatever the names in it are.
func TestFormats_EveryCorpusFile(t *testing.T) {
	t.Parallel()
	files, _ := filepath.Glob("../../../../conf/config/testdata/corpus/*.conf")
	if len(files) < 60 {
		t.Fatalf("%d files", len(files))
	}
	rules := resource.Builtin()
	for _, file := range files {
		text, err := os.ReadFile(file)
		if err != nil {
			t.Fatal(err)
		}
		doc, err := config.Parse("f", text)
		if err != nil || doc.Root.Name != "cluster" {
			continue
		}
		p := explain.New(doc, rules)
		render(t, p, asText)
		if _, err := xmldoc.Parse("svg", []byte(render(t, p, asSVG))); err != nil {
			t.Errorf("%s: picture: %v", file, err)
		}
		back := explain.Page{Matrix: p.Matrix}
		if err := json.Unmarshal([]byte(render(t, p, asJSON)), &back); err != nil {
			t.Errorf("%s: %v", file, err)
		}
		if diff := cmp.Diff(p, &back); diff != "" {
			t.Errorf("%s: JSON loses something (-want +got)\n%s", file, diff)
		}
	}
}

// A picture of many nodes and services says what may run where, names
// of any length end where their boxes do, and the whole name is there to be
// looked up.
func TestSVG_Crowded(t *testing.T) {
	t.Parallel()
	var b strings.Builder
	b.WriteString(`<cluster name="zc" config_version="1"><clusternodes>`)
	for i := range 16 {
		fmt.Fprintf(&b, `<clusternode name="WWWWWWWWWWWWWWWW&lt;%d&gt;WWWWWWWWWW" nodeid="%d"><fence>`+
			`<method name="1"><device name="z%d"/></method></fence></clusternode>`, i+1, i+1, i%2)
	}
	b.WriteString(`</clusternodes><fencedevices><fencedevice name="z0" agent="fence_zvmip"/>` +
		`<fencedevice name="z1" agent="fence_zvmip"/></fencedevices><rm>` +
		`<failoverdomains><failoverdomain name="d" restricted="1">` +
		`<failoverdomainnode name="WWWWWWWWWWWWWWWW&lt;3&gt;WWWWWWWWWW"/>` +
		`<failoverdomainnode name="WWWWWWWWWWWWWWWW&lt;16&gt;WWWWWWWWWW"/></failoverdomain></failoverdomains>`)
	for i := range 30 {
		fmt.Fprintf(&b, `<service name="s%d" domain="%s"/>`, i, []string{"d", ""}[i%2])
	}
	b.WriteString(`</rm></cluster>`)
	svg := render(t, page(t, "cluster.conf", []byte(b.String())), asSVG)
	for want, n := range map[string]int{
		">fence: z0<": 8, ">fence: z1<": 8, ">first choice<": 15 * 2, ">allowed<": 15 * 16,
		"<title>WWWWWWWWWWWWWWWW&lt;3&gt;WWWWWWWWWW</title>WWWWWWWWW…</text>": 1,
	} {
		if got := strings.Count(svg, want); got != n {
			t.Errorf("%q is there %d times, want %d", want, got, n)
		}
	}
	if t.Failed() {
		t.Log(svg)
	}
}

func TestMatrix(t *testing.T) {
	t.Parallel()
	const members = `<failoverdomainnode name="gone" priority="1"/><failoverdomainnode name="a" priority="50"/>` +
		`<failoverdomainnode name="b" priority="7"/><failoverdomainnode name="c" priority="50"/></failoverdomain>`
	doc, err := config.Parse("f", []byte(`<cluster name="z" config_version="1"><clusternodes>
<clusternode name="a" nodeid="1" votes="2"><fence><method name="1"><device name="vm"/></method>`+
		`<method name="2"><device name="p"/><device name="vm"/></method></fence></clusternode>
<clusternode name="b" nodeid="2"><fence><method name="1"><device name="vm"/><device name="missing"/></method>`+
		`</fence></clusternode>
<clusternode name="c" nodeid="3"/><clusternode name="d" nodeid="4"/></clusternodes>
<fencedevices><fencedevice name="vm" agent="fence_zvmip"/><fencedevice name="p" agent="fence_apc"/></fencedevices>
<rm><failoverdomains><failoverdomain name="o" ordered="1">`+members+`<failoverdomain name="r" restricted="1">`+members+
		`</failoverdomains>
<service name="ordered" domain="o"/><service name="restricted" domain="r"/><vm name="free"/></rm></cluster>`))
	if err != nil {
		t.Fatal(err)
	}
	m := explain.NewMatrix(doc, resource.Builtin())
	got := []string{fmt.Sprint(m.Columns)}
	for _, r := range m.Rows {
		got = append(got, fmt.Sprintf("%s %q", r.Name, r.Cells))
	}
	want := []string{
		"[{a 1 2 [vm p + vm]} {b 2 1 []} {c 3 1 []} {d 4 1 []}]",
		`ordered ["second choice" "first choice" "second choice" "allowed"]`,
		`restricted ["first choice" "first choice" "first choice" "not allowed"]`,
		`vm:free ["allowed" "allowed" "allowed" "allowed"]`,
	}
	if diff := cmp.Diff(want, got); diff != "" {
		t.Errorf("(-want +got)\n%s", diff)
	}
}

func TestSystemFailures(t *testing.T) {
	t.Parallel()
	const power = `<method name="1"><device name="z" port="G" ipaddr="%s"/></method>`
	p := page(t, "c", fmt.Appendf(nil, `<cluster name="c" config_version="1"><cman two_node="1" expected_votes="1"/>
		<clusternodes><clusternode name="n1" nodeid="1"><fence>`+power+`
		<method name="2"><device name="h" port="C/L"/></method></fence></clusternode>
		<clusternode name="n2" nodeid="2"><fence>`+power+`</fence></clusternode></clusternodes>
		<fencedevices><fencedevice name="z" agent="fence_zvmip"/><fencedevice name="h" agent="fence_ibmz_host"/>
		</fencedevices><rm><failoverdomains><failoverdomain name="d" restricted="1"><failoverdomainnode name="n1"/>
		</failoverdomain></failoverdomains><service name="free"/><service name="tied" domain="d"/></rm></cluster>`,
		"a", "b"))
	got := strings.Join(strings.Fields(render(t, p, asText)), " ")
	for _, want := range []string{
		"its z/VM system a fails: noticed after 12 s, fenced by method 2 (fence_ibmz_host) after the earlier methods",
		"works only if the HMC shows its LPAR as deactivated",
		"its z/VM system b fails: it waits for an administrator: only that system can prove that its nodes are off",
		"its z/VM system fails: it may run on no other system",
		"warning: the cluster does not survive the loss of z/VM b",
	} {
		if !strings.Contains(got, want) {
			t.Errorf("%q is missing in %s", want, got)
		}
	}
}

func TestSystemFailures_OtherHostsAreNotCalledZVM(t *testing.T) {
	t.Parallel()
	p := page(t, "c", []byte(`<cluster name="c" config_version="1"><cman two_node="1" expected_votes="1"/>
		<clusternodes><clusternode name="n1" nodeid="1"><fence><method name="1"><device name="z" port="G"/></method>
		<method name="2"><device name="h" port="C/L"/></method></fence></clusternode>
		<clusternode name="n2" nodeid="2"><fence><method name="1"><device name="v" port="n2"/></method></fence>
		</clusternode></clusternodes>
		<fencedevices><fencedevice name="z" agent="fence_zvmip" ipaddr="a"/>
		<fencedevice name="h" agent="fence_ibmz_host"/><fencedevice name="v" agent="fence_libvirt"
		uri="qemu+ssh://b/system"/>
		</fencedevices><rm><service name="free"/></rm></cluster>`))
	got := render(t, p, asText)
	for _, want := range []string{"its z/VM system a fails", "its host b fails"} {
		if !strings.Contains(got, want) {
			t.Errorf("%q is missing in %s", want, got)
		}
	}
}

func TestHealthCheck(t *testing.T) {
	t.Parallel()
	text := render(t, page(t, "c", []byte(`<cluster name="c" config_version="1"><rm><service name="s">`+
		`<healthcheck url="http://:80/ready?k=S3CRET"/></service></rm></cluster>`)), asText)
	if !strings.Contains(text, "Health check: http://:80/ready every") || strings.Contains(text, "S3CRET") {
		t.Error(text)
	}
}

func TestQuorumDisk_Reboot(t *testing.T) {
	t.Parallel()
	for flag, want := range map[string]string{"0": "gives up its vote.", "1": "gives up its vote and reboots."} {
		p := page(t, "c", []byte(`<cluster name="c" config_version="1"><quorumd label="q" reboot="`+flag+`">
			<heuristic program="true"/></quorumd></cluster>`))
		if got := render(t, p, asText); !strings.Contains(got, want) {
			t.Errorf("reboot=%s: want %q in\n%s", flag, want, got)
		}
	}
}
