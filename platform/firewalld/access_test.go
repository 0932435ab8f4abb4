package firewalld

import (
	"net/netip"
	"testing"
)

// TestRealFirewalld shows that firewalld's answers have these forms.
func TestAdmits(t *testing.T) {
	t.Parallel()
	type raw = map[string]any
	const port, v4 = ` port port="80" protocol="tcp" `, `rule family="ipv4" `
	web := raw{"services": []string{"web"}}
	rules := func(texts ...string) raw { return raw{"rules_str": texts} }
	webAnd := func(text string) raw { return raw{"services": []string{"web"}, "rules_str": []string{text}} }
	for name, tc := range map[string]struct {
		zone, other, policy raw
		source              string // of the other zone
		want                Access
	}{
		"nothing":             {other: web},
		"an included service": {zone: web, want: Open},
		"a range":             {zone: raw{"ports": [][]any{{"79-81", "tcp"}}}, want: Open},
		"other ports":         {zone: raw{"ports": [][]any{{"80", "udp"}, {"81-90", "tcp"}}}},
		"the protocol":        {zone: raw{"protocols": []string{"tcp"}}, want: Open},
		"the target":          {zone: raw{"target": "ACCEPT"}, want: Open},
		"a policy":            {policy: web, want: Open},
		"the address":         {zone: rules(v4 + `destination address="10.0.0.5"` + port + "accept"), want: Open},
		"another address":     {zone: rules(v4 + `destination address="10.0.0.6"` + port + "accept")},
		"another family":      {zone: rules(`rule family="ipv6"` + port + "accept")},
		"only a log":          {zone: rules("rule" + port + `log prefix="do accept"`)},
		"an ipset":            {zone: rules(`rule source ipset="a" service name="web" accept`), want: Limited},
		"other senders":       {zone: rules(v4 + `source NOT address="10.0.0.0/8" accept`)},
		"a refusal is first":  {zone: rules("rule"+port+"accept", "rule"+port+"drop")},
		"a refused service":   {zone: webAnd("rule" + port + "reject")},
		"a late refusal":      {zone: webAnd(`rule priority="1" reject`), want: Open},
		"one banned sender":   {zone: webAnd(v4 + `source address="10.0.0.9" drop`), want: Open},
		"a source is first":   {zone: web, source: "10.0.0.0/8"},
		"some sources":        {other: web, source: "10.0.0.9", want: Limited},
		"one trusted machine": {other: raw{"target": "ACCEPT"}, source: "10.0.0.9"},
	} {
		subjects := map[any]raw{"dmz": tc.zone, "other": tc.other, "policy": tc.policy,
			"web": {"includes": []string{"http", "web"}}, "http": {"ports": [][]any{{"80", "tcp"}}}}
		c, _ := newConn(func(_, _ string, out any, args ...any) error {
			if len(args) > 0 {
				*out.(*raw) = subjects[args[0]]
			}
			return nil
		})
		c.zones = map[string]map[string][]string{"dmz": {"interfaces": {"eth0"}}, "other": {}}
		if tc.source != "" {
			c.zones["other"]["sources"] = []string{tc.source}
		}
		c.policies = map[string]map[string][]string{"policy": {"ingress_zones": {"ANY"}, "egress_zones": {"HOST"}}}
		from := netip.MustParsePrefix("10.0.0.5/24")
		if _, got := c.Admits(Runtime, Traffic{"eth0", from, from.Addr(), "80/tcp"}); got != tc.want {
			t.Errorf("%s: the access is %d, want %d", name, got, tc.want)
		}
	}
}
