package config

import (
	"errors"
	"net/netip"
	"regexp"
	"strings"
	"testing"
)

// TestPitfalls has for each rule a file that it finds and one that it leaves
// alone. Each is made of a node section, a fence device section and an <rm>.
func TestPitfalls(t *testing.T) {
	t.Parallel()
	const (
		power  = `<fencedevice name="p" agent="fence_apc" ipaddr="a"/>`
		shared = `<resources><script name="a" file="/a"/></resources>` +
			`<service name="s"><script ref="a" __independent_subtree="2"/></service>`
		twoHead = `<cman two_node="1" expected_votes="1"/>`
	)
	node := func(fence string) string { return twoHead + nodesWith(2, fence) }
	rm := func(s string) string {
		return node(method(`<device name="p" port="%d"/>`)) + devices(power) + `<rm>` + s + `</rm>`
	}
	examples := map[string]struct{ bad, good string }{
		"kdump-late": {node(method(`<device name="p" port="%d"/>`)+`<method name="k"><device name="k"/></method>`) +
			devices(power+`<fencedevice name="k" agent="fence_kdump"/>`),
			node(`<method name="k"><device name="k"/></method>`+method(`<device name="p" port="%d"/>`)) +
				devices(power+`<fencedevice name="k" agent="fence_kdump"/>`)},
		"kdump-alone": {node(method(`<device name="k"/>`)) + devices(`<fencedevice name="k" agent="fence_kdump"/>`),
			node(method(`<device name="p" port="%d"/>`)) + devices(power)},
		"no-unfence": {node(method(`<device name="s"/>`)) +
			devices(`<fencedevice name="s" agent="/usr/sbin/fence_mpath"/>`),
			twoHead +
				strings.ReplaceAll(nodesWith(2, method(`<device name="s"/>`)), `</fence>`,
					`</fence><unfence><device name="s" action="on"/></unfence>`) +
				devices(`<fencedevice name="s" agent="fence_mpath"/>`)},
		"fabric-with-qdisk": {`<quorumd label="q"/>` + nodesWith(2, method(`<device name="s"/>`)) +
			devices(`<fencedevice name="s" agent="fence_scsi"/>`),
			`<quorumd label="q"/>` + nodesWith(2, method(`<device name="p" port="%d"/>`)) + devices(power)},
		"shared-power": {node(method(`<device name="i"/>`)) +
			devices(`<fencedevice name="i" agent="fence_ipmilan" ipaddr="a"/>`),
			node(method(`<device name="i"/>`)+`<method name="2"><device name="p"/></method>`) +
				devices(power+`<fencedevice name="i" agent="fence_ipmilan" ipaddr="a"/>`)},
		"ipmi-cycle": {node(method(`<device name="i"/>`)) +
			devices(`<fencedevice name="i" agent="fence_ipmilan" method="cycle"/>`),
			node(method(`<device name="i"/>`)) +
				devices(`<fencedevice name="i" agent="fence_ipmilan" method="onoff"/>`)},
		"fence-manual": {node(method(`<device name="m"/>`)) + devices(`<fencedevice name="m" agent="fence_manual"/>`),
			node(method(`<device name="p" port="%d"/>`)) + devices(power)},
		"fence-nothing": {node(method(`<device name="m"/>`)) + devices(`<fencedevice name="m" agent="/bin/true"/>`),
			node(method(`<device name="p" port="%d"/>`)) + devices(power)},
		"fence-action": {node(method(`<device name="p" port="%d" action="on"/>`)) + devices(power),
			node(method(`<device name="p" port="%d" action="off"/><device name="p" port="%d" action="on"/>`)) +
				devices(power)},
		"zvm-guest": {node(method(`<device name="z"/>`)) +
			devices(`<fencedevice name="z" agent="fence_zvmip" ipaddr="a"/>`),
			node(method(`<device name="z" port="LNX%d"/>`)) +
				devices(`<fencedevice name="z" agent="fence_zvmip" ipaddr="a"/>`)},
		"site-lost": {node(method(`<device name="z" port="L" ipaddr="vm%d"/>`)) +
			devices(`<fencedevice name="z" agent="fence_zvmip"/>`),
			node(method(`<device name="z" port="L%d" ipaddr="vm"/>`)) +
				devices(`<fencedevice name="z" agent="fence_zvmip"/>`)},
		"ssi-ignored": {node(method(`<device name="z" port="L%d"/>`)) +
			devices(`<fencedevice name="z" agent="fence_zvmip" ipaddr="a,b" ssi_unreachable="ignore"/>`),
			node(method(`<device name="z" port="L%d"/>`)) +
				devices(`<fencedevice name="z" agent="fence_zvmip" ipaddr="a,b"/>`)},
		"race-of-two": {node(method(`<device name="p" port="%d"/>`)) + `<fence_daemon fence_race="none"/>`,
			node(method(`<device name="p" port="%d"/>`))},
		"fail-delay": {`<fence_daemon post_fail_delay="600"/>`, `<fence_daemon post_fail_delay="5"/>`},
		"heuristic-ping": {`<quorumd label="q"><heuristic program="/bin/ping -c1 -t1 10.0.0.1"/></quorumd>`,
			`<quorumd label="q"><heuristic program="/bin/ping -c1 -w1 10.0.0.1"/>` +
				`<heuristic program="/usr/local/bin/mapping x"/></quorumd>`},
		"heuristic-missing": {`<quorumd label="q"/>` + nodesWith(3, ""),
			`<quorumd label="q"><heuristic program="ping -w1 x"/></quorumd>` + nodesWith(3, "")},
		"heuristic-slow": {`<quorumd label="q"><heuristic program="x" interval="5" tko="9"/></quorumd>`,
			`<quorumd label="q"><heuristic program="x" interval="1" tko="3"/></quorumd>`},
		"qdisk-votes": {`<quorumd label="q" votes="3"/>` + nodesWith(3, ""),
			`<quorumd label="q" votes="2"/>` + nodesWith(3, "")},
		"unstable-device": {`<quorumd device="/dev/sdb1"/>`, `<quorumd device="/dev/disk/by-id/x"/>`},
		"consensus": {`<totem token="10000" consensus="10000"/>` + nodesWith(3, ""),
			`<totem token="10000" consensus="12000"/>` + nodesWith(3, "")},
		"token-short": {`<totem token="300"/>`, `<totem token="3000"/>`},
		"server-before-address": {rm(`<service name="s"><fs name="f" device="/d" mountpoint="/m"><apache name="a"/>` +
			`</fs><ip address="10.0.0.1"/></service>`),
			rm(`<service name="s"><apache name="a"/><ip address="10.0.0.1"/></service>`)},
		"ocf-starts-last": {
			rm(`<service name="s"><ocf name="d" agent="heartbeat:Filesystem"/><script name="a" file="/a"/></service>`),
			rm(`<service name="s"><ocf name="d" agent="heartbeat:Filesystem"><script name="a" file="/a"/></ocf>` +
				`</service>`)},
		"balancer-address": {
			rm(`<service name="s"><ip address="10.0.0.1/24">` +
				`<lvs name="l" address="10.0.0.1" port="80" servers="10.0.0.2"/></ip></service>`),
			rm(`<service name="s"><ip address="10.0.0.1/24"/>` +
				`<lvs name="l" address="10.0.0.1" port="80" servers="10.0.0.2"/></service>`)},
		"no-force-unmount": {rm(`<service name="s"><fs name="f" device="/d" mountpoint="/m"/></service>`),
			rm(`<service name="s"><fs name="f" device="/d" mountpoint="/m" force_unmount="on"/></service>`)},
		"volume-unmanaged": {
			rm(`<service name="s"><fs name="f" device="/dev/mapper/my--vg-lv" mountpoint="/m"/></service>`),
			rm(`<service name="s"><lvm name="l" vg_name="my-vg"/>` +
				`<fs name="f" device="/dev/mapper/my--vg-lv" mountpoint="/m"/></service>`),
		},
		"cluster-file-system-as-fs": {
			rm(`<service name="s"><fs name="f" fstype="gfs2" device="/d" mountpoint="/m"/></service>`),
			rm(`<service name="s"><clusterfs name="f" fstype="gfs2" device="/d" mountpoint="/m"/></service>`),
		},
		"mountpoint-twice": {rm(`<service name="s"><fs name="f" device="/d" mountpoint="/m/"/></service>` +
			`<service name="t"><fs name="g" device="/e" mountpoint="/m"/></service>`),
			rm(`<service name="s"><fs name="f" device="/d" mountpoint="/m"/></service><service name="t">` +
				`<fs name="g" device="/e" mountpoint="/n"/></service>`)},
		"mountpoint-inside": {rm(`<service name="s"><fs name="f" device="/d" mountpoint="/m/in"/>` +
			`<fs name="g" device="/e" mountpoint="/m"/></service>`),
			rm(`<service name="s"><fs name="g" device="/e" mountpoint="/m">` +
				`<fs name="f" device="/d" mountpoint="/m/in"/></fs></service>`)},
		"script-on-service-disk": {
			rm(`<service name="s"><fs name="f" device="/d" mountpoint="/m"/><script name="x" file="/m/bin/x"/>` +
				`</service>`),
			rm(`<service name="s"><fs name="f" device="/d" mountpoint="/m"/><script name="x" file="/etc/init.d/x"/>` +
				`</service>`),
		},
		"nfsserver-twice": {
			rm(`<service name="s"><nfsserver name="a"/></service><service name="t"><nfsserver name="b"/></service>`),
			rm(`<service name="s"><nfsserver name="a"/></service>`),
		},
		"nfsserver-and-nfsexport": {rm(`<service name="s"><nfsserver name="a"/></service><service name="t">` +
			`<nfsexport name="e"/></service>`),
			rm(`<service name="s"><nfsserver name="a"/><nfsexport name="e"/></service>`)},
		"address-before-export": {rm(`<service name="s"><ip address="::2"/><nfsserver name="a">` +
			`<nfsclient name="c" target="*"/></nfsserver></service>`),
			rm(`<service name="s"><nfsserver name="a"><ip address="::2"/><nfsclient name="c" target="*"/>` +
				`</nfsserver></service>`)},
		"node-address-as-service": {
			strings.ReplaceAll(rm(`<service name="s"><ip address="10.0.0.1/24"/></service>`), `name="n1"`,
				`name="10.0.0.1"`), rm(`<service name="s"><ip address="10.0.0.9/24"/></service>`),
		},
		"no-way-out": {rm(`<failoverdomains><failoverdomain name="d" restricted="1"><failoverdomainnode name="n1"/>` +
			`</failoverdomain></failoverdomains><service name="s" domain="d"/>`),
			rm(`<failoverdomains><failoverdomain name="d"><failoverdomainnode name="n1"/></failoverdomain>` +
				`</failoverdomains><service name="s" domain="d"/>`)},
		"non-critical-shared": {
			rm(shared + `<service name="t"><script ref="a" __independent_subtree="2"/></service>`),
			rm(shared + `<service name="t"><script name="b" file="/a" __independent_subtree="2"/></service>`)},
		"exclusive-crowd": {rm(`<service name="s" exclusive="1"/><service name="t" exclusive="1"/>`),
			rm(`<service name="s" exclusive="1"/><service name="t"/>`)},
		"manager-off": {strings.Replace(rm(`<service name="s"/>`), "<rm>", `<rm disabled="1">`, 1),
			rm(`<service name="s"/>`)},
		"name-unknown": {strings.ReplaceAll(nodesWith(2, ""), "n2", "typo"), nodesWith(2, "")},
		"no-agent": {rm(`<service name="s"><oracledb name="PRD" home="/o" user="u"/></service>`),
			rm(`<service name="s"><script name="o" file="/o"/></service>`)},
	}
	opt := Options{HasResource: func(string) bool { return false }, Resolve: func(name string) ([]netip.Addr, error) {
		if name == "typo" {
			return nil, errors.New("no such host")
		}
		return []netip.Addr{netip.MustParseAddr("10.0.0.1")}, nil
	}}
	if len(pitfalls) < 30 {
		t.Errorf("only %d rules", len(pitfalls))
	}
	for _, h := range pitfalls {
		t.Run(h.name, func(t *testing.T) {
			t.Parallel()
			x, has := examples[h.name]
			if !has || h.source == "" {
				t.Fatalf("no example, or no source: %q", h.source)
			}
			for _, c := range []struct {
				text string
				want bool
			}{{x.bad, true}, {x.good, false}} {
				if !strings.Contains(c.text, "<clusternodes>") {
					c.text += nodesWith(2, "")
				}
				doc, err := Parse("x.conf", []byte(`<cluster name="c" config_version="1">`+c.text+`</cluster>`))
				if err != nil {
					t.Fatal(err)
				}
				found := ""
				for _, i := range Validate(doc, opt).Issues {
					if strings.Contains(i.Text, "["+h.name+": ") {
						found = i.String()
					}
				}
				if (found != "") != c.want {
					t.Errorf("found %q in %s", found, c.text)
				}
			}
		})
	}
}

func devices(s string) string { return "<fencedevices>" + s + "</fencedevices>" }

// method is a fence method; %d in it is the number of the node.
func method(devices string) string { return `<method name="m">` + devices + `</method>` }

var number = regexp.MustCompile(`%d`)

// nodesWith are n nodes, all with these fence methods.
func nodesWith(n int, methods string) string {
	var b strings.Builder
	b.WriteString("<clusternodes>")
	for i := range n {
		id := string(rune('1' + i))
		b.WriteString(`<clusternode name="n` + id + `" nodeid="` + id + `"><fence>` +
			number.ReplaceAllString(methods, id) + `</fence></clusternode>`)
	}
	return b.String() + "</clusternodes>"
}
