package pacemaker

import (
	"errors"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/haobox/haobox/conf/config"
	"github.com/haobox/haobox/internal/util/goldentest"
)

func sample(t *testing.T) *config.Config {
	t.Helper()
	file := filepath.Join("testdata", "cluster.conf")
	b, err := os.ReadFile(file)
	if err != nil {
		t.Fatal(err)
	}
	doc, err := config.Parse(file, b)
	if err != nil {
		t.Fatal(err)
	}
	return config.Decode(doc)
}

func TestExport(t *testing.T) {
	t.Parallel()
	c := sample(t)
	for _, format := range Formats() {
		for _, secrets := range []bool{false, true} {
			name := format
			if secrets {
				name += "-secrets"
			}
			t.Run(name, func(t *testing.T) {
				t.Parallel()
				got, err := Export(c, format, Options{Secrets: secrets})
				if err != nil {
					t.Fatal(err)
				}
				if !secrets && (strings.Contains(got, "p w") || strings.Contains(got, "secret>")) {
					t.Error("a password is in the text")
				}
				goldentest.Compare(t, filepath.Join("testdata", name+".golden"), got)
			})
		}
	}
}

func TestExport_UnknownFormat(t *testing.T) {
	t.Parallel()
	if _, err := Export(sample(t), "xml", Options{}); !errors.Is(err, ErrFormat) {
		t.Errorf("got %v", err)
	}
}

// TestExport_StatusIsNoFencing: dlm_controld runs an agent as it is configured.
func TestExport_StatusIsNoFencing(t *testing.T) {
	t.Parallel()
	for _, attr := range []string{`action="status"`, `option="monitor"`, `action="list"`} {
		doc, err := config.Parse("c",
			[]byte(`<cluster name="c" config_version="1"><clusternodes><clusternode name="n" nodeid="1"><fence>
			<method name="m"><device name="apc" port="1" `+attr+`/></method></fence></clusternode></clusternodes>
			<fencedevices><fencedevice name="apc" agent="fence_apc"/></fencedevices></cluster>`))
		if err != nil {
			t.Fatal(err)
		}
		got, err := Export(config.Decode(doc), "dlm", Options{})
		if err != nil || strings.Contains(got, "\nconnect apc") || !strings.Contains(got, "method m is left out") {
			t.Errorf("%s: %v\n%s", attr, err, got)
		}
	}
}

func TestExport_Nothing(t *testing.T) {
	t.Parallel()
	for name, text := range map[string]string{
		"no method": `<cluster name="c" config_version="1"><clusternodes><clusternode name="a" nodeid="1"/>` +
			`</clusternodes></cluster>`,
		"no agent": `<cluster name="c" config_version="1"><clusternodes><clusternode name="a" nodeid="1"><fence>` +
			`<method name="m"><device name="d"/></method></fence></clusternode></clusternodes><fencedevices>` +
			`<fencedevice name="d"/></fencedevices></cluster>`,
	} {
		doc, err := config.Parse("x.conf", []byte(text))
		if err != nil {
			t.Fatal(err)
		}
		for _, format := range []string{"pcs", "crm", "pacemaker"} {
			if got, err := Export(config.Decode(doc), format, Options{}); !errors.Is(err, ErrNothing) || got != "" {
				t.Errorf("%s as %s: %q, %v", name, format, got, err)
			}
		}
	}
}

