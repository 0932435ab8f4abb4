package localnode

import (
	"crypto/hmac"
	"crypto/pbkdf2"
	"crypto/sha256"
	"maps"
	"slices"
	"sync"

	"github.com/haobox/haobox/conf/config"
	"github.com/haobox/haobox/conf/secrets"
	"github.com/haobox/haobox/internal/util/xmldoc"
)

// passwordRounds makes it slow to guess a password from a recorded packet.
const passwordRounds = 100_000

// DeriveKey returns the key that haobox derives from corosync's key. The result is only as secret as that key, which
// in a cluster without a key file is made from the cluster's name.
func DeriveKey(corosyncKey []byte) [sha256.Size]byte {
	// In FIPS 140-only mode, hmac.New panics on a short key, such as a truncated key file. Padding avoids that and
	// does not change the result, because HMAC pads with zeros itself. corosyncconf.CheckKey reports such a file.
	padded := make([]byte, max(len(corosyncKey), sha256.BlockSize))
	copy(padded, corosyncKey)
	mac := hmac.New(sha256.New, padded)
	mac.Write([]byte("haobox configuration"))
	return [sha256.Size]byte(mac.Sum(nil))
}

// PasswordKeys returns one key for each password that is written in conf, sorted by password. In a cluster without a
// key file, the nodes authenticate each other with these. salt is the result of DeriveKey. Deriving a key is slow on
// purpose.
func PasswordKeys(salt [sha256.Size]byte, conf *config.Config) (keys [][sha256.Size]byte) {
	passwords := map[string]bool{}
	var collect func(e *xmldoc.Element)
	collect = func(e *xmldoc.Element) {
		for _, a := range e.Attrs {
			_, named := secrets.Named(a.Value) // The value only refers to a secret that is stored elsewhere.
			writtenOut := !named && a.Value != ""
			if writtenOut && config.Password(e.Name, a.Name) {
				passwords[a.Value] = true
			}
		}
		for _, c := range e.Elements() {
			collect(c)
		}
	}
	collect(conf.Doc.Root)
	for _, p := range slices.Sorted(maps.Keys(passwords)) {
		keys = append(keys, passwordKeys.get(salt, p))
	}
	return keys
}

// passwordKeys is the cache of this process. A daemon needs the keys each time that it reads the configuration,
// and each of them takes a tenth of a second.
var passwordKeys keyCache

// maxCachedKeys bounds a keyCache. Our choice: a cluster has a few passwords.
const maxCachedKeys = 256

// keyCache remembers the keys that were derived from passwords. The zero value is empty.
type keyCache struct {
	mu sync.Mutex
	// keys is indexed by a hash of salt and password, so that it does not keep a password that has been replaced.
	keys map[[sha256.Size]byte][sha256.Size]byte
}

// get returns the key of a password, and derives it if that has not been done yet.
func (c *keyCache) get(salt [sha256.Size]byte, password string) [sha256.Size]byte {
	index := sha256.Sum256(append(salt[:], password...))
	c.mu.Lock()
	defer c.mu.Unlock()
	if key, known := c.keys[index]; known {
		return key
	}
	key, err := pbkdf2.Key(sha256.New, password, salt[:], passwordRounds, sha256.Size)
	if err != nil {
		panic(err) // It fails only for lengths that are too small.
	}
	if c.keys == nil || len(c.keys) >= maxCachedKeys {
		c.keys = map[[sha256.Size]byte][sha256.Size]byte{}
	}
	c.keys[index] = [sha256.Size]byte(key)
	return c.keys[index]
}
