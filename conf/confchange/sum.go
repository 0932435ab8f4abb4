package confchange

import (
	"crypto/sha256"
	"fmt"
	"slices"
	"strings"

	"github.com/haobox/haobox/conf/config"
	"github.com/haobox/haobox/internal/util/xmldoc"
)

// Sum is a checksum by which nodes compare their configurations. Comments, layout and the order of attributes do not
// count. It has two parts: 64 bits for the file without its secrets, and 16 bits for the secrets. So a changed
// password shows, but the sum is too short to confirm a guess of it.
//
// Two releases can disagree on a sum if they disagree on what is secret.
func Sum(conf *config.Config) string {
	public, secret := sha256.New(), sha256.New()
	byName := func(a, b xmldoc.Attr) int { return strings.Compare(a.Name, b.Name) }
	var add func(e *xmldoc.Element)
	add = func(e *xmldoc.Element) {
		fmt.Fprintf(public, "<%s", e.Name)
		for _, a := range slices.SortedFunc(slices.Values(e.Attrs), byName) {
			shown := config.WithoutPasswords(a.Value) // An ordinary value may have a password in it.
			if config.Secret(e.Name, a.Name) {
				shown = ""
			}
			fmt.Fprintf(public, " %s=%q", a.Name, shown)
			if shown != a.Value {
				fmt.Fprintf(secret, "%q", a.Value)
			}
		}
		for _, child := range e.Elements() {
			add(child)
		}
		fmt.Fprint(public, ">")
	}
	add(conf.Doc.Root)
	return fmt.Sprintf("%x%x", public.Sum(nil)[:8], secret.Sum(nil)[:2])
}
