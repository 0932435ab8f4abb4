//go:build !linux

package volume

import "errors"

// Device returns "": only Linux counts the writes of its devices for Writes.
func Device(string) string { return "" }

// Room fails: only nodes with Linux run databases.
func Room(string) (uint64, error) { return 0, errors.ErrUnsupported }

// Uncache fails: only nodes with Linux run databases.
func Uncache(string) error { return errors.ErrUnsupported }

// IsShutDown returns false: only nodes with Linux mount file systems.
func IsShutDown(string) bool { return false }
