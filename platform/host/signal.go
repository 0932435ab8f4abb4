package host

import (
	"context"
	"os"
	"os/signal"
	"sync"
	"sync/atomic"
	"syscall"

	"golang.org/x/sys/unix"
)

// Context returns a context that is done at the first SIGINT, SIGTERM or SIGHUP. It starts to catch these signals only
// when Done or Err is first called. Until then nobody would notice the cancellation, so they end the process as usual.
// That way, Ctrl-C also ends a command that only waits for its standard input.
func Context() context.Context { return &signals{Context: context.Background()} }

// signals is the context that Context returns. It is safe for concurrent use.
type signals struct {
	context.Context
	once sync.Once
	// caught is the context that a signal ends. It is nil until Done or Err is first called.
	caught atomic.Pointer[context.Context]
}

func (s *signals) catch() context.Context {
	s.once.Do(func() {
		// The stop function is dropped, because the signals are caught for the rest of the process.
		ctx, _ := signal.NotifyContext(s.Context, syscall.SIGINT, syscall.SIGTERM, syscall.SIGHUP)
		s.caught.Store(&ctx)
	})
	return *s.caught.Load()
}

func (s *signals) Done() <-chan struct{} { return s.catch().Done() }

func (s *signals) Err() error { return s.catch().Err() }

// Value asks the inner context, because package context uses Value to find the context that Done belongs to. It must
// not begin to catch the signals. Until then there is only context.Background, which has no values.
func (s *signals) Value(key any) any {
	if ctx := s.caught.Load(); ctx != nil {
		return (*ctx).Value(key)
	}
	return nil
}

// reopenStream returns a duplicate of standard output or standard error. Go ends a process that writes to descriptor 1
// or 2 after the reader has gone (package os/signal, "SIGPIPE"). On another descriptor the write only fails, and an
// agent can finish its work. It returns f if the descriptor cannot be duplicated.
func reopenStream(f *os.File, fd int) *os.File {
	own, err := unix.Dup(fd)
	if err != nil {
		return f
	}
	unix.CloseOnExec(own)
	return os.NewFile(uintptr(own), f.Name())
}

// Reloads makes SIGHUP a request to read files again: it arrives on the channel, and no longer ends ctx. ctx must come
// from Context. Other channels that were registered for SIGHUP lose it too.
func Reloads(ctx context.Context) <-chan os.Signal {
	// Done makes ctx catch its signals now, so that Ignore can take SIGHUP away from it. If ctx began to catch them
	// later, SIGHUP would end it after all.
	_ = ctx.Done()
	signal.Ignore(syscall.SIGHUP)
	c := make(chan os.Signal, 1)
	signal.Notify(c, syscall.SIGHUP)
	return c
}
