// This file describes forms, and reads and checks what a browser posts. A field usually edits one attribute of
// cluster.conf. Beside its value, the browser posts "was.NAME", the value with which the form was opened, so luci
// writes only what the user has changed. It also posts "seen.NAME", the stamp of stale.go. A typed password returns to
// the browser only sealed, which means encrypted.

package luci

import (
	"cmp"
	"fmt"
	"maps"
	"net/http"
	"net/url"
	"slices"
	"strconv"
	"strings"
	"unicode"

	"github.com/haobox/haobox/conf/config"
	"github.com/haobox/haobox/conf/resource"
	"github.com/haobox/haobox/conf/secrets"
	"github.com/haobox/haobox/internal/util/access"
	"github.com/haobox/haobox/internal/util/xmldoc"
)

// These are the kinds of fields. A field without one is text, or a menu if it has options.
const (
	number   = "number"
	secret   = "password"
	checkbox = "checkbox"
	radio    = "radio"
	upload   = "file"
	// multiline takes one value per line.
	multiline = "lines"
)

// masked stands for a secret wherever one would be shown.
const masked = "***"

const correctFields = "Please correct the marked fields."

type option struct{ Value, Label string }

// choices makes a menu of words, with an entry for "not set" first.
func choices(words string) []option {
	out := []option{{"", "Default"}}
	for w := range strings.FieldsSeq(words) {
		out = append(out, option{w, w})
	}
	return out
}

func labelOf(options []option, value string) string {
	for _, o := range options {
		if o.Value == value {
			return o.Label
		}
	}
	return ""
}

// field is an input of a form.
type field struct {
	// Attr is the attribute of cluster.conf that the field edits, if any. Name is its
	// name in the form; bind makes it from Attr.
	Attr, Name        string
	Label, Help, Kind string
	Options           []option
	// Default is what counts if the attribute is missing.
	Default string
	// Advanced fields are folded away. Fixed ones cannot be changed.
	Required, Advanced, Fixed bool

	// Value is "1" or "" for a checkbox. Was is the value when the form was opened: only
	// what the user has changed is written, so the edits of two people merge.
	Value, Was string
	// Seen is the stamp of the value with which the form was opened.
	Seen string
	// stored stands for the real value where Value is a mask, or is empty. It never goes to the browser. If it covers
	// more than the field, storedAs says what.
	stored, storedAs string
	// written says that a command of the dialog has taken the value.
	written bool
	// Sealed carries a typed password when the form is shown again.
	Sealed, Error string
	// check, if set, returns what is wrong with a changed value.
	check func(*field) string
	// forViewers replaces Value for users who may not configure the cluster. It hides the shell commands in the value,
	// and is "" if there are none.
	forViewers string
}

func (f *field) changed() bool { return f.Value != f.Was }
func (f *field) on() bool      { return f.Value != "" }

func tick(on bool) string {
	if on {
		return "1"
	}
	return ""
}

// attribute is the field's value in cluster.conf, "" for none. A checkbox is written, as "1" or "0", only if it
// differs from its default.
func (f *field) attribute() string {
	switch {
	case f.Kind != checkbox:
		return f.Value
	case f.on() == resource.IsYes(f.Default):
		return ""
	}
	return cmp.Or(f.Value, "0")
}

// section is a group of fields. With Row they stand side by side.
type section struct {
	Title, Help string
	Fields      []field
	Row         bool
	// at is the path in cluster.conf of the element that the fields edit.
	at string
	// needs says what else the user must do for the values to count.
	needs string
}

// bind returns a section that shows the attributes of e, with passwords masked. Its fields' names begin with prefix.
// Fields without an Attr stay as they are.
func bind(title, prefix string, e *xmldoc.Element, fields ...field) *section {
	s := &section{Title: title, Fields: slices.Clone(fields), at: placeOf(e)}
	for i := range s.Fields {
		f := &s.Fields[i]
		if f.Attr == "" {
			continue
		}
		f.Name, f.Value = prefix+f.Attr, config.EditableValue(e.Name, f.Attr, e.Get(f.Attr))
		f.stored = e.Get(f.Attr)
		withoutCommands := config.RedactValue(e.Name, f.Attr, e.Get(f.Attr))
		if withoutCommands != f.Value {
			f.forViewers = withoutCommands
		}
		f.Label = cmp.Or(f.Label, f.Attr)
		f.Advanced = f.Advanced && f.Value == "" // A field that is set is never folded away.
		switch name, isNamed := secrets.Named(f.Value); {
		case isNamed:
			f.Kind = secret
			f.Options = nil
			f.Help = "This is the named secret " + name + ". To change it, use Set a Secret."
		case f.Value == masked || config.Password(e.Name, f.Attr):
			f.Kind, f.Options = secret, nil
		case f.Kind == checkbox:
			f.Value = tick(resource.IsYes(cmp.Or(f.Value, f.Default)))
		case f.Options != nil && labelOf(f.Options, f.Value) == "": // The menu must offer the present value.
			f.Options = append(slices.Clone(f.Options), option{f.Value, cmp.Or(f.Value, "Default")})
		}
	}
	return s
}

