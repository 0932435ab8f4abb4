package resource

import (
	"strings"
	"testing"
)

// TestDelta_Listeners: the calls of agents when a service changes from one list of resources to another.
func TestDelta_Listeners(t *testing.T) {
	t.Parallel()
	const one, two, web = `<ip address="10.0.0.1/24"/>`, `<ip address="10.0.0.2/24"/>`, `<apache name="w"/>`
	const all = web +
		`<script name="s" file="/s"/><postgres-8 name="p"><script name="t" file="/t"/></postgres-8><mysql name="m"/>`
	const nested, own = `<ip address="10.0.0.3">` + web + `</ip>`, `<mysql name="m" listen_address="::"/>`
	for _, tc := range []struct{ name, old, now, want string }{
		{"another address", one + web, two + web, "stop w, stop 10.0.0.1/24, start 10.0.0.2/24, start w"},
		{"a further address", one + web, one + two + web, "stop w, start 10.0.0.2/24, start w"},
		{"one address less", one + two + web, two + web, "stop w, stop 10.0.0.1/24, start w"},
		{"servers and what is below them, but no other script", one + all, two + all,
			"stop m, stop t, stop p, stop w, stop 10.0.0.1/24, start 10.0.0.2/24, start w, start p, start t, start m"},
		{"a server below an address that stays", one + nested, two + nested,
			"stop 10.0.0.1/24, stop w, start 10.0.0.2/24, start w"},
		{"a server with an address of its own", one + own, two + own, "stop 10.0.0.1/24, start 10.0.0.2/24"},
		{"the same address, written otherwise", one + web, `<ip address="10.0.0.1"/>` + web,
			"stop 10.0.0.1/24, start 10.0.0.1"},
		{"an address below a new resource", one + web,
			one + `<fs name="f" device="/dev/x" mountpoint="/f">` + two + `</fs>` + web,
			"stop w, start f, start 10.0.0.2/24, start w"},
		{"another order", one + two + web, two + one + web, ""},
		{"a new server starts after its new address", ``, web + one, "start 10.0.0.1/24, start w"},
	} {
		t.Run(tc.name, func(t *testing.T) {
			t.Parallel()
			const other = `<service name="b"><ip address="10.0.0.9"/><apache name="other"/></service>`
			old := load(t, `<service name="a">`+tc.old+`</service>`+other)
			now := load(t, `<service name="a">`+tc.now+`</service>`+other)
			Delta(old, now)
			var calls []string
			sh := Shell{Run: func(c Call) int { calls = append(calls, c.Action+" "+c.Node.Resource.Name()); return 0 }}
			old.Operate(CondStop, nil, sh)
			now.Operate(CondStart, nil, sh)
			same(t, "calls", strings.Join(calls, ", "), tc.want)
		})
	}
}
