// Package fencetools holds the commands that talk to fenced or run fence agents:
// fence_ack_manual, fence_check, fence_domain, fence_history, fence_node and
// fence_tool. Files are named after their command.
package fencetools
