package transport

import (
	"errors"

	"github.com/haobox/haobox/platform/iucv"
)

// permanent marks an error of Dial that a retry cannot cure, because a person must fix its cause. Callers find it with
// errors.As, by its method Permanent.
type permanent struct{ error }

// Permanent reports that a retry is pointless.
func (permanent) Permanent() bool { return true }

// Unwrap returns the error that was marked.
func (p permanent) Unwrap() error { return p.error }

// permanentErrors are the errors that Dial marks.
var permanentErrors = []error{
	iucv.ErrNoSupport, iucv.ErrNotZVM, iucv.ErrNoAuthority, ErrNoVSock, ErrVSockNoTransport,
	ErrPlainServer, ErrUntrusted, ErrWrongHost, ErrExpired, ErrWeakSignature, ErrTLSVersion, ErrCipherSuite,
	ErrFIPSCipherSuite, ErrCAFile, ErrEndpoint, ErrOutOfReach,
}

// markPermanent wraps err in permanent if it is one of permanentErrors.
func markPermanent(err error) error {
	for _, target := range permanentErrors {
		if errors.Is(err, target) {
			return permanent{err}
		}
	}
	return err
}
