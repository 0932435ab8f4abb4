package platform

import (
	"errors"
	"fmt"
	"io"
)

// ErrTooLong means that the input of ReadAtMost is longer than its limit.
var ErrTooLong = errors.New("too long")

// ReadAtMost reads r to its end. If r has more than limit bytes, it returns the
// first limit bytes and an error that wraps ErrTooLong. It never reads more than
// limit+1 bytes, so r may be endless.
func ReadAtMost(r io.Reader, limit int64) ([]byte, error) {
	data, err := io.ReadAll(io.LimitReader(r, limit+1))
	if int64(len(data)) > limit {
		return data[:limit], fmt.Errorf("%w: more than %d bytes", ErrTooLong, limit)
	}
	return data, err
}
