package confchange

import (
	"strings"
	"testing"

	"github.com/haobox/haobox/conf/config"
	"github.com/haobox/haobox/internal/util/xmldoc"
)

// Each letter is a line of the file.
func TestMerge(t *testing.T) {
	t.Parallel()
	for _, tc := range []struct{ name, mine, theirs, want string }{
		{"far apart", "Abcd", "abcD", "AbcD"},
		{"neighbours", "aBcd", "abCd", "aBCd"},
		{"added and removed", "xabcd", "abd", "xabd"},
		{"the same edit", "aBcd", "aBcD", "aBcD"},
		{"the same line", "aBcd", "axcd", ""},
		{"changed and removed", "aBcd", "ad", ""},
		{"added at the same place", "abxcd", "abycd", ""},
		{"added next to a removal", "abxcd", "acd", ""},
	} {
		t.Run(tc.name, func(t *testing.T) {
			t.Parallel()
			file := func(version, letters string) *xmldoc.Document {
				doc, err := config.Parse("", []byte(`<cluster config_version="`+version+"\">\n<"+
					strings.Join(strings.Split("s"+letters, ""), "/>\n<")+"/>\n</cluster>\n"))
				if err != nil {
					t.Fatal(err)
				}
				return doc
			}
			got, ok := Merge(file("1", "abcd"), file("5", tc.mine), file("2", tc.theirs))
			if ok != (tc.want != "") {
				t.Fatalf("merged: %v", ok)
			}
			if ok && !Same(got, file("2", tc.want)) {
				t.Errorf("got\n%s", got.Bytes())
			}
		})
	}
}
