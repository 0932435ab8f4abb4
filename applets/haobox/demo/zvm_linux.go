// This file runs smapid, the simulated z/VM, for a demo.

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

const (
	// stopGrace is how long a process of a demo may take to end before it is killed. Our choice.
	stopGrace = 5 * time.Second
	// zvmSocket is where "smapid ctl" reaches the simulator, in the demo's folder.
	zvmSocket = "/smapid.sock"
	// spareGuest is a guest that is not a node.
	spareGuest = "LINUX3"
)

// zvm is smapid as a child.
type zvm struct {
	port   string
	proc   platform.Process
	ended  chan platform.Result
	client smapid.Client
}

// startZVM starts smapid with further options, and waits until it listens on a port of the address at.
func (t tool) startZVM(ctx context.Context, self, dir, at string, options ...string) (*zvm, error) {
	const ready = "/ready" // dir is its root folder
	var errs bytes.Buffer
	proc, err := t.env.Runner.Start(ctx, platform.Cmd{
		Path: self, Grace: stopGrace, Stderr: &errs, Env: append(t.env.Environ(), host.RootVariable+"="+dir),
		Args: append([]string{"smapid", "--listen", "tcp:" + at + ":0", "--authorize", "CMANAGER:SECRET",
			"--control", zvmSocket, "--ready-file", ready}, options...),
	})
	if err != nil {
		return nil, err
	}
	z := &zvm{proc: proc, ended: make(chan platform.Result, 1)}
	z.client.Socket.Dial = dialUnix(dir + zvmSocket)
	go func() {
		res, _ := proc.Wait()
		z.ended <- res
	}()
	limit, stop := t.env.Clock.After(waitLimit)
	defer stop()
	for {
		text, err := os.ReadFile(dir + ready)
		if _, addr, ok := strings.Cut(string(text), at+":"); err == nil && ok {
			z.port, _, _ = strings.Cut(strings.Fields(addr)[0], ",")
			return z, nil
		}
		tick, stopTick := t.env.Clock.After(pollInterval)
		select {
		case <-tick:
		case res := <-z.ended:
			stopTick()
			return nil, fmt.Errorf("smapid ended with exit status %d: %s",
				res.ExitCode, strings.TrimSpace(errs.String()))
		case <-limit:
			stopTick()
			z.stop()
			return nil, fmt.Errorf("smapid was not ready after %v", phrase.Duration(waitLimit))
		case <-ctx.Done():
			stopTick()
			z.stop()
			return nil, ctx.Err()
		}
	}
}

// stop ends smapid.
func (z *zvm) stop() {
	_ = z.proc.Signal(os.Interrupt)
	<-z.ended
}
