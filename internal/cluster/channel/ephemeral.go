//go:build linux

package channel

import (
	"crypto/cipher"
	"crypto/ecdh"
	"crypto/fips140"
	"crypto/hkdf"
	"crypto/rand"
	"crypto/sha256"
	"errors"
)

// x25519Size is the length of a public key of X25519. One of P-256 is longer.
const x25519Size = 32

// errOldCurve means that a node in FIPS 140-only mode has met one of release 0.1.0.
var errOldCurve = errors.New("release 0.1.0 exchanges keys with X25519, which FIPS mode forbids: " +
	"update all nodes before you set GODEBUG=fips140=only")

// ephemeralKeys are the keys of one side for one exchange. Members use P-256, which FIPS 140-3 approves. They use
// X25519 with a member that offers nothing else, as release 0.1.0 does.
type ephemeralKeys struct {
	p256 *ecdh.PrivateKey
	// x25519 is nil in FIPS 140-only mode.
	x25519 *ecdh.PrivateKey
}

func newEphemeralKeys() (k ephemeralKeys, err error) {
	k.p256, err = ecdh.P256().GenerateKey(rand.Reader)
	if err == nil && !fips140.Enforced() {
		k.x25519, err = ecdh.X25519().GenerateKey(rand.Reader)
	}
	return k, err
}

// offer returns the public keys of the side that begins. Without a key of X25519, random bytes take its place,
// because it also names the exchange.
func (k ephemeralKeys) offer() (p256, x25519 []byte) {
	if k.x25519 != nil {
		return k.p256.PublicKey().Bytes(), k.x25519.PublicKey().Bytes()
	}
	x25519 = make([]byte, x25519Size)
	rand.Read(x25519) // never fails
	return k.p256.PublicKey().Bytes(), x25519
}

// choose returns the key of an offer that the answering side uses.
func choose(p256, x25519 []byte) []byte {
	if len(p256) > 0 {
		return p256
	}
	return x25519
}

// match returns the own key that is on the curve of the other side's public key.
func (k ephemeralKeys) match(public []byte) (*ecdh.PrivateKey, error) {
	switch {
	case len(public) > x25519Size:
		return k.p256, nil
	case k.x25519 == nil:
		return nil, errOldCurve
	}
	return k.x25519, nil
}

// cipher makes the cipher that is shared with the owner of a public key. salt and info are those of HKDF.
func (k ephemeralKeys) cipher(public, salt []byte, info string) (cipher.AEAD, error) {
	own, err := k.match(public)
	if err != nil {
		return nil, err
	}
	return sharedCipher(own, public, salt, info)
}

// answerKey makes the key of the answering side, on the curve of the other side's public key.
func answerKey(public []byte) (*ecdh.PrivateKey, error) {
	k, err := newEphemeralKeys()
	if err != nil {
		return nil, err
	}
	return k.match(public)
}

// sharedCipher makes the cipher of two members from their keys. salt and info are those of HKDF.
func sharedCipher(own *ecdh.PrivateKey, public, salt []byte, info string) (cipher.AEAD, error) {
	other, err := own.Curve().NewPublicKey(public)
	if err != nil {
		return nil, err
	}
	secret, err := own.ECDH(other)
	if err != nil {
		return nil, err
	}
	key, err := hkdf.Key(sha256.New, secret, salt, info, sha256.Size)
	if err != nil {
		return nil, err
	}
	return gcm(key)
}
