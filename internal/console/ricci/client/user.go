package client

import (
	"context"

	"github.com/haobox/haobox/internal/console/ricci"
)

type userKey struct{}

// WithUser names the person for whom a Client acts. The node logs the name.
func WithUser(ctx context.Context, name string) context.Context {
	return context.WithValue(ctx, userKey{}, name)
}

// signed returns a copy of the request with the user of the context.
func signed(ctx context.Context, r ricci.Request) *ricci.Request {
	r.User, _ = ctx.Value(userKey{}).(string)
	return &r
}
