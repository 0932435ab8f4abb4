// Package storage has the resource agents for file systems (fs, clusterfs, netfs) and for LVM. Their stops must
// prove that this node no longer uses a disk, because another node mounts it next.
package storage
