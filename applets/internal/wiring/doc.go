// Package wiring connects packages of internal to the operating system, where
// several applets need the same connection: resource agents, fence agents, z/VM
// and quorum disks.
package wiring
