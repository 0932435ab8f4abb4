package storage

import (
	"context"
	"fmt"
	"path"
	"slices"
	"strconv"
	"strings"

	"github.com/haobox/haobox/applets/rgmanager/agents"
	"github.com/haobox/haobox/internal/util/lazyregexp"
)

// This file deals with a group that LVM calls partial. LVM says "missing" of three kinds of disks: one that is gone,
// one that its own settings hide from it, and one that was gone when the metadata was last written. Only the first
// kind is ever removed from a mirror, because that cannot be undone.
//
// A group is a volume group, and g.partial says that this node does not see all its disks. A leg is one of the hidden
// volumes of which a mirror or RAID volume consists. g.report returns one row for each line of lvs or vgs, with the
// requested fields in their order. If it fails, it returns no rows, so a loop over them may come before the check of
// its error.

// Names of hidden volumes: lvm(8), "Valid names".
var (
	// redundantName matches those that a group can do without, if enough others are left.
	redundantName = lazyregexp.New(`_(rimage|rmeta|mimage|mlog|pmspare)`)
	// legName has the name of a mirror or RAID volume, and the number of one of its legs.
	legName = lazyregexp.New(`^\[(.+)_(?:rimage|rmeta|mimage)_(\d+)\]$`)
)

// keepsData reports whether a volume with a missing disk still has all its data, lvmraid(7).
// missing says for each of its legs whether that lacks a disk.
func keepsData(segtype string, missing map[int]bool) bool {
	lost, pair := 0, false
	for leg := range missing {
		if missing[leg] {
			lost++
			pair = pair || missing[leg^1] // raid10 mirrors leg 0 on leg 1, leg 2 on leg 3, and so on
		}
	}
	switch kind, _, _ := strings.Cut(segtype, "_"); kind {
	case "linear", "striped", "raid0":
		return false
	case "mirror", "raid1":
		return lost < len(missing)
	case "raid4", "raid5":
		return lost <= 1
	case "raid6":
		return lost <= 2
	case "raid10":
		return !pair
	}
	return true // The data of a pool or a cache is in hidden volumes, which checkData judges by themselves.
}

// layoutRow is what lvs says about the layout of a volume. The name of a hidden volume is in brackets.
type layoutRow struct {
	name, segtype string
	// partial says that one of its disks is missing.
	partial bool
}

// readLayout returns the layout of all volumes, including the hidden ones.
func (g *volumeGroup) readLayout(ctx context.Context, c *agents.Call) (all []layoutRow, err error) {
	rows, err := g.report(ctx, c, "lvs", []string{"lv_name", "segtype", "lv_health_status"}, "-a")
	for _, f := range rows {
		all = append(all, layoutRow{name: f[0], segtype: f[1], partial: f[2] == "partial"})
	}
	return all, err
}

// checkData fails if this node lacks a disk with data of which there is no other copy.
func (g *volumeGroup) checkData(ctx context.Context, c *agents.Call) error {
	if !g.partial {
		return nil
	}
	rows, err := g.readLayout(ctx, c)
	for _, f := range rows {
		if !f.partial || redundantName().MatchString(f.name) {
			continue
		}
		name, missing := strings.Trim(f.name, "[]"), map[int]bool{}
		for _, hidden := range rows {
			if m := legName().FindStringSubmatch(hidden.name); m != nil && m[1] == name {
				leg, _ := strconv.Atoi(m[2]) // The pattern matches only digits.
				missing[leg] = missing[leg] || hidden.partial
			}
		}
		if !keepsData(f.segtype, missing) {
			return agents.Fail(agents.Generic, "HA LVM:  A disk of %s/%s is missing on this node", c.Param("vg_name"),
				name)
		}
	}
	return err
}

// diskState says why LVM calls a disk missing.
type diskState int

