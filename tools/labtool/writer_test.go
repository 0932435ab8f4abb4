package main

import (
	"encoding/binary"
	"io"
	"net"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"
)

// A fakeServer stands in for PostgreSQL. It has one processor, so a login costs its time even if the client has left.
type fakeServer struct {
	readOnly             string
	loginTime, writeTime time.Duration
	processor            sync.Mutex
	logins, writes       atomic.Int32
}

func (f *fakeServer) start(t *testing.T) (addr string) {
	t.Helper()
	l, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { l.Close() })
	go func() {
		for c, err := l.Accept(); err == nil; c, err = l.Accept() {
			go f.serve(c)
		}
	}()
	return l.Addr().String()
}

func (f *fakeServer) serve(c net.Conn) {
	defer c.Close()
	answer := func(work time.Duration, value string) {
		f.processor.Lock()
		defer f.processor.Unlock()
		time.Sleep(work)
		row := binary.BigEndian.AppendUint32([]byte("D"), uint32(10+len(value)))
		row = binary.BigEndian.AppendUint32(append(row, 0, 1), uint32(len(value)))
		_, _ = c.Write(append(row, value+"Z\x00\x00\x00\x05I"...))
	}
	var length uint32
	for kind := []byte{0}; binary.Read(c, binary.BigEndian, &length) == nil; _, _ = c.Read(kind) {
		body, _ := io.ReadAll(io.LimitReader(c, int64(length)-4))
		switch {
		case kind[0] == 0:
			f.logins.Add(1)
			answer(f.loginTime, "")
		case strings.HasPrefix(string(body), "show"):
			answer(0, f.readOnly)
		case kind[0] == 'Q':
			f.writes.Add(1)
			answer(f.writeTime, noRow)
		}
	}
}

// writeUntil runs a writer until a condition holds after an acknowledged write.
func writeUntil(t *testing.T, done func() bool, hosts ...string) {
	t.Helper()
	ended := make(chan struct{})
	end := sync.OnceFunc(func() { close(ended) })
	note := func(words ...any) {
		if words[0] == "ok" && done() {
			end()
		}
	}
	go writer{hosts: hosts, pace: usualPace, lastRow: new(atomic.Int64), note: note}.run(t.Context())
	select {
	case <-ended:
		return
	case <-time.After(2 * answerLimit):
		t.Fatal("the writes were not acknowledged")
	}
}

func TestWriter_WaitsForASlowServer(t *testing.T) {
	t.Parallel()
	slow := &fakeServer{loginTime: dialLimit + silenceLimit, writeTime: 2 * silenceLimit}
	writeUntil(t, func() bool { return true }, slow.start(t))
	if n := slow.logins.Load(); n != 1 {
		t.Errorf("the writer has logged in %d times, want once", n)
	}
}

func TestWriter_FindsEveryWritableHost(t *testing.T) {
	t.Parallel()
	standby, one, other := &fakeServer{readOnly: "on"}, &fakeServer{readOnly: "off"}, &fakeServer{readOnly: "off"}
	writeUntil(t, func() bool { return standby.logins.Load() > 0 && one.writes.Load() > 0 && other.writes.Load() > 0 },
		standby.start(t), one.start(t), other.start(t))
	if n := standby.writes.Load(); n != 0 {
		t.Errorf("the standby got %d writes", n)
	}
}
