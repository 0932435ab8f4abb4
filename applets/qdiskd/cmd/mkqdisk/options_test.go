//go:build linux

package mkqdisk

import (
	"strings"
	"testing"

	"github.com/google/go-cmp/cmp"

	"github.com/haobox/haobox/platform/platformtest"
)

func TestParse(t *testing.T) {
	t.Parallel()
	for _, tc := range []struct {
		args string
		want request
	}{
		{"-c /dev/a -l Q", request{device: "/dev/a", hasDevice: true, label: "Q", hasLabel: true, verbosity: 1}},
		{"-c/dev/a -dlQ", request{device: "/dev/a", hasDevice: true, label: "Q", hasLabel: true, verbosity: 2}},
		{"-f X -L", request{label: "X", hasLabel: true, list: true, verbosity: 1}},
		{"-L -f X", request{label: "X", hasLabel: true, find: true, verbosity: 1}},
		{"-dddddddddd operand -L", request{list: true, verbosity: 7}},
		{"-Lhc", request{}},
		{"-L -- -c x", request{list: true, verbosity: 1}},
		{"-v -L -fo -c", request{label: "o", hasLabel: true, find: true, verbosity: 1}},
		{"-y --yes --force", request{verbosity: 1, yes: true, force: true}},
		{"--help", request{}},
	} {
		var got request // stays zero after a help
		err := parse(t.Context(), platformtest.NewEnv(t).Env, strings.Fields("mkqdisk "+tc.args),
			func(r request) error {
				got = r
				return nil
			})
		if err != nil {
			t.Errorf("%s: %v", tc.args, err)
		}
		if diff := cmp.Diff(tc.want, got, cmp.AllowUnexported(request{})); diff != "" {
			t.Errorf("%s (-want +got):\n%s", tc.args, diff)
		}
	}
}

func TestParse_ComplainsTwice(t *testing.T) {
	t.Parallel()
	env := platformtest.NewEnv(t)
	err := parse(t.Context(), env.Env, []string{"mkqdisk", "-v", "-c"}, func(request) error { return nil })
	want := strings.Repeat("mkqdisk: invalid option -- 'v'\nmkqdisk: option requires an argument -- 'c'\n", 2)
	if err != nil || env.Stderr.String() != want {
		t.Errorf("%v, %q; want %q", err, env.Stderr, want)
	}
}
