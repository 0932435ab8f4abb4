package client

import (
	"context"

	"github.com/haobox/haobox/platform/nss"
)

type userKey struct{}

// WithUser names the person for whom a Client acts. The node logs the name.
func WithUser(ctx context.Context, name string) context.Context {
	return context.WithValue(ctx, userKey{}, name)
}

// userOf returns the name that WithUser has put into ctx, or "".
func userOf(ctx context.Context) string {
	name, _ := ctx.Value(userKey{}).(string)
	return name
}

type viewerKey struct{}

// AsViewer marks the requests of a user who may only view the cluster. A Client has separate slots for them, so that
// viewers cannot delay an operator.
func AsViewer(ctx context.Context) context.Context { return context.WithValue(ctx, viewerKey{}, true) }

func isViewer(ctx context.Context) bool { return ctx.Value(viewerKey{}) != nil }

// localUser names the person who runs this command, for the node's log.
func (d *Dialer) localUser() string {
	name := nss.Self().Name
	if by := d.Env.Getenv("SUDO_USER"); by != "" {
		return by + " as " + name
	}
	return name
}
