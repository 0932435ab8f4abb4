// Package longop runs the long operations of a cluster, such as a roll or the removal of a node.
// docs/design.md has their rules.
//
// A [Kind] turns recorded state into a list of steps. A handler of the node API calls its Start, which takes the
// cluster's one lock, runs the checks, and then runs the steps even if the client goes away. Its process is then
// the leader. It gives the record to all members before each step, and their workers take over if it is lost.
//
// core.go has the decisions, kind_linux.go and leader_linux.go run the steps, lock_linux.go and record_linux.go are
// the lock and the record, and supervisor_linux.go watches the leader. operations.go is "haobox cluster operation".
package longop
