//go:build !linux

package haobox

import (
	"errors"

	"github.com/urfave/cli/v2"

	"github.com/haobox/haobox/internal/admin/operate"
	"github.com/haobox/haobox/internal/util/xmldoc"
)

var errNoNode = errors.New("run this on a node of the cluster")

func (retireCommands) removeNode(c *cli.Context) error     { return failed(c, errNoNode) }
func (retireCommands) replaceNode(c *cli.Context) error    { return failed(c, errNoNode) }
func (retireCommands) destroyCluster(c *cli.Context) error { return failed(c, errNoNode) }
func (retireCommands) obeyRetirement(c *cli.Context) error { return failed(c, errNoNode) }

func (lifecycleCommands) carryOut(*cli.Context, operate.LifecycleOrder) (operate.LifecycleResult, error) {
	return operate.LifecycleResult{}, errNoNode
}

func (lifecycleCommands) applyStopped(*cli.Context, *xmldoc.Document) error { return errNoNode }
