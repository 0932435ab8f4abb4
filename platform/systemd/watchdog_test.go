//go:build linux

package systemd

import (
	"fmt"
	"net"
	"os"
	"strconv"
	"testing"
	"time"
)

// watched returns a watchdog of 40 ms, and a function that waits until systemd is told a limit in microseconds.
func watched(t *testing.T) (*Watchdog, func(limit int)) {
	t.Helper()
	name := socketName(t)
	conn := listen(t, name)
	return openAt(name), func(limit int) {
		t.Helper()
		awaitLimit(t, conn, limit)
	}
}

func socketName(t *testing.T) string {
	t.Helper()
	return fmt.Sprint("@haobox-watchdog-", os.Getpid(), t.Name(), time.Now().UnixNano())
}

func listen(t *testing.T, name string) *net.UnixConn {
	t.Helper()
	conn, err := net.ListenUnixgram("unixgram", &net.UnixAddr{Name: name, Net: "unixgram"})
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { conn.Close() })
	return conn
}

func openAt(name string) *Watchdog {
	env := map[string]string{"NOTIFY_SOCKET": name, "WATCHDOG_USEC": "40000",
		"WATCHDOG_PID": strconv.Itoa(os.Getpid())}
	return OpenWatchdog(func(key string) string { return env[key] })
}

func awaitLimit(t *testing.T, conn *net.UnixConn, limit int) {
	t.Helper()
	want, buf := fmt.Sprintf("WATCHDOG_USEC=%d\nWATCHDOG=1", limit), make([]byte, 100)
	_ = conn.SetReadDeadline(time.Now().Add(time.Minute))
	var err error
	for n := 0; string(buf[:n]) != want; {
		if n, err = conn.Read(buf); err != nil {
			t.Fatalf("no message %q: %v", want, err)
		}
	}
}

// A server that waits for clients feeds the watchdog again and again, with the newest limit.
func TestWatchdog_Listener(t *testing.T) {
	t.Parallel()
	w, await := watched(t)
	l, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		t.Fatal(err)
	}
	defer l.Close()
	go func() { _, _ = w.Listener(l).Accept() }()
	await(40000)
	w.Allow(time.Second)
	await(1000000)
	w.Allow(time.Millisecond)
	await(40000)
	w.Disable()
	await(0)
	w.Allow(time.Second)
	w.Disable()
	await(0)
}

// A child inherits the variables, and must not feed its parent's watchdog.
func TestOpenWatchdog_OfAnotherProcess(t *testing.T) {
	t.Parallel()
	env := map[string]string{"NOTIFY_SOCKET": "@x", "WATCHDOG_USEC": "40000", "WATCHDOG_PID": "0"}
	w := OpenWatchdog(func(key string) string { return env[key] })
	if w != nil {
		t.Fatal("it has a watchdog")
	}
	w.Feed()
	w.Allow(time.Second)
	w.Disable()
}

// While systemd reads nothing, no method waits. The last message still arrives.
func TestWatchdog_FullSocket(t *testing.T) {
	t.Parallel()
	w, await := watched(t)
	for w.sendAtOnce([]byte("STATUS=filling the queue")) {
		continue
	}
	w.Feed()
	w.Disable()
	await(0)
}

// A socket that was made after the start is still fed.
func TestWatchdog_NewSocket(t *testing.T) {
	t.Parallel()
	name := socketName(t)
	w := openAt(name)
	conn := listen(t, name)
	w.Feed()
	awaitLimit(t, conn, 40000)
}
