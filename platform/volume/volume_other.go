//go:build !linux

package volume

import "errors"

// Device returns "": only Linux counts the writes of its devices for Writes.
func Device(string) string { return "" }

// Room fails: only nodes with Linux run databases.
func Room(string) (uint64, error) { return 0, errors.ErrUnsupported }
