// This file words the faults of command lines as the tools of the cluster
// suite do, which read them with getopt(3) of glibc.

package cmdline

import (
	"errors"
	"fmt"
	"io"
	"strings"

	"github.com/haobox/haobox/internal/util/exit"
	"github.com/haobox/haobox/internal/util/getopt"
	"github.com/haobox/haobox/internal/util/version"
)

// SuiteVersion is the release of the cluster suite whose behaviour the tools
// have; the first word of their version lines.
const SuiteVersion = "3.1.8"

// Version is the output of -V.
func Version(name string) string {
	return fmt.Sprintf("%s %s (haobox %s)\n", name, SuiteVersion, version.String())
}

// Options makes the options of a getopt string such as "gcj:d::h?V". -h is also
// --help, and "?" is another name for the option before it.
func Options(letters string) (out []getopt.Option) {
	for _, c := range letters {
		switch last := len(out) - 1; {
		case c == ':' && out[last].Arity == getopt.None:
			out[last].Arity = getopt.Required
		case c == ':':
			out[last].Arity = getopt.Optional
		case c == '?':
			out[last].Short += "?"
		case c == 'h':
			out = append(out, getopt.Option{Name: "help", Short: "h"})
		default:
			out = append(out, getopt.Option{Name: string(c), Short: string(c)})
		}
	}
	return out
}

// Said answers -h with the text help, and -V. done means that s was one of them.
func Said(out io.Writer, name, help string, s getopt.Setting) (done bool, err error) {
	switch s.Name {
	case "help":
		_, err = io.WriteString(out, help)
	case "V":
		_, err = io.WriteString(out, Version(name))
	default:
		return false, nil
	}
	return true, err
}

// GetoptFault is a fault that argv found, with exit status 1.
func GetoptFault(name string, err error) error {
	var s *getopt.SyntaxError
	text := err.Error()
	if errors.As(err, &s) {
		letter := strings.TrimLeft(s.Spelling, "-")
		switch {
		case errors.Is(err, getopt.ErrNoValue):
			text = fmt.Sprintf("option requires an argument -- '%s'", letter)
		case errors.Is(err, getopt.ErrUnknown) && len(letter) == 1:
			text = fmt.Sprintf("invalid option -- '%s'", letter)
		case errors.Is(err, getopt.ErrUnknown):
			text = fmt.Sprintf("unrecognized option '%s'", s.Spelling)
		}
	}
	return exit.Errorf(1, "%s: %s\nPlease use '-h' for usage.", name, text)
}
