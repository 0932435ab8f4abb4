//go:build linux

// Package mkqdisk is the command that creates quorum disks and lists them. Its output and exit statuses are those of
// cman's mkqdisk, which the comments call "the original".
package mkqdisk

import (
	"context"
	"errors"
	"fmt"
	"io"
	"log/slog"
	"strings"
	"syscall"
	"time"

	"github.com/haobox/haobox/applets/applet"
	"github.com/haobox/haobox/applets/qdiskd/device"
	"github.com/haobox/haobox/applets/qdiskd/quorumdisk"
	"github.com/haobox/haobox/internal/util/exit"
	"github.com/haobox/haobox/platform"
	"github.com/haobox/haobox/platform/blockdev"
)

// Applet is the command.
var Applet = applet.Applet{
	Name: name, Section: 8, Class: applet.Tool,
	Summary: "create and list quorum disks",
	Run:     run,
}

const (
	name  = "mkqdisk"
	usage = "usage: mkqdisk -L | -f <label> | -c <device> -l <label>"
	// exitUsage and exitFailed are the original's 1 and -1.
	exitUsage  = 1
	exitFailed = 255
)

// command is one run. Its request has the parsed options.
type command struct {
	env platform.Env
	request
}

func run(ctx context.Context, env platform.Env, args []string) error {
	return parse(ctx, env, args, func(r request) error { return command{env, r}.run(ctx) })
}

func (c command) run(ctx context.Context) error {
	switch {
	case c.list || c.find:
		return c.show()
	case !c.hasDevice && !c.hasLabel:
		fmt.Fprintln(c.env.Stdout, usage)
		return exit.With(exitUsage)
	case !c.hasDevice || !c.hasLabel:
		fmt.Fprintln(c.env.Stdout, "Both a device and a label are required")
		return exit.With(exitUsage)
	}
	return c.create(ctx)
}

// logf writes a line of a level to standard error.
func (c command) logf(level slog.Level, format string, args ...any) {
	if platform.Severity(level) <= c.verbosity {
		fmt.Fprintf(c.env.Stderr, format+"\n", args...)
	}
}

// failed returns the error for a failure. Unlike the original, it gives the reason.
func failed(format string, args ...any) error {
	return exit.Errorf(exitFailed, name+": "+format, args...)
}

// show lists all quorum disks (-L), or with c.find those that have the label (-f).
func (c command) show() error {
	roots := blockdev.SystemRoots(c.env.FS.Path)
	var denied error
	// trouble is called for each device that cannot be read or is no quorum disk. The scan goes on after it.
	trouble := func(path string, err error) {
		if errors.Is(err, syscall.EACCES) {
			denied = err
		}
		level := platform.LevelErr
		if device.NotQuorumDisk(err) {
			level = platform.LevelDebug
		}
		c.logf(level, "qdisk_validate: %s: %v", path, err)
	}
	found, err := device.QuorumDisks(roots, trouble)
	if err != nil {
		return failed("%v", err)
	}
	matches := 0
	for _, f := range found {
		if c.find && f.Header.Label != c.label {
			continue
		}
		matches++
		if _, err := io.WriteString(c.env.Stdout, stanza(f)); err != nil {
			return failed("write the output: %v", err)
		}
		if c.verbosity >= platform.Severity(platform.LevelInfo) {
			c.blocks(f)
		}
	}
	switch {
	case matches > 0:
		return nil
	case denied != nil: // The disk may be among the devices that could not be opened.
		return failed("%v: run as root to scan all devices", denied)
	case c.find:
		return failed("no quorum disk has the label %q; mkqdisk -L lists all", c.label)
	}
	return failed("there is no quorum disk")
}

// stanza is the listing of one disk.
func stanza(f device.FoundDisk) string {
	var b strings.Builder
	for _, p := range f.Paths {
		fmt.Fprintf(&b, "%s:\n", p)
	}
	h := f.Header
	fmt.Fprintf(&b, "\tMagic:                eb7a62c2\n\tLabel:                %s\n\tCreated:              %s\n"+
		"\tHost:                 %s\n\tKernel Sector Size:   %d\n",
		h.Label, ctime(h.Created), h.Host, f.Sector)
	if h.Version2 {
		fmt.Fprintf(&b, "\tRecorded Sector Size: %d\n\n", h.SectorSize)
	}
	return b.String()
}

// ctime is ctime(3): in the local time zone.
func ctime(seconds uint64) string {
	return time.Unix(int64(seconds), 0).Local().Format("Mon Jan _2 15:04:05 2006")
}

// blocks prints the status blocks of nodes that are not in state None.
func (c command) blocks(f device.FoundDisk) {
	d, err := blockdev.Open(f.Path(), blockdev.Options{})
	if err != nil {
		c.logf(platform.LevelErr, "%s: %v", name, err)
		return
	}
	defer d.Close()
	all := quorumdisk.ReadAll(blockdev.Limit(d, device.ProbeLimit), nil) // With nil, it allocates its buffer.
	for id := 1; id <= quorumdisk.MaxNodes; id++ {
		switch b := all.Node(id); {
		case b.Err != nil:
			c.logf(platform.LevelErr, "Error reading node ID block %d: %v", id, b.Err)
		case b.Status.State != quorumdisk.StateNone:
			io.WriteString(c.env.Stderr, quorumdisk.StatusText(b.Status, ctime))
		}
	}
}
