package service

import (
	"fmt"
	"strings"
	"testing"

	"github.com/haobox/haobox/internal/config"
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
	d, err := find(doc, "db")
	if err != nil {
		t.Fatal(err)
	}
	info := d.info()
	got := fmt.Sprintln(info.Recovery, info.Prefers, info.Only, d.settings().Autostart)
	if got != "relocate [b a] true false\n" {
		t.Errorf("got %s", got)
	}
	_, err = d.remove()
	if err == nil || !strings.Contains(err.Error(), "web depends on db") {
		t.Errorf("the removal: %v", err)
	}
}
