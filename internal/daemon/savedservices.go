//go:build linux

// This file has what rgmanager leaves in /run for other processes, and for its own next one: which services may be
// running on this node, or that none is. Services keep running when rgmanager ends, so its absence proves nothing.

package daemon

import (
	"errors"
	"io/fs"

	"github.com/haobox/haobox/platform"
)

// SavedServicesFile is rgmanager's list of the services that may be running on this node, for its
// next process: a JSON array of api.SavedService. It must not survive a boot.
const SavedServicesFile = RunDir + "/rgmanager.services"

// outdatedFile exists while SavedServicesFile could not be replaced. It is empty, so it needs no room.
const outdatedFile = SavedServicesFile + ".outdated"

// SaveServices replaces SavedServicesFile. If that fails, it marks the old list as outdated.
func SaveServices(files platform.FS, text []byte) error {
	err := files.WriteFile(SavedServicesFile, text, 0o600)
	if err != nil {
		_ = files.WriteFile(outdatedFile, nil, 0o600) // the caller reports the first error
		return err
	}
	_ = files.Remove(outdatedFile) // it is rarely there
	return nil
}

// SavedServicesOutdated reports whether the last SaveServices has failed.
func SavedServicesOutdated(files platform.FS) bool {
	_, err := files.Stat(outdatedFile)
	return err == nil
}

// AnyServiceSaved reports whether SavedServicesFile lists a service, or may lack one. It needs no
// file descriptor.
func AnyServiceSaved(files platform.FS) bool {
	if SavedServicesOutdated(files) {
		return true
	}
	info, err := files.Stat(SavedServicesFile)
	if err != nil {
		return !errors.Is(err, fs.ErrNotExist)
	}
	return info.Size() > int64(len("[]"))
}

// idleFile exists from an orderly end of rgmanager that has stopped all services until its next start.
const idleFile = RunDir + "/rgmanager.idle"

// MarkIdle notes that rgmanager is ending, and has stopped all services.
func MarkIdle(files platform.FS) error { return files.WriteFile(idleFile, nil, 0o600) }

// UnmarkIdle undoes MarkIdle. rgmanager must not go on if this fails, or the node would look idle while it runs
// services.
func UnmarkIdle(files platform.FS) error {
	if err := files.Remove(idleFile); err != nil && !errors.Is(err, fs.ErrNotExist) {
		return err
	}
	return nil
}

// IsIdle reports whether MarkIdle is in effect.
func IsIdle(files platform.FS) bool {
	_, err := files.Stat(idleFile)
	return err == nil
}
