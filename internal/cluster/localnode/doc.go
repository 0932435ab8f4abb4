// Package localnode answers what commands and daemons ask about the node that they run on: which cluster.conf it
// runs with, what it is called there, which engine it uses, whether its corosync belongs to that cluster, and
// which secret it shares with the other members. It also starts and stops corosync. Stack hides whether the engine
// is corosync or the embedded one.
package localnode
