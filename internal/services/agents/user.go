package agents

import (
	"context"

	"github.com/haobox/haobox/platform"
	"github.com/haobox/haobox/platform/nss"
)

// accountKeep says how old an answer of the name service may be for this action. Whatever acts on a running server
// uses the answer that the start has got, so it neither waits for a directory nor fails with one.
func (c *Call) accountKeep() nss.Keep {
	switch {
	case c.uncertainty == nil: // It is no action of a manager, but a command of an administrator.
		return nss.Recent
	case c.Action == "start", c.Action == "restart", c.Action == "recover":
		return nss.Fresh
	case c.Action == "validate-all":
		return nss.Recent
	}
	return nss.AsStarted
}

// User finds a user by name or by ID. The error is nss.ErrNotFound, or else platform.Unknown is true for it.
func (c *Call) User(ctx context.Context, name string) (nss.User, error) {
	return nss.FindUser(ctx, c.Env, name, c.accountKeep())
}

// RightsOf returns the IDs with which a user's server runs.
func (c *Call) RightsOf(ctx context.Context, u nss.User) (platform.Rights, error) {
	return nss.Rights(ctx, c.Env, u, c.accountKeep())
}
