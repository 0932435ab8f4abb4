// Package nodeapi is the one table of the operations that administer a cluster. ricci's worker serves it on each node.
// The commands, "haobox --server", luci's buttons, its JSON API and the other nodes are all its clients.
//
// An operation is declared beside its handler, in the package of its subject. The handler has all checks, the question
// to the user and the wait for the result, so every client gets the same verdict. docs/design.md has the rules.
package nodeapi
