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
	// storyVariable is in the environment of all processes of a story; its value
	// is the folder of its files.
	storyVariable = "HAOBOX_STORY"
	// storyFile in a folder says that it is one of a story, which may be removed.
	storyFile = ".story"
)

// storyMark is the variable that tells the processes of the story in dir.
func storyMark(dir string) string { return storyVariable + "=" + dir }

func (t tool) demoGuard() *cli.Command {
	return &cli.Command{Name: "guard", Hidden: true, Usage: "a helper process of the demos",
		Action: func(c *cli.Context) error {
			return t.guard(c.Args().First())
		}}
}

// guard is that process: when its standard input ends, the demo is over.
// A process between fork and exec still holds the other end of that pipe.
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
