package filetree

import (
	"bytes"
	"cmp"
	"context"
	"crypto/sha256"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"maps"
	"os"
	"slices"
	"strings"
	"syscall"
	"time"

	"golang.org/x/sys/unix"
)

const (
	// digestBudget is how many bytes Summarize reads. Our choice: it covers the default files of most packages.
	digestBudget = 16 << 20
	// blockSize is the unit of st_blocks, inode(7).
	blockSize = 512
	// maxXattr is the kernel's limit for the value of an extended attribute, and for the list of names, xattr(7).
	maxXattr = 64 << 10
	// chunkSize is how many bytes of two files are compared at a time. Our choice.
	chunkSize = 1 << 20
)

// Tree is a directory with all that is below it.
type Tree struct {
	Dir string
	// Skip has the prefixes of the names in Dir itself that do not belong to the tree.
	Skip []string
	// IgnoreXattrs are the extended attributes that are neither compared nor copied.
	IgnoreXattrs []string
}

// OwnXattrs returns the extended attributes that belong to a file system, and not to its files. XFS shows root its
// ACLs a second time under the first two.
func OwnXattrs() []string {
	return []string{"trusted.SGI_ACL_FILE", "trusted.SGI_ACL_DEFAULT", "security.evm", "btrfs.compression"}
}

// Names returns the entries of Dir that belong to the tree.
func (t Tree) Names() (names []string, err error) {
	entries, err := os.ReadDir(t.Dir)
	for _, e := range entries {
		if !slices.ContainsFunc(t.Skip, func(prefix string) bool { return strings.HasPrefix(e.Name(), prefix) }) {
			names = append(names, e.Name())
		}
	}
	return names, err
}

// walk visits all entries in lexical order, by their relative names. It leaves out those that vanish meanwhile.
func (t Tree) walk(ctx context.Context, visit func(name string, info fs.FileInfo) error) error {
	names, err := t.Names()
	if err != nil {
		return err
	}
	for _, name := range names {
		if err := ctx.Err(); err != nil {
			return err
		}
		info, err := os.Lstat(t.Dir + "/" + name)
		if err == nil {
			err = visit(name, info)
		}
		if err == nil && info.IsDir() {
			err = Tree{Dir: t.Dir + "/" + name}.walk(ctx, func(below string, info fs.FileInfo) error {
				return visit(name+"/"+below, info)
			})
		}
		if err != nil && !errors.Is(err, fs.ErrNotExist) {
			return err
		}
	}
	return nil
}

func stat(info fs.FileInfo) *syscall.Stat_t { return info.Sys().(*syscall.Stat_t) }

// hardLinks has the first name of each file with several names, by device and inode.
type hardLinks map[[2]uint64]string

// first returns the name under which a file was first seen.
func (h hardLinks) first(name string, info fs.FileInfo) string {
	st := stat(info)
	if info.IsDir() || st.Nlink < 2 {
		return name
	}
	id := [2]uint64{st.Dev, st.Ino}
	h[id] = cmp.Or(h[id], name)
	return h[id]
}

// open opens a regular file, whose owner may just have replaced it with a link or a FIFO.
func open(name string) (*os.File, error) {
	return os.OpenFile(name, os.O_RDONLY|unix.O_NOFOLLOW|unix.O_NONBLOCK, 0)
}

// Summarize counts the entries of the tree and their size on disk, and computes a digest of their names, types and
// contents. A file that no longer fits into digestBudget counts by its size and its modification time instead.
func (t Tree) Summarize(ctx context.Context) (s Summary, err error) {
	digest, budget, links := sha256.New(), int64(digestBudget), hardLinks{}
	err = t.walk(ctx, func(name string, info fs.FileInfo) error {
		s.Entries++
		fmt.Fprintf(digest, "%q %v\n", name, info.Mode().Type())
		if info.IsDir() {
			return nil
		}
		s.Files++
		if links.first(name, info) == name {
			s.Bytes += uint64(stat(info).Blocks) * blockSize
		}
		if info.ModTime().After(s.Changed) {
			s.Changed = info.ModTime()
		}
		if !info.Mode().IsRegular() {
			fmt.Fprintln(digest, linkTarget(t.Dir+"/"+name))
			return nil
		}
		if info.Size() > budget {
			fmt.Fprintln(digest, info.Size(), info.ModTime().UnixNano())
			return nil
		}
		budget -= max(info.Size(), blockSize) // Even a tiny file costs a read.
		f, err := open(t.Dir + "/" + name)
		if err != nil {
			return err
		}
		defer f.Close()
		_, err = io.Copy(digest, io.NewSectionReader(f, 0, info.Size()))
		return err
	})
	s.Digest = fmt.Sprintf("%x", digest.Sum(nil))
	return s, err
}

