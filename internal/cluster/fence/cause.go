// Package fence has what the fence agents and those who read their results agree on. It imports nothing of ours, so
// that an agent needs neither the daemons' API nor cluster.conf.
package fence

import (
	"slices"
	"strings"
	"time"
)

// RequestLifetime is how long a hypervisor may still execute a power request after its agent has stopped waiting for
// the answer. It is the longest time that a guest of z/VM was seen to need for a logoff.
const RequestLifetime = 40 * time.Second

// Cause is a code for why a fence agent has failed.
//
// The Fence Agent API gives an agent only an exit status and its output, and the nodes replicate that output as a
// text. So a cause travels as a fixed token inside that text. The tokens are protocol: other releases write and read
// them too. An agent builds its message from the constant, and may change all the words around it.
type Cause string

// The causes that are SMAPI's names for its return codes.
const (
	CauseBadPassword           Cause = "BAD_USER_PW"
	CausePasswordExpired       Cause = "PW_EXPIRED"
	CausePasswordCheckFailed   Cause = "PW_CHECK_FAIL"
	CauseSecurityManagerDenies Cause = "NOT_AUTH_ESM"
	CauseSecurityManagerFailed Cause = "ESM_FAIL"
	CauseNotInAuthList         Cause = "NOT_AUTH_SERVER"
)

// The causes that our own agents report.
const (
	// CauseNoGuest means that the hypervisor does not know the guest.
	CauseNoGuest Cause = "has no guest"
	// CauseSystemsUndeclared means that the device does not say that it names all systems which can run the guest.
	CauseSystemsUndeclared Cause = "all_systems=1"
	// CauseLogonRefused means that the HMC does not accept the user or the password.
	CauseLogonRefused Cause = "the logon was refused"
	// CauseUntrusted means that neither an authority nor a fingerprint vouches for the certificate of z/VM or the HMC.
	CauseUntrusted Cause = "is signed by an unknown authority"
	// CauseExpired means that the certificate of z/VM or the HMC has expired, or that a clock is wrong.
	CauseExpired Cause = "certificate is not valid at this time"
	// CauseNoTLS means that z/VM's SMAPI server may not speak TLS.
	CauseNoTLS Cause = "disable_ssl=1"
	// CauseOnDeferred is in the last remark of a reboot that has succeeded. It asks fenced to run the action "on".
	CauseOnDeferred Cause = "the node will be switched on later"
	// CauseOneAddress means that a test has found the node running, but one of the device's addresses does not work.
	CauseOneAddress Cause = "one of its addresses fails"
	// CauseTimeout means that SMAPI has not answered in time.
	CauseTimeout Cause = "time limit passed"
)

// The causes that are worded by others: by the library of fence-agents, by the kernel, and by Go's library.
const (
	CausePrivileges        Cause = "The user does not have the correct privileges to do the requested action."
	CauseConnectionRefused Cause = "connection refused"
	CauseCertificate       Cause = "certificate"
	CauseNoSuchFile        Cause = "does not exist"
)

// In reports whether the message of an agent has this cause. A message can have several.
func (c Cause) In(message string) bool { return strings.Contains(message, string(c)) }

// PasswordRefused reports whether the message of an agent says that z/VM or the HMC has refused its login.
func PasswordRefused(message string) bool {
	byZVM := CauseBadPassword.In(message) || CausePasswordExpired.In(message)
	return byZVM || CauseLogonRefused.In(message)
}

// loginCauses are the words, in lower case, with which the library of fence-agents, ssh and HTTP say that a login has
// failed. The first also stands for a device that was not reached.
var loginCauses = []Cause{"unable to connect/login", "password", "authenticat", "unauthorized", "login fail"}

// MayBeLogin reports whether the message of a third-party agent is about its login.
func MayBeLogin(message string) bool {
	message = strings.ToLower(message)
	return slices.ContainsFunc(loginCauses, func(c Cause) bool { return c.In(message) })
}

// lastingCauses are those that a retry does not cure.
var lastingCauses = []Cause{
	CauseSecurityManagerDenies, CauseNotInAuthList, CauseNoGuest, CauseSystemsUndeclared, CauseUntrusted, CauseExpired,
	CausePrivileges, CauseNoSuchFile,
}

// Lasting reports whether the message of an agent names a fault that only an administrator can end.
func Lasting(message string) bool {
	isIn := func(c Cause) bool { return c.In(message) }
	return PasswordRefused(message) || slices.ContainsFunc(lastingCauses, isIn)
}

// slowCauses are the words, in lower case, with which agents say that a device was reached and has missed a limit.
// The first two are those of the library of fence-agents, which our agents use too.
var slowCauses = []Cause{
	"connection timed out", "timed out waiting", "did not finish in time", "did not answer in time", "no answer in",
}

// TooSlow reports whether the message of an agent says that the device, the name service or the password script has
// missed a limit.
func TooSlow(message string) bool {
	message = strings.ToLower(message)
	return slices.ContainsFunc(slowCauses, func(c Cause) bool { return c.In(message) })
}

// unreachableCauses are the words, in lower case, with which the C library, ssh and curl say that a device was not
// reached.
var unreachableCauses = []Cause{
	CauseConnectionRefused, "no route to host", "network is unreachable", "name or service not known",
	"failure in name resolution", "could not resolve", "timed out",
}

// Unreachable reports whether the message of an agent says that the device has not answered.
func Unreachable(message string) bool {
	message = strings.ToLower(message)
	return slices.ContainsFunc(unreachableCauses, func(c Cause) bool { return c.In(message) })
}
