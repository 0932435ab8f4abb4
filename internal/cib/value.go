package cib

import (
	"cmp"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/haobox/haobox/internal/util/lazyregexp"
	"github.com/haobox/haobox/internal/util/xmldoc"
)

// Value is a name with its value.
type Value struct {
	// Elem is the nvpair.
	Elem        *xmldoc.Element
	Name, Value string
}

// Values are in the order of their precedence: if several have the same name, the first one counts.
type Values []Value

// Values reads the blocks of one kind below an element, such as its meta_attributes. parent may be nil. A block with a
// rule is left out as a fault.
//
// The order is that of Pacemaker. The block cib-bootstrap-options comes first, and then the blocks with the higher
// scores. Of two with equal scores the later one comes first, although Pacemaker's manual says the opposite. Within a
// block, the values keep their order.
func (c *CIB) Values(parent *xmldoc.Element, kind string) (all Values) {
	var blocks []*xmldoc.Element
	for _, e := range slices.Backward(parent.ChildrenNamed(kind)) {
		switch block := c.resolve(e); {
		case block == nil: // Its id-ref leads nowhere, and resolve has noted that fault.
			continue
		case block.Child("rule") != nil:
			c.fault(block, "its values depend on a rule: use values that apply at all times and on all nodes")
		default:
			blocks = append(blocks, block)
		}
	}
	rank := func(e *xmldoc.Element) int {
		if e.Get("id") == "cib-bootstrap-options" {
			return Infinity + 1
		}
		return Score(e.Get("score"))
	}
	slices.SortStableFunc(blocks, func(a, b *xmldoc.Element) int { return cmp.Compare(rank(b), rank(a)) })
	for _, block := range blocks {
		for _, e := range block.ChildrenNamed("nvpair") {
			pair := c.resolve(e) // It may be nil, which has no attributes.
			value, set := pair.Attr("value")
			if set && value != "#default" { // For Pacemaker, "#default" is the same as no value.
				all = append(all, Value{e, cmp.Or(e.Get("name"), pair.Get("name")), value})
			}
		}
	}
	return all
}

// Find returns the value that counts for the first of the names that has one.
func (v Values) Find(names ...string) (Value, bool) {
	for _, name := range names {
		if i := slices.IndexFunc(v, func(x Value) bool { return x.Name == name }); i >= 0 {
			return v[i], true
		}
	}
	return Value{}, false
}

// Get returns the text of Find, or "".
func (v Values) Get(names ...string) string {
	x, _ := v.Find(names...)
	return x.Value
}

// Bool returns a value as a boolean. It returns otherwise if the value is missing, or is not a boolean.
func (v Values) Bool(name string, otherwise bool) bool { return Bool(v.Get(name), otherwise) }

// Effective returns the values that count, each name once.
func (v Values) Effective() (all Values) {
	seen := map[string]bool{}
	for _, x := range v {
		if !seen[x.Name] {
			all = append(all, x)
			seen[x.Name] = true
		}
	}
	return all
}

// Map returns the values that count, by their names. It is never nil.
func (v Values) Map() map[string]string {
	m := map[string]string{}
	for _, x := range v.Effective() {
		m[x.Name] = x.Value
	}
	return m
}

// Bool reads one of Pacemaker's words for true and false. It returns otherwise for any other text.
func Bool(text string, otherwise bool) bool {
	switch strings.ToLower(text) {
	case "true", "on", "yes", "y", "1":
		return true
	case "false", "off", "no", "n", "0":
		return false
	}
	return otherwise
}

// IsTrue reports whether a text is one of the words for true.
func IsTrue(text string) bool { return Bool(text, false) }

// Infinity is the greatest score, and its negative the least.
const Infinity = 1000000

var leadingNumber = lazyregexp.New(`^\s*[-+]?\d+`)

