package convert_test

import (
	"os"
	"regexp"
	"strconv"
	"strings"
	"testing"

	"github.com/haobox/haobox/applets/feature/pacemaker/convert"
	"github.com/haobox/haobox/conf/resource"
	"github.com/haobox/haobox/internal/cib"
	"github.com/haobox/haobox/internal/util/goldentest"
)

func readFile(t testing.TB, name string) []byte {
	t.Helper()
	text, err := os.ReadFile(name)
	if err != nil {
		t.Fatal(err)
	}
	return text
}

func parse(t *testing.T, text []byte) *cib.CIB {
	t.Helper()
	c, err := cib.Parse("cib.xml", text)
	if err != nil {
		t.Fatal(err)
	}
	return c
}

// TestImport_Guides imports the clusters that pcs has built by six guides.
func TestImport_Guides(t *testing.T) {
	t.Parallel()
	for _, name := range []string{"scratch", "paf", "apache", "nfs", "ensa1", "ensa2", "apache-native"} {
		guide, native := strings.CutSuffix("../testdata/guides/"+name, "-native")
		r := convert.Import(parse(t, readFile(t, guide+".xml")),
			convert.Options{Corosync: readFile(t, guide+".corosync.conf"), Native: native})
		if r.Refused() || strings.Contains(r.Text(), "example-") {
			t.Errorf("%s has a refusal, or a password in the lists", name)
		}
		goldentest.Compare(t, "testdata/"+name+".golden", string(r.Conf)+"\n"+r.Text())
	}
}

// cluster has three nodes and a fence device. In its parts, "{a=1 b=2}" stands for meta attributes, "(a=1)" for
// instance attributes, and "<dummy ID>" for the beginning of a primitive with a monitor.
// third has further attributes of the last node.
type cluster struct{ properties, resources, constraints, more, third string }

func (c cluster) xml() []byte {
	text := `<cib validate-with="pacemaker-3.9"><configuration><crm_config>[` + c.properties + `]</crm_config>
<nodes><node id="1" uname="n1">(rack=1)</node><node id="2" uname="n2">(rack=2)</node><node id="3" uname="n3"` +
		c.third + `/></nodes>
<resources>
<primitive id="zvm" class="stonith" type="fence_zvmip">(ip=192.0.2.1 pcmk_host_map=n1:A;n2:B;n3:C)</primitive>
` + c.resources + `</resources><constraints>` + c.constraints + `</constraints>` + c.more + `</configuration></cib>`
	text = regexp.MustCompile(`<dummy (\w+)( on-fail="\w+")?(/?)>`).ReplaceAllStringFunc(text, func(s string) string {
		words := strings.Fields(strings.Trim(s, "</>"))
		s, closed := `<primitive id="`+words[1]+`" class="ocf" provider="pacemaker" type="Dummy"><operations><op id="`+
			words[1]+`-m" name="monitor" interval="10" `+strings.Join(words[2:], " ")+`/></operations>`,
			strings.HasSuffix(s, "/>")
		if closed {
			s += "</primitive>"
		}
		return s
	})
	n, blocks := 0, map[byte]string{'{': "meta_attributes", '(': "instance_attributes", '[': "cluster_property_set"}
	id := func() string { n++; return ` id="v` + strconv.Itoa(n) + `"` }
	return regexp.MustCompile(`[{(\[].*?[})\]]`).ReplaceAllFunc(
		[]byte(strings.ReplaceAll(text, "</dummy>", "</primitive>")),
		func(s []byte) []byte {
			name := blocks[s[0]]
			block := "<" + name + id() + ">"
			for pair := range strings.FieldsSeq(string(s[1 : len(s)-1])) {
				key, value, _ := strings.Cut(pair, "=")
				block += "<nvpair" + id() + ` name="` + key + `" value="` + value + `"/>`
			}
			return []byte(block + "</" + name + ">")
		})
}

const (
	ab       = `<dummy a/><dummy b/>`
	refs     = `<resource_ref id="a"/><resource_ref id="b"/></resource_set>`
	stateful = `<clone id="c">{promotable=true}<dummy s/></clone>`
)

