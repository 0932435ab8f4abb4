//go:build linux && system

package systemd

import (
	"context"
	"os"
	"sync"
	"testing"

	"github.com/haobox/haobox/platform/systemd/systemdtest"
)

// TestDialPrivate: systemd answers the first question on its own socket, however soon that follows the login. It
// accepts only processes that it can see, so the test runs itself again in the machine.
func TestDialPrivate(t *testing.T) {
	t.Parallel()
	const inside = "/usr/sbin/systemd.test"
	self, err := os.Executable()
	if err != nil {
		t.Fatal(err)
	}
	if self != inside {
		systemdtest.Need(t)
		m := systemdtest.Start(t, systemdtest.Options{Binds: map[string]string{inside: self}})
		if out, err := m.Command(inside, "-test.run=^TestDialPrivate$").CombinedOutput(); err != nil {
			t.Fatalf("%v\n%s", err, out)
		}
		return
	}
	var clients sync.WaitGroup
	for range 4 { // They keep systemd busy, so that it reads late.
		clients.Go(func() {
			for i := 0; i < 25 && !t.Failed(); i++ {
				if err := askPrivately(t.Context()); err != nil {
					t.Errorf("connection %d: %v", i, err)
				}
			}
		})
	}
	clients.Wait()
}

func askPrivately(ctx context.Context) error {
	ctx, cancel := context.WithTimeout(ctx, systemdtest.Patience)
	defer cancel()
	bus, err := dialPrivate(ctx)
	if err != nil {
		return err
	}
	_, err = queries{bus}.allProperties(ctx, "a.target") // Only a short message is read with the login.
	return err
}
