// This file has the guard, a process that cleans up after a demo even if the demo is killed. The demo holds the
// writing end of the guard's standard input. When that pipe closes, the guard kills all processes that have the demo's
// mark in their environment, and removes the demo's folder. "Story" means one run of a demo.

package demo

import (
	"io"
	"os"
	"path/filepath"

	"github.com/urfave/cli/v2"

	"github.com/haobox/haobox/applets/internal/cmdline"
	"github.com/haobox/haobox/internal/util/exit"
	"github.com/haobox/haobox/platform/proc"
)

const (
	// storyVariable is in the environment of all processes of a story. Its value is the story's folder.
	storyVariable = "HAOBOX_STORY"
	// storyFile marks a folder as that of a story. The guard refuses to remove a folder without it.
	storyFile = ".story"
)

// storyMark returns the entry of the environment by which the processes of the story in dir are recognized.
func storyMark(dir string) string { return storyVariable + "=" + dir }

func (t tool) demoGuard() *cli.Command {
	return &cli.Command{Name: "guard", Hidden: true, Usage: "a helper process of the demos",
		Action: func(c *cli.Context) error {
			return t.guard(c.Args().First())
		}}
}

// guard waits for the end of its standard input, and then cleans up. A process that the demo has forked, but that has
// not yet called exec, still holds the pipe open. So the guard does not miss a process that has no mark yet.
func (t tool) guard(dir string) error {
	if _, err := os.Stat(filepath.Join(dir, storyFile)); err != nil {
		return exit.Errorf(cmdline.ExitUsage, "haobox demo guard: only a demo may start it: %v", err)
	}
	if _, err := io.Copy(io.Discard, t.env.Stdin); err != nil {
		return cmdline.Fail("haobox demo guard: %v", err)
	}
	proc.KillMarked(storyMark(dir))
	if err := os.RemoveAll(dir); err != nil {
		return cmdline.Fail("haobox demo guard: %v", err)
	}
	return nil
}
