//go:build !linux

package longop

// AnyKind has no values, because a node runs only on Linux.
type AnyKind interface{ policy() }
