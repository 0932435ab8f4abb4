// Package statefile reads and writes the records that a node saves, such as its settings and its history.
//
//	var proofs = statefile.JSON[fencing.Proofs]{Path: "/var/lib/haobox/fence_proofs.json", Mode: statefile.Public}
//
//	saved, err := proofs.Read(env.FS)
//	err = proofs.Write(env.FS, saved)
//
// A missing file is an empty record, and no error. A write is on the disk when it returns. Callers order their writes.
//
// All records have format 1, which has no mark, because older releases must read it. A new field needs no new format.
// A release that changes a record in another way must begin the file with a line such as "haobox format 2". A node
// that has gone back to this release then neither misreads the file nor replaces it.
package statefile

import (
	"bytes"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"os"
	"path"

	"github.com/haobox/haobox/platform"
)

// Mode says who may read a record.
type Mode fs.FileMode

const (
	// Public is for a record that every user may read.
	Public Mode = 0o644
	// Private is for one that only root may read.
	Private Mode = 0o600

	dirMode = 0o755
	// laterFormat begins a file in any format after the first.
	laterFormat = "haobox format "
)

var (
	// ErrDamaged is wrapped by the error for a file that is readable, but does not hold a record.
	ErrDamaged = errors.New("it is damaged")
	// ErrNewer is wrapped by the error for reading or writing a file that has a later format.
	ErrNewer = errors.New("it has the format of a newer release, so update haobox on this node")
)

// File is a record whose owner encodes it.
type File struct {
	Path string
	Mode Mode
	// Limit is the most bytes that are read, or 0 for all.
	Limit int64
}

// Read returns the content. After an error of the disk, it also returns what it has read before.
func (f File) Read(files platform.FS) ([]byte, error) {
	text, err := f.read(files)
	switch {
	case errors.Is(err, fs.ErrNotExist):
		return nil, nil
	case bytes.HasPrefix(text, []byte(laterFormat)):
		return nil, fmt.Errorf("%s: %w", f.Path, ErrNewer)
	}
	return text, err
}

func (f File) read(files platform.FS) ([]byte, error) {
	if f.Limit == 0 {
		return files.ReadFile(f.Path)
	}
	file, err := files.Open(f.Path)
	if err != nil {
		return nil, err
	}
	defer file.Close()
	return io.ReadAll(io.LimitReader(file, f.Limit))
}

// checkFormat fails only for a later format. A file that is damaged or unreadable may be replaced, which repairs it.
func (f File) checkFormat(files platform.FS) error {
	f.Limit = int64(len(laterFormat))
	if _, err := f.Read(files); errors.Is(err, ErrNewer) {
		return err
	}
	return nil
}

// Write replaces the content at once, also if the power fails. It makes the folder if that is missing.
func (f File) Write(files platform.FS, text []byte) error {
	if err := f.checkFormat(files); err != nil {
		return err
	}
	_ = files.MkdirAll(path.Dir(f.Path), dirMode) // The write says what is wrong.
	return files.WriteFile(f.Path, text, fs.FileMode(f.Mode))
}

// Append adds to a file that exists. If the power fails, only a part of text may be there.
func (f File) Append(files platform.FS, text []byte) error {
	if err := f.checkFormat(files); err != nil {
		return err
	}
	file, err := files.OpenFile(f.Path, os.O_WRONLY|os.O_APPEND, 0)
	if err != nil {
		return err
	}
	_, err = file.Write(text)
	return errors.Join(err, file.Sync(), file.Close())
}

// JSON is a record that is one value.
type JSON[T any] struct {
	Path string
	Mode Mode
	// Indent puts each field on a line of its own.
	Indent bool
}

// Read returns the value. After an error it returns the zero value, never a part.
func (j JSON[T]) Read(files platform.FS) (T, error) {
	var value, zero T
	text, err := File{Path: j.Path}.Read(files)
	if err != nil || text == nil { // The text of an empty file is not nil, so that file is damaged.
		return zero, err
	}
	if err := json.Unmarshal(text, &value); err != nil {
		return zero, fmt.Errorf("%w: %w", ErrDamaged, err)
	}
	return value, nil
}

// Write replaces the value, as [File.Write] does.
func (j JSON[T]) Write(files platform.FS, value T) error {
	text, err := j.encode(value)
	if err != nil {
		return err
	}
	return File{Path: j.Path, Mode: j.Mode}.Write(files, text)
}

func (j JSON[T]) encode(value T) ([]byte, error) {
	if !j.Indent {
		return json.Marshal(value)
	}
	text, err := json.MarshalIndent(value, "", "\t")
	return append(text, '\n'), err
}
