package confchange

import (
	"crypto/sha256"
	"fmt"
	"slices"
	"strings"

	"github.com/haobox/haobox/internal/config"
	"github.com/haobox/haobox/internal/util/xmldoc"
)

// Sum identifies the meaning of a configuration: comments, layout and the order of attributes do
// not count. It has only 16 bits of the secrets, which is too little to guess one.
// Two releases can disagree on a sum if they disagree on what is secret.
func Sum(conf *config.Config) string {
	open, secret := sha256.New(), sha256.New()
	var add func(e *xmldoc.Element)
	add = func(e *xmldoc.Element) {
		fmt.Fprintf(open, "<%s", e.Name)
		for _, a := range slices.SortedFunc(slices.Values(e.Attrs), func(a, b xmldoc.Attr) int {
			return strings.Compare(a.Name, b.Name)
		}) {
			shown := config.WithoutPasswords(a.Value)
			if config.Secret(e.Name, a.Name) {
				shown = ""
			}
			fmt.Fprintf(open, " %s=%q", a.Name, shown)
			if shown != a.Value {
				fmt.Fprintf(secret, "%q", a.Value)
			}
		}
		for _, child := range e.Elements() {
			add(child)
		}
		fmt.Fprint(open, ">")
	}
	add(conf.Doc.Root)
	return fmt.Sprintf("%x%x", open.Sum(nil)[:8], secret.Sum(nil)[:2])
}
