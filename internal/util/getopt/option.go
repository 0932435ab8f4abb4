package getopt

import (
	"errors"
	"fmt"
	"slices"
	"strings"
)

// This file reads the options in one word of a command line. The package rearranges that line for a parser of Go
// flags: it writes each option as "--name" or "--name=value", behind the command that declares it. A cluster is
// several short options in one word, as in -vvq.

// Arity says whether an option takes a value.
type Arity int

const (
	// None takes no value.
	None Arity = iota
	// Required takes the rest of its word, or else the next word.
	Required
	// Optional takes only an attached value (-xVALUE, --name=VALUE). Without one, the value is empty.
	Optional
)

// Option is one option of a command.
type Option struct {
	// Names are its spellings without dashes. A name of one letter is a short option. The
	// rearranged line uses the first name.
	Names []string
	Arity Arity
	// ForSubcommand moves the option behind the last subcommand of the line, as --help needs.
	ForSubcommand bool
}

// Syntax says how long options may be written.
type Syntax int

const (
	// GNU accepts every unique prefix of a long name, as getopt_long(3) does.
	GNU Syntax = iota
	// POSIX accepts a long name only in full. Any other word is a cluster, as for getopt(3).
	POSIX
	// Go is GNU, and also accepts what Go's flag package does: -name and --switch=false.
	// A negative number is an operand.
	Go
)

// The causes of a *SyntaxError.
var (
	ErrUnknown         = errors.New("unknown option")
	ErrAmbiguous       = errors.New("ambiguous option")
	ErrMissingValue    = errors.New("option needs a value")
	ErrUnexpectedValue = errors.New("option takes no value")
)

// SyntaxError is a fault of one option.
type SyntaxError struct {
	// Spelling is the option as it was written, with its dashes and without its value.
	Spelling string
	// Candidates are the names that an ambiguous prefix could mean.
	Candidates []string
	// Subcommands are the names of the subcommands that stand before the option.
	Subcommands []string
	Err         error
}

func (e *SyntaxError) Error() string {
	if len(e.Candidates) > 0 {
		return fmt.Sprintf("%v '%s' (could be --%s)", e.Err, e.Spelling, strings.Join(e.Candidates, ", --"))
	}
	return fmt.Sprintf("%v '%s'", e.Err, e.Spelling)
}

func (e *SyntaxError) Unwrap() error { return e.Err }

// setting is an option as it stands in the rearranged line.
type setting struct {
	word  string // "--name" or "--name=value"
	depth int    // the number of subcommands that stand before it, or innermost if it follows them all
}

// reader reads one word that begins with a dash.
type reader struct {
	syntax    Syntax
	options   []visibleOption // those that are allowed at this place of the line
	following []string        // the words after it

	settings    []setting
	faults      []*SyntaxError
	valuesTaken int // 1 if the next word is a value of this one
}

// read adds the options in word to r.settings, and its mistakes to r.faults.
func (r *reader) read(word string) {
	spelling, _, _ := strings.Cut(word, "=")
	twoDashes := strings.HasPrefix(word, "--")
	switch {
	case twoDashes && r.syntax != POSIX, twoDashes && r.isLongName(word[2:]):
		r.readLong(word)
	case r.syntax == Go && r.isLongName(spelling[1:]): // -name means --name.
		r.readLong("-" + word)
	default:
		r.readCluster(word[1:])
	}
}

// readLong reads "--name" or "--name=value".
func (r *reader) readLong(word string) {
	spelling, value, attached := strings.Cut(word, "=")
	o, fault := r.findLong(spelling[2:])
	switch {
	case fault != nil:
		r.faults = append(r.faults, fault)
	case !attached:
		r.addWithoutValue(o, spelling)
	case o.Arity == None && r.syntax != Go:
		r.faults = append(r.faults, &SyntaxError{Spelling: spelling, Err: ErrUnexpectedValue})
	default:
		r.add(o, "="+value)
	}
}

// readCluster reads short options. The first one that takes a value takes the rest.
func (r *reader) readCluster(letters string) {
	for i := range len(letters) {
		letter, rest := letters[i:i+1], letters[i+1:]
		o := r.find(letter)
		switch {
		case o == nil:
			r.faults = append(r.faults, &SyntaxError{Spelling: "-" + letter, Err: ErrUnknown})
		case o.Arity == None || rest == "":
			r.addWithoutValue(o, "-"+letter)
		default:
			r.add(o, "="+rest)
			return
		}
	}
}

// addWithoutValue adds an option that has no value attached.
func (r *reader) addWithoutValue(o *visibleOption, spelling string) {
	switch {
	case o.Arity == None:
		r.add(o, "")
	case o.Arity == Optional:
		r.add(o, "=")
	case len(r.following) == 0:
		r.faults = append(r.faults, &SyntaxError{Spelling: spelling, Err: ErrMissingValue})
	default:
		r.add(o, "="+r.following[0])
		r.valuesTaken = 1
	}
}

func (r *reader) add(o *visibleOption, suffix string) {
	r.settings = append(r.settings, setting{word: "--" + o.Names[0] + suffix, depth: o.depth})
}

// find returns the option with exactly this name, or nil.
func (r *reader) find(name string) *visibleOption {
	for i := range r.options {
		if slices.Contains(r.options[i].Names, name) {
			return &r.options[i]
		}
	}
	return nil
}

func (r *reader) isLongName(name string) bool { return len(name) > 1 && r.find(name) != nil }

// findLong returns the option with this long name, or the only one whose long names begin with it.
func (r *reader) findLong(prefix string) (*visibleOption, *SyntaxError) {
	if r.isLongName(prefix) {
		return r.find(prefix), nil
	}
	var found *visibleOption
	var candidates []string
	ambiguous := false
	for i := range r.options {
		o := &r.options[i]
		for _, name := range o.Names {
			abbreviated := prefix != "" && len(name) > 1 && strings.HasPrefix(name, prefix)
			if !abbreviated {
				continue
			}
			candidates = append(candidates, name)
			if found != nil && found != o {
				ambiguous = true
			}
			found = o
		}
	}
	switch {
	case found == nil:
		return nil, &SyntaxError{Spelling: "--" + prefix, Err: ErrUnknown}
	case ambiguous:
		return nil, &SyntaxError{Spelling: "--" + prefix, Candidates: candidates, Err: ErrAmbiguous}
	}
	return found, nil
}
