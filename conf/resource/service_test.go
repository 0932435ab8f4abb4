package resource

import (
	"slices"
	"testing"

	"github.com/google/go-cmp/cmp"

	"github.com/haobox/haobox/internal/util/xmldoc"
)

func TestYes(t *testing.T) {
	t.Parallel()
	for v, want := range map[string]bool{
		"1": true, "yes": true, "YES": true, "true": true, "on": true, "2": true,
		"0": false, "no": false, "": false, "off": false, "maybe": false,
	} {
		if IsYes(v) != want {
			t.Errorf("Yes(%q) is %v", v, !want)
		}
		if no := !want && v != "" && v != "maybe"; IsNo(v) != no {
			t.Errorf("No(%q) is %v", v, !no)
		}
	}
}

func outline(t *testing.T, rm string) (*Set, *xmldoc.Element) {
	t.Helper()
	doc, err := xmldoc.Parse("c", []byte(`<cluster><clusternodes><clusternode name="a" nodeid="1"/>`+
		`<clusternode name="b" nodeid="2"/></clusternodes><rm>`+rm+`</rm></cluster>`))
	if err != nil {
		t.Fatal(err)
	}
	return Outline(doc.Root), doc.Root
}

func TestService(t *testing.T) {
	t.Parallel()
	plain := Service{Autostart: true, Recovery: RecoverRestart, DependMode: DependHard}
	manual := Service{Recovery: RecoverRelocate, DependMode: DependHard}
	for rm, want := range map[string]Service{
		`<service name="s"/>`: plain,
		`<vm name="s"/>`:      plain,
		`<service name="s" recovery="soon" depend_mode="loose" max_restarts="-1" exclusive="-1"/>`: plain,
		`<service name="s" recovery="Relocate" autostart="no"/>`:                                   manual,
		`<resource-defaults><service recovery="relocate" autostart="0"/></resource-defaults>
		<service name="s"/>`: manual,
		`<resources><service name="s" recovery="relocate" autostart="0"/></resources><service ref="s"/>`: manual,
		`<service name="s" domain="d" exclusive="yes" recovery="fence" hardrecovery="on" depend_mode="SOFT"
		stop_timeout="2m" max_restarts="3" restart_expire_time="2m" priority="7" on_standby="stop"/>`: {
			"d", true, 1, RecoverFence, true, 120, DependSoft, 3, 120, 7, true},
	} {
		set, root := outline(t, rm)
		if got := set.Tree[0].Service(); got != want || Load(Builtin(), root).Tree[0].Service() != want {
			t.Errorf("%s: got %+v", rm, got)
		}
	}
	if got := (*Node)(nil).Service(); got != plain {
		t.Errorf("the defaults are %+v", got)
	}
}

// The metadata of service.sh and vm.sh have defaults, too. They must be those of the model.
func TestChoices_AgreeWithMetadata(t *testing.T) {
	t.Parallel()
	for _, typ := range []string{"service", "vm"} {
		for attr, legal := range choices {
			if p := Builtin().Find(typ).Param(attr); p != nil && p.HasDefault && p.Default != legal[0] {
				t.Errorf("%s of %s has the default %s", attr, typ, p.Default)
			}
		}
	}
}

func TestDomain_AsTheScheduler(t *testing.T) {
	t.Parallel()
	set, _ := outline(t, `<failoverdomains><failoverdomain name="d" ordered="1" restricted="1">
		<failoverdomainnode name="B" priority="1"/><failoverdomainnode name="a" priority="200"/>
		</failoverdomain></failoverdomains><service name="s" domain="D"/>`)
	top := set.ByID("service:s")
	want := []DomainNode{{Name: "a", ID: 1, Priority: 0}, {Name: "B", ID: -1, Priority: 1}}
	if diff := cmp.Diff(want, set.DomainOf(top).Ranked()); diff != "" {
		t.Errorf("a priority beyond 100 counts as none, which is the best (-want +got):\n%s", diff)
	}
	if !set.Allows(top, "a") || set.Allows(top, "b") {
		t.Error("a member in another case is no node")
	}
}

func TestPromotables_AsTheAgent(t *testing.T) {
	t.Parallel()
	for value, want := range map[string]bool{"": true, "1": true, "maybe": true, "0": false, "no": false} {
		_, root := outline(t, `<service name="s" copies="all"><ocf name="o" agent="a:b" promotable="`+value+
			`"/></service>`)
		isOCF := func(n *Node) bool { return n.ID() == "ocf:o" }
		if got := slices.ContainsFunc(Load(Builtin(), root).Tree[0].Promotables(), isOCF); got != want {
			t.Errorf("promotable=%q: got %v", value, got)
		}
	}
}
