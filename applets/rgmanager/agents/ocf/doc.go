// Package ocf has the resource agent that runs the OCF agents of other projects, and gives them the environment and
// the commands that they expect from Pacemaker.
package ocf
