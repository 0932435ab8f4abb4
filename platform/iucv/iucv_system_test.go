//go:build linux && system

package iucv

import (
	"bytes"
	"cmp"
	"context"
	"crypto/rand"
	"errors"
	"io"
	"net"
	"os"
	"os/exec"
	"slices"
	"testing"
	"time"

	"golang.org/x/sys/unix"

	"github.com/haobox/haobox/platform/iucv/iucvtest"
	"github.com/haobox/haobox/platform/platformtest"
	"github.com/haobox/haobox/platform/testskip"
)

// supported skips the test where the kernel has no AF_IUCV, after having
// checked that Dial and Listen say so.
func supported(t *testing.T) {
	t.Helper()
	fd, err := open()
	if err == nil {
		unix.Close(fd)
		return
	}
	if !errors.Is(err, ErrNoSupport) {
		t.Fatalf("socket: %v, want ErrNoSupport", err)
	}
	if _, err := (&Dialer{Guest: "VSMREQIU", Program: "DMSRSRQU"}).Dial(t.Context()); !errors.Is(err, ErrNoSupport) {
		t.Errorf("Dial: %v, want ErrNoSupport", err)
	}
	if _, err := Listen("HAOBOX"); !errors.Is(err, ErrNoSupport) {
		t.Errorf("Listen: %v, want ErrNoSupport", err)
	}
	testskip.Kernel(t, "af_iucv", err.Error())
}

// TestKernel_Border goes as far as a kernel without z/VM lets it: the socket
// exists, connect and bind find no IUCV below it.
func TestKernel_Border(t *testing.T) {
	supported(t)
	ctx, cancel := context.WithTimeout(t.Context(), 20*time.Second)
	defer cancel()
	conn, err := (&Dialer{Guest: "VSMREQIU", Program: "DMSRSRQU"}).Dial(ctx)
	if err == nil {
		conn.Close() // a z/VM guest with a SMAPI server
	}
	t.Logf("Dial: %v", err)
	l, lerr := Listen("HAOBOXT")
	if lerr == nil {
		t.Cleanup(func() { l.Close() })
	}
	t.Logf("Listen: %v", lerr)
	if errors.Is(err, ErrNotZVM) != errors.Is(lerr, ErrNotZVM) {
		t.Errorf("Dial says %v, Listen says %v: only one of them finds z/VM", err, lerr)
	}
}

// relayedVariable has the guest's name in the environment of a test that a relay has started.
const relayedVariable = "HAOBOX_IUCV_GUEST"

