// Package vm has the resource agent for virtual machines of libvirt, with live migration and snapshots.
package vm
