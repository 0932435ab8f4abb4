// Package getopt rearranges an old-style command line, so that a parser of Go
// flags reads it as getopt_long(3) of the GNU C library would.
//
// The old commands accept clusters (-vvq), attached values (-oCNODE), long names
// that are cut to a unique prefix, and options after operands. Rearrange writes each
// option as "--name" or "--name=value", puts it behind the command that declares it,
// and puts "--" before the operands:
//
//	status CNODE1 -vt5 --js   becomes   status --verbose --timeout=5 --json -- CNODE1
//
// The package gives no meaning to any option, and checks no value.
package getopt

import (
	"slices"
	"strings"
)

// Command describes the options of a command and of its subcommands.
type Command struct {
	// Names are the words that choose a subcommand. The outermost command needs none.
	Names       []string
	Options     []Option
	Subcommands []Command
	// SharesOptions says that the options of this command and of its subcommands may stand
	// on either side of the subcommand's name.
	SharesOptions bool
	// WrapsProgram says that the operands hold another program's command line. The
	// options then end at the first operand.
	WrapsProgram bool
}

// Rules say how a program reads its command line. The zero value is getopt_long(3).
type Rules struct {
	// Syntax is GNU, POSIX or Go. Go also accepts -name for a long option, and takes a negative number for an operand.
	Syntax Syntax
	// FaultsAreOperands passes a word with a syntax error (a fault) on as an operand, for the program to judge.
	FaultsAreOperands bool
}

// Rearrange returns the words of args, which do not include the program's name, in the
// order and spelling of Go flags. The options of each command keep their order. Like
// getopt(3), Rearrange skips an option with a fault and goes on.
func (r Rules) Rearrange(root Command, args []string) (words []string, faults []*SyntaxError) {
	var l line
	l.enter(root)
	for len(args) > 0 {
		word, used := args[0], 1
		looksLikeOption := len(word) >= 2 && word[0] == '-'
		switch {
		case l.optionsEnded, !looksLikeOption, r.Syntax == Go && l.isNegativeNumber(word):
			l.addOperand(word)
		case word == "--":
			l.optionsEnded = true
		default:
			// One word may hold several options, and the last of them may take the next word as its value.
			parsed := reader{syntax: r.Syntax, options: l.options, following: args[1:]}
			parsed.read(word)
			if r.FaultsAreOperands && len(parsed.faults) > 0 {
				l.addOperand(word)
				break
			}
			used += parsed.valuesTaken
			for _, f := range parsed.faults {
				f.Subcommands = slices.Clone(l.path)
			}
			l.settings = append(l.settings, parsed.settings...)
			faults = append(faults, parsed.faults...)
		}
		args = args[used:]
	}
	return l.words(), faults
}

// innermost is the depth of an option that goes to the last subcommand of the line.
const innermost = -1

// visibleOption is an option that may stand at the current place of a line.
type visibleOption struct {
	Option
	// depth is the number of subcommands that stand before it in the result, or innermost.
	depth int
}

// line is a command line as far as it has been read.
type line struct {
	command      Command  // the innermost command so far
	path         []string // the names of the subcommands that lead to it
	options      []visibleOption
	shared       bool      // options is final, because an outer command shares its options
	settings     []setting // the options that were found, as they will be written
	operands     []string
	optionsEnded bool
}

// enter makes c the innermost command, and its options the ones that may follow. If c shares its options, those of its
// subcommands are added, and the set stays the same for the rest of the line.
func (l *line) enter(c Command) {
	l.command = c
	if l.shared {
		return
	}
	l.options, l.shared = make([]visibleOption, 0, len(c.Options)), c.SharesOptions
	for _, o := range c.Options {
		depth := len(l.path)
		if o.ForSubcommand {
			depth = innermost
		}
		l.options = append(l.options, visibleOption{o, depth})
	}
	if !l.shared {
		return
	}
	// The first name identifies an option. If several commands declare it, the first declaration counts.
	for _, sub := range c.Subcommands {
		for _, o := range sub.Options {
			if !slices.ContainsFunc(l.options, func(v visibleOption) bool { return v.Names[0] == o.Names[0] }) {
				l.options = append(l.options, visibleOption{o, innermost})
			}
		}
	}
}

// isNegativeNumber reports whether a word that begins with a dash is a number, and no option.
func (l *line) isNegativeNumber(word string) bool {
	return strings.Trim(word[1:], "0123456789.") == "" &&
		!slices.ContainsFunc(l.options, func(o visibleOption) bool { return slices.Contains(o.Names, word[1:2]) })
}

// addOperand takes a word that is not an option: the name of a subcommand, or an operand.
func (l *line) addOperand(word string) {
	subcommands := l.command.Subcommands
	i := slices.IndexFunc(subcommands, func(c Command) bool { return slices.Contains(c.Names, word) })
	if i >= 0 && len(l.operands) == 0 {
		l.path = append(l.path, word)
		l.enter(subcommands[i])
		return
	}
	l.operands = append(l.operands, word)
	// Nobody knows the options of an unknown subcommand, and its name is the fault to report.
	unknownSubcommand := len(subcommands) > 0 && !l.shared
	l.optionsEnded = l.optionsEnded || l.command.WrapsProgram || unknownSubcommand
}

// words returns the rearranged line.
func (l *line) words() (out []string) {
	for depth := 0; depth <= len(l.path); depth++ {
		if depth > 0 {
			out = append(out, l.path[depth-1])
		}
		for _, s := range l.settings {
			goesLast := s.depth == innermost && depth == len(l.path)
			if s.depth == depth || goesLast {
				out = append(out, s.word)
			}
		}
	}
	return append(append(out, "--"), l.operands...)
}