// Part returns the advanced fields, or the others.
func (s *section) Part(advanced bool) []field {
	return slices.DeleteFunc(slices.Clone(s.Fields), func(f field) bool { return f.Advanced != advanced })
}

// get returns the field with this name or attribute. If there is none, it returns a new, empty field that is not in
// the section, so that writing to it has no effect.
func (s *section) get(name string) *field {
	for i, f := range s.Fields {
		if f.Attr == name || f.Name == name {
			return &s.Fields[i]
		}
	}
	return &field{}
}

// markWritten notes that a command has taken the values of all fields.
func (s *section) markWritten() {
	for i := range s.Fields {
		s.Fields[i].written = true
	}
}

// attributes returns name=value for each field that is set, without the one named skip. They are for a command.
func (s *section) attributes(skip string) (words []string) {
	s.markWritten()
	for _, f := range s.Fields {
		if f.Attr == "" || f.Attr == skip {
			continue
		}
		if f.attribute() != "" {
			words = append(words, f.Attr+"="+f.attribute())
		}
	}
	return words
}

// form is a page's form. It works without scripts.
type form struct {
	Intro, Error string
	Sections     []*section
	Hidden       url.Values
	// Action is where it goes; "" is the same address. With Get it only chooses a page.
	Action string
	Get    bool
	// Button sends it, More is a second button after which the form comes back, and Back is where Cancel leads.
	Button, More, Back string
	Danger             bool
	// Files is for a form whose only field is an upload.
	Files bool
}

func (f *form) fields() (all []*field) {
	for _, s := range f.Sections {
		for i := range s.Fields {
			all = append(all, &s.Fields[i])
		}
	}
	return all
}

// field returns the field with this name, or nil.
func (f *form) field(name string) *field {
	all := f.fields()
	if i := slices.IndexFunc(all, func(x *field) bool { return x.Name == name }); i >= 0 {
		return all[i]
	}
	return nil
}

// readForm notes the values that the form begins with, and takes what was posted. It
// reports whether the form was posted without a fault, from a page that is not stale.
func (r *request) readForm(f *form) bool {
	var read []*field
	for _, s := range f.Sections {
		for i := range s.Fields {
			x := &s.Fields[i]
			r.hideSecrets(x)
			r.stampField(s, x)
			if !r.posted() || x.Fixed {
				continue
			}
			now := *x
			r.readField(x)
			x.Advanced = x.Advanced && !x.changed()
			x.Error = r.checkStamp(x, now)
			read = append(read, x)
		}
	}
	if !r.posted() {
		r.restoreForm(f)
	}
	// The check of a field may look at any other one, so all are read first.
	for _, x := range read {
		if x.Error != "" {
			r.status, f.Error = http.StatusConflict, formIsStale
		}
		if fault := x.fault(); fault != "" {
			x.Error, x.Advanced = strings.TrimSpace(fault+" "+x.Error), false
			r.status, f.Error = http.StatusUnprocessableEntity, correctFields
		}
	}
	if lost := r.lostInput(f); lost != "" {
		r.status, f.Error = http.StatusConflict, lost
	}
	return r.posted() && f.Error == ""
}

// readField sets f.Was and f.Value from the posted form.
func (r *request) readField(f *field) {
	typed := r.PostForm.Get(f.Name)
	if r.PostForm.Has("was." + f.Name) {
		f.Was = r.PostForm.Get("was." + f.Name)
	} else if !r.PostForm.Has(f.Name) {
		return // the field is newer than the page in the browser
	}
	switch f.Kind {
	case checkbox:
		f.Value = tick(typed != "")
	case secret:
		// A password field always comes empty to the browser. So if nothing is typed, the password from an earlier
		// post of this form counts, or else the old value stays. Only the box "clear." removes it.
		purpose := "field " + r.user.Name + " " + f.Name
		removes := r.PostForm.Has("clear." + f.Name)
		if earlier, ok := r.s.unseal(purpose, r.PostForm.Get("sealed."+f.Name)); ok && !removes {
			typed = cmp.Or(typed, earlier)
		}
		f.Value = f.Was
		if typed != "" {
			f.Value, f.Sealed = typed, r.s.seal(purpose, typed)
		} else if removes {
			f.Value = ""
		}
	default:
		f.Value = strings.TrimSpace(typed)
	}
}

// maxValue bounds what is typed into a field, in bytes.
const maxValue = 4096