func dummies(n int) (all string) {
	for i := range n {
		all += "<dummy d" + strconv.Itoa(i) + "/>"
	}
	return all
}

func colocation(rest string) string { return `<rsc_colocation id="with" ` + rest + `/>` }
func order(rest string) string      { return `<rsc_order id="then" ` + rest + `/>` }
func location(node, score string) string {
	return `<rsc_location id="on-` + node + `" rsc="a" node="` + node + `" score="` + score + `"/>`
}

func rule(score, expressions string) string {
	return `<rsc_location id="where" rsc="a"><rule id="r" boolean-op="or" score="` + score + `">` +
		strings.ReplaceAll(expressions, "<e ", `<expression attribute="`) + `</rule></rsc_location>`
}

// TestImport has a case for each rule of the mapping. Each line of want is a pattern for the file or the lists, in
// which all white space is one blank. Only the cases that name "Refused" may have a refusal.
func TestImport(t *testing.T) {
	t.Parallel()
	bWithA := colocation(`rsc="b" with-rsc="a" score="INFINITY"`)
	for name, tc := range map[string]struct {
		cluster
		want string
	}{
		"a colocation without an order makes siblings": {
			cluster{resources: ab, constraints: bWithA},
			`<service name="b" hardrecovery="1"> <ocf name="a" [^>]*__independent_subtree="1">.*?</ocf> <ocf name="b"`,
		},
		"a colocation without influence makes two services": {
			cluster{resources: ab, constraints: colocation(`rsc="b" with-rsc="a" score="INFINITY" influence="false"`)},
			`<service name="b" require="service:a"`,
		},
		"a disabled member does not disable its group": {
			cluster{resources: `<group id="g"><dummy a/><dummy b>{target-role=Stopped}</dummy><dummy x/></group>`},
			`<service name="g" hardrecovery="1"> <ocf name="a"[^>]*> (<action[^>]*> )*</ocf>
			<service name="x" autostart="0" require="service:g"[^>]*> <ocf name="b"`,
		},
		"the order of a set": {
			cluster{resources: ab, constraints: bWithA + `<rsc_order id="o"><resource_set id="s">` +
				`<resource_ref id="b"/><resource_ref id="a"/></resource_set></rsc_order>`},
			`<ocf name="b"[^>]*> (<action[^>]*> )*<ocf name="a"`,
		},
		"a mandatory order": {
			cluster{resources: ab, constraints: order(`first="a" then="b"`)},
			`name="b" depend="a" depend_mode="ordered"`,
		},
		"an order that is not symmetrical": {
			cluster{resources: ab, constraints: order(`first="a" then="b" symmetrical="false"`)}, `depend_mode="soft"`,
		},
		"an optional order": {
			cluster{resources: ab, constraints: order(`first="a" then="b" kind="Optional"`)}, `name="b" after="a"`,
		},
		"a promotion that is followed by a promotion": {
			cluster{resources: ab + stateful, constraints: order(`first="c" first-action="promote" then="b"`)},
			`Differs.*rsc_order then \(line \d\): left out.*orders nothing`,
		},
		"an order on a number of instances": {
			cluster{resources: `<clone id="c">{clone-min=2}<dummy a/></clone><dummy b/>`,
				constraints: order(`first="c" then="b"`)},
			`name="c-up-2" require="service:c !service:c-up"
			name="b" depend="c-up c-up-2"`,
		},
		"orders in a circle": {
			cluster{resources: ab, constraints: order(`first="a" then="b"`) +
				`<rsc_order id="o" first="b" then="a"/>`},
			`INCOMPLETE.*Refused.*would wait for each other`,
		},
		"apart": {
			cluster{resources: ab, constraints: colocation(`rsc="b" with-rsc="a" score="-INFINITY"`)},
			`name="b" require="!service:a"`,
		},
		"apart, against an order": {
			cluster{resources: ab, constraints: colocation(`rsc="a" with-rsc="b" score="-INFINITY"`) +
				order(`first="a" then="b"`)},
			`name="b" require="!service:a" depend="a".*b gives way, not a`,
		},
		"a score that the stickiness outweighs": {
			cluster{
				resources: ab, constraints: colocation(`rsc="b" with-rsc="a" score="50"`),
				more: `<rsc_defaults>{resource-stickiness=100}</rsc_defaults>`,
			},
			`name="b" prefer_at_start="service:a"`,
		},
		"with an unpromoted instance": {
			cluster{resources: ab + stateful,
				constraints: colocation(`rsc="a" with-rsc="c" with-rsc-role="Slave" score="INFINITY"`)},
			`name="a" require="service:c !service:c-promoted"`,
		},
		"the old element master": {
			cluster{resources: `<master id="c">{master-max=2 clone-max=2}<dummy s/></master>`},
			`name="c" copies="2".*name="c-promoted" copies="2"[^>]*> <promote service="c">`,
		},
		"scores of nodes": {
			cluster{resources: ab, constraints: location("n1", "-1") + location("n3", "50")},
			`ordered="1" restricted="1"> <failoverdomainnode name="n2" priority="2"/>
<failoverdomainnode name="n3" priority="1"/>`,
		},
		"opt-in": {
			cluster{properties: "symmetric-cluster=false", resources: ab, constraints: location("n2", "0")},
			`restricted="1"> <failoverdomainnode name="n2"/> </failoverdomain>.*name="b" autostart="0"`,
		},
		"the rule for ping": {
			cluster{resources: ab, constraints: rule("-INFINITY",
				`<e pingd" operation="not_defined"/><e pingd" operation="lt" value="1"/>`+
					`<e #uname" operation="eq" value="n1"/>`)},
			`name="a" domain="a" require="pingd".*The same.*rsc_location where.*Differs`,
		},
		"a rule on a permanent attribute": {
			cluster{resources: ab, constraints: rule("-INFINITY", `<e rack" operation="gt" value="1"/>`)},
			`<failoverdomainnode name="n1"/> <failoverdomainnode name="n3"/>.*for the values that rack has now`,
		},
		"a rule that no condition can say": {
			cluster{resources: ab, constraints: rule("-INFINITY", `<e load" operation="gt" value="5"/>`)},
			`Refused.*rsc_location where.*simplify the rule`,
		},
		"a range is not its lowest value": {
			cluster{resources: ab, constraints: strings.Replace(rule("-INFINITY",
				`<e load" operation="gte" value="10"/><e load" operation="lt" value="20"/>`), `"or"`, `"and"`, 1)},
			`Refused.*rsc_location where.*simplify the rule`,
		},
		"none is a value like any other": {
			cluster{resources: ab, constraints: rule("-INFINITY",
				`<e link" operation="eq" value="down"/><e link" operation="eq" value="none"/>`)},
			`require="[^"]*link=none`,
		},
		"a rule on the date": {
			cluster{resources: ab,
				constraints: rule("100", `<date_expression id="d" operation="lt" end="2030-01-01"/>`)},
			`Refused.*depends on the date`,
		},
		"thresholds": {
			cluster{resources: `<dummy a>{migration-threshold=3 failure-timeout=2min}</dummy>` +
				`<dummy b>{migration-threshold=1}</dummy>`},
			`name="a" max_restarts="2" restart_expire_time="120".*name="b" recovery="relocate"`,
		},
		"answers to a failure": {
			cluster{resources: `<dummy a on-fail="fence"/><dummy b on-fail="stop"/><dummy x on-fail="ignore"/>`},
			`name="a" recovery="fence".*name="b" recovery="disable".*name="x"[^>]*__max_failures="2"`,
		},
		"a stop that blocks": {
			cluster{resources: `<primitive id="a" class="lsb" type="a"><operations>` +
				`<op id="o" name="stop" interval="0" timeout="1.5m" on-fail="block"/></operations></primitive>`},
			`<service name="a"> <script name="a" file="/etc/init.d/a".*name="stop" timeout="60"`,
		},
		"a unit, and parameters with our names": {
			cluster{resources: `<primitive id="u" class="systemd" type="pg@15-main"/><dummy a>(name=x 1=y)</dummy>`},
			`unit="pg@15-main.service".*param_name="x" param_1="y"`,
		},
		"a secret of cibsecret": {cluster{resources: `<dummy a>(passwd=lrm://)</dummy>`},
			`Refused.*passwd of a.*cibsecret`},
		"utilization": {
			cluster{properties: "placement-strategy=balanced", resources: `<dummy a><utilization id="u">` +
				`<nvpair id="cpu" name="cpu" value="2"/></utilization></dummy>`},
			`name="a" uses="cpu=2".*Refused.*can never start`,
		},
		"fence levels": {
			cluster{
				resources: `<primitive id="disk" class="stonith" type="fence_scsi">` +
					`(devices=/dev/sda pcmk_delay_base=n2:5s)</primitive>`,
				more: `<fencing-topology><fencing-level id="l2" index="2" target="n2" devices="zvm"/>` +
					`<fencing-level id="l1" index="1" target-pattern="^n2" devices="disk"/></fencing-topology>`,
			},
			`<fence delay="5"> <method name="1"> <device name="disk" port="n2"/> </method> <method name="2">
<device name="zvm" port="B"/>
			<unfence> <device name="disk" port="n2" action="on"/>`,
		},
		"our agent for z/VM by its own name": {
			cluster{resources: `<primitive id="own" class="stonith" type="fence_zvmip_haobox">` +
				`(ip=192.0.2.2 pcmk_host_map=n1:A)</primitive>`},
			`<fencedevice name="own" agent="fence_zvmip" .*Differs.*primitive own [^:]*: "not active" is no proof`,
		},
		"a port with a blank": {
			cluster{resources: `<primitive id="f" class="stonith" type="fence_vmware_rest">` +
				`(pcmk_host_map=n1:web\&#32;1;n2:web)</primitive>`},
			`<device name="f" port="web 1"/>.*<device name="f" port="web"/>`,
		},
		"a node's argument beside a port": {
			cluster{resources: `<primitive id="f" class="stonith" type="fence_x">` +
				`(pcmk_host_map=n1:K pcmk_host_argument=key port=9 pcmk_reboot_action=diag)</primitive>`},
			`<device name="f" key="K"/>.*Differs.*pcmk_reboot_action of f`,
		},
		"a cluster that switches off": {
			cluster{properties: "stonith-action=off", resources: `<primitive id="f" class="stonith" type="fence_x">` +
				`(pcmk_host_list=n1 pcmk_reboot_action=reboot pcmk_off_action=off)</primitive>`},
			`<device name="f" port="n1" action="off"/>.*Differs \(2\).*all_systems`,
		},
		"a level with the device of another node": {
			cluster{
				resources: `<primitive id="bmc1" class="stonith" type="fence_ipmilan">(pcmk_host_list=n1)</primitive>`,
				more: `<fencing-topology><fencing-level id="l1" index="1" target-pattern="n.*" devices="bmc1"/>` +
					`<fencing-level id="l2" index="2" target-pattern="n.*" devices="zvm"/>` +
					`<fencing-level id="l3" index="1" target="n9" devices="zvm"/></fencing-topology>`,
			},
			`<fence> <method name="1"> <device name="zvm" port="B"/> </method> </fence>
			Differs.*l1 [^:]*: left out for n2.*l3 [^:]*: left out: its target`,
		},
		"two levels of one index": {
			cluster{
				resources: `<primitive id="pdu" class="stonith" type="fence_apc">(pcmk_host_map=n1:4)</primitive>`,
				more: `<fencing-topology><fencing-level id="l1" index="1" target="n1" devices="pdu"/>` +
					`<fencing-level id="l2" index="1" target-pattern="n1" devices="zvm"/></fencing-topology>`,
			},
			`<device name="pdu" port="4"/> <device name="zvm" port="A"/>.*Differs.*by name.*devices of both`,
		},
		"a delay behind fence_kdump, and one behind a power device": {
			cluster{
				resources: `<primitive id="k" class="stonith" type="fence_kdump"/>` +
					`<primitive id="p" class="stonith" type="fence_x">(pcmk_delay_base=n1:17s)</primitive>` +
					`<primitive id="q" class="stonith" type="fence_x">(pcmk_delay_base=4)</primitive>`,
				more: `<fencing-topology><fencing-level id="l1" index="1" target="n1" devices="k"/>` +
					`<fencing-level id="l2" index="2" target="n1" devices="zvm,p"/>` +
					`<fencing-level id="l3" index="3" target="n1" devices="q"/></fencing-topology>`,
			},
			`<fence delay="17">.*Differs.*pcmk_delay_base of p [^:]*: fenced waits before fence_kdump
			pcmk_delay_base of q [^:]*: left out for n1`,
		},
		"two limits, and unfencing as a parameter": {
			cluster{resources: `<primitive id="f" class="stonith" type="fence_x">` +
				`(pcmk_reboot_timeout=30 pcmk_off_timeout=90 provides=unfencing)</primitive>`},
			`<unfence> <device name="f".*agent_limit="90".*Differs.*pcmk_reboot_timeout of f [^:]*: a device has one`,
		},
		"the limits that an agent had without a word in the CIB": {
			cluster{resources: `<primitive id="f" class="stonith" type="fence_x">(pcmk_off_timeout=20)</primitive>`},
			`<fencedevice name="f" agent="fence_x" agent_limit="60" disable_timeout="1"/>`,
		},
		"agents that had limits of their own": {
			cluster{
				properties: "stonith-timeout=2min",
				resources: `<primitive id="f" class="stonith" type="fence_x">(disable_timeout=false)</primitive>` +
					`<primitive id="k" class="stonith" type="fence_kdump"/>` +
					`<primitive id="g" class="stonith" type="external/ipmi"/>`,
			},
			`name="f" agent="fence_x" disable_timeout="false" agent_limit="120"/>
			agent="fence_kdump" agent_limit="120"/>.*plugin="external/ipmi" agent_limit="120"/>`,
		},
		"a slow unfencing, and a limit above ours": {
			cluster{resources: `<primitive id="f" class="stonith" type="fence_x">(pcmk_on_timeout=300)</primitive>` +
				`<primitive id="g" class="stonith" type="fence_x">(pcmk_reboot_timeout=2h)</primitive>`},
			`name="f" agent="fence_x" agent_limit="300".*name="g" agent="fence_x" agent_limit="3600"
			Differs.*fenced ends an agent after 3600 s`,
		},
		"a probe that may take longer than the monitor": {
			cluster{resources: `<primitive id="a" class="ocf" provider="heartbeat" type="Dummy"><operations>` +
				`<op id="a-1" name="monitor" interval="10" timeout="30"/>` +
				`<op id="a-2" name="monitor" interval="0" timeout="200"/>` +
				`<op id="a-3" name="monitor" interval="20" timeout="900" enabled="false"/></operations></primitive>`},
			`<action name="status" interval="10" timeout="200"/>`,
		},
		"sbd with disks": {
			cluster{
				properties: "have-watchdog=true stonith-timeout=5", resources: `<primitive id="s" class="stonith" ` +
					`type="external/sbd">(sbd_device=/dev/A;/dev/B crashdump=1 pcmk_host_map=n1:one)</primitive>`,
			},
			`<device name="s" port="one"/>.*<fencedevice name="s" agent="fence_sbd" devices="/dev/A,/dev/B"/>
			Differs.*loses most of its sbd disks.*crashdump of s`,
		},
		"sbd's watchdog is no device": {
			cluster{resources: `<primitive id="watchdog" class="stonith" type="fence_watchdog"/>`},
			`port="A"/> </method> </fence>.*Differs.*primitive watchdog [^:]*: left out`,
		},
		"a fence device's secret of cibsecret": {
			cluster{resources: `<primitive id="f" class="stonith" type="fence_x">(password=lrm://)</primitive>`},
			`Refused \(1\) password of f.*cibsecret`,
		},
		"a set with its own score, as listed": {
			cluster{resources: ab, constraints: `<rsc_colocation id="k" influence="false">` +
				`<resource_set id="s" score="INFINITY" ordering="listed">` + refs + `</rsc_colocation>`},
			`name="a" require="service:b"`,
		},
		"a set with its own kind, in small letters": {
			cluster{resources: ab, constraints: `<rsc_order id="o" kind="Optional">` +
				`<resource_set id="s" kind="mandatory">` + refs + `</rsc_order>`},
			`name="b" depend="a"`,
		},
		"a reference to nothing in a constraint": {
			cluster{resources: ab, constraints: `<rsc_order id="o"><resource_set id-ref="gone"/></rsc_order>`},
			`Refused \(1\) rsc_order o.*refers to gone`,
		},
		"exclusive discovery": {
			cluster{resources: ab,
				constraints: `<rsc_location id="l" rsc="a" node="n2" score="0" resource-discovery="exclusive"/>`},
			`restricted="1"> <failoverdomainnode name="n2"/> </failoverdomain>.*Differs.*rsc_location l `,
		},
		"a node that only votes": {
			cluster{resources: ab, third: ` type="ping"`},
			`restricted="1"> <failoverdomainnode name="n1"/> <failoverdomainnode name="n2"/> </failoverdomain>`,
		},
		"opt-in for one member, and for a role": {
			cluster{
				properties: "symmetric-cluster=false", resources: `<group id="g">` + ab + `</group>` + stateful,
				constraints: location("n2", "0") + `<rsc_location id="l" rsc="c" role="Master" node="n1" score="1"/>`,
			},
			`name="b" autostart="0".*name="c" copies="all" autostart="0"`,
		},
		"a disabled dependent with a ban": {
			cluster{resources: `<dummy a>{target-role=Stopped}</dummy><dummy b/>`, constraints: location("n1", "-9") +
				colocation(`rsc="a" with-rsc="b" score="INFINITY"`) + order(`first="b" then="a"`)},
			`Differs.*rsc_colocation with.*of a do not move b`,
		},
		"a dislike that the stickiness outweighs": {
			cluster{resources: `<dummy a>{resource-stickiness=100}</dummy>`, constraints: location("n1", "-50")},
			`Differs.*on-n1.*does not outweigh`,
		},
		"scores that Pacemaker adds to those of the promotion": {
			cluster{
				resources: ab + stateful,
				constraints: colocation(`rsc="a" with-rsc="c" with-rsc-role="Promoted" score="INFINITY"`) +
					location("n3", "50") + rule("5", `<e rack" operation="eq" value="1"/>`) +
					`<rsc_location id="l" rsc="c" role="Promoted" node="n1" score="-5"/>`,
			},
			`Differs.*promotable of c.*on-n3.*equal scores.*where.*not added.*rsc_location l .*does not outweigh`,
		},
		"a ban of one member of a promotable group": {
			cluster{resources: `<clone id="c">{promotable=true}<group id="g"><dummy b/><dummy a/>` +
				`<dummy x>{target-role=Stopped}</dummy></group></clone>`, constraints: location("n1", "-INFINITY")},
			`name="c" copies="all" domain="c".*Differs.*primitive x [^:]*: it is never promoted`,
		},
		"a member that has the node fenced": {
			cluster{resources: `<group id="g"><dummy a/><dummy b on-fail="fence"/><dummy x/></group>`},
			`name="b"[^>]* __independent_subtree="1" __recovery="fence"`,
		},
		"a member that stays stopped": {
			cluster{resources: `<dummy a on-fail="stop"/><dummy b/>`, constraints: bWithA},
			`Differs.*primitive a .*not all of its dependents`,
		},
		"a stop that blocks by default": {
			cluster{resources: ab, more: `<op_defaults>{on-fail=block}</op_defaults>`}, `<service name="a">`,
		},
		"a group that is too long to nest": {
			cluster{resources: `<group id="g">` + dummies(300) + `</group>`}, `Refused \(1\) group g.*split the group`,
		},
		"interleaved clones after a promotion": {
			cluster{resources: stateful + `<clone id="k">{interleave=true}<dummy a/></clone>`,
				constraints: order(`first="c" first-action="promote" then="k" then-action="start"`)},
			`name="k" copies="all" require="service:c-promoted"`,
		},
		"no fencing, in the newer word": {
			cluster{properties: "stonith-enabled=true fencing-enabled=false"}, `Refused \(1\).*pcs stonith create`,
		},
		"the newer word wins": {
			cluster{properties: "stop-orphan-resources=true stop-removed-resources=false"},
			`stop-removed-resources overrides it.*removed from the file is stopped`,
		},
		"a long name": {cluster{properties: "cluster-name=sixteen-letters-"}, `<cluster name="sixteen-letters-"`},
		"a name that DLM has no room for": {
			cluster{properties: "cluster-name=" + strings.Repeat("x", 64)}, `Refused \(1\).*more than 63`,
		},
		"numbered instances": {
			cluster{resources: `<clone id="c">{globally-unique=true clone-node-max=2}<dummy a/></clone>`},
			`name="a-2" prefer_at_start="!service:a-0 !service:a-1"[^>]*> <ocf name="a:2"[^>]* param_CRM_meta_clone="2"
			Differs.*number stays 3.*clone-node-max of c.*more instances`,
		},
		"numbered groups, one on a node": {
			cluster{resources: `<clone id="c">{globally-unique=true clone-max=2}<group id="g">` + ab +
				`</group></clone>`},
			`name="g-1" require="!service:g-0"[^>]*> <ocf name="a:1"[^>]*> (<action[^>]*> )*<ocf name="b:1"`,
		},
		"a colocation to any numbered instance": {
			cluster{resources: `<clone id="c">{globally-unique=true}<dummy a/></clone><dummy b/>`,
				constraints: bWithA},
			`Refused \(1\) rsc_colocation with.*any one instance`,
		},
		"a stop before a promotion": {
			cluster{resources: ab + stateful, constraints: colocation(`rsc="a" with-rsc="b" score="-INFINITY"`) +
				`<rsc_colocation id="ip" rsc="b" with-rsc="c" with-rsc-role="Promoted" score="2000"/>` +
				order(`first="a" first-action="stop" then="c" then-action="promote"`)},
			`name="a" require="!service:b !service:c-promoted".*Differs.*a never runs with c-promoted`,
		},
		"a stop before the promotion of a stranger": {
			cluster{
				resources:   ab + stateful,
				constraints: order(`first="a" first-action="stop" then="c" then-action="promote"`),
			},
			`Refused \(1\) rsc_order then`,
		},
		"DRBD's fence handler": {
			cluster{resources: `<primitive id="r" class="ocf" provider="linbit" type="drbd"/>`},
			`Differs.*crm-fence-peer`,
		},
		"a ban by two attributes": {
			cluster{resources: ab, constraints: strings.Replace(rule("-INFINITY",
				`<e net1" operation="not_defined"/><e net2" operation="eq" value="down"/>`), `"or"`, `"and"`, 1)},
			`name="a" require="!all\(!net1,net2=down\)".*Differs.*opposite answer where net1 is 0`,
		},
		"a preference by two attributes": {
			cluster{resources: ab, constraints: rule("50",
				`<e role" operation="eq" value="x"/><e role" operation="eq" value="y"/>`+
					`<e up" operation="eq" value="1"/>`)},
			`name="a" prefer="any\(any\(role=x,role=y\),up=1\)"`,
		},
		"a ban by the name and an attribute": {
			cluster{resources: ab, constraints: strings.Replace(rule("-INFINITY",
				`<e #uname" operation="ne" value="n1"/><e state" operation="ne" value="sync"/>`), `"or"`, `"and"`, 1)},
			`name="a" require="!all\(!#uname=n1,!state=sync\)"`,
		},
		"a comparison that no condition can say": {
			cluster{resources: ab, constraints: rule("50",
				`<e load" operation="gt" value="5"/><e up" operation="eq" value="1"/>`)},
			`Refused \(1\) rsc_location where`,
		},
		"what haobox does not have": {
			cluster{
				resources: ab + `<bundle id="bundle"/><clone id="c">{clone-node-max=2}<dummy x/></clone>` +
					`<primitive id="n" class="nagios" type="check_http"/>`,
				constraints: `<rsc_ticket id="t" rsc="a" ticket="site"/>` +
					colocation(`rsc="b" with-rsc="n" score="INFINITY"`),
			},
			`Differs.*rsc_colocation with.*left out, because n is left out.*Refused \(4\)`,
		},
		"an element of a later release": {
			cluster{resources: `<dummy a><novelty id="x"/></dummy>`, constraints: `<rsc_novelty id="y"/>`},
			`Refused \(2\) novelty x.*rsc_novelty y`,
		},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			r := convert.Import(parse(t, tc.xml()), convert.Options{})
			got := strings.Join(strings.Fields(string(r.Conf)+r.Text()), " ")
			for want := range strings.Lines(tc.want) {
				if !regexp.MustCompile(strings.TrimSpace(want)).MatchString(got) ||
					r.Refused() != strings.Contains(tc.want, "Refused") {
					t.Fatalf("want %s\n%s%s", want, r.Conf, r.Text())
				}
			}
		})
	}
}

