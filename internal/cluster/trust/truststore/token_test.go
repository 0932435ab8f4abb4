package truststore

import (
	"strings"
	"testing"
)

func TestToken(t *testing.T) {
	t.Parallel()
	token := NewToken([]byte("the certificate"), "SECRET").String()
	i, err := ParseToken(" " + token + "\n")
	if err != nil || i.Secret != "SECRET" || !i.From([]byte("the certificate")) {
		t.Errorf("%s is read as %+v, %v", token, i, err)
	}
	if i.From([]byte("another certificate")) {
		t.Error("another host would get the secret")
	}
	server, _, _ := strings.Cut(token, "-")
	for _, damaged := range []string{"", server, server + "-", token[2:], "AAAAAA" + token, "1" + token[1:],
		server + "A-SECRET"} {
		if _, err := ParseToken(damaged); err == nil {
			t.Errorf("%q is taken for a token", damaged)
		}
	}
}