// fault returns what is wrong with the value, or "". Only a changed value has to be one that the field allows.
func (f *field) fault() string {
	isForbidden := func(r rune) bool {
		separatesValues := f.Kind == multiline && (r == '\r' || r == '\n')
		return unicode.IsControl(r) && !separatesValues
	}
	switch {
	case f.Value == "" && f.Required:
		return "This field is required."
	case len(f.Value) > maxValue || strings.ContainsFunc(f.Value, isForbidden):
		return "This is too long, or contains a control character."
	case f.Value == "" || !f.changed():
		return ""
	}
	n, numberErr := strconv.Atoi(f.Value)
	switch {
	case f.Kind == number && numberErr != nil:
		return "Enter a whole number."
	case f.Kind == number && n < 0 && !config.MayBeNegative(f.Attr):
		return "Enter a number that is not negative."
	case f.Options != nil && labelOf(f.Options, f.Value) == "":
		return "Choose one from the list."
	case f.Kind != secret && strings.Contains(f.Value, masked):
		return "Type the password again in place of " + masked + "."
	case f.check != nil:
		return f.check(f)
	}
	return ""
}

// serveForm shows the form of a page, and calls submit when it is posted. If that
// fails, the form comes back with the error and everything that was typed.
func (r *request) serveForm(p *page, submit func() (next string, err error)) error {
	if r.readForm(p.Form) {
		next, err := submit()
		if err == nil {
			return r.redirect(next)
		}
		r.reject(p.Form, err)
	}
	return r.show(p)
}

// typedFields returns the names and values of the posted fields that the user has changed, with passwords masked.
func (r *request) typedFields() (all []field) {
	for _, name := range slices.Sorted(maps.Keys(r.PostForm)) {
		value, was := r.PostForm.Get(name), r.PostForm.Get("was."+name)
		changed := r.PostForm.Has("was."+name) && value != was
		if value == "" || !changed {
			continue
		}
		isPasswordField := r.PostForm.Has("sealed." + name)
		if isPasswordField || was == masked || strings.HasPrefix(was, secrets.Prefix) {
			value = masked
		}
		all = append(all, field{Name: name, Value: config.EditableValue("", name, value)})
	}
	return all
}

// typedValues shows the changed fields of a form on an error page. The form itself may be unable to come back, for
// example because somebody has deleted what it edits.
func (r *request) typedValues() []*card {
	c := &card{Title: "What You Typed", Head: []string{"Field", "Value"}}
	for _, x := range r.typedFields() {
		c.add(cell{Text: x.Name}, cell{Text: x.Value})
	}
	if c.Rows == nil {
		return nil
	}
	return []*card{c}
}

func (r *request) reject(f *form, err error) {
	r.status, r.failure = http.StatusUnprocessableEntity, err
	f.Error = sentence(err)
	if f.markField(err) {
		f.Error = correctFields
	}
}

// noWord is for a confirmation that takes only a click: the user need not type anything.
const noWord = ""

// confirmed reports whether the user has answered the question of confirm.
func (r *request) confirmed(word string) bool {
	if !r.PostForm.Has("confirmed") {
		return false
	}
	// A program need not type the word.
	return r.api != nil || strings.TrimSpace(r.PostForm.Get("word")) == word
}

// confirm asks before a posted action is done. If word is set, the user has to type it.
func (r *request) confirm(p *page, word string) error {
	p.Form.Danger, p.Form.Hidden = true, r.PostForm
	if word != "" {
		f := field{Name: "word", Label: fmt.Sprintf("Type %s to confirm", word), Required: true}
		if r.PostForm.Has("confirmed") {
			f.Error = "The name does not match."
		}
		p.Form.Sections = append(p.Form.Sections, &section{Fields: []field{f}})
	}
	r.PostForm.Del("word")
	r.PostForm.Del(pageParam) // The question is a page of its own.
	r.PostForm.Set("confirmed", "1")
	// askedField has the ID of the node's question that "confirmed" answers. Make sure that the form has it, even if
	// it is empty. Without it, "confirmed" would also answer any question that a node asks later, which the user has
	// not seen.
	r.PostForm.Set(askedField, r.PostForm.Get(askedField))
	return r.show(p)
}

// hideSecrets takes the cluster's passwords out of a field, and its commands unless the user may change them. Nothing
// is lost, because unchanged fields are never written.
func (r *request) hideSecrets(x *field) {
	if x.Attr == "" || r.scope.state == nil {
		return
	}
	if x.forViewers != "" && !r.may(access.Configure) {
		x.Value = x.forViewers
	}
	isFreeText := x.Kind == "" && x.Options == nil && !x.Fixed
	if isFreeText && x.Attr != "name" {
		x.Value = r.scope.state.conf.Redactor().OnlyPasswords().Text(x.Value)
	}
}
