package api

import (
	"fmt"

	"github.com/haobox/haobox/internal/util/phrase"
)

// ServiceDisk is a file system of a service, as the node that has it mounted sees it.
type ServiceDisk struct {
	// Service is the full name of the service. For a clone it stands for all instances.
	Service string `json:"-" cbor:"1,keyasint,omitempty"`
	// Dir is the mount point. Of several directories on one disk, it is the first.
	Dir string `json:"dir" cbor:"2,keyasint,omitempty"`
	// DeviceSize is that of the device in bytes. It is 0 if that is unknown.
	DeviceSize uint64 `json:"device_size,omitempty" cbor:"3,keyasint,omitempty"`
	// Size is that of the file system in bytes, as df shows it. It is 0 until that has been measured.
	Size uint64 `json:"size,omitempty" cbor:"4,keyasint,omitempty"`
	// UsedPercent and InodesPercent say how much of its space and of its inodes is in use, as df does.
	UsedPercent   uint8 `json:"used_percent" cbor:"5,keyasint,omitempty"`
	InodesPercent uint8 `json:"inodes_percent" cbor:"6,keyasint,omitempty"`
	// AlmostFull says that one of them has reached the service's disk_warning, and has not fallen well below it since.
	AlmostFull bool `json:"almost_full,omitempty" cbor:"7,keyasint,omitempty"`
}

// Usage says how full the file system is, such as "91% of 20 GiB". It names the inodes if they are scarcer.
func (d ServiceDisk) Usage() string {
	text := fmt.Sprintf("%d%% of %s", d.UsedPercent, phrase.Size(d.Size))
	if d.InodesPercent > d.UsedPercent {
		return fmt.Sprintf("%d%% of its inodes and %s", d.InodesPercent, text)
	}
	return text
}
