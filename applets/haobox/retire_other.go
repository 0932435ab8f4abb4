//go:build !linux

package haobox

import (
	"errors"

	"github.com/urfave/cli/v2"
)

var errNoNode = errors.New("run this on a node of the cluster")

func (tool) removeNode(c *cli.Context) error     { return failed(c, errNoNode) }
func (tool) replaceNode(c *cli.Context) error    { return failed(c, errNoNode) }
func (tool) destroyCluster(c *cli.Context) error { return failed(c, errNoNode) }
func (tool) obeyRetirement(c *cli.Context) error { return failed(c, errNoNode) }
