package util_test

import (
	"fmt"
	"strings"
	"testing"

	"github.com/haobox/haobox/internal/util/phrase"
)

func TestPhrases(t *testing.T) {
	t.Parallel()
	letters := strings.Fields("a b c d e f g h i")
	for _, tc := range []struct{ got, want string }{
		{phrase.Count(0, "node"), "0 nodes"},
		{phrase.Count(1, "node"), "1 node"},
		{fmt.Sprint(phrase.Bit(false), phrase.Bit(true)), "0 1"},
		{phrase.Names(nil), ""},
		{phrase.Names(letters[:8]), "a, b, c, d, e, f, g, h"},
		{phrase.Names(letters), "a, b, c, d, e, f, g, h and 1 more"},
		{phrase.Clauses(letters[:4]), "a; b; c; d"},
		{phrase.Clauses(letters[:5]), "a; b; c; d; and 1 more"},
	} {
		if tc.got != tc.want {
			t.Errorf("got %q, want %q", tc.got, tc.want)
		}
	}
}
