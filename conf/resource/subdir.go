// This file has the rules for several directories on one disk. Each is an <fs> of its own, with the same device and
// another subdir, so whatever asks for the mount points of a service finds them all.

package resource

import (
	"net/url"
	"path"
	"strings"

	"github.com/haobox/haobox/internal/util/xmldoc"
)

// AttrSubdir is the parameter of fs that names its directory on the disk.
const AttrSubdir = "subdir"

// maxSubdir is the longest name of a file, NAME_MAX in limits.h.
const maxSubdir = 255

// DefaultSubdir returns the directory on the disk for a mount point, such as "var-www" for /var/www. No two mount
// points get the same. Disks keep these names, so the function must never change.
func DefaultSubdir(point string) string {
	name := url.PathEscape(strings.TrimPrefix(path.Clean(point), "/"))
	name = strings.NewReplacer("-", "%2D", "%2F", "-").Replace(name)
	if rest, hidden := strings.CutPrefix(name, "."); hidden {
		return "%2E" + rest
	}
	return name
}

// IsSubdir reports whether a name is a valid value of AttrSubdir.
func IsSubdir(name string) bool {
	return name != "" && name[0] != '.' && len(name) <= maxSubdir && !strings.Contains(name, "/")
}

// mayShare reports whether two resources may have the same value in an attribute that is otherwise unique. That is the
// device of directories which are defined in one service, and so are always on the same node.
func mayShare(a *Attr, r, other *Resource) bool {
	if r.Rule.Type != "fs" || a.Name != "device" {
		return false
	}
	if r.Value(AttrSubdir) == "" || other.Value(AttrSubdir) == "" {
		return false
	}
	service := ServiceAround(r.Elem)
	return service != nil && service == ServiceAround(other.Elem)
}

// ServiceAround returns the <service> in which an element is written, or nil.
func ServiceAround(e *xmldoc.Element) *xmldoc.Element {
	for e != nil && e.Name != "service" {
		e = e.Parent
	}
	return e
}
