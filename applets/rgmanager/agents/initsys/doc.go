// Package initsys has the resource agents that leave the work to an init system: script runs an init script, and
// systemd controls a unit.
package initsys
