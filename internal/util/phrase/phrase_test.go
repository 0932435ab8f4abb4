package phrase

import (
	"fmt"
	"strings"
	"testing"
)

func TestPhrases(t *testing.T) {
	t.Parallel()
	letters := strings.Fields("a b c d e f g h i")
	for _, tc := range []struct{ got, want string }{
		{Count(0, "node"), "0 nodes"},
		{Count(1, "node"), "1 node"},
		{fmt.Sprint(Bit(false), Bit(true)), "0 1"},
		{Names(nil), ""},
		{Names(letters[:8]), "a, b, c, d, e, f, g, h"},
		{Names(letters), "a, b, c, d, e, f, g, h and 1 more"},
		{Clauses(letters[:4]), "a; b; c; d"},
		{Clauses(letters[:5]), "a; b; c; d; and 1 more"},
	} {
		if tc.got != tc.want {
			t.Errorf("got %q, want %q", tc.got, tc.want)
		}
	}
}
