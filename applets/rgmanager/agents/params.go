package agents

import (
	"errors"
	"strconv"
	"strings"
	"time"
	"unicode"

	"github.com/haobox/haobox/conf/resource"
)

// Param is a parameter of a resource.
type Param struct{ Name, Value string }

// Param returns a parameter's value or default, "" without either. The defaults are in c.rule, the agent's metadata,
// which is nil in a Call that was not made by NewCall or NewCallFor.
func (c *Call) Param(name string) string {
	for i := range c.Params {
		if c.Params[i].Name == name {
			return c.Params[i].Value
		}
	}
	if c.rule != nil {
		if p := c.rule.Param(name); p != nil {
			return p.Default
		}
	}
	return ""
}

// Misconfigured returns the error for a parameter that is wrong on every node. Its exit status is BadArguments for
// rgmanager, and NotConfigured for Pacemaker.
func (c *Call) Misconfigured(format string, args ...any) error {
	return Fail(c.Dialect.Choose(BadArguments, NotConfigured), format, args...)
}

// Alphanumeric reports whether s holds only ASCII letters, digits and characters of extra.
func Alphanumeric(s, extra string) bool {
	return !strings.ContainsFunc(s, func(r rune) bool {
		const letters = "abcdefghijklmnopqrstuvwxyzABCDEFGHIJKLMNOPQRSTUVWXYZ0123456789"
		return !strings.ContainsRune(letters, r) && !strings.ContainsRune(extra, r)
	})
}

// Bool reads a switch, as resource.IsYes does.
func (c *Call) Bool(name string) bool { return resource.IsYes(c.Param(name)) }

// Seconds reads a number of seconds, or returns def if none is given.
func (c *Call) Seconds(name string, def time.Duration) (time.Duration, error) {
	v := strings.TrimSpace(c.Param(name))
	if v == "" {
		return def, nil
	}
	n, err := strconv.Atoi(strings.TrimSuffix(v, "s"))
	inRange := n >= 0 && n <= MaxSeconds
	if err != nil || !inRange {
		return 0, Fail(BadArguments, "parameter %s of %s is %q; it must be a number of seconds from 0 to %d",
			name, c.Instance(), v, MaxSeconds)
	}
	return time.Duration(n) * time.Second, nil
}

// MaxSeconds is the longest time a parameter may ask for: a day. Our choice.
const MaxSeconds = 86400

// checkRequired returns an error for the first required parameter without a value.
func (c *Call) checkRequired() error {
	if c.rule == nil {
		return nil
	}
	for i := range c.rule.Params {
		p := &c.rule.Params[i]
		if p.Required && c.Param(p.Name) == "" {
			return c.Misconfigured("missing parameter %q for %s: %s", p.Name, c.Instance(), strings.ToLower(p.Short))
		}
	}
	return nil
}

// IsDefault reports whether a parameter has its default.
func (c *Call) IsDefault(param string) bool {
	return c.Declares(param) && c.Param(param) == c.rule.Param(param).Default
}

// maxNameBytes leaves room for a prefix and a suffix in a file name, which may have 255 bytes.
const maxNameBytes = 200

// CheckName checks that the resource's name is safe in paths and configuration files.
func CheckName(c *Call) error {
	// Invalid UTF-8 is decoded as U+FFFD, so it is refused too.
	bad := func(r rune) bool { return unicode.IsControl(r) || strings.ContainsRune("/\\\"'%$\ufffd", r) }
	if c.Name == "" {
		return Fail(BadArguments, "the %s resource has no name", c.Type)
	}
	if strings.ContainsFunc(c.Name, bad) || len(c.Name) > maxNameBytes {
		return Fail(BadArguments, "name of the %s resource is %q; it is used in file names, so it must have no "+
			"slash, quote, backslash, $, %% or control character and at most %d bytes", c.Type, c.Name, maxNameBytes)
	}
	return nil
}

// NeverStarted logs an error that would have prevented any start, and lets the stop succeed.
func NeverStarted(c *Call, err error) error {
	c.Warnf("%v; it cannot have been started", err)
	return nil
}

// SplitWords splits options as a shell does, without anything that a shell would
// replace or run: blanks separate, quotes and backslashes hold together.
func SplitWords(text string) ([]string, error) {
	var out []string
	var word strings.Builder
	inWord := false  // A word has begun, although it may still be empty, as with "".
	quote := rune(0) // This is the quote that is open, or 0.
	escaped := false // The previous character was a backslash that escapes this one.
	for _, r := range text {
		switch {
		case escaped:
			// Between double quotes, a backslash escapes only a double quote or a backslash, and otherwise stays.
			if quote == '"' && !strings.ContainsRune(`"\`, r) {
				word.WriteByte('\\')
			}
			word.WriteRune(r)
			escaped = false
		case r == '\\' && quote != '\'':
			inWord, escaped = true, true
		case quote != 0 && r == quote:
			quote = 0
		case quote != 0:
			word.WriteRune(r)
		case r == '\'' || r == '"':
			inWord, quote = true, r
		case strings.ContainsRune(" \t\n", r):
			if inWord {
				out = append(out, word.String())
				word.Reset()
				inWord = false
			}
		default:
			inWord = true
			word.WriteRune(r)
		}
	}
	if quote != 0 || escaped {
		return nil, errors.New("its value has an unclosed quote")
	}
	if inWord {
		out = append(out, word.String())
	}
	return out, nil
}

// OptionWords returns the value of a parameter, split by SplitWords.
func OptionWords(c *Call, name string) ([]string, error) {
	v := c.Param(name)
	if strings.ContainsRune(v, 0) {
		return nil, Fail(BadArguments, "parameter %s of %s contains a NUL character", name, c.Instance())
	}
	words, err := SplitWords(v)
	if err != nil {
		return nil, Fail(BadArguments, "parameter %s of %s: %w", name, c.Instance(), err)
	}
	return words, nil
}

// Declares reports whether the agent's metadata has a parameter of this name.
func (c *Call) Declares(param string) bool { return c.rule != nil && c.rule.Param(param) != nil }
