//go:build !linux

package client

import (
	"context"

	"github.com/haobox/haobox/platform"
)

// memberFingerprint knows of no member: a cluster runs only on Linux.
func memberFingerprint(context.Context, platform.Env, string) (string, bool) { return "", false }
