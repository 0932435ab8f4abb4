// Package disksim simulates a quorum disk and the qdiskd of each node, for the stories of package sim. It provides the
// faults of the disk, and checks its safety rules. The faults are late, failing, hanging and torn I/O, lost paths,
// clocks that stand still or jump, and daemons that are stopped or killed. The machines belong to the caller; see
// Host.
package disksim
