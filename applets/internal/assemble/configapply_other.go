//go:build !linux

package assemble

import (
	"github.com/haobox/haobox/internal/cluster/configapply"
	"github.com/haobox/haobox/platform"
)

// ConfigApply returns a node without daemons: a cluster runs only on Linux.
func ConfigApply(env platform.Env) *configapply.Node { return &configapply.Node{Env: env} }