const (
	// diskUnknown is the state of a disk for which the devices of this node could not be searched.
	diskUnknown diskState = iota
	// diskGone is that of a disk whose label no readable device of this node has.
	diskGone
	// diskExcluded is that of a disk that is here, but that LVM does not use. The devices file may lack it, a filter
	// may reject it, or it may be a path of a multipath device that is not set up.
	diskExcluded
	// diskReturned is that of a disk that LVM sees, but that the metadata still marks as missing.
	diskReturned
)

// missingDisk is a physical volume that LVM calls missing.
type missingDisk struct {
	uuid  string
	state diskState
	// device has the disk's label, if the disk is excluded or has returned.
	device string
	// cause is why the state is unknown.
	cause error
}

// fault says what is wrong with the disk, and after a semicolon what to do.
func (d missingDisk) fault(c *agents.Call) error {
	var text string
	switch vg := c.Param("vg_name"); d.state {
	case diskUnknown:
		text = fmt.Sprintf(`LVM does not find the disk %s of %s, and the search for it failed: %v; `+
			`"blkid -t UUID=%[1]s" shows whether this node has it`, d.uuid, vg, d.cause)
	case diskGone:
		text = fmt.Sprintf(`This node lacks the disk %s of %s; attach it, or if it is lost for good, `+
			`run "vgreduce --removemissing --mirrorsonly --force %[2]s" where the service is running`, d.uuid, vg)
	case diskExcluded:
		text = fmt.Sprintf(`%s is a disk of %s, but LVM on this node does not use it; `+
			`run "lvmdevices --adddev %[1]s" if there is a devices file, or else "pvs %[1]s" to see why`, d.device, vg)
	case diskReturned:
		text = fmt.Sprintf(`%s is back, but %s still marks it as missing; `+
			`run "vgextend --restoremissing %[2]s %[1]s" on the node that owns the group`, d.device, vg)
	}
	return agents.Fail(agents.Generic, "HA LVM:  %s", text)
}

// missingDisks lists the disks that LVM calls missing now, and searches this node for each.
func (g *volumeGroup) missingDisks(ctx context.Context, c *agents.Call) (missing []missingDisk, err error) {
	if !g.partial {
		return nil, nil
	}
	rows, err := g.report(ctx, c, "vgs", []string{"pv_uuid", "pv_name", "pv_attr"})
	for _, f := range rows {
		switch {
		case !strings.HasSuffix(f[2], "m"): // The attributes of a missing disk end with "m"; see pvs(8).
			continue
		case path.IsAbs(f[1]): // LVM has found a device for it.
			missing = append(missing, missingDisk{uuid: f[0], state: diskReturned, device: f[1]})
		default:
			missing = append(missing, searchDisk(ctx, c, f[0]))
		}
	}
	return missing, err
}

// searchDisk looks for the label of a physical volume on all devices, whatever LVM's settings say.
func searchDisk(ctx context.Context, c *agents.Call, uuid string) missingDisk {
	found, err := scanDisks(ctx, c, "UUID="+uuid)
	if err != nil {
		return missingDisk{uuid: uuid, cause: err}
	}
	// The paths of a multipath disk have its label too. The advice must name the device on top of them.
	height := func(d disk) int { return len(devicesAbove(c, kernelName(c, d.path))) }
	slices.SortStableFunc(found, func(a, b disk) int { return height(a) - height(b) })
	for _, d := range found {
		// blkid may have read the label of a dead disk from the kernel's cache.
		readable, err := isReadable(ctx, c, d.path)
		if err != nil {
			return missingDisk{uuid: uuid, cause: err}
		}
		if readable {
			return missingDisk{uuid: uuid, state: diskExcluded, device: d.name}
		}
	}
	return missingDisk{uuid: uuid, state: diskGone}
}

// firstFault returns the fault of the first disk that is in one of some states, or nil.
func firstFault(c *agents.Call, disks []missingDisk, states ...diskState) error {
	for _, d := range disks {
		if slices.Contains(states, d.state) {
			return d.fault(c)
		}
	}
	return nil
}