// TestImport_Agents: Pacemaker passes any parameter to an agent, so one that the metadata lacks is no fault.
func TestImport_Agents(t *testing.T) {
	t.Parallel()
	c := cluster{resources: `<dummy a>(state=/s extra=1)</dummy><primitive id="b" class="ocf" provider="x" type="y"/>`}
	r := convert.Import(parse(t, c.xml()), convert.Options{OCF: func(a resource.OCFAgent) *resource.Rule {
		if a.Type != "Dummy" {
			return nil
		}
		return &resource.Rule{Params: []resource.Param{{Name: "state"}}}
	}})
	if r.Refused() || !strings.Contains(string(r.Conf), ` state="/s" param_extra="1"`) ||
		strings.Join(r.Missing, " ") != "x:y" {
		t.Errorf("missing: %v\n%s%s", r.Missing, r.Conf, r.Text())
	}
}

func TestImport_UnservedCalls(t *testing.T) {
	t.Parallel()
	script := `# crm_standby is not used
${HA_SBIN_DIR}/crm_resource -r "$id" --ban || stonith_admin --reboot "$node"
$CIBADMIN -o constraints -C -X "$xml"
crm_resource --locate -r "$id" | grep -q x; cibadmin -Ql; crm_attribute -n standby-lag -G`
	r := convert.Import(parse(t, cluster{resources: ab}.xml()),
		convert.Options{Script: func(resource.OCFAgent) []byte { return []byte(script) }})
	if !strings.Contains(r.Text(), "can call cibadmin -C, crm_resource --ban, stonith_admin, which") {
		t.Error(r.Text())
	}
}

