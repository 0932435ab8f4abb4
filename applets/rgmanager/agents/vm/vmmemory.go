// This file handles the saved memory of a guest. That memory contains the caches of its file systems, so resuming it
// after the disk has changed corrupts the disk. Booting the guest instead does no more harm than a power cut.
//
// A stop saves the memory to a "snapshot", and records a "stamp" (size and time of the last write) of that file and of
// each disk. A start resumes the guest only if all stamps are unchanged.

package vm

import (
	"context"
	"errors"
	"fmt"
	"path"
	"strings"

	"github.com/haobox/haobox/applets/rgmanager/agents"
	"github.com/haobox/haobox/internal/util/xmldoc"
	"github.com/haobox/haobox/platform/sizelimit"
)

// stampSuffix, after the name of a snapshot, names the file with the stamps of the snapshot and of the guest's disks.
const stampSuffix = ".disks"

// snapshot returns the file that a stop saves the guest to, or "" if none is configured. The parameter snapshot has
// the absolute path of that file, or of a folder in which the file is named after the guest.
func (g *guest) snapshot() string {
	snap := g.c.Param("snapshot")
	if !path.IsAbs(snap) {
		return ""
	}
	if info, err := g.c.Env.FS.Stat(snap); err == nil && info.IsDir() {
		return path.Join(snap, g.c.Param("name"))
	}
	return snap
}

// stamp returns a line with the size of a file and the time of its last write. Only a regular file keeps track of
// writes from other nodes. It is opened, so that NFS asks its server (nfs(5), "Close-to-open cache consistency").
func (g *guest) stamp(file string) (string, error) {
	info, err := g.c.Env.FS.Stat(file)
	if err != nil {
		return "", err
	}
	if !info.Mode().IsRegular() {
		return "", fmt.Errorf("%s is not a regular file, so writes from another node cannot be detected", file)
	}
	f, err := g.c.Env.FS.Open(file)
	if err != nil {
		return "", err
	}
	defer f.Close()
	info, err = f.Stat()
	if err != nil {
		return "", err
	}
	return fmt.Sprintf("%d:%d %s\n", info.Size(), info.ModTime().UnixNano(), file), nil
}

// diskFiles lists the images that the running guest can write to. It fails if one of them cannot be stamped, because a
// snapshot could never be restored safely then.
func (g *guest) diskFiles(ctx context.Context) (files []string, err error) {
	o, err := g.virsh(ctx, agents.QueryLimit, "dumpxml", "--domain", g.c.Param("name"))
	if err == nil && !o.OK() {
		err = errors.New(o.LastLine())
	}
	if err != nil {
		return nil, err
	}
	doc, err := xmldoc.Parse("the output of virsh dumpxml", []byte(o.Stdout))
	if err != nil {
		return nil, err
	}
	for _, devices := range doc.Root.ChildrenNamed("devices") {
		for _, d := range devices.ChildrenNamed("disk") {
			source := d.Child("source")
			if source == nil || d.Child("readonly") != nil {
				continue
			}
			if !source.Has("file") {
				return nil, fmt.Errorf("writes from another node cannot be detected on a disk of type %s",
					d.Get("type"))
			}
			if _, err := g.stamp(source.Get("file")); err != nil {
				return nil, err
			}
			files = append(files, source.Get("file"))
		}
	}
	return files, nil
}

// save saves the guest to a snapshot, and succeeds if it is off afterwards.
func (g *guest) save(ctx context.Context, snap string) error {
	c := g.c
	files, err := g.diskFiles(ctx)
	if err != nil {
		return err
	}
	c.Infof("Saving virtual machine %s to %s", c.Name, snap)
	o, err := g.virsh(ctx, c.Budget(agents.ActionLimit), "save", "--domain", c.Param("name"), "--file",
		c.Env.FS.Path(snap))
	if err != nil {
		return err
	}
	state, _ := g.state(ctx) // The second result is only a description of the state.
	if !o.OK() || state != vmOff {
		return errors.New(o.Summary())
	}
	if err := g.writeStamps(snap, files); err != nil {
		c.Warnf("Virtual machine %s will boot at its next start: %v", c.Name, err)
	}
	return nil
}

