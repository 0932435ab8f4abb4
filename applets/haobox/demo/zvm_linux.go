package demo

import (
	"bytes"
	"context"
	"fmt"
	"os"
	"strings"
	"time"

	"github.com/haobox/haobox/internal/sim/smapid"
	"github.com/haobox/haobox/internal/util/phrase"
	"github.com/haobox/haobox/platform"
	"github.com/haobox/haobox/platform/host"
)

// Limits of the demonstration: a machine that is busy may be slow, but not
// that slow.
const (
	readyLimit = 20 * time.Second
	stopGrace  = 5 * time.Second
)

// zvm is smapid as a child.
type zvm struct {
	port   string
	proc   platform.Process
	ended  chan platform.Result
	client smapid.Client
}

// startZVM starts smapid with guests, which listens on a port of the address at,
// and waits until it is ready.
func (t tool) startZVM(
	ctx context.Context, self, dir, at, guests string, logoff time.Duration, more ...string,
) (*zvm, error) {
	const socket, ready = "/smapid.sock", "/ready" // dir is its root folder
	var errs bytes.Buffer
	proc, err := t.env.Runner.Start(ctx, platform.Cmd{
		Path: self, Grace: stopGrace, Stderr: &errs, Env: append(t.env.Environ(), host.RootVariable+"="+dir),
		Args: append(
			[]string{"smapid", "--listen", "tcp:" + at + ":0", "--guests", guests, "--authorize", "CMANAGER:SECRET",
				"--control", socket, "--ready-file", ready, "--logoff-delay", logoff.String()}, more...),
	})
	if err != nil {
		return nil, err
	}
	z := &zvm{proc: proc, ended: make(chan platform.Result, 1)}
	z.client.Socket.Dial = dialUnix(dir + socket)
	go func() {
		res, _ := proc.Wait()
		z.ended <- res
	}()
	limit, stop := t.env.Clock.After(readyLimit)
	defer stop()
	for {
		text, err := os.ReadFile(dir + ready)
		if _, addr, ok := strings.Cut(string(text), at+":"); err == nil && ok {
			z.port, _, _ = strings.Cut(strings.Fields(addr)[0], ",")
			return z, nil
		}
		tick, stopTick := t.env.Clock.After(10 * time.Millisecond)
		select {
		case <-tick:
		case res := <-z.ended:
			stopTick()
			return nil, fmt.Errorf("smapid ended with exit status %d: %s",
				res.ExitCode, strings.TrimSpace(errs.String()))
		case <-limit:
			stopTick()
			z.stop()
			return nil, fmt.Errorf("smapid was not ready after %v", phrase.Duration(readyLimit))
		case <-ctx.Done():
			stopTick()
			z.stop()
			return nil, ctx.Err()
		}
	}
}

// log is the operator's log so far.
func (z *zvm) log(ctx context.Context) ([]smapid.LogLine, error) {
	lines, err := z.client.Log(ctx, 0, 0)
	if err != nil {
		return nil, fmt.Errorf("read the operator's log from smapid: %w", err)
	}
	return lines, nil
}

// stop ends smapid.
func (z *zvm) stop() {
	_ = z.proc.Signal(os.Interrupt)
	<-z.ended
}
