// Package safeguard looks at the services and the fence devices before and after each change of the configuration.
// Package rollout calls it, whichever command or page the change comes from; see docs/adr/0115.
package safeguard
