package agents

import (
	"context"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"os"
	"path"
	"strings"

	"github.com/haobox/haobox/internal/util/phrase"
	"github.com/haobox/haobox/platform/sizelimit"
)

// The agents keep their files below these folders, as the agents of rgmanager do.
const (
	// RunRoot holds pid files and other records that do not outlive a reboot.
	RunRoot = "/var/run/cluster"
	// ConfRoot holds cluster.conf and the generated configurations of servers.
	ConfRoot = "/etc/cluster"
	// CacheRoot holds generated files that are read by other users than root, and caches.
	CacheRoot = "/var/cache/cluster"
	logRoot   = "/var/log/cluster"
)

const (
	// AppendFlags open a file for appending, and create it if it is missing.
	AppendFlags = os.O_WRONLY | os.O_CREATE | os.O_APPEND
)

// IsMissing reports whether err means that a file does not exist.
func IsMissing(err error) bool { return errors.Is(err, fs.ErrNotExist) }

// ReadText returns the text of a file, or "" if it cannot be read. A lack of memory or descriptors is not lost by
// that: c.Env.FS is a recordingFS, which notes such errors for the result of the action.
func (c *Call) ReadText(file string) string {
	text, err := c.Env.FS.ReadFile(file)
	if err != nil {
		return ""
	}
	return string(text)
}

// WriteText replaces a file, and makes its folder if it is missing.
func (c *Call) WriteText(file, text string, mode fs.FileMode) error {
	if err := c.Env.FS.MkdirAll(path.Dir(file), 0o755); err != nil {
		return err
	}
	return c.Env.FS.WriteFile(file, []byte(text), mode)
}

// Exists reports whether a file is known to be there.
func (c *Call) Exists(file string) bool {
	_, err := c.Env.FS.Stat(file)
	return err == nil
}

// CheckFolder returns nil if dir is the absolute path of a folder.
func CheckFolder(c *Call, dir string) error {
	info, err := c.Env.FS.Stat(dir)
	switch {
	case !path.IsAbs(dir):
		return fmt.Errorf("%q is not an absolute path", dir)
	case err != nil:
		return fmt.Errorf("%q is not a directory: %w", dir, err)
	case !info.IsDir():
		return fmt.Errorf("%q is not a directory", dir)
	}
	return nil
}

// ListFolder lists a folder. One that cannot be read is empty.
func (c *Call) ListFolder(folder string) (out []string) {
	entries, _ := c.Env.FS.ReadDir(folder)
	for _, e := range entries {
		out = append(out, e.Name())
	}
	return out
}

// ReadLimited reads a regular file that is within limit. It checks the size first and then calls
// ReadFile, because recordingFS would not see the errors of reading from an open file.
func ReadLimited(c *Call, name string, limit sizelimit.Limit) ([]byte, error) {
	info, err := c.Env.FS.Stat(name)
	if err != nil {
		return nil, err
	}
	if !info.Mode().IsRegular() {
		return nil, &fs.PathError{Op: "read", Path: name, Err: errors.New("is not a regular file")}
	}
	if info.Size() > int64(limit.Max()) {
		return nil, &fs.PathError{Op: "read", Path: name, Err: limit.Err()}
	}
	return c.Env.FS.ReadFile(name)
}

// WriteKernelFile writes one word to a file in /proc or /sys. If the kernel blocks, it gives up after QueryLimit, and
// the write goes on in the background.
func WriteKernelFile(c *Call, file, word string) error {
	err, inTime := WithLimit(c, QueryLimit, func() error {
		f, err := c.Env.FS.OpenFile(file, os.O_WRONLY, 0)
		if err != nil {
			return err
		}
		defer f.Close()
		// The word may be a path, so white space in it is escaped as in the mount table.
		escape := strings.NewReplacer(`\`, `\134`, " ", `\040`, "\t", `\011`, "\n", `\012`)
		_, err = io.WriteString(f, escape.Replace(word)+"\n")
		return err
	})
	if !inTime {
		return fmt.Errorf("write %s to %s: no answer within %v", word, file, phrase.Duration(QueryLimit))
	}
	return err
}

// LabelLike gives a file, or a folder and its contents, the SELinux label of another file. A confined server can only
// use files with its own labels. It does nothing without SELinux, or if the other file is missing.
func LabelLike(ctx context.Context, c *Call, other, file string) {
	if c.Exists("/sys/fs/selinux/enforce") && c.Exists(other) {
		c.Warn(c.ExecChecked(ctx, QueryLimit, "chcon", "-R", "--reference="+c.Env.FS.Path(other), "--",
			c.Env.FS.Path(file)))
	}
}
