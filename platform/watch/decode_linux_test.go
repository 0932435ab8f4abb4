package watch

import "testing"

func FuzzDecodeAddr(f *testing.F) {
	f.Add([]byte{})
	f.Add(make([]byte, 8))
	f.Add([]byte{2, 24, 0, 0, 1, 0, 0, 0, 8, 0, 2, 0, 10, 0, 0, 1})
	f.Add([]byte{2, 24, 0, 0, 1, 0, 0, 0, 255, 255, 2, 0})
	f.Fuzz(func(t *testing.T, b []byte) {
		if a, _, ok := decodeAddr(b); ok != a.IsValid() {
			t.Errorf("address %v, %v", a, ok)
		}
	})
}
