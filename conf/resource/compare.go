package resource

import (
	"fmt"
	"path"
	"slices"
	"strings"
)

// These attributes of a service say which differences between its nodes are intended.
const (
	// AttrCompareExclude lists patterns for what is not compared.
	AttrCompareExclude = "compare_exclude"
	// AttrCompareAccepted lists the fingerprints of the differences that an administrator has accepted.
	AttrCompareAccepted = "compare_accepted"
)

// Exclusions are the patterns of AttrCompareExclude.
type Exclusions []string

// ParseExclusions reads patterns that are separated by commas or spaces. It returns the valid ones even with an error.
func ParseExclusions(text string) (all Exclusions, err error) {
	for word := range strings.FieldsSeq(strings.ReplaceAll(text, ",", " ")) {
		pattern := path.Clean(word)
		_, malformed := path.Match(pattern, "")     // This only checks the syntax.
		relative := strings.Index(pattern, "/") > 0 // A pattern is an absolute path, or has no slash at all.
		if malformed != nil || relative {
			err = fmt.Errorf("'%s' is not a valid pattern; write it like /etc/shop/keys, *.pem or user:shop", word)
			continue
		}
		all = append(all, pattern)
	}
	return all, err
}

// Match reports whether a pattern matches a name, or a directory above it. A pattern without a slash is compared with
// the last part of each.
func (e Exclusions) Match(name string) bool {
	matches := func(pattern string) bool {
		subject := name
		if !path.IsAbs(pattern) {
			subject = path.Base(name)
		}
		matched, _ := path.Match(pattern, subject) // The patterns are valid.
		return matched
	}
	if slices.ContainsFunc(e, matches) {
		return true
	}
	hasParent := strings.LastIndex(name, "/") > 0 // The root directory does not count.
	return hasParent && e.Match(path.Dir(name))
}

// Exclusions returns the valid patterns in AttrCompareExclude of a node at the top of the tree.
func (n *Node) Exclusions() Exclusions {
	all, _ := ParseExclusions(n.Get(AttrCompareExclude)) // The validator reports it.
	return all
}

// AcceptedDifferences returns the words of AttrCompareAccepted of a node at the top of the tree.
func (n *Node) AcceptedDifferences() []string { return strings.Fields(n.Get(AttrCompareAccepted)) }
