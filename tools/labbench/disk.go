//go:build linux

package main

import (
	"context"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"strings"

	"github.com/haobox/haobox/platform/sandbox"
)

// diskSize is that of the quorum disk, in bytes: the 10 MB that qdisk(5) recommends.
const diskSize = 10 << 20

// diskMaster matches the line of the master in "haobox quorum disk show", and captures its node ID.
var diskMaster = regexp.MustCompile(`(?m)^ *(\d) Master `)

// diskLoss measures the outage of a web service when z/VM logs its node off. The cluster has two nodes and a quorum
// disk, like the example in Sine Nomine's HAO installation guide. name is that of the figure. The service runs on
// the master of the quorum disk for "disk-master", and on the other node otherwise.
func (l *lab) diskLoss(ctx context.Context, name string) error {
	file := filepath.Join(stageDir, name)
	if err := os.WriteFile(file, make([]byte, diskSize), 0o600); err != nil {
		return err
	}
	disk, err := sandbox.Loop(file)
	if err != nil {
		return err
	}
	defer disk.Close()
	out, err := exec.CommandContext(ctx, l.Haobox, "mkqdisk", "-y", "-c", disk.Name(), "-l", "lab").CombinedOutput()
	if err != nil {
		return fmt.Errorf("mkqdisk: %w: %s", err, out)
	}
	defer func() {
		l.end()
		l.totem = shortToken
	}()
	l.totem = manualToken // These are corosync's timeouts in that example.
	l.totem.disk = disk.Name()
	const defaultFenceRace, serviceCount = "", 2
	if err := l.startHaobox(ctx, storyServices, defaultFenceRace, serviceCount); err != nil {
		return err
	}
	master, err := l.awaitDiskMaster(ctx, disk.Name())
	if err != nil {
		return err
	}
	victim, other, err := l.node(master)
	if err != nil {
		return err
	}
	if name != "disk-master" {
		victim = other
	}
	if err := l.gather(ctx, victim, "web"); err != nil { // It moves the service to the victim.
		return err
	}
	// crash takes down whichever node serves the URL, and prints the figure.
	_, _, survivor, err := l.crash(ctx, name, webURL)
	if err == nil && survivor == victim {
		return fmt.Errorf("%s: the service did not run on %s", name, victim.Name)
	}
	return err
}

// awaitDiskMaster waits until both nodes are on the quorum disk, and returns the name of its master.
func (l *lab) awaitDiskMaster(ctx context.Context, device string) (master string, err error) {
	err = eventually(ctx, "both nodes are on the quorum disk, and one is its master", func() error {
		pause(ctx, settle)
		out, err := l.nodes[0].command(ctx, l.Haobox, "quorum", "disk", "show", device)
		match := diskMaster.FindStringSubmatch(out)
		bothThere := match != nil && strings.Contains(out, " Running ") // That is the state of the other node.
		if err != nil || !bothThere {
			return fmt.Errorf("the disk has %q (%v)", out, err)
		}
		master = "n" + match[1]
		return nil
	})
	return master, err
}
