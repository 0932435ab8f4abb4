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

// diskMaster matches the line of the master in "haobox quorum disk show".
var diskMaster = regexp.MustCompile(`(?m)^ *(\d) Master `)

// diskLoss measures a logoff in the manual's cluster. The service runs on the master of
// the quorum disk for "disk-master", and on the other node otherwise.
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
	if out, err := exec.CommandContext(ctx, l.Haobox, "mkqdisk", "-y", "-c", disk.Name(), "-l", "lab").
		CombinedOutput(); err != nil {
		return fmt.Errorf("mkqdisk: %w: %s", err, out)
	}
	defer func() { l.end(); l.totem = shortToken }()
	l.totem = manualToken
	l.totem.disk = disk.Name()
	if err := l.startHaobox(ctx, storyServices, "", 2); err != nil {
		return err
	}
	var master string
	if err := eventually(ctx, "both nodes are on the quorum disk, and one is its master", func() error {
		pause(ctx, settle)
		out, err := l.nodes[0].command(ctx, l.Haobox, "quorum", "disk", "show", disk.Name())
		m := diskMaster.FindStringSubmatch(out)
		bothThere := m != nil && strings.Contains(out, " Running ")
		if err != nil || !bothThere {
			return fmt.Errorf("the disk has %q (%v)", out, err)
		}
		master = "n" + m[1]
		return nil
	}); err != nil {
		return err
	}
	victim, other, err := l.node(master)
	if err != nil {
		return err
	}
	if name != "disk-master" {
		victim = other
	}
	if err := l.gather(ctx, victim, "web"); err != nil {
		return err
	}
	_, _, survivor, err := l.crash(ctx, name, webURL)
	if err == nil && survivor == victim {
		return fmt.Errorf("%s: the service did not run on %s", name, victim.Name)
	}
	return err
}
