package fence

import (
	"slices"
	"strings"
)

// words are what the library of fence-agents, the C library, ssh, curl and our own agents say of a cause, in lower
// case.
var words = []struct {
	cause Cause
	parts []string
}{
	{CauseBadPassword, []string{"bad_user_pw"}},
	{CausePasswordExpired, []string{"pw_expired"}},
	{CauseLogonRefused, []string{"the logon was refused"}},
	{CauseMayBeLogin, []string{"unable to connect/login", "password", "authenticat", "unauthorized", "login fail"}},
	{CausePrivileges, []string{"does not have the correct privileges"}},
	{CauseUntrusted, []string{"is signed by an unknown authority"}},
	{CauseExpired, []string{"certificate is not valid at this time"}},
	{CauseCertificate, []string{"certificate"}},
	{CauseConnectionRefused, []string{"connection refused"}},
	{CauseUnreachable, []string{"connection refused", "no route to host", "network is unreachable",
		"name or service not known", "failure in name resolution", "could not resolve", "timed out"}},
	{CauseTooSlow, []string{"connection timed out", "timed out waiting", "did not finish in time",
		"did not answer in time", "no answer in"}},
	{CauseNoSuchFile, []string{"does not exist"}},
	{CauseOnDeferred, []string{"the node will be switched on later"}}, // After a downgrade, our agent tells no code.
}

// Guess returns the causes that a message seems to name. It is for where there is only a text: the output of a
// third-party agent, and the proofs and the history that the nodes send each other and save.
func Guess(message string) (c Cause) {
	message = strings.ToLower(message)
	for _, w := range words {
		if slices.ContainsFunc(w.parts, func(part string) bool { return strings.Contains(message, part) }) {
			c |= w.cause
		}
	}
	return c
}
