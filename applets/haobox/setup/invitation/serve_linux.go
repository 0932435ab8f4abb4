// This file is "haobox invitations", which lets an invited node reach this one on a machine without systemd. It runs
// ricci, the server of the node API, as two child processes: a privileged worker, and the listener on the network.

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

// idlePause is the time between two checks of whether an invitation is open. Our choice.
const idlePause = time.Second

// Serve runs ricci on a port until no invitation is open or ctx ends. It returns an error if a child process exits
// before that. It stops its children and waits for them before it returns.
func Serve(ctx context.Context, env platform.Env, port int) error {
	var children sync.WaitGroup
	defer children.Wait()
	running, stop := context.WithCancelCause(ctx)
	defer stop(nil)
	startRicci := func(args ...string) {
		cmd := ricciCommand(running, env, args)
		children.Go(func() {
			why := cmp.Or(cmd.Run(), errors.New("it was stopped"))
			stop(fmt.Errorf("ricci has exited: %w", why))
		})
	}
	if !workerIsRunning(ctx, env) {
		startRicci("--worker")
	}
	// Give the worker some time to come up. The listener is started even if it is late.
	for range platform.Poll(running, env.Clock, memberPause, greetLimit) {
		if workerIsRunning(running, env) {
			break
		}
	}
	startRicci("-p", strconv.Itoa(port))
	// One more pause follows the end of the last invitation, so that ricci can send its last reply.
	for open := true; open; {
		open = anyOpen(env)
		if env.Clock.Sleep(running, idlePause) != nil {
			break
		}
	}
	if ctx.Err() != nil {
		return nil
	}
	return context.Cause(running) // It is nil unless a child has exited.
}

// ricciCommand returns a command that runs this binary as ricci, in the foreground. The process gets SIGTERM when ctx
// or this process ends. After the end of ctx, it has changeLimit to finish a change of the cluster before it is
// killed.
func ricciCommand(ctx context.Context, env platform.Env, args []string) *exec.Cmd {
	cmd := exec.CommandContext(ctx, "/proc/self/exe")
	cmd.Args = append([]string{"ricci", "-f"}, args...)
	cmd.Env, cmd.Stderr = env.Environ(), env.Stderr
	if uid := os.Geteuid(); uid != 0 { // Only root can switch to ricci's own user.
		cmd.Args = append(cmd.Args, "-u", strconv.Itoa(uid))
	}
	cmd.Cancel = func() error { return cmd.Process.Signal(syscall.SIGTERM) }
	cmd.WaitDelay = changeLimit
	cmd.SysProcAttr = &syscall.SysProcAttr{Pdeathsig: syscall.SIGTERM}
	return cmd
}

func workerIsRunning(ctx context.Context, env platform.Env) bool {
	conn, err := api.NewClient(env.FS).Dial(ctx, api.NodeAPI)
	return err == nil && conn.Close() == nil
}
