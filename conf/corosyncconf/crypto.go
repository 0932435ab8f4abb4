// This file chooses the cipher, the hash and the key in corosync.conf. The key comes from a key file. Without one, the
// nodes first meet with the "public key", which anybody can derive from the cluster's name, and then replace it. It is
// a shared key that is not secret, and not half of a key pair.
//
// A translator turns cluster.conf (t.c) into corosync.conf. Its options (t.o) say what is known about this node:
// HaveKey that the key file exists, and MustEncrypt that its corosync refuses plain text. SecAuth is the attribute of
// cluster.conf that asks for encryption.

package corosyncconf

import (
	"bufio"
	"bytes"
	"cmp"
	"crypto/sha512"
	"encoding/binary"
	"encoding/hex"
	"fmt"
	"io/fs"
	"strings"

	"github.com/haobox/haobox/conf/config"
	"github.com/haobox/haobox/internal/util/xmldoc"
)

// Crypto holds the settings that protect traffic between nodes. All nodes of a
// cluster must use the same values, so a node keeps what its cluster has.
type Crypto struct {
	Cipher string `json:"cipher"`
	Hash   string `json:"hash"`
}

// none is the cipher and the hash of plain text. corosync's next releases refuse it.
const none = "none"

// Plain reports whether nothing is encrypted or authenticated.
func (c Crypto) Plain() bool { return c.Cipher == none && c.Hash == none }

// defaultCrypto is what a new cluster uses. The hash depends on the machine's byte order on purpose. corosync forms no
// membership between nodes of different byte order, although knet reports their links as up. With different hashes the
// links stay down, so that each node correctly sees the other one as absent.
func defaultCrypto() Crypto {
	bigEndian := binary.NativeEndian.Uint16([]byte{0, 1}) == 1
	if bigEndian {
		return Crypto{"aes256", "sha384"}
	}
	return Crypto{"aes256", "sha256"}
}

// CryptoOf reads the values of a corosync.conf that Translate made. Of any other
// text it returns the zero value.
func CryptoOf(conf []byte) (c Crypto) {
	if !Ours(conf) {
		return c
	}
	for s := bufio.NewScanner(bytes.NewReader(conf)); s.Scan(); {
		k, v, _ := strings.Cut(strings.TrimSpace(s.Text()), ": ")
		switch k {
		case "crypto_cipher":
			c.Cipher = v
		case "crypto_hash":
			c.Hash = v
		}
	}
	return c
}

// NeedsKey reports whether a corosync.conf was made for a cluster of this name, and relies on the key file KeyPath.
// That is corosync's default, so such a file encrypts but names no key.
func NeedsKey(conf []byte, cluster string) bool {
	values := map[string]string{}
	for line := range strings.Lines(string(conf)) {
		k, v, _ := strings.Cut(strings.TrimSpace(line), ": ")
		values[k] = v
	}
	_, whole := values["nodelist {"] // A file that is cut short may have lost the line with the public key.
	ofThisCluster := Ours(conf) && whole && values["cluster_name"] == cluster
	encrypts := strings.HasPrefix(values["crypto_cipher"], "aes")
	hasOtherKey := values["keyfile"] != "" || values["key"] != "" || bytes.Contains(conf, []byte(PublicKey(cluster)))
	return ofThisCluster && encrypts && !hasOtherKey
}

// PublicKey returns the key of a cluster without a key file. As in cman, it is
// derived from the cluster's name: it keeps clusters apart but is not secret.
func PublicKey(cluster string) string {
	a, b := sha512.Sum512([]byte("haobox 1 "+cluster)), sha512.Sum512([]byte("haobox 2 "+cluster))
	return hex.EncodeToString(a[:]) + hex.EncodeToString(b[:])
}

