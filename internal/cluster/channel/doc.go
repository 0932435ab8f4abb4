// Package channel is how running members ask each other for something, in groups of the cluster engine.
//
// What corosync sends may be readable by anybody on the network. So Tell and Serve seal each request and reply
// with the cluster's secret, and HandKey and ListenForKeys seal a new key for corosync; see docs/adr/0069.
// Caller and ServeGroup are the plain exchange below both, for requests that hold no secret.
package channel
