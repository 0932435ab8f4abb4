package zvmsim

import (
	"errors"
	"fmt"
	"slices"
	"strings"

	"github.com/haobox/haobox/applets/fence_zvm/smapi"
)

// This file reads and applies the two files that say who may do what in SMAPI, z/VM's management API. Each record of
// the AUTHLIST grants one requester one function on one target guest (an image). The NAMELIST defines lists whose
// names may stand in any of these three fields.

// The columns of an AUTHLIST record, counted from 1, as section 4.4.3 of Sine Nomine's HAO installation guide shows
// them above its example. Each field is 64 characters wide; one blank stands
// between two fields.
const (
	requesterColumn = 1
	targetColumn    = 66
	functionColumn  = 131
	fieldWidth      = 64
)

// allWord means every target or every function in an AUTHLIST.
const allWord = "ALL"

// Entry is one grant of an AUTHLIST. All names are in upper case.
type Entry struct {
	// Requester is a user id or the name of a list of them.
	Requester string
	// Target is an image, the name of a list, or ALL.
	Target string
	// Function is a function, the name of a list, or ALL.
	Function string
}

// LineFault describes a line that a parser skipped. The real server skips such
// lines silently, which often confuses operators.
type LineFault struct {
	// Line counts from 1.
	Line int
	Err  error
}

func (f LineFault) Error() string { return fmt.Sprintf("line %d: %v", f.Line, f.Err) }

// Unwrap returns the cause.
func (f LineFault) Unwrap() error { return f.Err }

// The causes of a LineFault.
var (
	// ErrMisaligned means that a field of an AUTHLIST record does not stand in its
	// columns, so the record matches nothing.
	ErrMisaligned = errors.New("misaligned")
	// ErrNameList means that a part of a NAMELIST belongs to no list, or names a list
	// again.
	ErrNameList = errors.New("not a part of a name list")
)

// ParseAuthList reads the text of an AUTHLIST. Blank lines are skipped; with
// comments, so are lines that start with an asterisk. The case does not
// matter.
func ParseAuthList(text []byte, comments bool) ([]Entry, []LineFault) {
	var entries []Entry
	var faults []LineFault
	for i, line := range lines(text) {
		isComment := comments && strings.HasPrefix(line, "*")
		if isComment || strings.TrimSpace(line) == "" {
			continue
		}
		e, err := parseEntry(line)
		if err != nil {
			faults = append(faults, LineFault{Line: i + 1, Err: err})
			continue
		}
		entries = append(entries, e)
	}
	return entries, faults
}

// lines splits text at line ends and drops carriage returns.
func lines(text []byte) []string {
	out := strings.Split(string(text), "\n")
	for i := range out {
		out[i] = strings.TrimSuffix(out[i], "\r")
	}
	return out
}

// parseEntry reads one record.
func parseEntry(line string) (Entry, error) {
	var fields [3]string
	columns := [3]int{requesterColumn, targetColumn, functionColumn}
	names := [3]string{"requester", "target", "function"}
	n := 0
	for pos := 0; pos < len(line); {
		if line[pos] == ' ' {
			pos++
			continue
		}
		word, _, _ := strings.Cut(line[pos:], " ")
		switch {
		case n == len(fields):
			return Entry{}, fmt.Errorf("%w: %q in column %d is one field too many", ErrMisaligned, word, pos+1)
		case pos+1 != columns[n]:
			return Entry{}, fmt.Errorf("%w: the %s %q starts in column %d, not in %d",
				ErrMisaligned, names[n], word, pos+1, columns[n])
		case len(word) > fieldWidth:
			return Entry{}, fmt.Errorf("%w: the %s is %d characters long, its field has %d",
				ErrMisaligned, names[n], len(word), fieldWidth)
		case strings.ContainsAny(word, "\t\v\f"):
			return Entry{}, fmt.Errorf("%w: there is a tab in the %s; pad columns with spaces",
				ErrMisaligned, names[n])
		}
		fields[n] = smapi.Upper(word)
		n++
		pos += len(word)
	}
	if n < len(fields) {
		return Entry{}, fmt.Errorf("%w: there is no %s in column %d", ErrMisaligned, names[n], columns[n])
	}
	return Entry{Requester: fields[0], Target: fields[1], Function: fields[2]}, nil
}

// FormatEntry returns the record of e in its columns, without a line end.
func FormatEntry(e Entry) string {
	return fmt.Sprintf("%-*s %-*s %s", fieldWidth, e.Requester, fieldWidth, e.Target, e.Function)
}

// List is one list of a NAMELIST: names of requesters, images or functions, in
// upper case. An item that is the name of a list is taken as it stands: the
// server does not expand lists of lists (the manual 4.4).
type List struct {
	Name  string
	Items []string
}

