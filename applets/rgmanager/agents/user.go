package agents

import (
	"cmp"
	"context"
	"slices"
	"strings"

	"github.com/haobox/haobox/platform"
	"github.com/haobox/haobox/platform/nss"
)

// accountKeep says how old an answer of the name service may be for this action. A start always asks again. Whatever
// acts on a running server reuses the answer from the start, so that an outage of a directory service such as LDAP
// neither delays nor fails it.
func (c *Call) accountKeep() nss.Keep {
	// Only runAction sets uncertainty. Without it, a command of an administrator is using the agent's code directly.
	inAction := c.uncertainty != nil
	switch {
	case !inAction:
		return nss.Recent
	case c.Action == "start", c.Action == "restart", c.Action == "recover":
		return nss.Fresh
	case c.Action == "validate-all":
		return nss.Recent
	}
	return nss.AsStarted
}

// User finds a user by name or by ID. It returns nss.ErrNotFound if there is no such user. Any other error means
// that the lookup itself has failed, and satisfies platform.Unknown.
func (c *Call) User(ctx context.Context, name string) (nss.User, error) {
	return nss.FindUser(ctx, c.Env, name, c.accountKeep())
}

// RightsOf returns the IDs with which a user's server runs.
func (c *Call) RightsOf(ctx context.Context, u nss.User) (platform.Rights, error) {
	return nss.Rights(ctx, c.Env, u, c.accountKeep())
}

// ForUser returns a command that runs as a user, with the variables that a login would set.
func ForUser(cmd platform.Cmd, u nss.User, rights platform.Rights) platform.Cmd {
	isHome := func(v string) bool { return strings.HasPrefix(v, "HOME=") }
	cmd.Env = append(slices.DeleteFunc(slices.Clone(cmd.Env), isHome),
		"HOME="+cmp.Or(u.Home, "/"), "USER="+u.Name, "LOGNAME="+u.Name)
	cmd.User = &rights
	return cmd
}
