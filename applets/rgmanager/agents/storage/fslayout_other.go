//go:build !linux

package storage

import "errors"

func copyAttributes(_, _ string) error { return errors.ErrUnsupported }

func syncDisk(string) error { return errors.ErrUnsupported }
