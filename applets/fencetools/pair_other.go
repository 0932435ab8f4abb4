//go:build !linux

package fencetools

import "github.com/haobox/haobox/internal/hypervisor/zvm"

// connectToCluster does nothing, because Pacemaker and corosync need Linux.
func connectToCluster(*zvm.Agent) {}
