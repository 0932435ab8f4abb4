package postgres

import (
	"net/netip"
	"strings"
	"testing"

	"github.com/google/go-cmp/cmp"
)

func TestNodeBlock(t *testing.T) {
	t.Parallel()
	const plain, secured = "host scram-sha-256", "hostssl scram-sha-256"
	for name, tc := range map[string]struct {
		rules string
		tls   bool
		want  string
	}{
		"no rules":           {"", false, plain + " reject"},
		"the server has TLS": {"host all all all md5\n", true, secured + " reject"},
		"plain is refused":   {"hostnossl all all all reject\n", false, secured + " reject"},
		"refused to others": {"hostnossl all all 10.1.0.0/16 reject\nhostnossl all bob all reject\n", false,
			plain + " reject"},
		"a line names the role": {"host replication bob,haobox 10.1.0.1/32 md5\n", false, plain},
		"certificates": {"hostssl all all 10.0.0.0/8 cert\n", true,
			secured + " clientcert=verify-full reject"},
		"with a map": {"hostssl all all samenet cert map=m\n", true,
			secured + " clientcert=verify-ca reject"},
		"for replication": {"hostssl all all all md5\nhostssl replication all all md5 \\\n clientcert=verify-ca\n",
			true, secured + " clientcert=verify-ca reject"},
		"the nodes need none": {"hostssl postgres,replication all 10.0.0.0/24 md5\nhostssl all all all cert\n", true,
			secured + " reject"},
		"a comment": {"#hostssl all all all cert\n", true, secured + " reject"},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			sources := []source{{netip.MustParseAddr("10.0.0.1"), "n1"}}
			block := nodeBlock(sources, tc.rules, tc.tls, false)
			got := ""
			for _, r := range parseHBA(block) {
				if r[3] == "10.0.0.1/32" {
					got += r[0]
				}
				got += " " + strings.Join(r[4:], " ")
			}
			if diff := cmp.Diff(tc.want, got); diff != "" {
				t.Error(diff)
			}
			others, known := splitHBA(block + tc.rules)
			if others != tc.rules || len(known) != 1 || known[0] != sources[0] {
				t.Errorf("the file splits into %q and %v", others, known)
			}
		})
	}
}