// ParseNameList reads the text of a NAMELIST, which has the form of a CMS
// NAMES file: ":nick.NAME" starts a list and ":list." its items, which go on,
// over line ends, up to the next tag. Other tags are skipped with their
// values. Of two lists with one name the first counts.
func ParseNameList(text []byte, comments bool) ([]List, []LineFault) {
	var p nameListParser
	for i, line := range lines(text) {
		if comments && strings.HasPrefix(line, "*") {
			continue
		}
		for _, word := range strings.Fields(line) {
			if err := p.take(word); err != nil {
				p.faults = append(p.faults, LineFault{Line: i + 1, Err: err})
			}
		}
	}
	return p.lists, p.faults
}

// nameListParser is the state of ParseNameList between two words.
type nameListParser struct {
	lists  []List
	faults []LineFault
	// tag is the last tag, in upper case. The words that follow are its values.
	tag string
	// current is the list that gets the items. It is nil from a ":nick." until its name. It points into lists, which
	// is safe because begin sets it again after each append.
	current *List
}

// take reads one word, which is a value, a tag, or a tag with its first value. It returns the fault of that word.
func (p *nameListParser) take(word string) error {
	const nickTag, listTag = ":NICK", ":LIST"
	value := word
	if tag, rest, ok := cutTag(word); ok {
		p.tag, value = tag, rest
		if tag == nickTag {
			p.current = nil
		}
		if tag == listTag && p.current == nil {
			return fmt.Errorf("%w: :list. without a :nick. before it", ErrNameList)
		}
	}
	value = smapi.Upper(value)
	if value == "" {
		return nil
	}
	switch {
	case p.tag == nickTag && p.current == nil:
		return p.begin(value)
	case p.tag == nickTag:
		return fmt.Errorf("%w: %q stands after the name of the list", ErrNameList, value)
	case p.tag == listTag && p.current != nil:
		p.current.Items = append(p.current.Items, value)
	}
	return nil
}

// begin starts a new list. If the name is taken, it fails, and the items that follow are discarded.
func (p *nameListParser) begin(name string) error {
	if slices.ContainsFunc(p.lists, func(l List) bool { return l.Name == name }) {
		p.current = &List{}
		return fmt.Errorf("%w: the list %s is there already", ErrNameList, name)
	}
	p.lists = append(p.lists, List{Name: name})
	p.current = &p.lists[len(p.lists)-1]
	return nil
}

// cutTag splits ":tag.value".
func cutTag(word string) (tag, value string, ok bool) {
	if !strings.HasPrefix(word, ":") {
		return "", "", false
	}
	tag, value, ok = strings.Cut(word, ".")
	return smapi.Upper(tag), value, ok
}

// imageOperations and imageCharacteristics are lists of functions that the
// manual (IMAGE_OPERATIONS, 4.4.3) and the help texts of other agents use
// without a NAMELIST that defines them. What is in them is an assumption; see
// Switches.NoBuiltinLists.
var (
	imageOperations = []string{
		smapi.ImageActivate, smapi.ImageDeactivate, smapi.ImageRecycle, smapi.ImageStatusQuery,
		smapi.ImageQueryActivateTime, smapi.ImageActiveConfigurationQuery,
	}
	imageCharacteristics = []string{smapi.ImageQueryDM, smapi.ImageNameQueryDM}
)

// authority is the AUTHLIST and NAMELIST of one member, which is one z/VM system.
type authority struct {
	// missing says that there is no AUTHLIST at all. The server then refuses requests with the return code 104.
	missing bool
	entries []Entry
	lists   []List
	// builtin adds imageOperations and imageCharacteristics.
	builtin bool
}

// list returns the items of the list with that name.
func (a *authority) list(name string) ([]string, bool) {
	for i := range a.lists {
		if a.lists[i].Name == name {
			return a.lists[i].Items, true
		}
	}
	return nil, false
}

// functionList is list with the built-in lists.
func (a *authority) functionList(name string) ([]string, bool) {
	if items, ok := a.list(name); ok || !a.builtin {
		return items, ok
	}
	switch name {
	case "IMAGE_OPERATIONS":
		return imageOperations, true
	case "IMAGE_CHARACTERISTICS":
		return imageCharacteristics, true
	}
	return nil, false
}

// allows reports whether any entry grants the function on the target to the
// requester. There are no entries that deny, so their order does not matter.
// The target "*", which means all active images, needs an entry for ALL.
func (a *authority) allows(requester, function, target string) bool {
	for i := range a.entries {
		e := &a.entries[i]
		if !matches(e.Requester, requester, a.list) {
			continue
		}
		if e.Target != allWord && !matches(e.Target, target, a.list) {
			continue
		}
		if e.Function == allWord || matches(e.Function, function, a.functionList) {
			return true
		}
	}
	return false
}

// matches compares one field of an entry with a name: the name itself, or a
// list that has it.
func matches(field, name string, list func(string) ([]string, bool)) bool {
	if strings.EqualFold(field, name) {
		return true
	}
	items, _ := list(field)
	return slices.ContainsFunc(items, func(item string) bool { return strings.EqualFold(item, name) })
}
