// Package roll is "haobox roll": it runs a command on one node after the other, and may reboot each. It is an
// operation of package runner, with one step for each node. docs/adr/0126 has the reasons.
//
// control_linux.go has the handlers and the preflight. The leader takes a node through its turn (leader_linux.go,
// steps_linux.go), and never runs on that node. The node carries out its orders (order_linux.go). What is safe is
// decided in checks.go and plan.go. evidence.go decides when a service that has moved works, failures.go when it has
// failed, and stop_linux.go moves it back (docs/adr/0148).
package roll
