//go:build linux

// This file is the heir's side of a Departure. It copies each directory from the shared disk to a folder beside its
// mount point, verifies the copy, and at last swaps the two. Only root can enter the folders with the unfinished
// copies and with the old files, so neither is visible under a new path.

package appdata

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path"
	"slices"
	"strings"
	"syscall"
	"time"

	"github.com/haobox/haobox/applets/rgmanager/agents/initsys"
	"github.com/haobox/haobox/applets/rgmanager/agents/storage"
	"github.com/haobox/haobox/internal/util/access"
	"github.com/haobox/haobox/internal/util/rpc"
	words "github.com/haobox/haobox/internal/util/shell"
	"github.com/haobox/haobox/platform"
	"github.com/haobox/haobox/platform/systemd"
)

const (
	// unitLimit bounds one call of systemctl. Our choice: that of a service's start.
	unitLimit = 5 * time.Minute
	// unitProof is how long a unit has to stay up after its start. Our choice: most faults of a configuration end a
	// server at once.
	unitProof = 2 * time.Second
)

// These operations are a node's part in a Departure.
var (
	CheckHeir = rpc.Operation[ReceiveRequest, rpc.None]{
		Name: "data.check-heir", Permission: access.Root, ReadOnly: true, Limit: listLimit,
		Summary: "Check that this node has the units of a service, and room for its data.",
	}
	Fetch = rpc.Operation[ReceiveRequest, []Parcel]{
		Name: "data.fetch", Permission: access.Root, Limit: rpc.WaitLimit,
		Summary: "Copy the directories of a stopped service from its shared disks, and verify the copies.",
	}
	Install = rpc.Operation[ReceiveRequest, []string]{
		Name: "data.install", Permission: access.Root, Limit: rpc.WaitLimit,
		Summary: "Put those copies in the place of this node's own directories, and keep the old ones.",
	}
	DropCopies = rpc.Operation[ReceiveRequest, rpc.None]{
		Name: "data.drop-copies", Permission: access.Root, Limit: listLimit,
		Summary: "Delete those copies, unless they are installed.",
	}
	SwitchUnits = rpc.Operation[UnitsRequest, rpc.None]{
		Name: "data.switch-units", Permission: access.Root, Limit: rpc.WaitLimit,
		Summary: "Enable and start the units of a service that has left the cluster, or disable them.",
	}
)

// Parcel is a directory on a shared disk.
type Parcel struct {
	Mount
	Bytes uint64 `json:"bytes,omitempty"`
	// Digest is that of the original when Fetch has copied it.
	Digest string `json:"digest,omitempty"`
}

// ReceiveRequest is the input of the heir's operations.
type ReceiveRequest struct {
	// Parcels come before those that are mounted inside them.
	Parcels []Parcel `json:"parcels,omitempty"`
	Units   []string `json:"units,omitempty"`
	Hold    Hold     `json:"hold"`
}

// Target implements rpc.Targeted.
func (r ReceiveRequest) Target() string { return r.Hold.Service }

// UnitsRequest is the input of SwitchUnits.
type UnitsRequest struct {
	Units []string `json:"units"`
	On    bool     `json:"on,omitempty"`
}

// destination says where a parcel goes on this node.
type destination struct {
	Parcel
	// dir is its mount point without symbolic links.
	dir string
	// staging is the folder for unfinished copies, and staged the parcel's own below that.
	staging, staged string
	// inner says that it lies inside another parcel, and is installed with that.
	inner bool
}

func (n Node) destinations(parcels []Parcel) (all []destination) {
	for _, p := range parcels {
		real, _ := n.resolve(p.Dir)
		d := destination{Parcel: p, dir: n.Env.FS.Path(real)}
		outer := d.dir
		if i := slices.IndexFunc(all, func(o destination) bool { return isIn(d.dir, o.dir) }); i >= 0 {
			outer, d.inner = all[i].dir, true
		}
		parent := path.Dir(outer)
		d.staging = path.Join(parent, stagingName)
		d.staged = path.Join(d.staging, strings.TrimPrefix(d.dir, parent))
		all = append(all, d)
	}
	return all
}

