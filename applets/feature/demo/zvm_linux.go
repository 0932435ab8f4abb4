// This file runs smapid, the simulated z/VM, for a demo.

package demo

import (
	"bytes"
	"context"
	"fmt"
	"os"
	"strings"
	"time"

	"github.com/haobox/haobox/applets/fence_zvm/smapid"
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

// zvm is a running smapid, which is a child of this process.
type zvm struct {
	// port is the TCP port that fence agents connect to.
	port string
	proc platform.Process
	// ended gets one value, when the process has ended.
	ended chan platform.Result
	// client controls the simulator through zvmSocket.
	client smapid.Client
}

// startZVM starts smapid with further options, and waits until it listens on a free port of the IP address ip. self is
// the running binary, and dir is the demo's folder. After a success, the caller must call stop.
func (t tool) startZVM(ctx context.Context, self, dir, ip string, options ...string) (*zvm, error) {
	const ready = "/ready" // smapid takes dir as its root folder, so the paths that it gets are below dir.
	var errs bytes.Buffer
	proc, err := t.env.Runner.Start(ctx, platform.Cmd{
		Path: self, Grace: stopGrace, Stderr: &errs, Env: append(t.env.Environ(), host.RootVariable+"="+dir),
		Args: append([]string{"smapid", "--listen", "tcp:" + ip + ":0", "--authorize", "CMANAGER:SECRET",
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
		if port, ok := readyPort(dir+ready, ip); ok {
			z.port = port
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

// readyPort returns the port from smapid's ready file, or false while there is no such file. smapid writes the file
// atomically, with a line "listen SYSTEM tcp:IP:PORT", so the port is never missing.
func readyPort(file, ip string) (port string, ok bool) {
	text, err := os.ReadFile(file)
	_, rest, found := strings.Cut(string(text), ip+":")
	if err != nil || !found {
		return "", false
	}
	return strings.Fields(rest)[0], true
}

// stop ends smapid, and waits for that. Call it only once.
func (z *zvm) stop() {
	_ = z.proc.Signal(os.Interrupt) // It may have ended already.
	<-z.ended
}
