// Package sizelimit has the limit of each input, and is the one way to read an input that may be too large.
//
//	text, err := sizelimit.Password.Read(env.Stdin)
//	err = json.NewDecoder(sizelimit.APIBody.Reader(req.Body)).Decode(&in)
//
// An input that is too large gives an error that names the limit. It is never cut, because a part would be taken for
// a damaged whole, or worse, for a good one. docs/reference/limits.md shows the table to users.
package sizelimit

import (
	"bufio"
	"bytes"
	"errors"
	"fmt"
	"io"
	"io/fs"
)

// ErrExceeded is wrapped by the error for any input that is beyond its limit.
var ErrExceeded = errors.New("too large")

// Limit is a row of the table.
type Limit uint8

// Max returns the most that is accepted: bytes, unless the limit counts something else.
func (l Limit) Max() int { return table[l].most }

// String returns Max with its unit, such as "8 MiB" or "256 levels".
func (l Limit) String() string {
	n, unit := table[l].most, table[l].unit
	if unit != inBytes {
		return fmt.Sprint(n, " ", unit)
	}
	steps := 0
	for ; n%1024 == 0; steps++ {
		n /= 1024
	}
	return fmt.Sprint(n, " ", [...]string{"bytes", "KiB", "MiB", "GiB"}[steps])
}

// Err returns the error for an input that is beyond the limit.
func (l Limit) Err() error {
	return fmt.Errorf("%w: the limit for %s is %v", ErrExceeded, table[l].input, l)
}

// Check returns Err if size is beyond the limit.
func (l Limit) Check(size int) error {
	if size > l.Max() {
		return l.Err()
	}
	return nil
}

// Reader returns r, except that Err takes the place of the first byte beyond the limit. So r may be endless.
func (l Limit) Reader(r io.Reader) io.Reader { return &reader{r: r, limit: l, left: l.Max()} }

type reader struct {
	r     io.Reader
	limit Limit
	// left is how many more bytes may come, or -1 once there was one too many.
	left int
}

func (r *reader) Read(p []byte) (int, error) {
	if r.left < 0 {
		return 0, r.limit.Err()
	}
	n, err := r.r.Read(p[:min(len(p), r.left+1)])
	r.left -= n
	if r.left < 0 {
		return n - 1, r.limit.Err()
	}
	return n, err
}

// Body is Reader for the body of an HTTP message.
func (l Limit) Body(body io.ReadCloser) io.ReadCloser {
	return struct {
		io.Reader
		io.Closer
	}{l.Reader(body), body}
}

// Lines returns a scanner that applies the limit to each line of a stream, with its line end.
func (l Limit) Lines(r io.Reader) *bufio.Scanner {
	lines := bufio.NewScanner(r)
	lines.Buffer(nil, l.Max()+1)
	lines.Split(func(data []byte, atEOF bool) (int, []byte, error) {
		n, line, err := bufio.ScanLines(data, atEOF)
		if n > l.Max() || (n == 0 && len(data) > l.Max()) {
			return 0, nil, l.Err()
		}
		return n, line, err
	})
	return lines
}

// Read reads r to its end. With an error, it also returns what it has read before.
func (l Limit) Read(r io.Reader) ([]byte, error) { return io.ReadAll(l.Reader(r)) }

// ReadFile is Read for an open file, whose name its errors have. It refuses a large regular file without reading it.
func (l Limit) ReadFile(f fs.File, name string) ([]byte, error) {
	info, err := f.Stat()
	if err != nil {
		return nil, err
	}
	if info.Mode().IsRegular() && info.Size() > int64(l.Max()) {
		return nil, &fs.PathError{Op: "read", Path: name, Err: l.Err()}
	}
	// The size is only a hint: a pipe and the files of the kernel have none, and a file may grow.
	text := bytes.NewBuffer(make([]byte, 0, min(info.Size(), int64(l.Max()))+bytes.MinRead))
	_, err = text.ReadFrom(l.Reader(f))
	if errors.Is(err, ErrExceeded) {
		return nil, &fs.PathError{Op: "read", Path: name, Err: err}
	}
	return text.Bytes(), err
}
