// This file writes the generated parts of a page in mdoc(7).

package man_test

import (
	"regexp"
	"slices"
	"strings"
)

// A writer writes one generated part.
type writer struct {
	strings.Builder
	// notes are the hand-written additions that are yet to be placed, by their command or option.
	notes map[string]string
}

func (w *writer) line(words ...string) { w.WriteString(strings.Join(words, " ") + "\n") }

// note places the note on a subject, and reports whether there is one.
func (w *writer) note(subject ...string) bool {
	key := strings.Join(subject, " ")
	note, ok := w.notes[key]
	w.WriteString(note)
	delete(w.notes, key)
	return ok
}

var (
	sentenceEnd = regexp.MustCompile(`([^.]\.) +([A-Z"])`)
	plainWord   = regexp.MustCompile(`^[a-z]+[ ,:;.]`)
	lowerCase   = regexp.MustCompile(`^(haobox|luci|ricci|fenced|rgmanager|corosync|libvirt|systemd)\b`)
)

// prose writes text with one sentence per line.
func (w *writer) prose(text string) {
	text = strings.ReplaceAll(strings.Join(strings.Fields(text), " "), `\`, `\e`)
	for line := range strings.SplitSeq(sentenceEnd.ReplaceAllString(text, "$1\n$2"), "\n") {
		if strings.IndexAny(line, ".'") == 0 {
			line = `\&` + line
		}
		w.line(line)
	}
}

// sentence writes a phrase of a help text as a sentence.
func (w *writer) sentence(text string) {
	text = strings.TrimSuffix(text, ".") + "."
	if plainWord.MatchString(text) && !lowerCase.MatchString(text) {
		text = strings.ToUpper(text[:1]) + text[1:]
	}
	w.prose(text)
}

var (
	token       = regexp.MustCompile(`[][()| ]|[^][()| ]+`)
	angled      = regexp.MustCompile(`<(.*?)>`)
	agentValue  = regexp.MustCompile(`(--[-\w]+)=\[(.*?)\]`)
	choices     = regexp.MustCompile(`<(\S+\|\S+)>`)
	placeholder = regexp.MustCompile(`[A-Z<>="]|\.\.\.|^(options?|arguments?|command)$`)
	plainSyntax = strings.NewReplacer("[command options]", "[options]", "[global options]", "[options]",
		"{", "", "}", "", ", ", " , ")
)

// markup turns the syntax of a command line into macros.
func markup(syntax string) string {
	var out []string
	previous := " "
	syntax = choices.ReplaceAllString(agentValue.ReplaceAllString(syntax, "$1 <$2>"), "$1")
	for _, word := range token.FindAllString(plainSyntax.Replace(syntax), -1) {
		if !strings.Contains(" [(|", previous) && !strings.Contains(" ])|", word) {
			out = append(out, "Ns")
		}
		if word != " " {
			out = append(out, macro(word))
		}
		previous = word
	}
	return strings.Join(out, " ")
}

func macro(word string) string {
	fixed, ok := map[string]string{
		"[": "Oo", "]": "Oc", "(": "Po", ")": "Pc", "|": "|", ",": ",", "-?": `Fl \&?`, "-": "Cm -",
	}[word]
	switch {
	case ok:
		return fixed
	case word[0] == '-':
		return "Fl " + word[1:]
	case placeholder.MatchString(word):
		return "Ar " + strings.ReplaceAll(angled.ReplaceAllString(word, "$1"), `"`, `\(dq`)
	}
	return "Cm " + word
}

func (w *writer) synopsis(c *command) {
	for _, usage := range c.usage {
		name, rest, _ := strings.Cut(usage, " ")
		w.line(".Nm", name)
		if rest != "" {
			w.line("." + markup(rest))
		}
	}
}

// options writes the options of the subcommand at path.
func (w *writer) options(path []string, options []entry) {
	if len(options) == 0 {
		return
	}
	w.line(".Bl -tag -width Ds")
	for _, o := range options {
		w.line(".It", markup(o.head))
		w.sentence(o.text)
		for _, name := range o.names() {
			w.note(append(slices.Clip(path), name)...)
		}
	}
	w.line(".El")
}

// commands writes a subsection for each command below parent, which is at path.
func (w *writer) commands(path []string, parent *command) {
	for i, c := range parent.subcommands {
		path := append(slices.Clip(path), c.head)
		w.line(".Ss", strings.Join(path, " "))
		for _, usage := range c.usage {
			w.line(".D1", markup(usage))
		}
		if len(c.usage) > 0 {
			w.line(".Pp")
		}
		w.command(path, c, parent, parent.subcommands[:i])
		w.commands(path, c)
	}
}

// command writes what the command at path does, and its options. The page has described the earlier ones already.
func (w *writer) command(path []string, c, parent *command, earlier []*command) {
	w.sentence(c.text)
	if !w.note(path...) {
		w.description(c.description)
	}
	own := slices.DeleteFunc(slices.Clone(c.options), func(o entry) bool {
		_, hasNote := w.notes[strings.Join(path, " ")+" "+o.head]
		return !hasNote && (isUniversal(o) || slices.Contains(parent.options, o))
	})
	w.options(path, w.referToSibling(own, earlier))
}

// name writes the name and the summary of a command that has a page of its own.
func (w *writer) name(applet string, c *command) {
	w.line(".Nm", applet+"-"+c.head)
	w.line(".Nd", c.text)
}

// index lists the commands of an applet with their pages.
func (w *writer) index(applet string, parent *command) {
	w.line(".Bl -tag -width Ds")
	for _, c := range parent.subcommands {
		if c.hasPage() {
			w.line(".It Xr", applet+"-"+c.head, "8")
		} else {
			w.line(".It Cm", applet, c.head)
		}
		w.sentence(c.text)
	}
	w.line(".El")
}

// isUniversal reports whether all commands have an option, so that a page describes it only once.
func isUniversal(o entry) bool {
	return slices.Contains(o.names(), "--help") || o.head == "--json" && len(strings.Fields(o.text)) <= 2
}

// referToSibling replaces a long list of options that an earlier command has too by a sentence, and returns the rest.
func (w *writer) referToSibling(options []entry, earlier []*command) []entry {
	const longList = 12
	for _, sibling := range earlier {
		var shared []string
		rest := slices.DeleteFunc(slices.Clone(options), func(o entry) bool {
			isShared := slices.Contains(sibling.options, o)
			if isShared {
				shared = append(shared, o.names()...)
			}
			return isShared
		})
		if len(shared) >= longList {
			w.line(".Pp\nThese options are the same as for\n.Cm", sibling.head, ":")
			w.line("."+markup(strings.Join(shared, ", ")), ".")
			return rest
		}
	}
	return options
}

// description writes the paragraphs of a help text. Examples and tables keep their lines.
func (w *writer) description(text string) {
	for paragraph := range strings.SplitSeq(strings.TrimRight(text, "\n"), "\n\n") {
		switch {
		case strings.HasPrefix(paragraph, "   Example"), strings.Contains(paragraph, "\n    "):
			w.line(".Bd -literal\n" + strings.ReplaceAll(paragraph, `\`, `\e`) + "\n.Ed")
		case paragraph != "":
			w.line(".Pp")
			w.prose(paragraph)
		}
	}
}

func (w *writer) parameters(parameters []parameter) {
	w.line(".Bl -tag -width Ds")
	for _, p := range parameters {
		w.line(".It Cm", p.Name)
		w.prose(p.Text)
		element, attribute, isQualified := strings.Cut(p.Inherit, "%")
		switch {
		case isQualified:
			w.line("Inherited from the", attribute, "of the", element+".")
		case p.Inherit != "":
			w.line("Inherited from the", p.Inherit, "of the parent resource.")
		case p.Content.Default != "":
			w.line("Default:", p.Content.Default+".")
		case p.Required, p.Primary:
			w.line("Required.")
		}
	}
	w.line(".El")
}
