package config

import (
	"slices"
	"strings"
	"testing"

	"github.com/google/go-cmp/cmp"

	"github.com/haobox/haobox/conf/resource"
)

// TestServices_OneFaultTakesOutOneService: services around a faulty one are
// loaded, and a node with the file joins its cluster.
func TestServices_OneFaultTakesOutOneService(t *testing.T) {
	t.Parallel()
	const good = `<service name="a"><script name="a" file="/bin/true"/></service>`
	const last = `<service name="z"><ip address="10.0.0.9/24"/></service>`
	for _, tc := range []struct {
		name, rm string
		want     string // the services that run
		out      string // and those that are left out
	}{
		{"a domain that does not exist", good +
			`<service name="b" domain="typo"><script name="b" file="/b"/></service>` + last, "a z", "service:b"},
		{"a removed node in a domain", `<failoverdomains><failoverdomain name="d"><failoverdomainnode name="gone"/>` +
			`<failoverdomainnode name="n1"/></failoverdomain></failoverdomains>` +
			good + `<service name="b" domain="d"><script name="b" file="/b"/></service>` + last, "a b z", ""},
		{"a reference to nothing", good + `<service name="b"><fs ref="gone"/><script name="b" file="/b"/></service>` +
			last, "a z", "service:b"},
		{"a shared resource without its device", `<resources><fs name="bad" mountpoint="/m"/>` +
			`<fs name="data" device="/dev/d" mountpoint="/d"/></resources>` +
			good + `<service name="b"><fs ref="bad"/></service><service name="c"><fs ref="data"/></service>` + last,
			"a c z", "service:b"},
		{"a resource without what it needs", good + `<service name="b"><script name="b"/></service>` + last,
			"a z", "service:b"},
		{"a service without a name", good + `<service><script name="b" file="/b"/></service>` + last,
			"a z", "service:"},
		{"a name used twice", good + `<service name="a"><script name="b" file="/b"/></service>` + last,
			"a z", "service:a"},
		{"a resource of an unknown type", good +
			`<service name="b"><nothing name="x"/><script name="b" file="/b"/></service>` + last, "a z", "service:b"},
		{"a misspelt element", good + `<servce name="b"><script name="b" file="/b"/></servce>` + last,
			"a z", "servce:b"},
		{"an unknown attribute is ignored",
			good + `<service name="b" colour="red"><script name="b" file="/b"/></service>` + last, "a b z", ""},
		{"an address that is none", good + `<service name="b"><ip address="10.0.0."/></service>` + last,
			"a z", "service:b"},
		{"a faulty event", `<events><event name="e"/></events>` + good + last, "a z", ""},
	} {
		t.Run(tc.name, func(t *testing.T) {
			t.Parallel()
			doc, err := Parse("x.conf",
				[]byte(`<cluster name="c" config_version="1"><clusternodes><clusternode name="n1" nodeid="1"/>`+
					`</clusternodes><rm>`+tc.rm+`</rm></cluster>`))
			if err != nil {
				t.Fatal(err)
			}
			before := string(doc.Bytes())
			set, left := Decode(doc).Services(resource.Builtin())
			var runs, out []string
			for _, n := range set.Tree {
				runs = append(runs, n.Resource.Name())
			}
			for _, l := range left {
				out = append(out, l.ID)
				if l.Why.Pos.Line == 0 || l.Why.Text == "" {
					t.Errorf("%s without a reason: %v", l.ID, l.Why)
				}
			}
			if diff := cmp.Diff(tc.want, strings.Join(runs, " ")); diff != "" {
				t.Errorf("services (-want +got):\n%s", diff)
			}
			if diff := cmp.Diff(tc.out, strings.Join(out, " ")); diff != "" {
				t.Errorf("left out (-want +got):\n%s", diff)
			}
			if string(doc.Bytes()) != before {
				t.Error("the document was changed")
			}
			if !Validate(doc, Options{}).Joinable() {
				t.Error("no node could join")
			}
		})
	}
}

// TestStops: what no daemon must guess about.
func TestStops(t *testing.T) {
	t.Parallel()
	for name, inside := range map[string]string{
		"two nodes with one number": `<clusternodes><clusternode name="n1" nodeid="1"/>` +
			`<clusternode name="n2" nodeid="1"/></clusternodes>`,
		"two_node with three": `<cman two_node="1"/><clusternodes><clusternode name="n1" nodeid="1"/>` +
			`<clusternode name="n2" nodeid="2"/><clusternode name="n3" nodeid="3"/></clusternodes>`,
		"an unknown fence device": `<clusternodes><clusternode name="n1" nodeid="1"><fence><method name="m">` +
			`<device name="gone"/></method></fence></clusternode></clusternodes>`,
		"an option of the votes": `<cman two_nodes="1"/><clusternodes><clusternode name="n1" nodeid="1"/>` +
			`</clusternodes>`,
	} {
		doc, err := Parse("x.conf",
			[]byte(`<cluster name="c" config_version="1">`+inside+`<rm>`+
				strings.Repeat(`<service name="s" domain="x"/>`, MaxIssues)+`</rm></cluster>`))
		if err != nil {
			t.Fatal(err)
		}
		if r := Validate(doc, Options{}); r.FirstFatal() == nil || strings.Contains(r.FirstFatal().Path, "/rm") {
			t.Errorf("%s: %v", name, r.FirstFatal())
		}
	}
}

func TestFullName(t *testing.T) {
	t.Parallel()
	all := []string{"service:web", "vm:guest", "service:a:b", "vm:c:d", "service:vm:gone", "own:x", "service:own:x"}
	for name, want := range map[string]string{
		"web": "service:web", "guest": "vm:guest", "new": "service:new", "": "",
		"a:b": "service:a:b", "c:d": "vm:c:d", "service:a:b": "service:a:b",
		"e:f": "e:f", "own:x": "own:x", "vm:gone": "vm:gone", // Whoever may act on vm:gone gets no other service.
	} {
		if got := FullName(name, func(id string) bool { return slices.Contains(all, id) }); got != want {
			t.Errorf("%q becomes %q, want %q", name, got, want)
		}
	}
}
