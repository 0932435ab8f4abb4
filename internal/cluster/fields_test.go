package cluster

import (
	"testing"

	"github.com/haobox/haobox/internal/util/fieldtest"
)

// TestHello_AllFields fails if a field of a hello or of its era is missing from the codec.
func TestHello_AllFields(t *testing.T) {
	t.Parallel()
	fieldtest.Check(t, fieldtest.Codec[hello]{
		RoundTrip: func(h hello) (hello, error) { return decodeHello(h.encode()[1:]) },
	})
}
