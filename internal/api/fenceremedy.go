package api

import (
	"strings"

	"github.com/haobox/haobox/internal/cluster/fence"
)

// PasswordRemedy says what to do about a password that a fence device refuses.
const PasswordRemedy = `correct the password with "haobox fence set"; if it is already correct, ` +
	`run "haobox fence check --retry-password"`

// TrustRemedy says what to do about a certificate of a fence device that the nodes do not trust.
func TrustRemedy(device string) string {
	return `if the server has a new certificate, run "haobox fence trust ` + device + `"`
}

// ExpiredRemedy says what to do about a fence device whose certificate has expired.
func ExpiredRemedy(device string) string {
	return `check the clock, or have it renewed and run "haobox fence trust ` + device + `"; to fence until then ` +
		`without verifying the server, run "haobox fence set ` + device + ` ssl_insecure=1"`
}

// Diagnose splits the message of an agent into the reason and a remedy. If one of haobox's commands cures the fault,
// remedy names it, and why is the message without the agent's own advice. Otherwise remedy is "", and why is the whole
// message.
func Diagnose(device, message string) (why, remedy string) {
	switch cause := fence.Guess(message); {
	case cause.Has(fence.CauseUntrusted):
		const forTheAgentAlone = ": give the CA certificate (ssl_ca=FILE)"
		return strings.ReplaceAll(message, forTheAgentAlone, ""), TrustRemedy(device)
	case cause.Has(fence.CauseExpired):
		return strings.ReplaceAll(message, ": renew it, or correct the clock", ""), ExpiredRemedy(device)
	case cause.Has(fence.PasswordRefused):
		return strings.TrimSuffix(message, "; "+PasswordRemedy), PasswordRemedy
	}
	return message, ""
}
