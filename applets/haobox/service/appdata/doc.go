// Package appdata looks at the application that a change hands over to the cluster: where it is running, and which
// files a new mount would hide. It copies those files to the shared disk, or refuses the change.
//
// decide.go has the decisions, and touches nothing. A Handover asks the nodes for the facts and gives them their
// orders, on the node that leads the change. Node is the other side, in ricci's worker.
//
// A Departure is the way back, from the shared disks to one node. In both directions, the originals are only read, and
// nothing is deleted but our own copies.
package appdata
