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

// Crowd is the number of strangers that each listener must stand.
const Crowd = 5000

// Strangers opens Crowd connections with dial. In turn they send one of says, which may be
// empty, and then stay silent. After each 1,000 it calls client, which must be served. If
// descriptors are short, the oldest strangers leave.
func Strangers(t testing.TB, dial func() (net.Conn, error), says []string, client func()) {
	t.Helper()
	var limit syscall.Rlimit
	if err := syscall.Getrlimit(syscall.RLIMIT_NOFILE, &limit); err != nil {
		t.Fatal(err)
	}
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
		if tcp, is := c.(*net.TCPConn); is {
			_ = tcp.SetLinger(0) // it leaves no port in TIME_WAIT
		}
		if text := says[i%len(says)]; text != "" {
			_, _ = io.WriteString(c, text) // it may have been sent away
		}
		open = append(open, c)
		if uint64(len(open)) > limit.Cur/4 {
			open[0].Close()
			open = open[1:]
		}
		if i%1000 == 999 {
			client()
		}
	}
}

// Feed sends data on conn, ends the sending side, and returns the answer. The test fails if the
// listener does not end the connection then. It is for fuzz tests.
func Feed(t testing.TB, conn net.Conn, data []byte) []byte {
	t.Helper()
	defer conn.Close()
	_ = conn.SetDeadline(time.Now().Add(Patience))
	go func() {
		_, _ = conn.Write(data) // the listener need not read it all
		_ = conn.(interface{ CloseWrite() error }).CloseWrite()
	}()
	answer, err := io.ReadAll(conn)
	if errors.Is(err, os.ErrDeadlineExceeded) {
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
