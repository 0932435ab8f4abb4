// Package device finds quorum disks among the block devices of a machine, and opens them.
package device
