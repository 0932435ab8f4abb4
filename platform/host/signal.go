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

// Context returns a context that is done at the first SIGINT, SIGTERM or
// SIGHUP. They are caught from the first time somebody asks whether it is
// done: until then there is nothing to end in order, and they end the process.
// So Ctrl-C also ends a command that only waits for its standard input.
func Context() context.Context { return &signals{Context: context.Background()} }

// signals is the context of Context. Safe for concurrent use.
type signals struct {
	context.Context
	once sync.Once
	// caught is the context that signals end, nil before the first question.
	caught atomic.Pointer[context.Context]
}

func (s *signals) catch() context.Context {
	s.once.Do(func() {
		ctx, _ := signal.NotifyContext(s.Context, syscall.SIGINT, syscall.SIGTERM, syscall.SIGHUP)
		s.caught.Store(&ctx)
	})
	return *s.caught.Load()
}

func (s *signals) Done() <-chan struct{} { return s.catch().Done() }

func (s *signals) Err() error { return s.catch().Err() }

// Value has no value of its own; package context asks for the context that
// Done belongs to.
func (s *signals) Value(key any) any {
	if ctx := s.caught.Load(); ctx != nil {
		return (*ctx).Value(key)
	}
	return nil
}

// reopenStream returns standard output or standard error under a descriptor of its
// own: the run time ends a process that writes to the descriptor 1 or 2 after
// the reader is gone (package os/signal, "SIGPIPE"), and for an agent that is
// an error of the write. f is returned if it is not open.
func reopenStream(f *os.File, fd int) *os.File {
	own, err := unix.Dup(fd)
	if err != nil {
		return f
	}
	unix.CloseOnExec(own)
	return os.NewFile(uintptr(own), f.Name())
}

// Reloads makes SIGHUP a request to read files again: it arrives on the channel,
// and no longer ends ctx, which comes from Context.
func Reloads(ctx context.Context) <-chan os.Signal {
	_ = ctx.Done() // It starts to catch signals now, and not after the next line.
	signal.Ignore(syscall.SIGHUP)
	c := make(chan os.Signal, 1)
	signal.Notify(c, syscall.SIGHUP)
	return c
}
