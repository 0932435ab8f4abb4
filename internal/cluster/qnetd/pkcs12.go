// This file writes PKCS #12 (RFC 7292), the only form in which NSS imports a private key.

package qnetd

import (
	"bytes"
	"crypto/aes"
	"crypto/cipher"
	"crypto/hmac"
	"crypto/pbkdf2"
	"crypto/rand"
	"crypto/sha256"
	"crypto/x509"
	"encoding/asn1"
	"slices"
)

// nickname is where corosync-qdevice looks for its certificate: net_nss_client_cert_nickname in its manual.
const nickname = "Cluster Cert"

const (
	// saltSize and iterations are the least that NIST SP 800-132 allows. The password is random, and used once.
	saltSize   = 16
	iterations = 1000
	// macKeyID asks the key derivation of RFC 7292, appendix B.3, for the key of a MAC.
	macKeyID = 3
)

// element returns the DER of a value whose content is parts.
func element(class, tag int, compound bool, parts ...[]byte) []byte {
	return marshal(asn1.RawValue{Class: class, Tag: tag, IsCompound: compound, Bytes: slices.Concat(parts...)})
}

func marshal(value any) []byte {
	der, _ := asn1.Marshal(value) // It only fails for types and identifiers that this file does not have.
	return der
}

func sequence(parts ...[]byte) []byte {
	return element(asn1.ClassUniversal, asn1.TagSequence, true, parts...)
}
func set(parts ...[]byte) []byte  { return element(asn1.ClassUniversal, asn1.TagSet, true, parts...) }
func explicit(part []byte) []byte { return element(asn1.ClassContextSpecific, 0, true, part) }
func oid(arcs ...int) []byte      { return marshal(asn1.ObjectIdentifier(arcs)) }

// rsadsi returns an identifier below 1.2.840.113549, where those of PKCS are.
func rsadsi(arcs ...int) []byte { return oid(append([]int{1, 2, 840, 113549}, arcs...)...) }

// data returns a ContentInfo of the type "data".
func data(content []byte) []byte { return sequence(rsadsi(1, 7, 1), explicit(marshal(content))) }

// bmp returns an ASCII text as UTF-16, big-endian.
func bmp(text string) (out []byte) {
	for _, c := range []byte(text) {
		out = append(out, 0, c)
	}
	return out
}

func random(size int) []byte {
	b := make([]byte, size)
	_, _ = rand.Read(b) // It never fails.
	return b
}

// pkcs12 returns the cluster's certificate and its key. password must be ASCII.
func (c *Certificate) pkcs12(password string) ([]byte, error) {
	key, err := c.encryptedKey(password)
	if err != nil {
		return nil, err
	}
	// Each of these values begins with the OID of its type. The same localKeyID in both bags pairs the key with the
	// certificate.
	bmpNickname := element(asn1.ClassUniversal, asn1.TagBMPString, false, bmp(nickname))
	friendlyName := sequence(rsadsi(1, 9, 20), set(bmpNickname))
	localKeyID := sequence(rsadsi(1, 9, 21), set(marshal([]byte{1})))
	attributes := set(localKeyID, friendlyName)
	shroudedKeyBag := sequence(rsadsi(1, 12, 10, 1, 2), explicit(key), attributes)
	x509Certificate := sequence(rsadsi(1, 9, 22, 1), explicit(marshal(c.cluster.Raw)))
	certBag := sequence(rsadsi(1, 12, 10, 1, 3), explicit(x509Certificate), attributes)
	content := sequence(data(sequence(shroudedKeyBag)), data(sequence(certBag)))
	const version = 3
	return sequence(marshal(version), data(content), macData(content, password)), nil
}

// encryptedKey returns an EncryptedPrivateKeyInfo with PBES2 (RFC 8018): PBKDF2, HMAC-SHA-256 and AES-256-CBC.
func (c *Certificate) encryptedKey(password string) ([]byte, error) {
	text, err := x509.MarshalPKCS8PrivateKey(c.key)
	if err != nil {
		return nil, err
	}
	const keySize = 32
	salt, iv := random(saltSize), random(aes.BlockSize)
	key, err := pbkdf2.Key(sha256.New, password, salt, iterations, keySize)
	if err != nil {
		return nil, err
	}
	block, err := aes.NewCipher(key)
	if err != nil {
		return nil, err
	}
	padding := aes.BlockSize - len(text)%aes.BlockSize
	text = append(text, bytes.Repeat([]byte{byte(padding)}, padding)...)
	cipher.NewCBCEncrypter(block, iv).CryptBlocks(text, text)
	hmacWithSHA256 := sequence(rsadsi(2, 9), asn1.NullBytes)
	kdf := sequence(rsadsi(1, 5, 12), sequence(marshal(salt), marshal(iterations), marshal(keySize), hmacWithSHA256))
	aes256CBC := sequence(oid(2, 16, 840, 1, 101, 3, 4, 1, 42), marshal(iv))
	pbes2 := sequence(rsadsi(1, 5, 13), sequence(kdf, aes256CBC))
	return sequence(pbes2, marshal(text)), nil
}

// macData returns the MacData of content, with HMAC-SHA-256. The key is derived as in RFC 7292, appendix B.2. It is
// as long as one hash, so only the first round of that algorithm is needed.
func macData(content []byte, password string) []byte {
	const size = sha256.BlockSize
	// fill repeats b up to the next multiple of the block size.
	fill := func(b []byte) []byte { return bytes.Repeat(b, size)[:(len(b)+size-1)/size*size] }
	salt := random(saltSize)
	key := slices.Concat(fill([]byte{macKeyID}), fill(salt), fill(bmp(password+"\x00")))
	for range iterations {
		sum := sha256.Sum256(key)
		key = sum[:]
	}
	mac := hmac.New(sha256.New, key)
	mac.Write(content)
	sha256Algorithm := sequence(oid(2, 16, 840, 1, 101, 3, 4, 2, 1), asn1.NullBytes)
	digestInfo := sequence(sha256Algorithm, marshal(mac.Sum(nil)))
	return sequence(digestInfo, marshal(salt), marshal(iterations))
}
