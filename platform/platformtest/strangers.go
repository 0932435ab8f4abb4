// This file has helpers that test how a listener copes with strangers: clients that connect but never log in.

package platformtest

import (
	"errors"
	"io"
	"net"
	"os"
	"syscall"
	"testing"
	"time"
)

// Crowd is the number of strangers that each listener must withstand.
const Crowd = 5000

// Strangers opens Crowd connections with dial. Each sends the next of greetings, and then stays silent. There must be
// at least one greeting; "" sends nothing. After every 1,000 connections it calls checkServed, which must fail the
// test unless a real client is still served.
func Strangers(t testing.TB, dial func() (net.Conn, error), greetings []string, checkServed func()) {
	t.Helper()
	var limit syscall.Rlimit
	if err := syscall.Getrlimit(syscall.RLIMIT_NOFILE, &limit); err != nil {
		t.Fatal(err)
	}
	// The listener may be in this process too, so most descriptors are left to it. Beyond maxOpen, the oldest
	// stranger disconnects.
	maxOpen := limit.Cur / 4
	var open []net.Conn
	defer func() {
		for _, c := range open {
			c.Close()
		}
	}()
	for i := range Crowd {
		c, err := dial()
		if err != nil {
			t.Fatalf("stranger %d: %v", i, err)
		}
		if tcp, ok := c.(*net.TCPConn); ok {
			_ = tcp.SetLinger(0) // The close then leaves no port in TIME_WAIT.
		}
		greeting := greetings[i%len(greetings)]
		if greeting != "" {
			_, _ = io.WriteString(c, greeting) // The listener may have closed the connection already.
		}
		open = append(open, c)
		if uint64(len(open)) > maxOpen {
			open[0].Close()
			open = open[1:]
		}
		if i%1000 == 999 {
			checkServed()
		}
	}
}

// Feed sends data on conn, ends the sending side, and returns the answer. The test fails if the
// listener does not end the connection then. It is for fuzz tests. conn must have CloseWrite, as TCP and Unix
// connections do.
func Feed(t testing.TB, conn net.Conn, data []byte) []byte {
	t.Helper()
	defer conn.Close()
	_ = conn.SetDeadline(time.Now().Add(Patience))
	go func() {
		_, _ = conn.Write(data) // the listener need not read it all
		_ = conn.(interface{ CloseWrite() error }).CloseWrite()
	}()
	answer, err := io.ReadAll(conn)
	if errors.Is(err, os.ErrDeadlineExceeded) { // Any other error, such as a reset, also ends the connection.
		TimedOut(t, "the listener keeps the connection after %q", data)
	}
	return answer
}

// Dial connects, or ends the test.
func Dial(t testing.TB, network, address string) net.Conn {
	t.Helper()
	conn, err := net.Dial(network, address)
	if err != nil {
		t.Fatal(err)
	}
	return conn
}

// Private fails the test unless path is a socket that only its owner can open.
func Private(t testing.TB, path string) {
	t.Helper()
	if info, err := os.Stat(path); err != nil {
		t.Error(err)
	} else if info.Mode() != os.ModeSocket|0o600 {
		t.Errorf("%s has the mode %v, so strangers may open it", path, info.Mode())
	}
}
