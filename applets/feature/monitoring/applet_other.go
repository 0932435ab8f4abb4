//go:build !linux

package monitoring

import "github.com/haobox/haobox/applets/feature"

// Feature is empty, because a node runs only on Linux.
var Feature feature.Feature
