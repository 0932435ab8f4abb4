package agents

import (
	"strings"

	"github.com/haobox/haobox/platform"
)

// BlamesLocalFiles reports whether an error message is about files of the node itself. folders are the mount points of
// file systems that are not mounted here. The message must name at least one file, and none may be on those file
// systems or link to them. Only then is the error certain, because other files may appear with a mount.
func BlamesLocalFiles(env platform.Env, complaint string, folders []string) bool {
	c := &Call{Env: env} // ResolveMountPoint follows symlinks, except at the mounts that it is given.
	absent := make([]Mount, len(folders))
	for i, f := range folders {
		absent[i].Point = c.ResolveMountPoint(f, nil)
	}
	named := false
	for _, word := range strings.FieldsFunc(complaint, isPathDelimiter) {
		isFileName := strings.HasPrefix(word, "/") && strings.Trim(word, "/.") != ""
		if !isFileName {
			continue
		}
		named = true
		// A final dot ends the sentence. The slashes make the comparisons below match whole path elements only.
		file := c.ResolveMountPoint(strings.TrimRight(word, "."), absent) + "/"
		for _, a := range absent {
			point := strings.TrimSuffix(a.Point, "/") + "/"
			// A folder above the mount point counts too, because its contents also depend on the mount.
			if strings.HasPrefix(file, point) || strings.HasPrefix(point, file) {
				return false
			}
		}
	}
	return named
}

// isPathDelimiter reports whether a character ends a file name in an error message.
func isPathDelimiter(r rune) bool { return r <= ' ' || strings.ContainsRune("\"'`,;:()[]<>=", r) }
