//go:build linux

package mkqdisk

import (
	"context"
	"errors"
	"fmt"
	"io"
	"strconv"
	"strings"
	"time"
	"unicode"

	"github.com/haobox/haobox/applets/qdiskd/device"
	"github.com/haobox/haobox/applets/qdiskd/quorumdisk"
	"github.com/haobox/haobox/internal/util/phrase"
	"github.com/haobox/haobox/platform"
	"github.com/haobox/haobox/platform/blockdev"
)

const (
	// writeLimit bounds one block: a disk that is slower cannot carry
	// heartbeats. slowAfter is when a person is told that it takes long. Our choice.
	writeLimit = 2 * time.Minute
	slowAfter  = 3 * time.Second
	// maxProbeOutput bounds what is read from blkid, in bytes. Our choice.
	maxProbeOutput = 4 << 10
)

// create formats a quorum disk. Unlike cman's mkqdisk ("the original"), it makes all its checks before it asks for
// confirmation. --force skips the checks that the device is not in use.
func (c command) create(ctx context.Context) error {
	if len(c.label) > quorumdisk.MaxLabel {
		return failed("the label has %d characters: use at most %d (the original truncated it, "+
			"so that no configuration matched)", len(c.label), quorumdisk.MaxLabel)
	}
	if strings.ContainsFunc(c.label, unicode.IsControl) {
		return failed("the label %q has control characters; use only letters, digits and punctuation", c.label)
	}
	path := c.env.FS.Path(c.device)
	var usesErr error
	if !c.force {
		var uses []string
		uses, usesErr = blockdev.Uses(path, blockdev.SystemRoots(c.env.FS.Path))
		if len(uses) > 0 {
			return failed("%s is %s: choose another device, or use --force to overwrite it",
				c.device, strings.Join(uses, ", "))
		}
	}
	o := blockdev.Options{Write: true}
	if c.force {
		o.File = 512 // Accept a regular file too, with sectors of this size.
	}
	dev, err := blockdev.Open(path, o)
	if err != nil {
		return failed("%v", err)
	}
	defer dev.Close()
	// This error is reported only now, because the error of Open is clearer for a device that cannot be opened.
	if usesErr != nil {
		return failed("check whether %s is in use: %v: use --force to overwrite it anyway", c.device, usesErr)
	}
	if need := quorumdisk.MinSize(dev.SectorSize()); dev.Size() < need {
		return failed("%s is too small: it has %d bytes and a quorum disk needs %d", c.device, dev.Size(), need)
	}
	d := &progressDisk{blockdev.Limit(dev, writeLimit), c}
	_, probeErr := quorumdisk.Probe(d)
	isQuorumDisk := probeErr == nil
	if isQuorumDisk && !c.force {
		var ids []string
		for _, id := range device.ActiveWriters(ctx, c.env.Clock, d) {
			ids = append(ids, strconv.Itoa(id))
		}
		if len(ids) > 0 {
			return failed("%s is the quorum disk of a running cluster, node %s writes to it: "+
				"stop qdiskd there, or use --force", c.device, strings.Join(ids, ", "))
		}
	}
	if !isQuorumDisk {
		c.warnOfContent(ctx)
	}
	return c.format(d, probeErr)
}

// warnOfContent names what blkid(8) finds on the disk. It writes to standard error, because scripts expect the
// original's text on standard output.
func (c command) warnOfContent(ctx context.Context) {
	out := &platform.Head{Limit: maxProbeOutput}
	args := []string{"blkid", "-p", "-o", "export", "--", c.device}
	if _, err := c.env.Runner.Run(ctx, platform.Cmd{
		Path: args[0], Args: args, Stdout: out, Limit: device.ProbeLimit,
	}); err != nil {
		return // The prompt for confirmation warns of the loss anyway.
	}
	if what := contentOf(out.String()); what != "" {
		fmt.Fprintf(c.env.Stderr, "mkqdisk: warning: %s contains %s, which will be destroyed\n", c.device, what)
	}
}

// contentOf puts the tags that blkid has printed into words. It returns "" for an empty disk.
func contentOf(export string) string {
	tags := map[string]string{}
	for line := range strings.Lines(export) {
		key, value, _ := strings.Cut(strings.TrimSpace(line), "=")
		tags[key] = value
	}
	switch {
	case tags["USAGE"] == "filesystem":
		return "a file system (" + tags["TYPE"] + ")"
	case tags["TYPE"] != "":
		return "data (" + tags["TYPE"] + ")"
	case tags["PTTYPE"] != "":
		return "a partition table (" + tags["PTTYPE"] + ")"
	}
	return ""
}

// format asks for confirmation and writes the disk. probeErr is nil if the disk is a quorum disk already.
func (c command) format(d *progressDisk, probeErr error) error {
	host, err := c.env.Hostname()
	if err != nil {
		return failed("get the hostname: %v", err)
	}
	fmt.Fprintf(c.env.Stdout, "Writing new quorum disk label '%s' to %s.\nWARNING: About to destroy all data on %s; "+
		"proceed [N/y] ? ", c.label, c.device, c.device)
	if !c.yes {
		answer := make([]byte, 1)
		if n, _ := io.ReadFull(c.env.Stdin, answer); n != 1 || answer[0] != 'y' {
			fmt.Fprintln(c.env.Stdout, "Good thinking.")
			return nil
		}
	}
	switch {
	case probeErr == nil:
		fmt.Fprintln(c.env.Stdout, "Warning: Initializing previously initialized partition")
	case errors.Is(probeErr, quorumdisk.ErrOldDisk):
		fmt.Fprintln(c.env.Stdout, "Warning: Red Hat Cluster Manager 1.2.x header found")
	}
	now := max(c.env.Clock.Now().Unix(), 0) // The time on the disk is unsigned.
	err = quorumdisk.Format(d, quorumdisk.Header{Host: host, Label: c.label}, uint64(now), func(id int) {
		fmt.Fprintf(c.env.Stdout, "Initializing status block for node %d...\n", id)
	})
	var node *quorumdisk.NodeError
	switch {
	case errors.As(err, &node):
		fmt.Fprintf(c.env.Stdout, "Error writing node ID block %d\n", node.Node)
		return failed("%v", err)
	case err != nil:
		return failed("write the header: %v", err)
	}
	return nil
}

// progressDisk tells a person when the disk takes long.
type progressDisk struct {
	*blockdev.Limited
	c command
}

// WriteAt writes one block, and prints a line every slowAfter while it waits. The loop ends because Limited gives up
// after writeLimit.
func (p *progressDisk) WriteAt(b []byte, offset int64) error {
	done := make(chan error)
	go func() { done <- p.Limited.WriteAt(b, offset) }()
	for waited := slowAfter; ; waited += slowAfter {
		after, stop := p.c.env.Clock.After(slowAfter)
		select {
		case err := <-done:
			stop()
			return err
		case <-after:
			fmt.Fprintf(p.c.env.Stderr, "%s: %s has not answered for %v; the limit is %v\n",
				name, p.c.device, phrase.Duration(waited), phrase.Duration(writeLimit))
		}
	}
}
