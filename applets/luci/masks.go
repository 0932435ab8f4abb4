// This file hands out cluster.conf without its secrets, and puts them back when the file returns. A secret is replaced
// by a mask, "***". For a user who may edit the file, the mask also has a tag, as in "***#Ab3xK9_qLm0Z", which is a
// keyed hash of the secret. When the file is uploaded, luci computes the tags of the secrets that it knows, and so
// finds the secret for each mask.

package luci

import (
	"fmt"
	"slices"
	"strings"

	"github.com/haobox/haobox/applets/haobox/nodeapi/clusterops"
	"github.com/haobox/haobox/conf/config"
	"github.com/haobox/haobox/internal/util/access"
	"github.com/haobox/haobox/internal/util/lazyregexp"
	"github.com/haobox/haobox/internal/util/xmldoc"
)

var (
	comment       = lazyregexp.New(`(?s)<!--.*?-->`)
	maskedComment = lazyregexp.New(`<!-- \*\*\*(#[\w-]+)? -->`)
	maskTag       = lazyregexp.New(`\*\*\*#[\w-]+`)
)

// maskOf returns the tagged mask for a secret. place is "ELEMENT ATTRIBUTE" or "comment". The tag depends on it and on
// the cluster, so a mask that is copied to another kind of attribute does not bring the secret there. Nobody can test
// a guess against the tag without luci's key.
func (r masker) maskOf(place, secret string) string {
	const tagLength, noUser = 12, ""
	return masked + "#" + r.s.sign(noUser, fmt.Sprintf("mask %q %q %q", r.scope.c.name, place, secret))[:tagLength]
}

// maskOfComment returns the comment that stands for another. XML allows no two hyphens in a row there.
func (r masker) maskOfComment(text string) string {
	return "<!-- " + strings.ReplaceAll(r.maskOf("comment", text), "--", "-_") + " -->"
}

// maskValues masks the attributes of doc that have a secret. It returns their real values, by keys of the form
// "ELEMENT ATTRIBUTE MASKED-VALUE".
func (r masker) maskValues(doc *xmldoc.Document, tagged bool) map[string]string {
	redactor, values := config.RedactorOf(doc, r.scope.state.conf.Doc), map[string]string{}
	doc.Root.Walk(func(e *xmldoc.Element) {
		for _, a := range slices.Clone(e.Attrs) {
			shown, place := redactor.Value(e.Name, a.Name, a.Value), e.Name+" "+a.Name
			if shown == a.Value {
				continue
			}
			if tagged {
				shown = strings.Replace(shown, masked, r.maskOf(place, a.Value), 1)
			}
			values[place+" "+shown] = a.Value
			e.SetAttr(a.Name, shown)
		}
	})
	return values
}

// maskedText returns a cluster.conf without passwords, and without comments: people write passwords there, too.
// For a user who may configure, each mask has a tag by which unmask finds the secret, wherever it has moved.
func (r masker) maskedText(doc *xmldoc.Document) string {
	doc, tagged := doc.Clone(), r.may(access.Configure)
	r.maskValues(doc, tagged)
	return comment().ReplaceAllStringFunc(string(clusterops.XMLOf(doc)), func(text string) string {
		if !tagged {
			return "<!-- " + masked + " -->"
		}
		return r.maskOfComment(text)
	})
}

// unmask reads a cluster.conf that a user has sent, and replaces the masks of maskedText by the secrets of base, or
// of a version in the history. It refuses a mask that it cannot replace, so that no password is lost.
func (r masker) unmask(base *xmldoc.Document, text string) (*xmldoc.Document, error) {
	doc, err := r.unmaskFrom(text, base)
	if _, unknown := err.(unknownMask); !unknown {
		return doc, err
	}
	// The file may have been downloaded before a password was changed, so try the old versions too. That brings the
	// old password back, as an old file without masks would. If the history cannot be read, err says what to do.
	revisions, _ := r.scope.history()
	for _, v := range revisions[:min(len(revisions), maxRevisions)] {
		old, readErr := r.scope.revision(v.Version)
		if readErr != nil {
			continue
		}
		unmasked, unmaskErr := r.unmaskFrom(text, base, old)
		if unmaskErr == nil {
			return unmasked, nil
		}
	}
	return nil, err
}

// maxRevisions bounds how many old versions unmask gets from a node. Our choice.
const maxRevisions = 100

// unknownMask names an attribute with a mask for which luci has no secret.
type unknownMask string

func (u unknownMask) Error() string {
	return fmt.Sprintf("%s has a %s that luci cannot replace; type the password in its place, "+
		"or read the configuration again", string(u), masked)
}

// unmaskFrom parses text, and replaces its masks by the secrets and comments of sources. It returns an unknownMask if
// one of the masks fits none of them.
func (r masker) unmaskFrom(text string, sources ...*xmldoc.Document) (*xmldoc.Document, error) {
	const tagged = true
	comments := map[string]string{} // by their masks
	values := map[string]string{}   // by the keys of maskValues
	inSources := map[string]bool{}  // all values of attributes, secret or not
	for _, source := range sources {
		for _, c := range comment().FindAllString(string(clusterops.XMLOf(source)), -1) {
			comments[r.maskOfComment(c)] = c
		}
		source.Root.Walk(func(e *xmldoc.Element) {
			for _, a := range e.Attrs {
				inSources[a.Value] = true
			}
		})
		for mask, value := range r.maskValues(source.Clone(), tagged) {
			values[mask] = value
		}
	}
	var lost error
	text = maskedComment().ReplaceAllStringFunc(text, func(mask string) string {
		if comments[mask] == "" {
			lost = unknownMask("a comment")
		}
		return comments[mask]
	})
	doc, err := config.Parse("cluster.conf", []byte(text))
	if err != nil {
		return nil, err
	}
	doc.Root.Walk(func(e *xmldoc.Element) {
		for _, a := range slices.Clone(e.Attrs) {
			if value, known := values[e.Name+" "+a.Name+" "+a.Value]; known {
				e.SetAttr(a.Name, value)
				continue
			}
			if !strings.Contains(a.Value, masked) {
				continue
			}
			// Without a tag, the asterisks may be a value that the file has always had.
			if maskTag().MatchString(a.Value) || !inSources[a.Value] {
				lost = unknownMask(fmt.Sprintf("%.40s of <%.40s> in line %d", a.Name, e.Name, e.Pos().Line))
			}
		}
	})
	if lost != nil {
		return nil, lost
	}
	return doc, checkSize(doc)
}
