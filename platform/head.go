package platform

import (
	"bytes"
	"sync"
)

// Head keeps the first Limit bytes that are written to it and drops the rest,
// because a program must not be stopped by a full pipe. It is for one or both
// streams of a Cmd, and safe for concurrent use.
type Head struct {
	Limit int

	mu      sync.Mutex
	buf     bytes.Buffer
	dropped bool
}

func (h *Head) Write(p []byte) (int, error) {
	h.mu.Lock()
	defer h.mu.Unlock()
	n := min(len(p), h.Limit-h.buf.Len())
	h.buf.Write(p[:n])
	h.dropped = h.dropped || n < len(p)
	return len(p), nil
}

// String returns the bytes that were kept.
func (h *Head) String() string {
	h.mu.Lock()
	defer h.mu.Unlock()
	return h.buf.String()
}

// Dropped reports whether there was more than Limit.
func (h *Head) Dropped() bool {
	h.mu.Lock()
	defer h.mu.Unlock()
	return h.dropped
}