func (g *guest) writeStamps(snap string, disks []string) error {
	var all strings.Builder
	for _, file := range append([]string{snap}, disks...) {
		line, err := g.stamp(file)
		if err != nil {
			return err
		}
		all.WriteString(line)
	}
	return g.c.Env.FS.WriteFile(snap+stampSuffix, []byte(all.String()), 0o600)
}

// staleness says why a snapshot must not be restored, or returns "". An error means that this node cannot tell. The
// snapshot must then be kept, because another node may be able to.
func (g *guest) staleness(snap string) (why string, err error) {
	stamps, err := agents.ReadLimited(g.c, snap+stampSuffix, sizelimit.ServerConfig)
	if err != nil && !agents.IsMissing(err) {
		return "", err
	}
	if len(stamps) == 0 {
		return "the state of its disks was not recorded when it stopped", nil
	}
	for line := range strings.Lines(string(stamps)) {
		_, file, _ := strings.Cut(strings.TrimSuffix(line, "\n"), " ")
		now, err := g.stamp(file)
		if err != nil && !agents.IsMissing(err) {
			return "", err
		}
		if now != line { // now is "" for a file that is missing.
			return file + " has changed since it was saved", nil
		}
	}
	return "", nil
}

// restore resumes the guest from its snapshot, if it has one that fits its disks.
func (g *guest) restore(ctx context.Context) (restored bool, err error) {
	c, snap := g.c, g.snapshot()
	if snap == "" || !c.Exists(snap) {
		return false, nil
	}
	why, err := g.staleness(snap)
	if err != nil {
		return false, fmt.Errorf("compare the disks of %s with its snapshot: %w", c.Name, err)
	}
	if why != "" {
		c.Warnf("Discarding the snapshot %s: %s", snap, why)
	} else {
		c.Infof("Restoring virtual machine %s from %s", c.Name, snap)
		o, err := g.virsh(ctx, c.Budget(agents.ActionLimit), "restore", "--file", c.Env.FS.Path(snap))
		if err != nil {
			return false, err
		}
		if !o.OK() {
			return false, unknownIfNoLibvirt(o,
				agents.Fail(agents.Generic, "restore virtual machine %s from %s: %s", c.Name, snap, o.LastLine()))
		}
	}
	// The snapshot is used up or stale. One that cannot be removed does no harm: once the guest has written to a disk,
	// its stamps are missing or no longer match.
	for _, file := range []string{snap + stampSuffix, snap} {
		if err := c.Env.FS.Remove(file); !agents.IsMissing(err) {
			c.Warn(err) // Warn ignores nil.
		}
	}
	return why == "", nil
}

// discardManagedSave removes the memory that "virsh managedsave" or libvirt-guests.service has saved. A plain "virsh
// start" would resume it, however long the guest has run on other nodes since.
//
// This only protects against a start by hand, so a failure is not an error. The agent itself never resumes that
// memory: boot runs "virsh start --force-boot", or "virsh create" with an XML file.
func (g *guest) discardManagedSave(ctx context.Context) {
	name := g.c.Param("name")
	o, err := g.virsh(ctx, agents.QueryLimit, "dominfo", "--domain", name)
	if err != nil || !strings.Contains(strings.Join(strings.Fields(o.Stdout), " "), "Managed save: yes") {
		return
	}
	g.c.Warnf("Discarding the memory of %s that libvirt has saved: another node may change its disks", g.c.Name)
	g.c.Warn(g.c.ExecChecked(ctx, agents.QueryLimit, "virsh", g.args("managedsave-remove", "--domain", name)...))
}
