package gate

import (
	"fmt"
	"strings"
	"testing"
)

func TestParseProxies(t *testing.T) {
	t.Parallel()
	for text, want := range map[string]string{
		"":                             "[]",
		"192.0.2.7, 2001:db8::/64,::1": "[192.0.2.7/32 2001:db8::/64 ::1/128]",
		"::ffff:192.0.2.7":             "[192.0.2.7/32]",
		"::ffff:192.0.2.0/120":         "is not an address",
		"proxy.example":                "is not an address",
		"10.0.0.0/33":                  "is not an address",
		"::1,0.0.0.0/0":                "any client",
	} {
		if got := fmt.Sprint(ParseProxies(text)); !strings.Contains(got, want) {
			t.Errorf("%q: got %s, want %s", text, got, want)
		}
	}
}

func FuzzProxies_Client(f *testing.F) {
	proxies, _ := ParseProxies("10.0.0.0/8")
	for lines, want := range map[string]string{
		"":                                "10.0.0.1",
		"192.0.2.1":                       "192.0.2.1",
		"192.0.2.1:4711":                  "192.0.2.1",
		"::ffff:192.0.2.1":                "192.0.2.1",
		"[2001:db8::1%forged]:1":          "2001:db8::1",
		"192.0.2.9, 192.0.2.1, 10.0.0.2":  "192.0.2.1",
		"192.0.2.9\n10.0.0.3, 192.0.2.1":  "192.0.2.1",
		"192.0.2.1\n10.0.0.2":             "192.0.2.1",
		"192.0.2.9, unknown, 10.0.0.2":    "10.0.0.2",
		"192.0.2.9,":                      "10.0.0.1",
		"10.0.0.3,10.0.0.2":               "10.0.0.3",
		"192.0.2.9, <script>alert(1)</s>": "10.0.0.1",
	} {
		if got := proxies.Client(Address("10.0.0.1:1"), strings.Split(lines, "\n")); got.String() != want {
			f.Errorf("%q: got %v, want %s", lines, got, want)
		}
		f.Add(lines)
	}
	f.Fuzz(func(t *testing.T, claim string) {
		client := Address("192.0.2.1")
		if proxies.Client(client, []string{claim}) != client ||
			proxies.Client(Address("10.0.0.1"), []string{claim + ", 192.0.2.1"}) != client {
			t.Error("a client has chosen its address")
		}
	})
}
