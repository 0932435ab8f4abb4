// This file makes a named pipe to which only its owner may write. fenced(8) uses it for its manual override.

package proc

import (
	"errors"
	"fmt"
	"io/fs"
	"os"
	"slices"
	"strings"
	"syscall"
)

const (
	// maxWord is the length of the longest word, in bytes. It is the limit of fenced(8).
	maxWord = 127
	// maxRead is what is read at once: all that a pipe holds, see pipe(7), so
	// that a writer that floods it cannot keep out the words of others.
	maxRead = 64 << 10
	// maxWords bounds how many words one read returns. The newest ones are kept. Our choice.
	maxWords = 64
)

// ErrNotOurs means that the name exists but is not a pipe owned by this user.
var ErrNotOurs = errors.New("is not a pipe of this user")

// FIFO is a named pipe, open for reading.
type FIFO struct {
	f    *os.File
	path string
}

// MakeFIFO makes the pipe with mode 0600. A pipe that this user left behind is
// replaced; anything else of that name, also a symbolic link, is ErrNotOurs.
func MakeFIFO(path string) (*FIFO, error) {
	if info, err := os.Lstat(path); err == nil {
		if !isOwnFIFO(info) {
			return nil, fmt.Errorf("%s %w", path, ErrNotOurs)
		}
		if err := os.Remove(path); err != nil {
			return nil, err
		}
	}
	if err := syscall.Mkfifo(path, 0o600); err != nil {
		return nil, &os.PathError{Op: "mkfifo", Path: path, Err: err}
	}
	// Open for writing as well, so that reading does not end when the last writer closes.
	f, err := os.OpenFile(path, os.O_RDWR|syscall.O_NONBLOCK|syscall.O_NOFOLLOW, 0)
	if err != nil {
		_ = os.Remove(path)
		return nil, err
	}
	// Another user may have replaced it between Mkfifo and OpenFile.
	info, err := f.Stat()
	ours := err == nil && isOwnFIFO(info) && info.Mode().Perm() == 0o600
	if !ours {
		f.Close()
		return nil, fmt.Errorf("%s %w", path, ErrNotOurs)
	}
	return &FIFO{f, path}, nil
}

func isOwnFIFO(info fs.FileInfo) bool {
	st, ok := info.Sys().(*syscall.Stat_t)
	return ok && info.Mode().Type() == fs.ModeNamedPipe && int(st.Uid) == os.Geteuid()
}

// Next waits for something to be written and returns its words, which are separated by control characters such
// as newlines. Words longer than maxWord are dropped, so the result may be empty. Close makes it return an error.
func (f *FIFO) Next() ([]string, error) {
	b := make([]byte, maxRead)
	n, err := f.f.Read(b)
	if err != nil {
		return nil, err
	}
	words := strings.FieldsFunc(string(b[:n]), func(r rune) bool { return r < ' ' || r == '\x7f' })
	words = slices.DeleteFunc(words, func(w string) bool { return len(w) > maxWord })
	return words[max(0, len(words)-maxWords):], nil
}

// Close removes the pipe.
func (f *FIFO) Close() error {
	err := os.Remove(f.path)
	f.f.Close()
	return err
}
