// Package network has the resource agents ip (a virtual IP address), ping (the connection to other hosts) and lvs
// (a load balancer).
package network
