package agents

import (
	"strings"

	"github.com/haobox/haobox/platform"
)

// BlamesLocalFiles reports whether an error message is about files of the node itself. folders are the mount points of
// file systems that are not mounted here. The message must name at least one file, and none may be on those file
// systems or link to them. Only then is the error certain, because other files may appear with a mount.
func BlamesLocalFiles(env platform.Env, complaint string, folders []string) bool {
	c := &Call{Env: env}
	absent := make([]Mount, len(folders))
	for i, f := range folders {
		absent[i].Point = c.ResolveMountPoint(f, nil)
	}
	named := false
	for _, word := range strings.FieldsFunc(complaint, func(r rune) bool {
		return r <= ' ' || strings.ContainsRune("\"'`,;:()[]<>=", r)
	}) {
		if !strings.HasPrefix(word, "/") || strings.Trim(word, "/.") == "" {
			continue
		}
		named = true
		file := c.ResolveMountPoint(strings.TrimRight(word, "."), absent) + "/"
		for _, a := range absent {
			point := strings.TrimSuffix(a.Point, "/") + "/"
			if strings.HasPrefix(file, point) || strings.HasPrefix(point, file) {
				return false
			}
		}
	}
	return named
}
