//go:build !linux

package fencezvm

import zvm "github.com/haobox/haobox/applets/fence_zvm"

// connectToCluster does nothing, because Pacemaker and corosync need Linux.
func connectToCluster(*zvm.Agent) {}