// TestCrmWord: what crmsh 4.4 read in these values was seen; the kernel test of
// "haobox config export" asks it about some.
func TestCrmWord(t *testing.T) {
	t.Parallel()
	for _, tc := range []struct{ in, want string }{
		{"plain", "plain"}, {"", ""}, {"a b", "a b"}, {"a'b", `a\'b`}, {`a"b`, `a\"b`}, {`a\b`, `a\\b`},
		{`a b\`, `a b\\`}, {`a b"c\d`, `a b"c\d`},
	} {
		if got, err := crmWord(tc.in); got != tc.want || err != nil {
			t.Errorf("crmWord(%q) = %q, %v; want %q", tc.in, got, err, tc.want)
		}
	}
	for _, in := range []string{"a\tb", "a\nb", `a 'b" c`} {
		if got, err := crmWord(in); !errors.Is(err, ErrWord) {
			t.Errorf("crmWord(%q) = %q, %v", in, got, err)
		}
	}
}

func TestQuote(t *testing.T) {
	t.Parallel()
	for _, tc := range []struct{ in, want string }{
		{"plain-1.2", "x=plain-1.2"}, {"", "x=''"}, {"a b", "x='a b'"}, {"it's", `x='it'\''s'`},
		{"$(rm)", "x='$(rm)'"}, {"\x00A_PASSWD", `x="$A_PASSWD"`},
	} {
		if got := quote("x", tc.in); got != tc.want {
			t.Errorf("quote(%q) = %s, want %s", tc.in, got, tc.want)
		}
	}
}

// TestExport_Unusual: what is legal in a cluster.conf and easily gets lost.
func TestExport_Unusual(t *testing.T) {
	t.Parallel()
	const devices = `<fencedevice name="A" agent="fa" ip="1"/><fencedevice name="B" agent="fb" user="o p"/>` +
		`<fencedevice name="C" agent="fc" ip="3"/>`
	method := func(devices string) string { return `<method name="` + devices[9:11] + `">` + devices + `</method>` }
	for _, tc := range []struct {
		name, format, methods string
		want, not             []string
	}{
		{"one of two supplies is not there", "pcs",
			method(`<device name="A" port="1"/><device name="gone"/>`) + method(`<device name="C" port="1"/>`),
			[]string{"is left out: the fence device gone", "create C fc"}, []string{"create A"}},
		{"the same for dlm", "dlm", method(`<device name="A" port="1"/><device name="gone"/>`),
			[]string{"is left out: the fence device gone"}, []string{"\ndevice"}},
		{"one of two supplies cannot be written", "dlm",
			method(`<device name="A" port="1" action="off"/><device name="B" port="1" action="off"/>`),
			[]string{"is left out: a value of the fence device B has a space"}, []string{"\ndevice"}},
		{"off and on at the same time", "dlm",
			method(`<device name="A" port="1" action="off"/><device name="A" port="1" action="on"/>`),
			[]string{`the node stays off`, "device A fa ip=1\nconnect A node=1 port=1 action=off\n"},
			[]string{"action=on"}},
		{"reboots at the same time", "dlm",
			method(`<device name="A" port="1"/><device name="C" port="2" action="off"/>`),
			[]string{`the node stays off`, "connect n1_1:1 node=1 port=1 action=off", "device n1_1:2 fc"}, nil},
		{"two plugs of one device", "dlm",
			method(`<device name="A" port="1"/>`) + method(`<device name="A" port="2"/>`),
			[]string{"connect A node=1 port=1\n", "device n1_2 fa ip=1\nconnect n1_2 node=1 port=2\n"}, nil},
		{"the fence device's value counts", "dlm", method(`<device name="A" ip="9" port="1"/>`),
			[]string{"device A fa ip=1\nconnect A node=1 port=1\n"}, []string{"ip=9"}},
		{"unfencing by another device", "dlm",
			method(`<device name="A"/>`) + `</fence><unfence><device name="C" action="on"/></unfence><fence>`,
			[]string{"unfence by C is left out"}, []string{"\nunfence"}},
		{"a name with a line end", "pcs", method(`<device name="A"/>`), []string{"# Fencing of the cluster c id, "},
			nil},
	} {
		text := `<cluster name="c&#10;id" config_version="1"><clusternodes><clusternode name="n1" nodeid="1"><fence>` +
			tc.methods +
			`</fence></clusternode></clusternodes><fencedevices>` + devices + `</fencedevices></cluster>`
		doc, err := config.Parse("x.conf", []byte(text))
		if err != nil {
			t.Fatal(err)
		}
		got, err := Export(config.Decode(doc), tc.format, Options{Secrets: true})
		if err != nil {
			t.Errorf("%s: %v", tc.name, err)
		}
		for _, w := range tc.want {
			if !strings.Contains(got, w) {
				t.Errorf("%s: no %q in\n%s", tc.name, w, got)
			}
		}
		for _, w := range tc.not {
			if strings.Contains(got, w) {
				t.Errorf("%s: %q in\n%s", tc.name, w, got)
			}
		}
	}
}

// TestExport_Names: they stand in commands.
func TestExport_Names(t *testing.T) {
	t.Parallel()
	for _, names := range [][3]string{{"n1;reboot", "A", "fa"}, {"n1", "A$(reboot)", "fa"},
		{"n1", "A", "fa&#10;reboot"}, {"n 1", "A", "fa"}} {
		text := `<cluster name="c" config_version="1"><clusternodes><clusternode name="` + names[0] +
			`" nodeid="1"><fence><method name="m"><device name="` + names[1] +
			`"/></method></fence></clusternode></clusternodes><fencedevices><fencedevice name="` + names[1] +
			`" agent="` + names[2] + `"/></fencedevices></cluster>`
		doc, err := config.Parse("x.conf", []byte(text))
		if err != nil {
			t.Fatal(err)
		}
		for _, format := range Formats() {
			if got, err := Export(config.Decode(doc), format, Options{}); !errors.Is(err, ErrName) || got != "" {
				t.Errorf("%q to %s: %v\n%s", names, format, err, got)
			}
		}
	}
}

// TestExport_Qdisk: fence_qdisk is only mentioned, because it cannot work without our daemons.
func TestExport_Qdisk(t *testing.T) {
	t.Parallel()
	doc, err := config.Parse("c", []byte(`<cluster name="c" config_version="1"><quorumd label="q"/><clusternodes>
		<clusternode name="a" nodeid="1"><fence><method name="power"><device name="Z" port="A"/></method>
		<method name="disk"><device name="QD"/></method></fence></clusternode></clusternodes><fencedevices>
		<fencedevice name="Z" agent="fence_zvm"/><fencedevice name="QD" agent="fence_qdisk"/>
		</fencedevices></cluster>`))
	if err != nil {
		t.Fatal(err)
	}
	for _, format := range Formats() {
		got, err := Export(config.Decode(doc), format, Options{})
		if err != nil || strings.Count(got, "fence_qdisk") != 1 || !strings.Contains(got, "method disk is left out") {
			t.Errorf("%s: %v\n%s", format, err, got)
		}
	}
}

// TestExport_FalseSwitch: Pacemaker and dlm_controld would pass it on, and fence_virsh would take it as true.
func TestExport_FalseSwitch(t *testing.T) {
	t.Parallel()
	doc, err := config.Parse("c",
		[]byte(`<cluster name="c" config_version="1"><clusternodes><clusternode name="n" nodeid="1"><fence>
		<method name="m"><device name="kvm" port="1" missing_as_off="1" ssl_insecure="no" delay="0"/></method></fence>
		</clusternode></clusternodes>
		<fencedevices><fencedevice name="kvm" agent="fence_virsh" missing_as_off="0"/></fencedevices></cluster>`))
	if err != nil {
		t.Fatal(err)
	}
	for _, format := range Formats() {
		got, err := Export(config.Decode(doc), format, Options{})
		if err != nil || strings.Contains(got, "missing_as_off") || strings.Contains(got, "ssl_insecure") ||
			!strings.Contains(got, "delay") {
			t.Errorf("%s: %v\n%s", format, err, got)
		}
	}
}

func TestExport_HealthCheck(t *testing.T) {
	t.Parallel()
	doc, err := config.Parse("c", []byte(`<cluster name="c" config_version="1"><rm><service name="s">`+
		`<ip address="10.0.0.5/24"/><healthcheck url="tcp://:80"/></service></rm></cluster>`))
	if err != nil {
		t.Fatal(err)
	}
	got, err := Export(config.Decode(doc), "pcs", Options{})
	if !strings.Contains(got, "the health check of service:s (tcp://:80) is left out") {
		t.Errorf("%v\n%s", err, got)
	}
}

// TestExport_DelayOfLaterMethod: the first device that is exported gets the delay, and no other.
func TestExport_DelayOfLaterMethod(t *testing.T) {
	t.Parallel()
	doc, err := config.Parse("c", []byte(`<cluster name="c" config_version="1"><clusternodes>
		<clusternode name="n" nodeid="1"><fence delay="7"><method name="1"><device name="missing"/></method>
		<method name="2"><device name="a" port="1"/></method><method name="3"><device name="b" port="1"/></method>
		</fence></clusternode></clusternodes><fencedevices><fencedevice name="a" agent="fence_apc"/>
		<fencedevice name="b" agent="fence_wti"/></fencedevices></cluster>`))
	if err != nil {
		t.Fatal(err)
	}
	got, err := Export(config.Decode(doc), "pcs", Options{})
	before, after, delayed := strings.Cut(got, "pcmk_delay_base=")
	if err != nil || !delayed || strings.Contains(before, "fence_wti") || strings.Contains(after, "pcmk_delay_base=") {
		t.Errorf("only the device a should have the delay: %v\n%s", err, got)
	}
}
