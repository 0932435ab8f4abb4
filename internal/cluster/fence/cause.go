// Package fence has what the fence agents and those who read their results agree on. It imports nothing of ours, so
// that an agent needs neither the daemons' API nor cluster.conf.
package fence

import (
	"errors"
	"time"
)

// RequestLifetime is how long a hypervisor may still execute a power request after its agent has stopped waiting for
// the answer. It is the longest time that a guest of z/VM was seen to need for a logoff.
const RequestLifetime = 40 * time.Second

// Cause says why a fence agent has failed. It is a set, because a failure can have several causes: one address of a
// device fails, because it refuses the password. It is 0 if none is known.
//
// A cause stays on the node that has run the agent, which makes all decisions about it.
type Cause uint32

// The causes. An agent tells them as a number to a fenced that may be of another release, so new ones go to the end.
const (
	CauseBadPassword           Cause = 1 << iota // z/VM does not accept the user or the password.
	CausePasswordExpired                         // z/VM says that the password has expired.
	CauseLogonRefused                            // The HMC does not accept the user or the password.
	CauseMayBeLogin                              // A third-party agent has failed at its login, or before it.
	CauseSecurityManagerDenies                   // RACF, or another security manager, does not allow the call.
	CauseSecurityManagerFailed                   // It does not work, or cannot check passwords now.
	CauseNotInAuthList                           // z/VM's AUTHLIST does not allow the call.
	CausePrivileges                              // The user may not do this, at any kind of device.
	CauseNoGuest                                 // z/VM does not know the guest.
	CauseSystemsUndeclared                       // Nothing says that the device names all systems that run the guest.
	CauseUntrusted                               // No authority and no fingerprint vouches for the certificate.
	CauseExpired                                 // The certificate has expired, or a clock is wrong.
	CauseCertificate                             // Something else is wrong with a certificate.
	CauseNoTLS                                   // The server may not speak TLS.
	CauseConnectionRefused                       // Nothing listens at the device's address.
	CauseUnreachable                             // A third-party agent, or a record, says that no answer has come.
	CauseTimeout                                 // SMAPI has not answered in time.
	CauseTooSlow                                 // The device, the name service or a script has missed a limit.
	CauseOneAddress                              // The node is running, but one of the device's addresses fails.
	CauseNoSuchFile                              // The agent, or a file that it needs, is missing.
	CauseOnDeferred                              // A reboot has succeeded, and leaves the action "on" to fenced.
)

const (
	// PasswordRefused are the causes for which a device counts a wrong password.
	PasswordRefused = CauseBadPassword | CausePasswordExpired | CauseLogonRefused
	// Lasting are those that only an administrator can end.
	Lasting = PasswordRefused | CauseSecurityManagerDenies | CauseNotInAuthList | CausePrivileges | CauseNoGuest |
		CauseSystemsUndeclared | CauseUntrusted | CauseExpired | CauseNoSuchFile
)

// Has reports whether c has any of the causes in some.
func (c Cause) Has(some Cause) bool { return c&some != 0 }

// Mark returns err with a cause. Its text stays the same.
func Mark(c Cause, err error) error { return &marked{err, c} }

type marked struct {
	error
	cause Cause
}

func (m *marked) Unwrap() error     { return m.error }
func (m *marked) FenceCause() Cause { return m.cause }

// CauseOf returns the causes of err and of all errors that it wraps. An error has one by its method FenceCause.
func CauseOf(err error) (c Cause) {
	if e, ok := err.(interface{ FenceCause() Cause }); ok {
		c = e.FenceCause()
	}
	if e, ok := err.(interface{ Unwrap() []error }); ok {
		for _, part := range e.Unwrap() {
			c |= CauseOf(part)
		}
	}
	if inner := errors.Unwrap(err); inner != nil {
		c |= CauseOf(inner)
	}
	return c
}
