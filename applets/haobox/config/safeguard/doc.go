// Package safeguard keeps a change of the configuration from breaking a cluster that works. It runs the preflight of
// the services and fence devices before the change, and verifies the result afterwards. Package configapply calls it,
// whichever command or page the change comes from; see docs/design.md.
package safeguard
