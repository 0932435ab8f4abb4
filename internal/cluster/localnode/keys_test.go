package localnode

import (
	"crypto/pbkdf2"
	"crypto/sha256"
	"testing"
)

func TestKeyCache(t *testing.T) {
	t.Parallel()
	var cache keyCache
	for _, tc := range []struct {
		salt     [sha256.Size]byte
		password string
	}{{[32]byte{1}, "one"}, {[32]byte{1}, "two"}, {[32]byte{2}, "one"}} {
		want, err := pbkdf2.Key(sha256.New, tc.password, tc.salt[:], passwordRounds, sha256.Size)
		if got := cache.get(tc.salt, tc.password); err != nil || string(got[:]) != string(want) {
			t.Errorf("the key of %q with salt %d is %x, want %x (%v)", tc.password, tc.salt[0], got, want, err)
		}
	}
	marked := [sha256.Size]byte{7}
	for index := range cache.keys {
		cache.keys[index] = marked
	}
	if cache.get([32]byte{1}, "one") != marked {
		t.Error("a key was derived a second time")
	}
}
