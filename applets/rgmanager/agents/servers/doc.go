// Package servers has the resource agents for servers that run in the background with a pid file: apache, mysql,
// named, postgres-8 and samba. The type server holds what they have in common.
package servers
