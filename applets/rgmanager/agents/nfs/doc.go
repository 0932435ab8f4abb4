// Package nfs has the resource agents nfsserver, nfsexport and nfsclient. It also moves NFS locks with a service,
// for which the agents of addresses and file systems call WithLocks, WithClients and ReleaseMount.
package nfs
