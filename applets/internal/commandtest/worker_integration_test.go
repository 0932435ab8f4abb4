//go:build linux && (integration || system)

package commandtest

import (
	"syscall"
	"testing"
)

// An administrator can stop a service while ricci's worker hangs, and the other nodes say that it does.
func TestWorkerHangs(t *testing.T) {
	t.Parallel()
	c := startThree(t)
	c.n1.Worker().Signal(syscall.SIGSTOP)
	c.n1.run(0, "", "service stop web", "ricci's worker has not answered")
	c.n2.Await("disabled", "clustat", "-s", "web")
	c.n2.Await("ricci's worker on n1 does not answer", "haobox", "status")
}
