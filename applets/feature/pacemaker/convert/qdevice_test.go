package convert_test

import (
	"fmt"
	"regexp"
	"testing"

	"github.com/haobox/haobox/applets/feature/pacemaker/convert"
)

// TestImport_Qdevice has three nodes.
func TestImport_Qdevice(t *testing.T) {
	t.Parallel()
	for name, tc := range map[string]struct{ quorum, device, net, want string }{
		"lms":                 {"", "", "algorithm: lms", `<qdevice host="q" algorithm="lms"/>`},
		"ffsplit":             {"expected_votes: 4", "votes: 1", "tls: off", `<qdevice host="q" tls="off"/>`},
		"written votes":       {"", "votes: 1", "algorithm: lms", `Refused.*both sides.*expected_votes: 4`},
		"too few expected":    {"expected_votes: 3", "votes: 2", "algorithm: lms", `Refused.*both sides.*to 5`},
		"ffsplit, no votes":   {"", "", "", `Refused.*ffsplit works only with 1`},
		"two_node":            {"two_node: 1", "", "algorithm: lms", `Refused.*regardless of the quorum device`},
		"a test algorithm":    {"expected_votes: 4", "votes: 1", "algorithm: test", `Refused.*algorithm`},
		"nobody breaks a tie": {"", "", "algorithm: lms\ntie_breaker: 7", `Refused.*tie_breaker must be`},
	} {
		conf := "nodelist {\n"
		for id := 1; id <= 3; id++ {
			conf += fmt.Sprintf("node {\nname: n%d\nnodeid: %[1]d\n}\n", id)
		}
		conf += fmt.Sprintf("}\nquorum {\n%s\ndevice {\nmodel: net\n%s\nnet {\nhost: q\n%s\n}\n}\n}\n",
			tc.quorum, tc.device, tc.net)
		r := convert.Import(parse(t, cluster{}.xml()), convert.Options{Corosync: []byte(conf)})
		got := string(r.Conf) + r.Text()
		if !regexp.MustCompile("(?s)"+tc.want).MatchString(got) || r.Refused() != (tc.want[0] == 'R') {
			t.Errorf("%s: want %s, got:\n%s", name, tc.want, got)
		}
	}
}
