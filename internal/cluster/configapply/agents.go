package configapply

import (
	"path"

	"github.com/haobox/haobox/platform"
)

// HasResource reports whether a resource agent is installed: at its absolute path, or else in dir.
func HasResource(env platform.Env, dir, agent string) bool {
	if !path.IsAbs(agent) {
		agent = path.Join(dir, agent)
	}
	_, err := env.FS.Stat(agent)
	return err == nil
}
