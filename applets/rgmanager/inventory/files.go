package inventory

import (
	"bytes"
	"context"
	"crypto/hmac"
	"crypto/sha256"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"maps"
	"os"
	"path"
	"slices"
	"strconv"
	"strings"
	"syscall"
	"time"

	"github.com/haobox/haobox/applets/rgmanager/inventorydiff"
	"github.com/haobox/haobox/conf/resource"
	"github.com/haobox/haobox/internal/api"
	"github.com/haobox/haobox/platform"
)

// This file hashes the configuration files of an application, so that the nodes can be compared without sending any
// content. The hashes have a key that is derived from the cluster's secret. The "roots" are the files and directories
// to compare. A "round" is one inventory of all services on this node.
//
// It never enters a "foreign" directory: the mount point of a service, whose disk may hang, or a directory such as
// /run, whose files come and go. That is why it resolves symbolic links itself.

const (
	// maxFiles is how many files of a directory tree are compared. Our choice: a large web server has 300.
	maxFiles = 2000
	// maxContent is how many bytes of a file are compared, besides its size. Our choice: that is more than any
	// configuration file has.
	maxContent = 4 << 20
	// maxLinks is how many symbolic links a path may lead through, path_resolution(7).
	maxLinks = 40
)

// sharedFolders are the directories in /etc that belong to the system. Only an application's own files count there.
var sharedFolders = resource.Exclusions(strings.Fields(`NetworkManager X11 alternatives apparmor.d apt avahi
	bash_completion.d containers cron.* dbus-1 default dhcp dnf dpkg firewalld init init.d insserv.conf.d ld.so.conf.d
	logcheck logrotate.d modprobe.d modules-load.d monit munin network networkd-dispatcher opt pam.d permissions.d pki
	polkit-1 ppp profile.d rc.d resolvconf rsyslog.d runit sasl2 security selinux skel ssl sudoers.d sv sysconfig
	sysctl.d systemd tmpfiles.d udev ufw xdg xinetd.d`))

// ignored matches backups, the links that enable units, and the files that describe the machine or the cluster.
var ignored = resource.Exclusions(strings.Fields(`*~ #*# .#* .*.sw? *.bak *.backup *.old *.orig *.save *.dpkg-* *.ucf-*
	*.rpmnew *.rpmsave *.rpmorig .git .svn __pycache__ *.wants *.requires /etc/rc?.d /etc/rc.d/rc?.d
	/etc/hostname /etc/hosts /etc/machine-id /etc/mailname /etc/resolv.conf /etc/fstab /etc/mtab /etc/passwd /etc/group
	/etc/shadow /etc/gshadow /etc/krb5.keytab ssh_host_* ssl-cert-snakeoil.* /etc/cluster /etc/corosync`))

// volatileFolders get their files while the machine runs, perhaps only with the start of the service.
var volatileFolders = []string{"/run", "/tmp", "/dev", "/proc", "/sys"}

// isBelow reports whether a clean path is one of some directories, or lies in one.
func isBelow(file string, folders ...string) bool {
	return slices.ContainsFunc(folders, func(folder string) bool { return strings.HasPrefix(file+"/", folder+"/") })
}

// configFolder returns the entry of /etc that a path lies in, or "" if that belongs to the system.
func configFolder(file string) string {
	top, _, _ := strings.Cut(strings.TrimPrefix(file, "/etc/"), "/")
	if top == "" || sharedFolders.Match(top) {
		return ""
	}
	return "/etc/" + top
}

// addConfig makes a root of a path that a unit names. In an application's own directory in /etc, that whole directory
// is compared. In a directory of the system, only the path itself is.
func (s *survey) addConfig(file string) {
	if folder := configFolder(file); folder != "" {
		s.roots[folder] = true
	} else if strings.HasPrefix(path.Dir(file), "/etc/") {
		s.roots[file] = true
	}
}

// addFiles makes items of the files at and below the roots.
func (s *survey) addFiles(ctx context.Context) {
	for _, root := range slices.Sorted(maps.Keys(s.roots)) {
		s.addTree(ctx, root)
	}
}

// addTree makes items of the files at and below a path. A tree with too many files becomes a single item.
func (s *survey) addTree(ctx context.Context, root string) {
	found, err := s.files.tree(root, s.Exclude)
	s.fail(err) // It notes the first error, and ignores nil.
	if len(found) >= maxFiles {
		found = []file{summarize(root, found)}
	}
	for _, f := range found {
		s.addSystemOwners(ctx, f.owner)
		access := fmt.Sprint(f.mode, s.namesOf(ctx, f.owner))
		s.items[printable(f.name)] = api.InventoryItem{
			Value: f.hash, Access: s.files.hash(access), Revision: inventorydiff.Fingerprint(f.revision, access),
		}
	}
}

