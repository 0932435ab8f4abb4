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

// Values are in the order in which they count: of several with one name, the first.
type Values []Value

// Values reads the blocks of one kind below an element, such as its meta_attributes. parent may be nil. A block with a
// rule is left out as a fault.
//
// The block with the higher score counts first. Of two with equal scores that is the later one, although the manual
// says the opposite. Within a block it is the first value.
func (c *CIB) Values(parent *xmldoc.Element, kind string) (all Values) {
	var blocks []*xmldoc.Element
	for _, e := range slices.Backward(parent.ChildrenNamed(kind)) {
		switch block := c.resolve(e); {
		case block == nil:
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
			pair := c.resolve(e)
			if value, set := pair.Attr("value"); set && value != "#default" {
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

// Bool returns a value as a truth, or otherwise if it is none.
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

// Bool reads a truth. It returns otherwise for any other text.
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
	case "INFINITY", "+INFINITY":
		return Infinity
	case "-INFINITY":
		return -Infinity
	}
	n, _ := strconv.ParseInt(strings.TrimSpace(leadingNumber().FindString(text)), 10, 64) // at its limit if too long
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
	n, _ := strconv.ParseInt(m[1], 10, 64)
	for _, u := range []struct {
		prefix string
		unit   time.Duration
	}{{"ms", time.Millisecond}, {"us", time.Microsecond}, {"s", time.Second}, {"m", time.Minute}, {"h", time.Hour}} {
		if strings.HasPrefix(cmp.Or(m[2], "s"), u.prefix) {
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
	inMonths := m[4] != "" && m[3] == "" && !strings.Contains(text, "T") // Before a T, an M does not mean minutes.
	if inMonths {
		return Timeout(text)
	}
	for i, unit := range []time.Duration{7 * 24 * time.Hour, 24 * time.Hour, time.Hour, time.Minute, time.Second} {
		n, _ := strconv.Atoi(m[i+1])
		d += time.Duration(min(n, int(50*365*24*time.Hour/unit))) * unit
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
