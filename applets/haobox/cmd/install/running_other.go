//go:build !linux

package install

import "github.com/haobox/haobox/platform"

// runningDaemon returns "": a cluster runs only on Linux.
func runningDaemon(platform.FS) string { return "" }