// TestKernel_Loopback connects to a listener of the same guest. Under z/VM it needs the authority for that. On other
// machines it starts itself again below a relay.
func TestKernel_Loopback(t *testing.T) {
	supported(t)
	l, err := Listen("HAOBOXL")
	if errors.Is(err, ErrNotZVM) && os.Getenv(relayedVariable) == "" {
		runRelayed(t)
		return
	}
	if err != nil {
		t.Fatal(err)
	}
	defer l.Close()
	guest := os.Getenv(relayedVariable)
	if guest == "" {
		guest = l.Addr().(Addr).Guest
	}
	pair := func(t *testing.T) (client, server net.Conn) { return connected(t, l, guest) }

	t.Run("names", func(t *testing.T) {
		c, s := pair(t)
		if got, want := s.RemoteAddr(), (Addr{guest, c.LocalAddr().(Addr).Program}); got != want {
			t.Errorf("the peer is %v, want %v", got, want)
		}
		if _, err := Listen("HAOBOXL"); !errors.Is(err, unix.EADDRINUSE) {
			t.Errorf("a second listener: %v, want EADDRINUSE", err)
		}
	})
	t.Run("writes of any size arrive whole", func(t *testing.T) {
		c, s := pair(t)
		// The small ones are more messages than the kernel lets a sender be ahead.
		sizes := append([]int{0, 4096, 66_000, 200_000}, slices.Repeat([]int{3}, 300)...)
		var sent []byte
		written := make(chan error)
		go func() {
			var faults []error
			for _, size := range sizes {
				b := make([]byte, size)
				rand.Read(b)
				_, err := c.Write(b)
				sent, faults = append(sent, b...), append(faults, err)
			}
			written <- errors.Join(cmp.Or(faults...), c.Close())
		}()
		got, err := io.ReadAll(s)
		if err := errors.Join(err, <-written); err != nil || !bytes.Equal(got, sent) {
			t.Errorf("%d of %d bytes have arrived: %v", len(got), len(sent), err)
		}
	})
	t.Run("a deadline ends a read and a write", func(t *testing.T) {
		c, _ := pair(t)
		c.SetDeadline(time.Now().Add(2 * time.Second))
		if err := flood(c); !errors.Is(err, os.ErrDeadlineExceeded) {
			t.Errorf("write: %v", err)
		}
		c.SetDeadline(time.Now().Add(100 * time.Millisecond))
		if _, err := c.Read(make([]byte, 1)); !errors.Is(err, os.ErrDeadlineExceeded) {
			t.Errorf("read: %v", err)
		}
	})
	t.Run("the peer's close ends a write", func(t *testing.T) {
		c, s := pair(t)
		time.AfterFunc(time.Second, func() { s.Close() })
		if err := flood(c); !errors.Is(err, unix.ENOTCONN) && !errors.Is(err, unix.ECONNRESET) {
			t.Errorf("write: %v", err)
		}
	})
	t.Run("nobody listens", func(t *testing.T) {
		ctx, cancel := context.WithTimeout(t.Context(), platformtest.Patience)
		defer cancel()
		to := unix.SockaddrIUCV{UserID: guest, Name: "NOBODY"}
		var err error = unix.EINTR
		for errors.Is(err, unix.EINTR) {
			_, err = connectOnce(ctx, to, platformtest.Patience)
		}
		if !errors.Is(err, ErrRefused) {
			t.Errorf("got %v, want ErrRefused", err)
		}
	})
	time.AfterFunc(100*time.Millisecond, func() { l.Close() })
	if _, err := l.Accept(); !errors.Is(err, net.ErrClosed) {
		t.Errorf("Accept during Close: %v", err)
	}
}

// flood writes until that fails. The kernel makes it wait for a peer that does not read.
func flood(c net.Conn) (err error) {
	for err == nil {
		_, err = c.Write([]byte("x"))
	}
	return err
}

// runRelayed runs the test in a process of its own, whose sockets a relay connects.
func runRelayed(t *testing.T) {
	var out bytes.Buffer
	cmd := exec.CommandContext(t.Context(), os.Args[0], "-test.v", "-test.run=^"+t.Name()+"$")
	cmd.Env, cmd.Stdout, cmd.Stderr = append(os.Environ(), relayedVariable+"=CNODE1"), &out, &out
	if err := iucvtest.New(t).Start(cmd, "CNODE1"); err != nil {
		t.Fatal(err)
	}
	if err := cmd.Wait(); err != nil || !bytes.Contains(out.Bytes(), []byte("--- PASS: "+t.Name()+" ")) {
		t.Errorf("below the relay: %v\n%s", err, out.Bytes())
	}
}

// connected returns both ends of a new connection.
func connected(t *testing.T, l net.Listener, guest string) (client, server net.Conn) {
	t.Helper()
	ctx, cancel := context.WithTimeout(t.Context(), platformtest.Patience)
	defer cancel()
	client, err := (&Dialer{Guest: guest, Program: l.Addr().(Addr).Program}).Dial(ctx)
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { client.Close() })
	// An attempt that a signal has interrupted leaves a connection of its own.
	for server == nil || server.RemoteAddr().(Addr).Program != client.LocalAddr().(Addr).Program {
		accepted, err := l.Accept()
		if err != nil {
			t.Fatal(err)
		}
		t.Cleanup(func() { accepted.Close() })
		server = accepted
	}
	client.SetDeadline(time.Now().Add(platformtest.Patience))
	server.SetDeadline(time.Now().Add(platformtest.Patience))
	return client, server
}
