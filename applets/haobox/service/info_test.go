package service

import (
	"slices"
	"strings"
	"testing"

	"github.com/haobox/haobox/conf/config"
)

// What "service show" and "service remove" read must be what rgmanager reads.
func TestDefinition_ReadsAsRgmanager(t *testing.T) {
	t.Parallel()
	doc, err := config.Parse("c", []byte(`<cluster name="c"><rm><failoverdomains>
		<failoverdomain name="d" ordered="1" restricted="1"><failoverdomainnode name="a" priority="1"/>
		<failoverdomainnode name="b" priority="200"/></failoverdomain></failoverdomains>
		<resource-defaults><service recovery="Relocate" domain="d" autostart="0"/></resource-defaults>
		<resources><service name="web" depend="db"/></resources><service ref="web"/><service name="db"/>
		</rm></cluster>`))
	if err != nil {
		t.Fatal(err)
	}
	d, err := Find(doc, "db")
	if err != nil {
		t.Fatal(err)
	}
	info := d.Info()
	if info.Recovery != "relocate" {
		t.Errorf("the recovery is %q, want relocate", info.Recovery)
	}
	if !slices.Equal(info.Prefers, []string{"b", "a"}) || !info.Only {
		t.Errorf("it prefers %v, only those: %v; want only b and a", info.Prefers, info.Only)
	}
	if d.settings().Autostart {
		t.Error("it starts automatically")
	}
	_, err = d.remove()
	if err == nil || !strings.Contains(err.Error(), "web depends on db") {
		t.Errorf("the removal: %v", err)
	}
}
