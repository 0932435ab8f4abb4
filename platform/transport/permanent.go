package transport

import (
	"errors"

	"github.com/haobox/haobox/platform/iucv"
)

// permanent marks an error of Dial that the next attempt would meet again:
// what is missing must be put right by a person. Callers find it by its method
// Permanent, with errors.As.
type permanent struct{ error }

// Permanent is true.
func (permanent) Permanent() bool { return true }

// Unwrap returns the error itself.
func (p permanent) Unwrap() error { return p.error }

// permanentErrors are the errors that Dial marks.
var permanentErrors = []error{
	iucv.ErrNoSupport, iucv.ErrNotZVM, iucv.ErrNoAuthority, ErrNoVSock, ErrVSockNoTransport,
	ErrPlainServer, ErrUntrusted, ErrWrongHost, ErrExpired, ErrWeakSignature, ErrTLSVersion, ErrCipherSuite,
	ErrFIPSCipherSuite, ErrCAFile, ErrEndpoint, ErrOutOfReach,
}

// markPermanent wraps err in permanent if it is one of permanentErrors.
func markPermanent(err error) error {
	for _, l := range permanentErrors {
		if errors.Is(err, l) {
			return permanent{err}
		}
	}
	return err
}