// Score reads a score. Only capitals spell INFINITY, what follows a number is ignored, and any other text is 0.
func Score(text string) int {
	switch text {
	case "": // Most scores are not set.
		return 0
	case "INFINITY", "+INFINITY":
		return Infinity
	case "-INFINITY":
		return -Infinity
	}
	// With an error, ParseInt returns 0 if there is no number, and the nearest int64 if it is too large. Both are
	// right.
	n, _ := strconv.ParseInt(strings.TrimSpace(leadingNumber().FindString(text)), 10, 64)
	return int(min(max(n, -Infinity), Infinity))
}

// Add adds two scores. -Infinity beats Infinity, and Infinity beats the rest.
func Add(a, b int) int {
	switch {
	case a <= -Infinity || b <= -Infinity:
		return -Infinity
	case a >= Infinity || b >= Infinity:
		return Infinity
	}
	return min(max(a+b, -Infinity), Infinity)
}

var (
	plainDuration = lazyregexp.New(`^\s*\+?(\d{1,9})(?:\.\d*)?\s*([a-z]*)`)
	isoDuration   = lazyregexp.New(
		`^P(?:(\d{1,4})W)?(?:(\d{1,4})D)?T?(?:(\d{1,6})H)?(?:(\d{1,6})M)?(?:(\d{1,9})S)?$`)
)

// Timeout reads the duration of a timeout. The fraction is cut off before the unit applies, and only the beginning of
// the unit counts: "1.5m" and "1month" are one minute. There are no days. ok is false for what Pacemaker cannot read.
func Timeout(text string) (d time.Duration, ok bool) {
	m := plainDuration().FindStringSubmatch(strings.ToLower(text))
	if m == nil {
		return 0, false
	}
	n, _ := strconv.ParseInt(m[1], 10, 64) // The pattern allows only 1 to 9 digits.
	unitText := cmp.Or(m[2], "s")
	// "ms" must come before "m".
	for _, u := range []struct {
		prefix string
		unit   time.Duration
	}{{"ms", time.Millisecond}, {"us", time.Microsecond}, {"s", time.Second}, {"m", time.Minute}, {"h", time.Hour}} {
		if strings.HasPrefix(unitText, u.prefix) {
			const longest = 100 * 365 * 24 * time.Hour // so that nothing overflows
			return min(time.Duration(n), longest/u.unit) * u.unit, true
		}
	}
	return 0, false
}

// Interval is Timeout, but also reads the durations of ISO 8601, such as "PT1M".
func Interval(text string) (d time.Duration, ok bool) {
	m := isoDuration().FindStringSubmatch(text)
	if m == nil {
		return Timeout(text)
	}
	// The groups of m are the weeks, days, hours, minutes and seconds. Without a T or hours before it, M means months.
	hours, minutes := m[3], m[4]
	inMonths := minutes != "" && hours == "" && !strings.Contains(text, "T")
	if inMonths {
		return Timeout(text)
	}
	for i, unit := range []time.Duration{7 * 24 * time.Hour, 24 * time.Hour, time.Hour, time.Minute, time.Second} {
		const longest = 50 * 365 * 24 * time.Hour // The sum of five such parts does not overflow.
		n, _ := strconv.Atoi(m[i+1])              // A missing part is 0.
		d += time.Duration(min(n, int(longest/unit))) * unit
	}
	return d, true
}

// Role is the role of a resource, in the words of Pacemaker 2.1.
type Role string

// The roles. Started also stands for no role at all.
const (
	Started    Role = "Started"
	Stopped    Role = "Stopped"
	Promoted   Role = "Promoted"
	Unpromoted Role = "Unpromoted"
)

// ParseRole reads a role, also in its old words. Any other text is Started.
func ParseRole(text string) Role {
	switch strings.ToLower(text) {
	case "stopped":
		return Stopped
	case "promoted", "master":
		return Promoted
	case "unpromoted", "slave":
		return Unpromoted
	}
	return Started
}
