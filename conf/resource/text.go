package resource

import (
	"math"
	"strconv"
	"strings"
)

// Kind says where a Message belongs.
type Kind uint8

const (
	// KindNote is information ("Replacing action ...").
	KindNote Kind = iota
	// KindWarning and KindError are faults of the configuration; loading goes on.
	KindWarning
	KindError
	// KindStderr is a fault that rg_test prints on standard error.
	KindStderr
)

// Message is a diagnostic from loading.
type Message struct {
	Kind Kind
	// Text has no level in front of it: a daemon logs it like this.
	Text string
	// NoNewline is true if rg_test prints no line end after it.
	NoNewline bool
}

// String returns the message as rg_test prints it, without a line end.
func (m Message) String() string {
	switch m.Kind {
	case KindWarning:
		return "Warning: " + m.Text
	case KindError:
		return "Error: " + m.Text
	}
	return m.Text
}

// Atoi reads the leading digits of s after white space and a sign, as atoi(3)
// does, and keeps within 32 bits. What is not a number is 0.
func Atoi(s string) int {
	s = strings.TrimLeft(s, " \t\n\v\f\r")
	neg := strings.HasPrefix(s, "-")
	if neg || strings.HasPrefix(s, "+") {
		s = s[1:]
	}
	n := 0
	for i := 0; i < len(s) && isDigit(s[i]); i++ {
		n = min(n*10+int(s[i]-'0'), math.MaxInt32)
	}
	if neg {
		return -n
	}
	return n
}

func isDigit(c byte) bool { return c >= '0' && c <= '9' }

// ParseTime reads a time expression and returns seconds: numbers with the
// units s, m, h, d, w and y (365 days) in any case, added up; a number without
// a unit counts as seconds only at the end. Other characters contribute
// nothing. What exceeds 2147483647, alone or with its unit, makes it all 0, as
// in rgmanager 3.2.
func ParseTime(s string) int {
	total, num := 0, 0
	for i := 0; i < len(s); i++ {
		c := s[i]
		if isDigit(c) {
			num = num*10 + int(c-'0')
			if num > math.MaxInt32 {
				return 0
			}
			continue
		}
		part := num * unitSeconds(c)
		if part > math.MaxInt32 {
			return 0
		}
		total += part
		num = 0
	}
	total += num
	if total > math.MaxInt32 {
		return 0
	}
	return total
}

func unitSeconds(c byte) int {
	switch c {
	case 's', 'S':
		return 1
	case 'm', 'M':
		return 60
	case 'h', 'H':
		return 3600
	case 'd', 'D':
		return 24 * 3600
	case 'w', 'W':
		return 7 * 24 * 3600
	case 'y', 'Y':
		return 365 * 24 * 3600
	}
	return 0
}

// IsYes reports whether a value switches something on: yes, y, true or on in any case, or a number other than 0.
// rgmanager's agents take "yes" and 1, and the fs family later also on and true.
func IsYes(v string) bool {
	switch strings.ToLower(strings.TrimSpace(v)) {
	case "yes", "y", "true", "on":
		return true
	}
	return Atoi(v) != 0
}

// IsNo reports whether a value switches something off: no, n, false or off in any case, or 0. It is for switches that
// are on by default.
func IsNo(v string) bool {
	v = strings.ToLower(strings.TrimSpace(v))
	switch v {
	case "no", "n", "false", "off":
		return true
	}
	n, err := strconv.Atoi(v)
	return err == nil && n == 0
}