// KeyFile returns the path of the key file. named is false if neither the options nor cluster.conf name one, so that
// the path is the default, KeyPath.
func KeyFile(c *config.Config, o Options) (name string, named bool) {
	name = cmp.Or(o.KeyFile, c.Doc.Root.Child("totem").Get("keyfile"), c.Cman.KeyFile)
	return cmp.Or(name, KeyPath), name != ""
}

// KeyFits reports whether corosync takes a key of this many bytes.
func KeyFits(size int64) bool { return minKey <= size && size <= maxKey }

// CheckKey checks a key file's size, and that only its owner can read it.
func CheckKey(name string, info fs.FileInfo) error {
	switch {
	case !info.Mode().IsRegular():
		return fmt.Errorf("key %s is not a regular file", name)
	case info.Mode().Perm()&0o077 != 0:
		return fmt.Errorf("key %s can be read or changed by others (mode %04o); run chmod 0400 %s",
			name, info.Mode().Perm(), name)
	case !KeyFits(info.Size()):
		return fmt.Errorf("key %s has %d bytes, but corosync needs %d to %d; create one with corosync-keygen",
			name, info.Size(), minKey, maxKey)
	}
	return nil
}

// crypto writes the cipher, the hash and the key, with a note on anything that is unsafe or will not work.
func (t *translator) crypto(totem *xmldoc.Element, cluster string) {
	inUse := cmp.Or(t.o.Crypto, defaultCrypto())
	t.noteCrypto(totem, inUse)
	use := t.chooseCrypto(inUse)
	t.key("crypto_cipher", use.Cipher)
	t.key("crypto_hash", use.Hash)
	if use.Plain() {
		return
	}
	file, _ := KeyFile(t.c, t.o)
	if t.o.HaveKey {
		if file != KeyPath {
			t.key("keyfile", file)
		}
		return
	}
	if t.c.Totem.SecAuth && !inUse.Plain() { // Otherwise noteCrypto has reported a more basic fault.
		t.note(t.c.Doc.Root.Pos(),
			"there is no key %s yet: the cluster creates one when all its nodes have joined, and until then "+
				"encrypts its traffic with a key derived from its name, which is not secret", file)
	}
	t.key("key", PublicKey(cluster))
}

// chooseCrypto returns the cipher and the hash for this node. inUse is what the cluster has so far.
func (t *translator) chooseCrypto(inUse Crypto) Crypto {
	switch {
	case !t.c.Totem.SecAuth && !t.o.MustEncrypt: // The file asks for plain text, and corosync allows it.
		return Crypto{none, none}
	case !inUse.Plain():
		return inUse
	case t.o.HaveKey || t.o.MustEncrypt: // Plain text ends with a key, or with a corosync that refuses it.
		return defaultCrypto()
	}
	return inUse
}

// noteCrypto reports plain text, and a named key file that is missing. inUse is what the cluster has so far.
func (t *translator) noteCrypto(totem *xmldoc.Element, inUse Crypto) {
	file, named := KeyFile(t.c, t.o)
	switch {
	case !t.c.Totem.SecAuth && !t.o.MustEncrypt:
		t.note(totem.AttrPos("secauth"),
			"secauth is off: the nodes send plain text, which the next releases of corosync refuse; remove secauth")
	case !t.c.Totem.SecAuth:
		t.note(totem.AttrPos("secauth"), "secauth is ignored: this corosync refuses plain text")
	case !t.o.HaveKey && named:
		t.fatal(totem.Pos(),
			"there is no key %s: create one with corosync-keygen and copy it to all nodes, or remove keyfile", file)
	case inUse.Plain() && t.o.MustEncrypt:
		t.note(t.c.Doc.Root.Pos(),
			"this corosync refuses plain text and cannot talk to nodes of this cluster that still send it; "+
				`run "haobox security key" on one of them`)
	case inUse.Plain() && !t.o.HaveKey:
		t.note(t.c.Doc.Root.Pos(),
			"the nodes of this cluster send plain text, which the next releases of corosync refuse; "+
				`run "haobox security key" on one of them`)
	}
}
