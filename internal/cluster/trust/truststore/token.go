package truststore

import (
	"crypto/sha256"
	"crypto/subtle"
	"encoding/base32"
	"errors"
	"strings"
)

// Token lets one node join the cluster once. Besides the secret, it identifies the certificate of the server that has
// issued it. So the new node neither sends the secret to an impostor, nor trusts an impostor's answer.
type Token struct {
	// server is the beginning of the SHA-256 of the server's certificate.
	server [16]byte
	Secret string
}

// errToken means that the text was not copied whole.
var errToken = errors.New(`this is not a token from "haobox node invite": copy the whole line`)

// NewToken returns the token of the server with this certificate (DER). secret must have only letters and digits.
func NewToken(certificate []byte, secret string) Token {
	i := Token{Secret: secret}
	sum := sha256.Sum256(certificate)
	copy(i.server[:], sum[:])
	return i
}

// code returns the encoding of the first part of a token. It has no hyphen, which separates the two parts.
func code() *base32.Encoding { return base32.StdEncoding.WithPadding(base32.NoPadding) }

// String returns the token for the administrator to copy.
func (i Token) String() string { return code().EncodeToString(i.server[:]) + "-" + i.Secret }

// ParseToken is the reverse of String.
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

// From reports whether the token was issued by the server with this certificate (DER).
func (i Token) From(certificate []byte) bool {
	sum := sha256.Sum256(certificate)
	return subtle.ConstantTimeCompare(sum[:len(i.server)], i.server[:]) == 1
}