// linkTarget returns "" for anything but a symbolic link.
func linkTarget(name string) string {
	target, _ := os.Readlink(name)
	return target
}

// comparison is one call of Verify.
type comparison struct {
	original, copy   Tree
	links, copyLinks hardLinks
	chunk, copyChunk []byte
}

// Verify returns the first difference between the tree and its copy in dir, or nil. It compares names, types,
// contents, owners, modes, modification times, hard links and extended attributes, which include ACLs and labels.
func (t Tree) Verify(ctx context.Context, dir string) error {
	c := comparison{
		original: t, copy: Tree{Dir: dir, Skip: t.Skip}, links: hardLinks{}, copyLinks: hardLinks{},
		chunk: make([]byte, chunkSize), copyChunk: make([]byte, chunkSize),
	}
	err := t.walk(ctx, func(name string, info fs.FileInfo) error {
		if err := c.compare(ctx, name, info); err != nil {
			return fmt.Errorf("%q: %v", name, err) // It is not wrapped, because walk forgives a missing file.
		}
		return nil
	})
	if err != nil {
		return err
	}
	return c.copy.walk(ctx, func(name string, _ fs.FileInfo) error {
		if _, err := os.Lstat(t.Dir + "/" + name); err != nil {
			return fmt.Errorf("%q exists only in the copy", name)
		}
		return nil
	})
}

func (c comparison) compare(ctx context.Context, name string, want fs.FileInfo) error {
	from, to := c.original.Dir+"/"+name, c.copy.Dir+"/"+name
	got, err := os.Lstat(to)
	if err != nil {
		return fmt.Errorf("the copy is missing: %w", errors.Unwrap(err))
	}
	if err := c.original.compareAttributes(from, to); err != nil {
		return err
	}
	switch {
	case c.links.first(name, want) != c.copyLinks.first(name, got):
		return errors.New("the hard links differ")
	case linkTarget(from) != linkTarget(to), stat(want).Rdev != stat(got).Rdev:
		return errors.New("the target differs")
	case !want.Mode().IsRegular():
		return nil
	case want.Size() != got.Size():
		return errors.New("the size differs")
	case want.ModTime().Unix() != got.ModTime().Unix(): // Some file systems keep only seconds.
		return errors.New("the modification time differs")
	}
	return c.compareContents(ctx, from, to, want.Size())
}

func (c comparison) compareContents(ctx context.Context, from, to string, size int64) error {
	a, err := open(from)
	if err != nil {
		return err
	}
	defer a.Close()
	b, err := open(to)
	if err != nil {
		return err
	}
	defer b.Close()
	for at := int64(0); at < size; at += chunkSize {
		// Only a hole that both files have is skipped.
		at = min(skipHole(a, at, size), skipHole(b, at, size), size)
		n := min(chunkSize, size-at)
		_, errA := a.ReadAt(c.chunk[:n], at)
		_, errB := b.ReadAt(c.copyChunk[:n], at)
		if err := cmp.Or(errA, errB, ctx.Err()); err != nil {
			return err
		}
		if !bytes.Equal(c.chunk[:n], c.copyChunk[:n]) {
			return errors.New("the contents differ")
		}
	}
	return nil
}

// skipHole returns the end of the hole that a sparse file has at an offset, or else that offset.
func skipHole(f *os.File, at, size int64) int64 {
	next, err := f.Seek(at, unix.SEEK_DATA)
	if errors.Is(err, unix.ENXIO) { // The hole reaches the end of the file.
		return size
	}
	return max(next, at) // After another error, next is 0, and nothing is skipped.
}

// attributes are what decides who may use a file.
type attributes struct {
	unix.Stat_t
	xattrs map[string]string
}

