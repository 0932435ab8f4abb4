//go:build !linux

package fencezvm

import (
	zvm "github.com/haobox/haobox/applets/fence_zvm"
	"github.com/haobox/haobox/platform"
)

// connectToCluster does nothing, because Pacemaker and corosync need Linux.
func connectToCluster(*zvm.Agent, platform.FS) {}