// summarize returns one entry that stands for all files of a tree.
func summarize(root string, all []file) file {
	sum := file{name: root}
	for _, f := range all {
		sum.hash = inventorydiff.Fingerprint(sum.hash, f.name, f.hash)
		sum.revision = inventorydiff.Fingerprint(sum.revision, f.name, f.revision)
	}
	return sum
}

// printable escapes what a terminal would interpret.
func printable(name string) string {
	quoted := strconv.Quote(name)
	return quoted[1 : len(quoted)-1]
}

// file is what is known of a regular file or a symbolic link.
type file struct {
	// hash is what the nodes compare. revision only tells whether the file has changed on this node.
	name, hash, revision string
	mode                 fs.FileMode
	owner                owner
	// at is where the content of a regular file is, and stamp changes with that. Both are "" for anything else.
	at, stamp string
	// link says that name is a symbolic link.
	link bool
}

// files reads the files of this node, except for those on the services' file systems.
type files struct {
	fs platform.FS
	// key is nil if the node lacks the cluster's secret. No content is compared then.
	key []byte
	// foreign has the directories that are never entered.
	foreign map[string]bool
	// foreignOrRemote also has the mount points of network file systems. It is nil until the round needs it.
	foreignOrRemote map[string]bool
	// hashes has those of this round, and earlier those of the last one. Both are indexed by name and stamp.
	hashes, earlier map[string]string
	// mentions and earlierMentions are the same for the paths in the files.
	mentions, earlierMentions map[string][]mention
	// namedRoom is what this round has left of namedBudget.
	namedRoom int
	// trees has the results of this round. Many services may be instances of one application.
	trees map[string][]file
}

// begin starts a round. points are the mount points of all services. They are foreign under their own names, and also
// under the names that they have once the links in their parent directories are resolved.
func (f *files) begin(key []byte, points []string) {
	if !bytes.Equal(key, f.key) {
		f.hashes = nil // They were made with another key.
	}
	f.key = key
	f.earlier, f.hashes = f.hashes, map[string]string{}
	f.earlierMentions, f.mentions, f.namedRoom = f.mentions, map[string][]mention{}, namedBudget
	f.trees, f.foreign, f.foreignOrRemote = map[string][]file{}, map[string]bool{}, nil
	for _, folder := range slices.Concat(volatileFolders, points) {
		f.foreign[folder] = true
	}
	for _, point := range points {
		if parent, local := f.resolve(path.Dir(point)); local {
			f.foreign[path.Join(parent, path.Base(point))] = true
		}
	}
}

// hash returns the keyed hash of a text. Without a key, the text must not be secret.
func (f *files) hash(text string) string {
	if f.key == nil {
		return inventorydiff.Fingerprint(text)
	}
	mac := hmac.New(sha256.New, f.key)
	mac.Write([]byte(text))
	return inventorydiff.Shorten(mac.Sum(nil))
}

// resolve follows the symbolic links in a path, which need not exist. local is false if the path is relative, or leads
// into a foreign directory. The kernel must not resolve such a path, because a service's disk may hang.
func (f *files) resolve(name string) (target string, local bool) {
	if !path.IsAbs(name) {
		return "", false
	}
	target = "/"
	for links := 0; name != ""; {
		part, rest, _ := strings.Cut(strings.TrimLeft(name, "/"), "/")
		next := path.Join(target, part)
		if f.foreign[next] || links > maxLinks {
			return "", false
		}
		link, err := f.fs.Readlink(next)
		if err != nil { // It is not a link, or does not exist.
			target, name = next, rest
			continue
		}
		if path.IsAbs(link) {
			target = "/"
		}
		name = link + "/" + rest
		links++
	}
	return target, true
}

// stat returns nil unless a path leads to a local file.
func (f *files) stat(name string) fs.FileInfo {
	target, local := f.resolve(name)
	if !local {
		return nil
	}
	info, _ := f.fs.Lstat(target) // It is nil with an error.
	return info
}

func (f *files) isFolder(name string) bool {
	info := f.stat(name)
	return info != nil && info.IsDir()
}

// missing reports whether a path is known to lead to no file.
func (f *files) missing(name string) bool {
	target, local := f.resolve(name)
	if !local {
		return false
	}
	_, err := f.fs.Lstat(target)
	return isAbsent(err)
}

func isAbsent(err error) bool {
	return errors.Is(err, fs.ErrNotExist) || errors.Is(err, syscall.ENOTDIR)
}

// glob returns the paths that a pattern stands for. They need not exist, and keep the wildcards that cannot be
// expanded here.
func (f *files) glob(pattern string) (all []string) {
	if !strings.ContainsAny(pattern, "*?[") {
		return []string{pattern}
	}
	for _, folder := range f.glob(path.Dir(pattern)) {
		target, local := f.resolve(folder)
		if !local {
			return []string{path.Join(folder, path.Base(pattern))}
		}
		entries, _ := f.fs.ReadDir(target) // A directory that is missing has no matches.
		for _, entry := range entries {
			if matches, _ := path.Match(path.Base(pattern), entry.Name()); matches {
				all = append(all, path.Join(folder, entry.Name()))
			}
		}
	}
	return all
}

