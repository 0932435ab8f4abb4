package platform

// Tail keeps the last Limit bytes that are written to it. Unlike Head, it is not
// safe for concurrent use.
type Tail struct {
	Limit int

	buf   []byte
	total int
}

func (t *Tail) Write(p []byte) (int, error) {
	t.buf, t.total = append(t.buf, p...), t.total+len(p)
	if len(t.buf) > 2*t.Limit { // not on each write, which would copy Limit bytes every time
		t.buf = append(t.buf[:0], t.Bytes()...)
	}
	return len(p), nil
}

// Bytes returns what was kept. It is valid until the next Write.
func (t *Tail) Bytes() []byte { return t.buf[max(0, len(t.buf)-t.Limit):] }

// Dropped reports whether more than Limit bytes were written.
func (t *Tail) Dropped() bool { return t.total > t.Limit }