// CheckHeir is the handler of the operation CheckHeir.
func (n Node) CheckHeir(ctx context.Context, in ReceiveRequest) (rpc.None, error) {
	for _, name := range in.Units {
		units, err := systemd.Manager{}.Describe(ctx, name)
		if err != nil {
			return rpc.None{}, err
		}
		if units[0].Load != "loaded" {
			return rpc.None{}, fmt.Errorf("%s is %s there; choose another node for --data-to", name, units[0].Load)
		}
	}
	return rpc.None{}, checkRoom(ctx, n.destinations(in.Parcels))
}

// checkRoom fails unless each file system of this node has room for all that goes there.
func checkRoom(ctx context.Context, all []destination) error {
	needed := map[uint64]uint64{} // by device
	for _, d := range all {
		dir := path.Dir(d.staging)
		info, err := os.Stat(dir)
		for errors.Is(err, fs.ErrNotExist) { // The service has never run here.
			dir = path.Dir(dir)
			info, err = os.Stat(dir)
		}
		if err != nil {
			return err
		}
		_, free, err := treeAt(dir).Space()
		if err != nil {
			return err
		}
		// Fetch first deletes what a lost attempt has left. Mostly there is no such folder.
		left, _ := treeAt(d.staged).Summarize(ctx)
		d.Bytes -= min(d.Bytes, left.Bytes)
		device := info.Sys().(*syscall.Stat_t).Dev
		needed[device] += d.Bytes
		if needed[device] > free {
			return fmt.Errorf("the data needs %s in %s, which has room for only %s; make room, "+
				"or choose another node for --data-to", size(needed[device]), dir, size(free))
		}
	}
	return nil
}

// Fetch is the handler of the operation Fetch. It returns the parcels with their digests.
func (n Node) Fetch(ctx context.Context, in ReceiveRequest) (parcels []Parcel, err error) {
	err = n.whileHeld(ctx, &in.Hold, func(ctx context.Context) (err error) {
		parcels, err = n.fetchAll(ctx, in.Parcels)
		return err
	})
	return parcels, err
}

func (n Node) fetchAll(ctx context.Context, parcels []Parcel) (fetched []Parcel, err error) {
	all := n.destinations(parcels)
	removeStaging(all)
	for _, d := range all {
		err := n.readParcel(ctx, d.Parcel, func(dir string) (err error) {
			d.Digest, err = n.fetch(ctx, dir, d)
			return err
		})
		if err != nil {
			removeStaging(all)
			return nil, fmt.Errorf("copy %s: %w", d.Dir, err)
		}
		fetched = append(fetched, d.Parcel)
	}
	return fetched, nil
}

// readParcel calls do with the folder that has a parcel's files.
func (n Node) readParcel(ctx context.Context, p Parcel, do func(dir string) error) error {
	mounted := false
	err := p.Visit(ctx, n.Env, machine(), storage.Read, func(root string) error {
		mounted = true
		dir, _, err := locate(p.Mount, root)
		if err != nil {
			return err
		}
		return do(dir)
	})
	if err != nil && !mounted {
		return fmt.Errorf("%w; if a node has crashed with the disk, start the service once to repair it", err)
	}
	return err
}

