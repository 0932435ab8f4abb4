package resource

import "testing"

func TestExclusions(t *testing.T) {
	t.Parallel()
	all, err := ParseExclusions("/etc/a/keys/, *.pem user:shop,/etc/*/local")
	for name, want := range map[string]bool{
		"/etc/a/keys": true, "/etc/a/keys/b/c": true, "/etc/a/keys2": false, "/etc/a": false, "/etc/b/c.pem": true,
		"user:shop": true, "group:shop": false, "/etc/b/local/c": true, "/": false,
	} {
		if got := all.Match(name); got != want || err != nil {
			t.Errorf("%s: got %t, %v", name, got, err)
		}
	}
	for _, text := range []string{"[a", "etc/a"} {
		if _, err := ParseExclusions(text); err == nil {
			t.Errorf("%s is accepted", text)
		}
	}
}
