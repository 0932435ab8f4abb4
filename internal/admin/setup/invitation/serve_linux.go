// This file is "haobox invitations", which does systemd's job on a machine without it.

package invitation

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"os"
	"os/exec"
	"strconv"
	"sync"
	"syscall"
	"time"

	"github.com/haobox/haobox/internal/api"
	"github.com/haobox/haobox/platform"
)

// idlePause is between two looks at whether an invitation is open. Our choice.
const idlePause = time.Second

// Serve runs ricci on a port until no invitation is open.
func Serve(ctx context.Context, env platform.Env, port int) error {
	var all sync.WaitGroup
	defer all.Wait()
	running, stop := context.WithCancelCause(ctx)
	defer stop(nil)
	ricci := func(args ...string) {
		cmd := exec.CommandContext(running, "/proc/self/exe")
		cmd.Args, cmd.Env, cmd.Stderr = append([]string{"ricci", "-f"}, args...), env.Environ(), env.Stderr
		if uid := os.Geteuid(); uid != 0 {
			cmd.Args = append(cmd.Args, "-u", strconv.Itoa(uid))
		}
		cmd.Cancel, cmd.WaitDelay = func() error { return cmd.Process.Signal(syscall.SIGTERM) }, changeLimit
		cmd.SysProcAttr = &syscall.SysProcAttr{Pdeathsig: syscall.SIGTERM}
		all.Go(func() { stop(fmt.Errorf("ricci has exited: %w", cmp.Or(cmd.Run(), errors.New("it was stopped")))) })
	}
	if !workerIsRunning(ctx, env) {
		ricci("--worker")
	}
	for range platform.Poll(running, env.Clock, memberPause, greetLimit) {
		if workerIsRunning(running, env) {
			break
		}
	}
	ricci("-p", strconv.Itoa(port))
	for open := true; open; {
		open = anyOpen(env)
		if env.Clock.Sleep(running, idlePause) != nil { // The last pause is for the last reply.
			break
		}
	}
	if ctx.Err() != nil {
		return nil
	}
	return context.Cause(running)
}

func workerIsRunning(ctx context.Context, env platform.Env) bool {
	conn, err := api.NewClient(env.FS).Dial(ctx, api.NodeAPI)
	return err == nil && conn.Close() == nil
}
