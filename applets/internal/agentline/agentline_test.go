package agentline

import (
	"errors"
	"strings"
	"testing"

	"github.com/google/go-cmp/cmp"

	zvm "github.com/haobox/haobox/applets/fence_zvm"
	"github.com/haobox/haobox/internal/agentproto"
	"github.com/haobox/haobox/platform/platformtest"
)

func TestParseAgentLine(t *testing.T) {
	t.Parallel()
	type set = map[string]string
	tests := []struct {
		name string
		args string
		want set
		err  string
	}{
		{name: "short and separate", args: "-o off -n A", want: set{"action": "off", "plug": "A"}},
		{name: "short and attached", args: "-ooff -nA", want: set{"action": "off", "plug": "A"}},
		{name: "a cluster", args: "-vvqz", want: set{"verbose": "1", "verbose_level": "2", "quiet": "1", "ssl": "1"}},
		{name: "a cluster with a value", args: "-qooff", want: set{"quiet": "1", "action": "off"}},
		{name: "long with and without an equals sign", args: "--action=off --plug A",
			want: set{"action": "off", "plug": "A"}},
		{name: "a unique prefix", args: "--act=off --verbose-l=4", want: set{"action": "off", "verbose_level": "4"}},
		{name: "an exact name before a longer one", args: "--verbose",
			want: set{"verbose": "1", "verbose_level": "1"}},
		{name: "another long name", args: "--port=A", want: set{"plug": "A"}},
		{name: "options after operands", args: "x -o off", want: set{"action": "off"}},
		{name: "the last one wins", args: "-n A -n B", want: set{"plug": "B"}},
		{name: "-u with a number", args: "-u 44445", want: set{"ipport": "44445"}},
		{name: "-u with a user", args: "-u CMANAGER", want: set{"username": "CMANAGER"}},
		{name: "a boolean with a value", args: "--disable-timeout=false", want: set{"disable_timeout": "0"}},
		{name: "a boolean with a bad value", args: "--disable-timeout=x", err: "must be true or false"},
		{name: "an ambiguous prefix", args: "--verb=A",
			err: "ambiguous option '--verb' (could be --verbose, --verbose-level)"},
		{name: "an unknown option", args: "--frob", err: "unknown option '--frob'"},
		{name: "an unknown letter", args: "-X", err: "unknown option '-X'"},
		{name: "a missing value", args: "-o", err: "option needs a value '-o'"},
		{name: "a value too many", args: "--quiet=1", err: "option takes no value '--quiet'"},
		{name: "an option behind --", args: "-o off -- -n A", err: "'-n' comes after '--'"},
		{name: "a bad number", args: "--delay=x", err: "delay must be"},
	}
	for _, tc := range tests {
		t.Run(tc.name, func(t *testing.T) {
			t.Parallel()
			options := zvm.Options(zvm.IP)
			var v *agentproto.Values
			err := parseAgentLine(t.Context(), platformtest.NewEnv(t).Env, options, strings.Fields("fence "+tc.args),
				func(line *agentproto.CommandLine) (err error) {
					v, err = agentproto.FromCommandLine(options, line)
					return err
				})
			if tc.err != "" {
				if err == nil || !strings.Contains(err.Error(), tc.err) || !errors.Is(err, agentproto.ErrUsage) {
					t.Fatalf("error %v, want %q", err, tc.err)
				}
				return
			}
			if err != nil {
				t.Fatal(err)
			}
			got := set{}
			for _, o := range options {
				value, given := v.Given(o.Name)
				if given {
					got[o.Name] = value
				}
			}
			diff := cmp.Diff(tc.want, got)
			if diff != "" {
				t.Errorf("options (-want +got):\n%s", diff)
			}
		})
	}
}
