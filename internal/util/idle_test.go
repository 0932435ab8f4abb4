package util_test

import (
	"context"
	"net"
	"testing"
	"time"

	"github.com/haobox/haobox/internal/util/idle"
	"github.com/haobox/haobox/platform/platformtest"
)

func TestWait(t *testing.T) {
	t.Parallel()
	socket, err := net.ListenTCP("tcp", &net.TCPAddr{IP: net.IPv4(127, 0, 0, 1)})
	if err != nil {
		t.Fatal(err)
	}
	l := idle.Listener(socket)
	platformtest.Dial(t, "tcp", l.Addr().String())
	open, err := l.Accept()
	if err != nil {
		t.Fatal(err)
	}
	ctx, cancel := context.WithTimeout(t.Context(), 5*10*time.Millisecond)
	defer cancel()
	if idle.Wait(ctx, time.Millisecond) == nil {
		t.Fatal("the process is idle with an open connection")
	}
	open.Close()
	if err := idle.Wait(t.Context(), time.Millisecond); err != nil {
		t.Fatal(err)
	}
	platformtest.Dial(t, "tcp", l.Addr().String())
	time.AfterFunc(5*10*time.Millisecond, func() { l.Close() })
	if _, err := l.Accept(); err == nil {
		t.Error("a process that is about to exit takes a connection from its successor")
	}
}
