// Package qdevice adds, removes and shows the quorum device on the network. It only edits cluster.conf and gets the
// certificate: all checks and steps are those of the transaction.
package qdevice
