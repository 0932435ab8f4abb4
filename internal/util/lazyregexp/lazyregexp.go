// Package lazyregexp compiles a regular expression when it is first used. Every applet initializes all packages of the
// binary, so a fence agent would otherwise pay for the expressions of all the others.
package lazyregexp

import (
	"regexp"
	"sync"
)

// New returns a function that is like regexp.MustCompile, but compiles only once.
func New(expression string) func() *regexp.Regexp {
	return sync.OnceValue(func() *regexp.Regexp { return regexp.MustCompile(expression) })
}
