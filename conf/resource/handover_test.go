package resource

import "testing"

func TestOperation_Handover(t *testing.T) {
	t.Parallel()
	const role, ip, script = `<promote service="pg"/>`, `<ip address="::2"/>`, `<script name="s" file="/s"/>`
	for _, tc := range []struct{ name, children, fail, start, stop string }{
		{"siblings", role + ip, "", "pg+::2 ::2", "pg ::2"},
		{"the address inside", `<promote service="pg">` + ip + `</promote>`, "", "pg+::2 ::2", "pg ::2"},
		{"the address outside", `<ip address="::2">` + role + `</ip>`, "", "::2 pg+::2", "pg ::2"},
		{"two addresses", role + ip + `<ip address="::3"/>`, "", "pg+::2+::3 ::2+::3", "pg ::3+::2"},
		{"an application stops first", role + ip + script, "", "pg+::2 ::2 s", "s pg ::2"},
		{"others stop between the two", role + ip + mounts("/a", "/b"), "", "pg+::2 a+b ::2", "::2 b+a pg"},
		{"another kind of clone", `<promote service="drbd"/>` + ip, "", "drbd ::2", "::2 drbd"},
		{"a failed preparation", role + ip, PrepareStart + " ::2", "pg+::2 ::2", "pg ::2"},
		{"a failed promotion", role + ip, "start pg", "pg+::2 failed", "pg ::2"},
		{"a failed demotion", role + ip, "stop pg", "pg+::2 ::2", "pg ::2 failed"},
	} {
		n := load(t, `<service name="x">`+tc.children+`</service>`).Tree[0]
		same(t, tc.name+": start", batches(Start, n, tc.fail), tc.start)
		same(t, tc.name+": stop", batches(Stop, n, tc.fail), tc.stop)
	}
}