// checkComplete fails if any disk is missing, even one that the mirrors can do without: a start would cost them a leg.
// The error is about the first such disk.
func (g *volumeGroup) checkComplete(ctx context.Context, c *agents.Call) error {
	missing, err := g.missingDisks(ctx, c)
	if len(missing) == 0 {
		return err
	}
	if missing[0].state == diskGone { // The advice to remove it is safe only if the mirrors have all the data.
		if err := g.checkData(ctx, c); err != nil {
			return err
		}
	}
	return missing[0].fault(c)
}

// checkClaimable fails if this node must not write to the group. LVM would record its missing disks in the metadata,
// and all other nodes would treat them as missing too.
//
// The agent does not override the settings that exclude a disk: they also keep LVM from a stale copy of it.
func (g *volumeGroup) checkClaimable(ctx context.Context, c *agents.Call) error {
	missing, err := g.missingDisks(ctx, c)
	if err == nil {
		err = firstFault(c, missing, diskExcluded)
	}
	if err != nil {
		return err
	}
	return g.checkData(ctx, c)
}

// changeOrRepair runs a program that may refuse a partial group. If it does, it runs again after a repair.
func (g *volumeGroup) changeOrRepair(ctx context.Context, c *agents.Call, program string, args ...string) error {
	err := g.change(ctx, c, program, args...)
	if err == nil || !g.partial {
		return err
	}
	c.Warn(err)
	if err := g.repair(ctx, c); err != nil {
		return err
	}
	return g.change(ctx, c, program, args...)
}

// repair restores the disks that have returned, and removes those that are gone from the mirrors. A removal cannot be
// undone, so the disks first get time to appear. Nothing is removed while any disk is excluded or in an unknown state.
func (g *volumeGroup) repair(ctx context.Context, c *agents.Call) error {
	missing, err := g.awaitDisks(ctx, c)
	if err != nil {
		return err
	}
	if err := firstFault(c, missing, diskUnknown, diskExcluded); err != nil {
		return err
	}
	if err := g.restoreDisks(ctx, c, missing); err != nil {
		return err
	}
	if !slices.ContainsFunc(missing, func(d missingDisk) bool { return d.state == diskGone }) {
		return nil
	}
	if err := g.checkData(ctx, c); err != nil { // More disks may have gone meanwhile.
		return err
	}
	vg := c.Param("vg_name")
	c.Warnf("Removing the missing disks from the mirrors of %s", vg)
	c.Warn(g.change(ctx, c, "vgreduce", "--removemissing", "--mirrorsonly", "--force", vg))
	return nil // The caller repeats its command, which shows whether the repair was enough.
}

// awaitDisks gives the disks that are gone time to appear, and returns the last result of missingDisks.
func (g *volumeGroup) awaitDisks(ctx context.Context, c *agents.Call) (missing []missingDisk, err error) {
	// The wait takes at most half of the action's time, so that the repair has the rest. The result of Await only
	// repeats what missing says. An error of missingDisks ends the wait, and is returned in err.
	_ = c.Await(ctx, min(deviceWait, c.Budget(2*deviceWait)/2), func() error {
		missing, err = g.missingDisks(ctx, c)
		return firstFault(c, missing, diskGone)
	})
	return missing, err
}

// restoreDisks clears the mark of the disks that have returned. The legs of a RAID volume record which of them is
// stale, lvmraid(7). Those of the old type "mirror" do not, so there a person has to decide.
func (g *volumeGroup) restoreDisks(ctx context.Context, c *agents.Call, missing []missingDisk) error {
	for _, d := range missing {
		if d.state != diskReturned {
			continue
		}
		rows, err := g.readLayout(ctx, c)
		if err != nil {
			return err
		}
		if slices.ContainsFunc(rows, func(f layoutRow) bool { return f.segtype == "mirror" && f.partial }) {
			return d.fault(c)
		}
		c.Noticef("Restoring %s to %s", d.device, c.Param("vg_name"))
		if err := g.change(ctx, c, "vgextend", "--restoremissing", c.Param("vg_name"), d.device); err != nil {
			return err
		}
	}
	return nil
}
