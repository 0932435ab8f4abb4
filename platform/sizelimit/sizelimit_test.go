package sizelimit

import (
	"errors"
	"io"
	"io/fs"
	"strings"
	"testing"
	"testing/fstest"
	"testing/iotest"
)

// endless counts the bytes that are read from it.
type endless struct{ read int }

func (e *endless) Read(p []byte) (int, error) {
	clear(p)
	e.read += len(p)
	return len(p), nil
}

func TestRead(t *testing.T) {
	t.Parallel()
	broken, most := errors.New("broken"), Password.Max()
	for _, tc := range []struct {
		name       string
		size, want int
		then, err  error
	}{
		{"empty", 0, 0, io.EOF, nil},
		{"exactly the limit", most, most, io.EOF, nil},
		{"one byte too many", most + 1, most, io.EOF, ErrExceeded},
		{"far too many", 3 * most, most, broken, ErrExceeded},
		{"an error at the limit", most, most, broken, broken},
	} {
		input := io.MultiReader(strings.NewReader(strings.Repeat("x", tc.size)), iotest.ErrReader(tc.then))
		got, err := Password.Read(input)
		if len(got) != tc.want || !errors.Is(err, tc.err) {
			t.Errorf("%s: got %d bytes and %v, want %d and %v", tc.name, len(got), err, tc.want, tc.err)
		}
	}
}

func TestReader_StopsAndNamesTheLimit(t *testing.T) {
	t.Parallel()
	input := &endless{}
	r := Password.Reader(input)
	for range 2 { // A caller that reads on must not find an ordinary end.
		_, err := io.Copy(io.Discard, r)
		if err == nil || err.Error() != "too large: the limit for a password or a key is 64 KiB" {
			t.Errorf("got %v", err)
		}
	}
	if input.read != Password.Max()+1 {
		t.Errorf("it has read %d bytes", input.read)
	}
}

func TestReadFile(t *testing.T) {
	t.Parallel()
	most := Password.Max()
	files := fstest.MapFS{
		"empty": {}, "full": {Data: make([]byte, most)}, "large": {Data: make([]byte, most+1)},
		"pipe": {Data: make([]byte, most+1), Mode: fs.ModeNamedPipe},
	}
	for name, fits := range map[string]bool{"empty": true, "full": true, "large": false, "pipe": false} {
		f, err := files.Open(name)
		if err != nil {
			t.Fatal(err)
		}
		got, err := Password.ReadFile(f, name)
		if fits && (err != nil || got == nil || len(got) != len(files[name].Data)) {
			t.Errorf("%s: got %d bytes and %v", name, len(got), err)
		}
		if !fits && (got != nil || err == nil || err.Error() != "read "+name+": "+Password.Err().Error()) {
			t.Errorf("%s: got %d bytes and %v", name, len(got), err)
		}
	}
}

func TestLines(t *testing.T) {
	t.Parallel()
	longest := strings.Repeat("x", Password.Max()-1) + "\n"
	for _, rest := range []io.Reader{strings.NewReader("x" + longest), &endless{}} {
		lines, n := Password.Lines(io.MultiReader(strings.NewReader(longest+longest), rest)), 0
		for lines.Scan() {
			n++
		}
		if n != 2 || !errors.Is(lines.Err(), ErrExceeded) {
			t.Errorf("got %d lines and %v", n, lines.Err())
		}
	}
}