// fetch copies the folder from, verifies the copy, and returns the digest of the original.
func (n Node) fetch(ctx context.Context, from string, d destination) (digest string, err error) {
	original := treeAt(from)
	original.IgnoreXattrs = d.ignoredXattrs()
	content, err := original.Summarize(ctx)
	if err != nil {
		return "", err
	}
	if err := cmp.Or(os.MkdirAll(path.Dir(d.staging), 0o755), makePrivate(d.staging)); err != nil {
		return "", err
	}
	rpc.Progress(ctx, fmt.Sprintf("copying %s from %s (%s); interrupting this keeps the service in the cluster",
		d.Dir, d.Source(), size(content.Bytes)))
	if err := n.copyTree(ctx, from, d.staged, content.Bytes); err != nil {
		return "", err
	}
	if err := dropSkipped(d.staged); err != nil {
		return "", err
	}
	if err := cmp.Or(original.CopyAttributes(d.staged), treeAt(d.staged).Sync()); err != nil {
		return "", err
	}
	if err := original.Verify(ctx, d.staged); err != nil {
		return "", fmt.Errorf("verify the copy: %w", err)
	}
	return content.Digest, nil
}

// makePrivate makes a folder that only this user can enter, unless there is one. Its parent may belong to the
// application, so it accepts nothing else under that name.
func makePrivate(dir string) error {
	err := os.Mkdir(dir, 0o700)
	if !errors.Is(err, fs.ErrExist) {
		return err
	}
	info, err := os.Lstat(dir)
	if err != nil {
		return err
	}
	isOurs := int(info.Sys().(*syscall.Stat_t).Uid) == os.Geteuid()
	if !info.IsDir() || !isOurs || info.Mode().Perm() != 0o700 {
		return fmt.Errorf("%s is in the way", dir)
	}
	return nil
}

// dropSkipped deletes from a copy what is not the application's data, such as lost+found. The disk still has it.
func dropSkipped(dir string) error {
	entries, err := os.ReadDir(dir)
	data, namesErr := treeAt(dir).Names()
	if err != nil || namesErr != nil {
		return cmp.Or(err, namesErr)
	}
	for _, e := range entries {
		if _, isData := slices.BinarySearch(data, e.Name()); !isData {
			err = errors.Join(err, os.RemoveAll(dir+"/"+e.Name()))
		}
	}
	return err
}

func removeStaging(all []destination) {
	for _, d := range all {
		_ = os.RemoveAll(d.staging) // What stays only takes room, and the verification would find it.
	}
}

// DropCopies is the handler of the operation DropCopies.
func (n Node) DropCopies(_ context.Context, in ReceiveRequest) (rpc.None, error) {
	release, err := n.lockCopies() // A Fetch that is still running deletes its copies itself.
	if err == nil {
		removeStaging(n.destinations(in.Parcels))
		release()
	}
	return rpc.None{}, err
}

// Install is the handler of the operation Install. It returns lines that say what it has done.
func (n Node) Install(ctx context.Context, in ReceiveRequest) (notes []string, err error) {
	err = n.whileHeld(ctx, &in.Hold, func(ctx context.Context) (err error) {
		notes, err = n.installAll(ctx, in.Parcels)
		return err
	})
	return notes, err
}

func (n Node) installAll(ctx context.Context, parcels []Parcel) (notes []string, err error) {
	all := n.destinations(parcels)
	defer removeStaging(all)
	for _, d := range all {
		err := n.readParcel(ctx, d.Parcel, func(dir string) error {
			now, err := treeAt(dir).Summarize(ctx)
			if err == nil && now.Digest != d.Digest {
				return fmt.Errorf("%s has changed since it was copied", d.Dir)
			}
			return err
		})
		if err != nil {
			return nil, err
		}
	}
	aside := asidePrefix + n.Env.Clock.Now().UTC().Format("20060102-150405")
	for _, d := range all {
		note := fmt.Sprintf("copied %s from %s, and verified the copy", d.Dir, d.Source())
		if !d.inner {
			kept, err := n.install(context.WithoutCancel(ctx), d, aside)
			if err != nil {
				return notes, fmt.Errorf("put the copy of %s in place: %w", d.Dir, err)
			}
			if kept != "" {
				note += "; the node's older files are now in " + words.Word(kept)
			}
		}
		notes = append(notes, note)
	}
	return notes, nil
}

