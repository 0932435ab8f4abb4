package pacemaker

import (
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/haobox/haobox/conf/config"
	"github.com/haobox/haobox/internal/util/goldentest"
)

func export(t *testing.T, conf, format string, opt Options) string {
	t.Helper()
	doc, err := config.Parse("cluster.conf", []byte(conf))
	if err != nil {
		t.Fatal(err)
	}
	text, err := Export(config.Decode(doc), format, opt)
	if err != nil {
		t.Fatal(err)
	}
	return text
}

func read(t *testing.T, name string) string {
	t.Helper()
	text, err := os.ReadFile(filepath.Join("testdata", name))
	if err != nil {
		t.Fatal(err)
	}
	return string(text)
}

func TestExport_Services(t *testing.T) {
	t.Parallel()
	conf := read(t, "services.conf")
	for _, format := range []string{"pcs", "crm", "pacemaker"} {
		got := export(t, conf, format, Options{})
		goldentest.Compare(t, filepath.Join("testdata", "services-"+format+".golden"), got)
		if strings.Contains(got, "hush") {
			t.Errorf("%s: a password is in the text", format)
		}
		if got := export(t, conf, format, Options{Secrets: true}); !strings.Contains(got, "report-hush") {
			t.Errorf("%s: the password of a resource is missing:\n%s", format, got)
		}
		got = export(t, conf, format, Options{OnlyFencing: true})
		if strings.Contains(got, "ocf") || strings.Contains(got, "maintenance") || !strings.Contains(got, "LINUX1") {
			t.Errorf("%s: want only the fencing:\n%s", format, got)
		}
	}
}

// TestExport_ServicesUnusual has what services.conf lacks, and what must not get lost without a word.
func TestExport_ServicesUnusual(t *testing.T) {
	t.Parallel()
	service := func(name, attrs string) string {
		return `<service name="` + name + `" ` + attrs + `><ocf name="` + name + `" agent="x:y"/></service>`
	}
	for _, tc := range []struct {
		name, rm  string
		want, not []string
	}{
		{"our postgres, and all that needs it",
			service("web", `depend="db"`) + service("log", `prefer="service:db"`) +
				`<service name="pg" copies="all"><postgres name="main" data="/srv/pg"/></service>` +
				`<service name="db"><promote service="pg"/></service>`,
			[]string{"service:pg is left out: postgres:main works only with rgmanager",
				"service:db is left out: it needs service:pg", "service:web is left out: it needs service:db",
				"the condition service:db is left out", "create log "},
			[]string{"create web", "create main", "constraint"}},
		{"a resource in two services",
			`<resources><script name="s" file="/s"/></resources><service name="a"><script ref="s"/></service>` +
				`<service name="b"><script ref="s"/></service>`,
			[]string{"service:a is left out: script:s is used more than once"},
			[]string{"resource create", "maintenance"}},
		{"no resources", `<service name="a"/>` + service("b", `depend="service:a"`),
			[]string{"create a ocf:pacemaker:Dummy", "start a then start b"}, nil},
		{"together", service("a", "") + service("b", `require="service:a"`),
			[]string{"colocation add b with a score=INFINITY influence=false",
				"start a then start b kind=Mandatory symmetrical=true", "service:b: when what it needs restarts"},
			nil},
		{"a soft dependency", service("a", "") + service("b", `depend="service:a" depend_mode="soft"`),
			[]string{"start a then start b kind=Mandatory symmetrical=false"}, []string{"colocation"}},
		{"a circle", service("ascs", `prefer_at_start="service:ers"`) + service("ers", `prefer="!service:ascs"`),
			[]string{`prefer_at_start="service:ers" is left out`, "colocation add ers with ascs score=-20",
				"start ascs then stop ers kind=Optional"}, []string{"add ascs with"}},
		{"all instances are promoted",
			service("a", `copies="all"`) + `<service name="b" copies="all"><promote service="a"/></service>`,
			[]string{"promotable=true promoted-max=2"}, nil},
		{"a role that does not start by itself",
			service("a", `copies="all"`) + `<service name="b" autostart="0"><promote service="a"/></service>`,
			[]string{"target-role=Unpromoted"}, nil},
		{"a service that does not start by itself", service("a", `autostart="0"`),
			[]string{"target-role=Stopped"}, nil},
		{"no equivalent", service("a", `exclusive="1" recovery="restart-disable" max_restarts="1"`),
			[]string{"exclusive has no equivalent", "does not disable it", "migration-threshold=2"}, nil},
		{"a resource that is not critical",
			`<service name="a"><ip address="192.0.2.1"/>` +
				`<script name="s" file="/s" __independent_subtree="2"/></service>`,
			[]string{"file=/s meta migration-threshold=1 critical=false"}, nil},
		{"names that are taken, or no ids", service("F", "") + service("1 $(reboot)", ""),
			[]string{"create ocf-F ", "create _1___reboot_ "}, []string{"create F ocf"}},
	} {
		got := export(t, `<cluster name="c" config_version="1"><clusternodes><clusternode name="n1" nodeid="1">
			<fence><method name="m"><device name="F"/></method></fence></clusternode>
			<clusternode name="n2" nodeid="2"/></clusternodes>
			<fencedevices><fencedevice name="F" agent="f"/></fencedevices><rm>`+tc.rm+`</rm></cluster>`,
			"pcs", Options{})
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
