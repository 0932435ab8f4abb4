package client

import (
	"context"

	"github.com/haobox/haobox/internal/console/ricci"
)

// SetSecret gives a named secret to all members. The cluster must run on the node. With force, it takes a value that
// a fence device refuses.
func (c *Client) SetSecret(ctx context.Context, name, value string, force bool) error {
	return c.Run(ctx, step("setting a secret", Module, "set_secret",
		ricci.String("name", name), ricci.String("password", value), ricci.Bool(ricci.Force, force)))
}