// tree returns up to maxFiles files at and below a path. It follows a link to a directory only in root itself.
func (f *files) tree(root string, exclude resource.Exclusions) ([]file, error) {
	index := fmt.Sprintln(root, exclude)
	if found, known := f.trees[index]; known {
		return found, nil
	}
	target, local := f.resolve(root)
	if !local {
		return nil, nil
	}
	if !isBelow(root, "/etc") && withoutUsr(root) == withoutUsr(target) {
		root = target // /lib may be a link to /usr/lib, and releases of systemd differ in which name they report.
	}
	w := walk{files: f, exclude: slices.Concat(ignored, exclude)}
	err := w.visit(root, target)
	if err == nil {
		f.trees[index] = w.found
	}
	return w.found, err
}

// walk is one call of tree.
type walk struct {
	*files
	exclude resource.Exclusions
	found   []file
}

// visit adds a file or a directory. name is its path as it is reported, and at is the same path with the links in its
// directories resolved. A file that has vanished is no error.
func (w *walk) visit(name, at string) error {
	if len(w.found) >= maxFiles {
		return nil
	}
	if w.foreign[at] || w.exclude.Match(name) {
		return nil
	}
	info, err := w.fs.Lstat(at)
	if err == nil {
		err = w.add(name, at, info)
	}
	if isAbsent(err) {
		return nil
	}
	return err
}

func (w *walk) add(name, at string, info fs.FileInfo) error {
	switch info.Mode().Type() {
	case fs.ModeDir:
		entries, err := w.fs.ReadDir(at)
		for _, entry := range entries {
			if err := w.visit(path.Join(name, entry.Name()), path.Join(at, entry.Name())); err != nil {
				return err
			}
		}
		return err
	case fs.ModeSymlink:
		return w.addLink(name, at)
	case 0: // This is a regular file. Devices, pipes and sockets are left out.
		hash, err := w.hashContent(at, info)
		if err != nil {
			return err
		}
		revision := fmt.Sprint(at, info.ModTime().UTC().Format(time.RFC3339Nano), info.Size())
		w.found = append(w.found, file{
			name: name, hash: hash, revision: revision, mode: info.Mode(), owner: ownerOf(info),
			at: at, stamp: stamp(info),
		})
	}
	return nil
}

// addLink adds a link to a file in /etc as that file. Of any other link, it matters only where it leads.
func (w *walk) addLink(name, at string) error {
	target, local := w.resolve(at)
	if !local {
		target, _ = w.fs.Readlink(at) // If it has just gone, the next round shows that.
	}
	info := w.stat(at)
	regular := info != nil && info.Mode().IsRegular()
	compared := isBelow(target, "/etc") && !w.exclude.Match(target)
	if regular && compared {
		if err := w.add(name, target, info); err != nil {
			return err
		}
		w.found[len(w.found)-1].link = true
		return nil
	}
	w.found = append(w.found, file{name: name, hash: w.hash(target), revision: target, link: true})
	return nil
}

// hashContent returns the keyed hash of a file. Without a key it covers only the size, because anybody could try
// passwords against it.
func (f *files) hashContent(name string, info fs.FileInfo) (string, error) {
	if f.key == nil {
		return f.hash(fmt.Sprint(info.Size())), nil
	}
	index := name + stamp(info)
	if hash, known := f.earlier[index]; known {
		f.hashes[index] = hash
		return hash, nil
	}
	content, err := f.openRegular(name)
	if err != nil {
		return "", err
	}
	defer content.Close()
	mac := hmac.New(sha256.New, f.key)
	fmt.Fprintln(mac, info.Size())
	if _, err := io.Copy(mac, io.LimitReader(content, maxContent)); err != nil {
		return "", err
	}
	f.hashes[index] = inventorydiff.Shorten(mac.Sum(nil))
	return f.hashes[index], nil
}

// openRegular opens a file that was listed as a regular one. The application's user may have put a pipe or a link
// there meanwhile.
func (f *files) openRegular(name string) (platform.File, error) {
	content, err := f.fs.OpenFile(name, os.O_RDONLY|syscall.O_NONBLOCK|syscall.O_NOFOLLOW, 0)
	if err != nil {
		return nil, err
	}
	if now, err := content.Stat(); err != nil || !now.Mode().IsRegular() {
		content.Close()
		return nil, fs.ErrNotExist // The file that was listed is gone, so it is skipped.
	}
	return content, nil
}

// stampOf returns a text that changes when one of some files does. It is "" if all are missing or empty.
func stampOf(files platform.FS, names ...string) (all string) {
	for _, name := range names {
		if info, err := files.Stat(name); err == nil && info.Size() > 0 {
			all += stamp(info)
		}
	}
	return all
}

// stamp returns a text that changes when a file does.
func stamp(info fs.FileInfo) string {
	return fmt.Sprintln("", info.Size(), info.ModTime().UnixNano(), changeTime(info))
}
