// Package roll is "haobox roll": it runs a command on one node after the other, and may reboot each. docs/adr/0126
// has the reasons.
//
// Three kinds of processes work together. Each fenced keeps a copy of the record, an api.Roll, and carries out orders
// on its node (keeper_linux.go, order_linux.go). One process, the leader, takes the nodes through their steps
// (leader_linux.go, steps_linux.go). It never runs on the node whose turn it is. The command that a person types only
// begins the roll and reads the record (control_linux.go). What is safe is decided in checks.go and plan.go.
// failures.go decides when a service has failed, and stop_linux.go moves it back (docs/adr/0148).
package roll
