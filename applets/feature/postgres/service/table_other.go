//go:build !linux

package service

import "github.com/haobox/haobox/applets/haobox/nodeapi"

// Operations is empty, because a node runs only on Linux.
var Operations nodeapi.Extension
