// Package roll is "haobox roll": it runs a command on one node after the other, and may reboot each. It is an
// operation of package longop, with one step for each node. docs/design.md has its rules.
//
// control_linux.go has the handlers and the preflight. The leader takes a node through its turn (leader_linux.go,
// steps_linux.go), and never runs on that node. The node carries out its orders (order_linux.go). What is safe is
// decided in checks.go and plan.go. failures.go says on what terms package verify judges the services, and
// stop_linux.go to which node package drain moves one back.
package roll
