//go:build linux

package luci

import (
	"crypto/rand"
	"crypto/rsa"
	"encoding/base64"
	"encoding/json"
	"net/http"
	"net/http/httptest"
	"testing"

	"github.com/haobox/haobox/platform/platformtest"
)

func init() { fipsRounds = 2 }

func TestFIPS_Passwords(t *testing.T) {
	if !platformtest.InFIPSMode(t, "TestLogin_Answers", "TestSetPassword", "TestPassword_Hashes") {
		return
	}
	older, newer := &user{Name: "ann", Salt: rand.Text()}, &user{Name: "bob"}
	older.Hash = hashPassword(userPassword, older.Salt)
	check(t, newer.setPassword(userPassword))
	for _, u := range []*user{older, newer} {
		if !u.hasPassword(userPassword) || u.hasPassword("wrong") {
			t.Errorf("the password of %s is not told from a wrong one", u.Name)
		}
	}
	if newer.Rounds == 0 {
		t.Error("a new password is hashed with scrypt")
	}
	if new(user).hasPassword("") {
		t.Error("an unknown user has a password")
	}
}

// TestFIPS_OIDC: the provider publishes a key with its certificate, as Keycloak and Entra ID do.
func TestFIPS_OIDC(t *testing.T) {
	if !platformtest.InFIPSMode(t) {
		return
	}
	c := newConsole(t)
	p := newProvider(c)
	public := p.Certificate().PublicKey.(*rsa.PublicKey)
	certified := map[string]any{"kty": "RSA", "kid": "other", "e": "AQAB", "x5c": [][]byte{p.Certificate().Raw},
		"n": base64.RawURLEncoding.EncodeToString(public.N.Bytes())}
	c.OIDC.Transport = withKey{c.OIDC.Transport, certified}
	p.login().click("Continue").sees("oidc:ann")
}

// withKey adds a key to those that a provider publishes.
type withKey struct {
	http.RoundTripper
	key map[string]any
}

func (w withKey) RoundTrip(r *http.Request) (*http.Response, error) {
	res, err := w.RoundTripper.RoundTrip(r)
	if err != nil || r.URL.Path != "/keys" {
		return res, err
	}
	defer res.Body.Close()
	var set map[string][]any
	if err := json.NewDecoder(res.Body).Decode(&set); err != nil {
		return nil, err
	}
	set["keys"] = append(set["keys"], w.key)
	changed := httptest.NewRecorder()
	err = json.NewEncoder(changed).Encode(set)
	return changed.Result(), err
}
