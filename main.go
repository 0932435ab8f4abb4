// Haobox keeps services on IBM Z, and anywhere Linux runs, available. It is
// one static binary; the name it is called by chooses the applet, so a
// symlink named fence_zvmip is the fence agent and one named clustat is the
// status command. "haobox NAME ..." works without a symlink.
package main

import (
	"os"

	"github.com/haobox/haobox/applets"
	"github.com/haobox/haobox/internal/util/exit"
	"github.com/haobox/haobox/platform/host"
)

func main() { os.Exit(run()) }

// run returns the exit status of the applet chosen by os.Args.
func run() int {
	host.Settle() // It makes the process independent of the caller's umask and PATH.
	env := host.Env()
	defer host.End(env) // It flushes the log.
	return exit.Status(applets.Main(host.Context(), env, os.Args), env.Stderr)
}