func (t Tree) attributesOf(file string) (a attributes, err error) {
	if err := unix.Lstat(file, &a.Stat_t); err != nil {
		return a, err
	}
	// This call only asks for the size, to save the buffer for most files. The next one reports any other error.
	n, err := unix.Llistxattr(file, nil)
	if n == 0 || errors.Is(err, unix.ENOTSUP) {
		return a, nil
	}
	buffer := make([]byte, maxXattr)
	n, err = unix.Llistxattr(file, buffer)
	if err != nil {
		return a, fmt.Errorf("list the extended attributes: %w", err)
	}
	a.xattrs = map[string]string{}
	for name := range strings.SplitSeq(string(buffer[:n]), "\x00") {
		if name == "" || slices.Contains(t.IgnoreXattrs, name) {
			continue
		}
		n, err := unix.Lgetxattr(file, name, buffer)
		if err != nil {
			return a, fmt.Errorf("read the extended attribute %s: %w", name, err)
		}
		a.xattrs[name] = string(buffer[:n])
	}
	return a, nil
}

// acls are the extended attributes that hold ACLs. Unlike a label, a copy must not have one that the original lacks.
var acls = []string{"system.posix_acl_access", "system.posix_acl_default"}

func (t Tree) compareAttributes(from, to string) error {
	want, errA := t.attributesOf(from)
	got, errB := t.attributesOf(to)
	switch {
	case errA != nil || errB != nil:
		return cmp.Or(errA, errB)
	case want.Mode != got.Mode:
		return errors.New("the mode differs")
	case want.Uid != got.Uid || want.Gid != got.Gid:
		return errors.New("the owner differs")
	}
	for _, name := range append(slices.Sorted(maps.Keys(want.xattrs)), acls...) {
		if want.xattrs[name] != got.xattrs[name] {
			return fmt.Errorf("the extended attribute %s differs", name)
		}
	}
	return nil
}

// CopyAttributes gives dir the owner, the mode, the time and the extended attributes of Dir, and reads them back.
func (t Tree) CopyAttributes(dir string) error {
	// With "/.", a symbolic link to a directory is followed.
	from, to := t.Dir+"/.", dir+"/."
	a, err := t.attributesOf(from)
	if err != nil {
		return err
	}
	if err := unix.Chown(to, int(a.Uid), int(a.Gid)); err != nil {
		return err
	}
	for _, name := range acls {
		_ = unix.Removexattr(to, name) // Mostly there is none, and the comparison finds one that has stayed.
	}
	for name, value := range a.xattrs {
		if err := unix.Setxattr(to, name, []byte(value), 0); err != nil {
			return fmt.Errorf("set the extended attribute %s: %w", name, err)
		}
	}
	// The mode comes last, because setting an ACL changes it.
	if err := unix.Chmod(to, a.Mode); err != nil {
		return err
	}
	if err := os.Chtimes(to, time.Time{}, time.Unix(a.Mtim.Unix())); err != nil {
		return err
	}
	return t.compareAttributes(from, to)
}

// Customized reports whether Dir has another owner or mode than mkfs gives to a root directory, or has an ACL.
func (t Tree) Customized() bool {
	a, _ := t.attributesOf(t.Dir + "/.") // What cannot be read counts as customized.
	ownedByRoot := a.Uid == 0 && a.Gid == 0
	hasACL := slices.ContainsFunc(acls, func(name string) bool { return a.xattrs[name] != "" })
	return !ownedByRoot || hasACL || a.Mode != unix.S_IFDIR|0o755
}

// Sync writes the file system of the tree to its disk, and reports the errors of earlier writes.
func (t Tree) Sync() error {
	f, err := os.Open(t.Dir)
	if err != nil {
		return err
	}
	defer f.Close()
	return unix.Syncfs(int(f.Fd()))
}

// Space returns the size of the tree's file system, and how much of that is free for ordinary users, in bytes.
func (t Tree) Space() (size, free uint64, err error) {
	var st unix.Statfs_t
	err = unix.Statfs(t.Dir, &st)
	return st.Blocks * uint64(st.Frsize), st.Bavail * uint64(st.Frsize), err
}
