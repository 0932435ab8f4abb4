// Package appdata looks at the application that a change hands over to the cluster: where it is running, and which
// files a new mount would hide. It copies those files to the shared disk, or refuses the change.
//
// decide.go has the decisions, and touches nothing. A Handover asks the nodes for the facts and gives them their
// orders, on the node that leads the change. Node is the other side, in ricci's worker.
//
// The files on a node are only ever read. On a shared disk, nothing is deleted but our own copies.
package appdata
