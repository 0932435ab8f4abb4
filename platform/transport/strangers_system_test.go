//go:build linux && system

package transport

import (
	"errors"
	"fmt"
	"io"
	"net"
	"os"
	"runtime"
	"syscall"
	"testing"

	"github.com/haobox/haobox/platform/platformtest"
)

// TestOwnerOnly_Strangers floods an abstract socket, which has no permissions, from another account.
func TestOwnerOnly_Strangers(t *testing.T) {
	address := fmt.Sprint("@haobox-test-", os.Getpid())
	l, err := net.Listen("unix", address)
	if err != nil {
		t.Fatal(err)
	}
	defer l.Close()
	runtime.LockOSThread() // for good: the thread ends with the test
	dialAs := func(uid uintptr) (net.Conn, error) {
		if _, _, errno := syscall.RawSyscall(syscall.SYS_SETRESUID, ^uintptr(0), uid, ^uintptr(0)); errno != 0 {
			return nil, errno
		}
		for {
			if conn, err := net.Dial("unix", address); !errors.Is(err, syscall.EAGAIN) { // the queue is full
				return conn, err
			}
		}
	}
	go func() {
		only := OwnerOnly(l)
		for n := byte(1); ; n++ {
			conn, err := only.Accept()
			if err != nil {
				return
			}
			_, _ = conn.Write([]byte{n})
			conn.Close()
		}
	}()
	served := byte(0)
	platformtest.Strangers(t, func() (net.Conn, error) { return dialAs(65534) }, []string{""}, func() {
		conn, err := dialAs(0)
		if err != nil {
			t.Fatal(err)
		}
		defer conn.Close()
		served++
		if got, _ := io.ReadAll(conn); len(got) != 1 || got[0] != served {
			t.Errorf("root is client %v instead of %d", got, served)
		}
	})
}
