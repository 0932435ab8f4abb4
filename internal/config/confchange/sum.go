package confchange

import (
	"crypto/sha256"
	"fmt"
	"slices"
	"strings"

	"github.com/haobox/haobox/internal/config"
	"github.com/haobox/haobox/internal/util/xmldoc"
)

// Sum is a checksum by which nodes compare their configurations. Comments, layout and the order of attributes do not
// count. It has two parts: 64 bits for the file without its secrets, and 16 bits for the secrets. So a changed
// password shows, but the sum is too short to confirm a guess of it.
//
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
