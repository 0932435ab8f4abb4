package config

import (
	"fmt"
	"strings"
)

// EditError is a change that cannot be made. Its text says why, in the words
// of the old ccs_tool where it had any.
type EditError string

func (e EditError) Error() string { return string(e) }

// ParseArgs reads words of the form name=value.
func ParseArgs(words []string) ([]Arg, error) {
	var out []Arg
	for _, w := range words {
		name, value, ok := strings.Cut(w, "=")
		// The name must be fit for an XML attribute. It may have colons, which isNCName alone would refuse.
		if !ok || !isNCName(strings.ReplaceAll(name, ":", "_")) {
			return nil, EditError(fmt.Sprintf("'%s' is not of the form name=value", w))
		}
		out = append(out, Arg{name, value})
	}
	return out, nil
}
