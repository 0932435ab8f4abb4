// Package membership brings this node into the cluster and takes it out again. It is the work of "cman_tool join",
// "wait" and "leave", for any caller that runs as root.
package membership
