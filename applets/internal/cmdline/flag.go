package cmdline

import (
	"errors"
	"flag"
	"fmt"
	"strconv"

	"github.com/urfave/cli/v2"

	"github.com/haobox/haobox/internal/util/exit"
	"github.com/haobox/haobox/internal/util/getopt"
)

// FuncFlag is a cli.Flag that acts at its place in the command line, each time that it
// is given. It is for options whose order matters, and for values with rules of their own.
type FuncFlag struct {
	// Name and Aliases are the spellings, without dashes.
	Name    string
	Aliases []string
	// Label, if set, replaces the spellings in the help.
	Label string
	// Arg names the value in the help. A flag without Arg takes no value.
	Arg string
	// Optional says that the value counts only if it is attached (-Dwarn), and is empty otherwise.
	Optional bool
	// Usage describes the flag. Without it, the flag is hidden in the help of the commands that come from RHEL 6.
	Usage string
	// Set, if not nil, takes the value. An *exit.Error ends the command; any other error
	// goes to OnUsageError.
	Set func(value string) error
	// Instead, if not nil, runs in place of the command's action. The rest of the line is
	// not read, and its context has neither flags nor operands.
	Instead cli.ActionFunc

	given bool
	// ended is why the flag has ended the parsing. The flag package passes on only the text of an error.
	ended error
}

// errInstead ends the parsing at a flag with Instead.
var errInstead = errors.New("the flag replaces the action")

// Apply implements cli.Flag. It registers only Name, because Run has replaced each alias by that before the library
// parses the line.
func (f *FuncFlag) Apply(set *flag.FlagSet) error {
	if f.arity() == getopt.None {
		set.BoolFunc(f.Name, f.Usage, func(string) error { return f.take("") })
	} else {
		set.Func(f.Name, f.Usage, f.take)
	}
	return nil
}

// take handles one occurrence of the flag. An error ends the parsing.
func (f *FuncFlag) take(value string) error {
	f.given = true
	if f.Set != nil {
		f.ended = f.Set(value)
	}
	if f.ended == nil && f.Instead != nil {
		f.ended = errInstead
	}
	return f.ended
}

func (f *FuncFlag) arity() getopt.Arity {
	switch {
	case f.Optional:
		return getopt.Optional
	case f.Arg != "":
		return getopt.Required
	}
	return getopt.None
}

// Names implements cli.Flag.
func (f *FuncFlag) Names() []string { return append([]string{f.Name}, f.Aliases...) }

// IsSet implements cli.Flag.
func (f *FuncFlag) IsSet() bool { return f.given }

// IsVisible implements cli.VisibleFlag.
func (f *FuncFlag) IsVisible() bool { return f.Usage != "" }

// String implements cli.Flag: it is the flag's line in the library's help.
func (f *FuncFlag) String() string {
	head, usage := helpEntry(f)
	return head + "\t" + usage
}

// unlessEndedByFlag wraps a handler of usage errors. A FuncFlag can stop the parsing only by returning an error, which
// the library then reports as a usage error. The wrapper finds such a flag, and runs its Instead or returns its
// *exit.Error. All other errors go to next.
func unlessEndedByFlag(next cli.OnUsageErrorFunc) cli.OnUsageErrorFunc {
	return func(c *cli.Context, err error, isSubcommand bool) error {
		for _, declared := range c.Command.Flags {
			f, ok := declared.(*FuncFlag)
			if !ok || f.ended == nil {
				continue
			}
			var status *exit.Error
			switch {
			case errors.Is(f.ended, errInstead):
				return f.Instead(c)
			case errors.As(f.ended, &status):
				return f.ended
			}
			err = f.ended
		}
		return next(c, err, isSubcommand)
	}
}

// NeverFails makes a FuncFlag.Set of a function that accepts every value.
func NeverFails(set func(value string)) func(string) error {
	return func(value string) error {
		set(value)
		return nil
	}
}

// PortFlag is -p with the number of a TCP port.
func PortFlag(usage string, set func(port uint16)) *FuncFlag {
	return &FuncFlag{Name: "p", Arg: "PORT", Usage: usage, Set: func(value string) error {
		n, err := strconv.ParseUint(value, 10, 16)
		if err != nil || n == 0 {
			return fmt.Errorf("-p is %q: it must be a port, 1 to 65535", value)
		}
		set(uint16(n))
		return nil
	}}
}

// FingerprintFlag is --fingerprint of the commands that contact a ricci. add takes each value.
func FingerprintFlag(usage string, add func(value string) error) *FuncFlag {
	return &FuncFlag{Name: "fingerprint", Arg: "[HOST=]SHA256", Usage: usage, Set: add}
}
