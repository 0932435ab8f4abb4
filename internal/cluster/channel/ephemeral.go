//go:build linux

package channel

import (
	"crypto/cipher"
	"crypto/ecdh"
	"crypto/hkdf"
	"crypto/rand"
	"crypto/sha256"
)

// publicKeySize is the length in bytes of a public key of P-256.
const publicKeySize = 65

// newEphemeralKey makes the key of one side for one exchange. The curve is P-256, which FIPS 140-3 approves.
func newEphemeralKey() (*ecdh.PrivateKey, error) { return ecdh.P256().GenerateKey(rand.Reader) }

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
