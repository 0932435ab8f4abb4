package truststore

import (
	"crypto/sha256"
	"crypto/subtle"
	"encoding/base32"
	"errors"
	"strings"
)

// Token lets one node join the cluster once. Its text names the server that
// gave it, so the node neither sends the secret to another one nor believes it.
type Token struct {
	// server is the beginning of the SHA-256 of the server's certificate.
	server [16]byte
	Secret string
}

// errToken means that the text was not copied whole.
var errToken = errors.New(`this is not a token from "haobox node invite": copy the whole line`)

// NewToken is the invitation of a server with this certificate (DER). secret
// has letters and digits alone.
func NewToken(certificate []byte, secret string) Token {
	i := Token{Secret: secret}
	sum := sha256.Sum256(certificate)
	copy(i.server[:], sum[:])
	return i
}

func code() *base32.Encoding { return base32.StdEncoding.WithPadding(base32.NoPadding) }

// String returns the token for the administrator to copy.
func (i Token) String() string { return code().EncodeToString(i.server[:]) + "-" + i.Secret }

// ParseToken reads the text.
func ParseToken(text string) (i Token, err error) {
	server, secret, _ := strings.Cut(strings.TrimSpace(text), "-")
	b, err := code().DecodeString(server)
	whole := len(b) == len(i.server) && secret != ""
	if err != nil || !whole {
		return i, errToken
	}
	copy(i.server[:], b)
	i.Secret = secret
	return i, nil
}

// From reports whether the server with this certificate (DER) gave it.
func (i Token) From(certificate []byte) bool {
	sum := sha256.Sum256(certificate)
	return subtle.ConstantTimeCompare(sum[:len(i.server)], i.server[:]) == 1
}
