package util_test

import (
	"fmt"
	"strings"
	"testing"

	"github.com/haobox/haobox/internal/util/getopt"
)

func TestRearrange(t *testing.T) {
	t.Parallel()
	option := func(arity getopt.Arity, names ...string) getopt.Option {
		return getopt.Option{Names: names, Arity: arity}
	}
	help := getopt.Option{Names: []string{"help", "h"}, ForSubcommand: true}
	flat := getopt.Command{Options: []getopt.Option{
		option(getopt.None, "verbose", "v"), option(getopt.Required, "verbose-level"),
		option(getopt.Required, "plug", "port", "n"),
		option(getopt.Optional, "D"),
	}}
	nested := getopt.Command{Options: []getopt.Option{option(getopt.Required, "dir"), help},
		Subcommands: []getopt.Command{
			{Names: []string{"show", "s"}, Options: []getopt.Option{option(getopt.None, "json"), help}},
			{Names: []string{"exec"}, Options: []getopt.Option{option(getopt.Required, "speed"), help},
				WrapsProgram: true},
		}}
	shared := nested
	shared.SharesOptions = true
	for _, tc := range []struct {
		name               string
		rules              getopt.Rules
		command            getopt.Command
		args, want, faults string
	}{
		{name: "a cluster with a value", command: flat, args: "-vvnA", want: "--verbose --verbose --plug=A --"},
		{name: "a value that looks like an option", command: flat, args: "-n -v", want: "--plug=-v --"},
		{name: "options after operands", command: flat, args: "a -v - --port B", want: "--verbose --plug=B -- a -"},
		{name: "two dashes end the options", command: flat, args: "a -- -v --", want: "-- a -v --"},
		{name: "an optional value", command: flat, args: "-Dx -D y", want: "--D=x --D= -- y"},
		{name: "a prefix of two names of one option", command: flat, args: "--p=A", want: "--plug=A --"},
		{name: "an exact name before a longer one", command: flat, args: "--verbose", want: "--verbose --"},
		{name: "an ambiguous prefix", command: flat, args: "--verb", want: "--",
			faults: "[ambiguous option '--verb' (could be --verbose, --verbose-level)]"},
		{name: "faults are skipped", command: flat, args: "-xv --verbose=1 -n", want: "--verbose --",
			faults: "[unknown option '-x' option takes no value '--verbose' option needs a value '-n']"},
		{name: "faults as operands", rules: getopt.Rules{FaultsAreOperands: true}, command: flat, args: "a -xn b -v",
			want: "--verbose -- a -xn b"},
		{name: "POSIX knows no prefix", rules: getopt.Rules{Syntax: getopt.POSIX}, command: flat,
			args: "--verbose --v",
			want: "--verbose --verbose --", faults: "[unknown option '--']"},
		{name: "Go's spellings", rules: getopt.Rules{Syntax: getopt.Go}, command: flat,
			args: "-plug A -verbose=false -1.5 -vnB",
			want: "--plug=A --verbose=false --verbose --plug=B -- -1.5"},
		{name: "each command has its options", command: nested, args: "--dir d s x --json",
			want: "--dir=d s --json -- x"},
		{name: "outer options do not reach inside", command: nested, args: "show --dir=d", want: "show --",
			faults: "[unknown option '--dir']"},
		{name: "help is about the subcommand", command: nested, args: "-h show", want: "show --help --"},
		{name: "an unknown subcommand keeps its options", command: nested, args: "frob -x", want: "-- frob -x"},
		{name: "shared options change sides", command: shared, args: "--json show x --dir d",
			want: "--dir=d show --json -- x"},
		{name: "another program keeps its options", command: shared, args: "exec --speed 2 n1 ls -h --dir",
			want: "exec --speed=2 -- n1 ls -h --dir"},
	} {
		words, faults := tc.rules.Rearrange(tc.command, strings.Fields(tc.args))
		gotFaults := strings.TrimSuffix(fmt.Sprint(faults), "[]")
		if strings.Join(words, " ") != tc.want || gotFaults != tc.faults {
			t.Errorf("%s: %q, %s; want %q, %s", tc.name, words, gotFaults, tc.want, tc.faults)
		}
	}
}
