package rollout

import (
	"path"
	"slices"
	"strings"

	"github.com/haobox/haobox/internal/fencing/method"
	"github.com/haobox/haobox/platform"
)

// HasAgent looks for a fence agent as fenced does: a path, or a name in PATH. Those
// of this binary need no file.
func HasAgent(env platform.Env, agent string) bool {
	dirs := append(strings.Split(env.Getenv("PATH"), ":"), "/usr/sbin", "/sbin")
	if strings.Contains(agent, "/") {
		dirs = []string{""}
	} else if method.Ours(agent) {
		return true
	}
	return slices.ContainsFunc(dirs, func(dir string) bool {
		info, err := env.FS.Stat(path.Join(dir, agent))
		return err == nil && info.Mode().IsRegular() && info.Mode().Perm()&0o111 != 0
	})
}

// HasResource reports whether a resource agent is installed: at its absolute path, or else in dir.
func HasResource(env platform.Env, dir, agent string) bool {
	if !path.IsAbs(agent) {
		agent = path.Join(dir, agent)
	}
	_, err := env.FS.Stat(agent)
	return err == nil
}
