//go:build !linux

package prober

import (
	"context"
	"syscall"

	"github.com/haobox/haobox/applets/rgmanager/agents"
	"github.com/haobox/haobox/applets/rgmanager/healthcheck"
	"github.com/haobox/haobox/conf/resource"
	"github.com/haobox/haobox/platform"
)

// halfOpen needs Linux. Elsewhere the server sees an ordinary connection.
func halfOpen(_, _ string, _ syscall.RawConn) error { return nil }

// Prober runs no checks here, because a node runs only on Linux.
type Prober struct{}

// New returns a Prober.
func New(platform.Env, agents.Machine) *Prober { return new(Prober) }

// Check returns the outcome Unknown.
func (*Prober) Check(context.Context, resource.HealthCheck) healthcheck.Result {
	return healthcheck.Result{Outcome: healthcheck.Unknown, Text: "only a Linux node can run it"}
}

// HasBacklog needs Linux.
func HasBacklog([]uint16) bool { return false }