// install swaps a directory for its copy. It returns where the old one is now, or "" if that was missing or empty.
func (n Node) install(ctx context.Context, d destination, aside string) (kept string, err error) {
	if err := syscall.Rmdir(d.dir); err != nil && !errors.Is(err, fs.ErrNotExist) {
		kept = path.Join(path.Dir(d.dir), aside, path.Base(d.dir))
		if err := makePrivate(path.Dir(kept)); err != nil {
			return "", err
		}
		// Unlike rename(2), mv also moves a folder from the lower layer of an overlay file system.
		complaint := platform.Head{Limit: maxComplaint}
		result, err := n.Env.Runner.Run(ctx,
			platform.Cmd{Path: "mv", Args: []string{"mv", "-T", "--", d.dir, kept}, Stderr: &complaint})
		if err != nil || !result.OK() {
			return "", cmp.Or(err, errors.New(strings.TrimSpace(complaint.String())))
		}
	}
	if err := os.Rename(d.staged, d.dir); err != nil {
		return kept, err
	}
	return kept, treeAt(d.dir).Sync()
}

// systemctlLine returns the command with which a person enables or disables units at once.
func systemctlLine(verb string, units []string) string {
	return "systemctl " + verb + " --now " + words.Join(units)
}

// SwitchUnits is the handler of the operation SwitchUnits.
func (n Node) SwitchUnits(ctx context.Context, in UnitsRequest) (rpc.None, error) {
	switchUnit := n.disableUnit
	if in.On {
		switchUnit = n.startUnit
	}
	for _, name := range in.Units {
		group, err := initsys.UnitGroupOf(ctx, systemd.Manager{}.Describe, name)
		if err == nil {
			err = switchUnit(ctx, group)
		}
		if err != nil {
			return rpc.None{}, err
		}
	}
	return rpc.None{}, nil
}

func (n Node) systemctl() systemd.Ctl { return systemd.Ctl{Runner: n.Env.Runner, Limit: unitLimit} }

// disableUnit stops and disables a unit, with its parts and all that would start them.
func (n Node) disableUnit(ctx context.Context, group *initsys.UnitGroup) error {
	for _, u := range slices.Concat(group.Triggers, group.Members()) {
		var err error
		if u.File == "enabled" || strings.HasPrefix(u.Source, "/etc/init.d/") {
			err = n.systemctl().Run(ctx, "disable", "--", u.Name)
		}
		if err == nil && u.Alive() {
			err = n.systemctl().Run(ctx, "stop", "--", u.Name)
		}
		if err != nil {
			return fmt.Errorf("disable %s: %w", u.Name, err)
		}
	}
	return nil
}

// startUnit enables and starts a unit, and reads the effect back.
func (n Node) startUnit(ctx context.Context, group *initsys.UnitGroup) error {
	unit := group.Unit
	if unit.File == "disabled" || strings.HasPrefix(unit.Source, "/etc/init.d/") {
		if err := n.systemctl().Run(ctx, "enable", "--", unit.Name); err != nil {
			return fmt.Errorf("enable %s: %w", unit.Name, err)
		}
	}
	start := []string{"start", "--", unit.Name}
	for _, trigger := range group.Triggers {
		if trigger.File == "enabled" {
			start = append(start, trigger.Name)
		}
	}
	if err := n.systemctl().Run(ctx, start...); err != nil {
		return fmt.Errorf("start %s: %w", unit.Name, err)
	}
	if err := n.Env.Clock.Sleep(ctx, unitProof); err != nil {
		return err
	}
	after, err := systemd.Manager{}.Describe(ctx, unit.Name)
	if err != nil {
		return err
	}
	if u := after[0]; u.Active != "active" && (!u.OneShot || u.Skipped || u.Failure != "") {
		return fmt.Errorf("%s is %s after its start", u.Name, u.Active)
	}
	return nil
}
