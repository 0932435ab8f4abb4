package service

import (
	"strings"
	"testing"

	"github.com/google/go-cmp/cmp"

	"github.com/haobox/haobox/conf/confchange"
	"github.com/haobox/haobox/conf/config"
	"github.com/haobox/haobox/conf/resource"
)

func TestRename(t *testing.T) {
	t.Parallel()
	const (
		domain = `<failoverdomains><failoverdomain name="prefer-@"/></failoverdomains>`
		script = `<script name="shop" file="/shop"/>`
	)
	// In rm, "@" stands where the name must change, and "shop" where it must not.
	for name, c := range map[string]struct{ from, rm, refusal string }{
		"references": {"shop", domain + `<service name="@" domain="prefer-@" copies="all">` + script + `</service>` +
			`<service name="a" depend="@ service:shopping" after="service:@" require="!service:@ shop" ` +
			`prefer="service:@" prefer_at_start="service:@"><promote service="@"/></service>` +
			`<vm name="v" depend="service:@"/>`, ""},
		"a domain that another one uses": {"shop", `<failoverdomains><failoverdomain name="prefer-shop"/>` +
			`</failoverdomains><service name="@" domain="prefer-shop"/><service name="a" domain="prefer-shop"/>`, ""},
		"an odd name":  {"my shop: a", `<service name="@"/><service name="a" depend="service:@"/>`, ""},
		"a taken name": {"shop", `<service name="shop"/><vm name="store"/>`, "'store' already"},
		"a guest":      {"shop", `<vm name="shop"/>`, "the hypervisor knows it"},
		"a replicated database": {"shop",
			`<service name="shop" copies="all"><postgres name="p" data="/d"/></service>`,
			"the record of its last primary"},
		"an agent that is told the name": {"shop",
			`<service name="shop"><apache name="a" service_name="shop"/></service>`, "service_name"},
	} {
		withName := func(name string) *config.Config {
			return config.Decode(documentWith(t, strings.ReplaceAll(c.rm, "@", name)))
		}
		before, want := withName(c.from), withName("store")
		d, err := Find(before.Doc.Clone(), c.from)
		if err == nil {
			err = d.rename("store")
		}
		if c.refusal != "" || err != nil {
			if err == nil || c.refusal == "" || !strings.Contains(err.Error(), c.refusal) {
				t.Errorf("%s: got %v, want the refusal %q", name, err, c.refusal)
			}
			continue
		}
		if diff := cmp.Diff(string(want.Doc.Bytes()), string(d.doc.Bytes())); diff != "" {
			t.Errorf("%s (-want +got):\n%s", name, diff)
		}
		renames := resource.Renames{"service:" + c.from: "service:store"}
		if diff := cmp.Diff(renames, confchange.Renames(before, want)); diff != "" {
			t.Errorf("%s: the change is not taken for a rename (-want +got):\n%s", name, diff)
		}
		if !confchange.SameElement(before, confchange.UnderOldNames(before, want), "rm") {
			t.Errorf("%s: the safeguards see more than a rename", name)
		}
	}
}
