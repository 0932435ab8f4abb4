package resource

import (
	"fmt"
	"testing"
)

func TestParsePorts(t *testing.T) {
	t.Parallel()
	for _, bad := range []string{"", "0", "65536", "9-8", "9-", "http", "80/ip", `80"`} {
		got, err := ParsePorts("080,53/udp 7-7 6000-6009 " + bad)
		if fmt.Sprint(got) != "[80/tcp 53/udp 7/tcp 6000-6009/tcp]" || (err == nil) != (bad == "") {
			t.Errorf("with %q: %v, %v", bad, got, err)
		}
	}
}