// TestImport_WrongCorosync: the lines of a file that is named by mistake must not get into the lists.
func TestImport_WrongCorosync(t *testing.T) {
	t.Parallel()
	text := cluster{resources: `<dummy a>(passwd=example-secret)</dummy>`}.xml()
	r := convert.Import(parse(t, text), convert.Options{Corosync: append(text, "\nexample-secret"...)})
	if !r.Refused() || strings.Contains(r.Text(), "example-") {
		t.Error(r.Text())
	}
}

// FuzzImport: whatever is a CIB gives a file, or a refusal.
func FuzzImport(f *testing.F) {
	f.Add(readFile(f, "../testdata/guides/paf.xml"))
	f.Add(cluster{resources: ab + stateful, constraints: order(`first="c" then="b"`) + location("n1", "5") +
		colocation(`rsc="a" with-rsc="c" with-rsc-role="Master" score="INFINITY"`)}.xml())
	f.Add([]byte(`<cib><configuration><resources><clone id="c"><primitive id="a" class="lsb"/></clone></resources>` +
		`</configuration></cib>`))
	f.Fuzz(func(t *testing.T, text []byte) {
		c, err := cib.Parse("cib.xml", text)
		if err != nil {
			return
		}
		for _, row := range convert.Import(c, convert.Options{Native: len(text)%2 == 0}).Rows {
			if row.Verdict != convert.Same && row.Text == "" {
				t.Errorf("%s has no reason", row.What)
			}
		}
	})
}

// TestAnnouncement_FailedPromotion checks that the import lists the restart that haobox leaves out, and nothing worse.
func TestAnnouncement_FailedPromotion(t *testing.T) {
	t.Parallel()
	c := cluster{resources: `<clone id="all">{promotable=true}<dummy db/></clone>`}
	r := convert.Import(parse(t, c.xml()), convert.Options{})
	line := r.Announcement("db", convert.FailedPromotion, convert.Restarts)
	if !strings.Contains(line, "promotion fails") {
		t.Errorf("the restart is listed as %q", line)
	}
	if line := r.Announcement("db", convert.FailedPromotion, convert.RunsLess|convert.Fences); line != "" {
		t.Errorf("an outage or a fencing is listed as %q", line)
	}
}
