//go:build linux

// This file is each node's part in moving an application's files to a shared disk. The node that leads the change of
// the configuration calls these operations: Survey describes the local folders, Inspect the disk, and Copy copies.
// Record keeps the digest of a copy until the change has succeeded, so that a later attempt can tell our copy from
// real data.

package appdata

import (
	"context"
	"crypto/sha256"
	"errors"
	"fmt"
	"io/fs"
	"net/netip"
	"os"
	"time"

	"github.com/haobox/haobox/applets/rgmanager/agents"
	"github.com/haobox/haobox/applets/rgmanager/agents/storage"
	"github.com/haobox/haobox/internal/util/access"
	"github.com/haobox/haobox/internal/util/rpc"
	"github.com/haobox/haobox/platform"
	"github.com/haobox/haobox/platform/blockdev"
	"github.com/haobox/haobox/platform/filetree"
)

const (
	// listLimit bounds the listing of a folder or a disk. Our choice: enough for many millions of files.
	listLimit = 15 * time.Minute
	// recordFolder has the digest of each copy whose change has not succeeded. It has to outlive a boot.
	recordFolder = "/var/lib/haobox/copies"
	// usedMark begins the record of a copy that may have data which its original lacks.
	usedMark = "used:"
)

// These operations are a member's part in a Handover.
var (
	Survey = rpc.Operation[SurveyRequest, Report]{
		Name: "data.survey", Permission: access.Root, ReadOnly: true, Limit: listLimit,
		Summary: "Report whether an application is running on this node, and which files it has.",
	}
	Inspect = rpc.Operation[Mount, Disk]{
		Name: "data.inspect", Permission: access.Root, Limit: listLimit,
		Summary: "Report what is on a shared disk that no node is using.",
	}
	Copy = rpc.Operation[CopyRequest, []string]{
		Name: "data.copy", Permission: access.Root, Limit: rpc.WaitLimit,
		Summary: "Copy a directory to a shared disk that no node is using, and verify the copy.",
	}
	Record = rpc.Operation[RecordRequest, rpc.None]{
		Name: "data.record", Permission: access.Root,
		Summary: "Record that a copy on a shared disk may be replaced, or remove that record.",
	}
)

// SurveyRequest is the input of Survey.
type SurveyRequest struct {
	Units []string `json:"units,omitempty"`
	// Mounts are those that the change adds.
	Mounts []Mount `json:"mounts,omitempty"`
	// Disks has a mount for each name of a device that the service uses.
	Disks []Mount `json:"disks,omitempty"`
	// Shared are all mount points of the new configuration.
	Shared []string `json:"shared,omitempty"`
	// OnlyDisks asks only whether the disks are in use.
	OnlyDisks bool `json:"only_disks,omitempty"`
}

// Report is what a node knows about an application.
type Report struct {
	Node    string `json:"-"`
	Running bool   `json:"running,omitempty"`
	// Folders are the mount points, by Mount.Dir.
	Folders map[string]Folder `json:"folders,omitempty"`
	// LocalState are the folders outside SurveyRequest.Shared that the application writes to.
	LocalState []string `json:"local_state,omitempty"`
	// Listeners are the addresses on which it accepts TCP connections, such as "127.0.0.1:3306".
	Listeners []string `json:"listeners,omitempty"`
	// Synonyms are two names in SurveyRequest.Disks that lead to the same device, or nil.
	Synonyms []string `json:"synonyms,omitempty"`
}

// Folder is a future mount point on one node.
type Folder struct {
	filetree.Summary
	// Exists is false if the folder is missing, or if something is mounted there, because no agent mounts over that.
	Exists bool `json:"exists,omitempty"`
	// Target is where the folder is if a symbolic link leads to it, and otherwise "".
	Target string `json:"target,omitempty"`
	// Customized says that its owner or mode differ from those of a new file system.
	Customized bool `json:"customized,omitempty"`
	// Writer names a process that has one of its files open for writing, or is "".
	Writer string `json:"writer,omitempty"`
	// Abandoned is the digest of a copy that this node has made for a change that has failed, or "". It begins with
	// usedMark if the service has changed that copy.
	Abandoned string `json:"abandoned,omitempty"`
	// DiskInUse and GroupActive say that this node holds the device, or one of the service's volume groups.
	DiskInUse   bool `json:"disk_in_use,omitempty"`
	GroupActive bool `json:"group_active,omitempty"`
}

// worthCopying reports whether the folder differs from an empty disk, or may do so once its server has stopped.
func (f Folder) worthCopying(running bool) bool {
	if running {
		return f.Exists
	}
	return f.Entries > 0 || f.Customized
}

// Disk is the content of a shared file system.
type Disk struct {
	filetree.Summary
	// Room is how many bytes a copy can have at most.
	Room uint64 `json:"room"`
	// Split says that the disk has several directories. The Summary is then that of the one that was asked for.
	Split bool `json:"split,omitempty"`
	// FilesAtRoot says that such a directory was asked for, but the disk has the files of a single one.
	FilesAtRoot bool `json:"files_at_root,omitempty"`
}

// RecordRequest is the input of Record.
type RecordRequest struct {
	Dir string `json:"dir"`
	// Digest becomes Folder.Abandoned.
	Digest string `json:"digest,omitempty"`
	// Used says that the service has run on the copy.
	Used bool `json:"used,omitempty"`
}

// Target implements rpc.Targeted.
func (r RecordRequest) Target() string { return r.Dir }

// Target implements rpc.Targeted.
func (m Mount) Target() string { return m.Dir }

// Node carries out the operations on this machine.
type Node struct{ Env platform.Env }

// machine returns the means to find out whether a block device is in use.
func machine() agents.Machine { return agents.Machine{DeviceInUse: blockdev.Held} }

// Survey is the handler of the operation Survey. It returns in time even if a folder is on a disk that hangs.
func (n Node) Survey(ctx context.Context, in SurveyRequest) (Report, error) {
	var r Report // The goroutine may outlive this call, so r is read only after it has finished.
	done := make(chan error, 1)
	go func() { done <- n.survey(ctx, in, &r) }()
	select {
	case err := <-done:
		return r, err
	case <-ctx.Done():
		return Report{}, ctx.Err()
	}
}

func (n Node) survey(ctx context.Context, in SurveyRequest, r *Report) error {
	running, pids, err := n.runningUnit(ctx, in.Units)
	if err != nil {
		return err
	}
	*r = Report{Running: running != "", Folders: map[string]Folder{}, LocalState: n.localState(pids, in.Shared)}
	for _, at := range n.listeners(pids) {
		r.Listeners = append(r.Listeners, netip.AddrPortFrom(at.Addr().Unmap(), at.Port()).String())
	}
	r.Synonyms = n.synonyms(ctx, in.Disks)
	for _, m := range in.Mounts {
		var f Folder
		if m.Replaces == "" && !in.OnlyDisks { // Otherwise the cluster mounts a disk there, or nobody has asked.
			f, err = n.examineFolder(ctx, m.Dir)
		}
		if err == nil && (!m.Managed || m.Extends) { // Otherwise the cluster's use of the device does not matter.
			f.DiskInUse, err = m.InUse(ctx, n.Env, machine())
		}
		if err != nil {
			return err
		}
		for _, group := range m.Groups {
			active, err := storage.IsGroupActive(n.Env, group)
			if err != nil {
				return err
			}
			f.GroupActive = f.GroupActive || active
		}
		r.Folders[m.Dir] = f
	}
	return nil
}

// synonyms returns two names of the same device, or nil. A device that this node cannot see now is left out.
func (n Node) synonyms(ctx context.Context, disks []Mount) []string {
	if len(disks) < 2 {
		return nil
	}
	names := map[string]string{}
	for _, m := range disks {
		device, err := m.Device(ctx, n.Env)
		if err != nil {
			continue
		}
		if first, seen := names[device]; seen {
			return []string{first, m.Source()}
		}
		names[device] = m.Source()
	}
	return nil
}

// resolve returns a folder as the kernel names it, and whether something is mounted there.
func (n Node) resolve(dir string) (real string, mounted bool) {
	c := &agents.Call{Env: n.Env}
	mounts, _ := agents.Mounts(c) // Without the table, the folder is examined like any other.
	real = c.ResolveMountPoint(dir, mounts)
	return real, agents.MountAt(mounts, real) != nil
}

// examineFolder describes the local files at a future mount point. It is no error if the folder is missing, or if
// something is mounted there: Exists is then false.
func (n Node) examineFolder(ctx context.Context, dir string) (f Folder, err error) {
	real, mounted := n.resolve(dir)
	if mounted {
		return f, nil
	}
	if real != dir {
		f.Target = real
	}
	tree := treeAt(n.Env.FS.Path(real))
	f.Summary, err = tree.Summarize(ctx)
	if errors.Is(err, fs.ErrNotExist) {
		return f, nil
	}
	if f.Files > 0 {
		f.Writer = n.writerIn(real)
	}
	record, _ := n.Env.FS.ReadFile(recordFile(dir)) // Without a record, whatever the disk has counts as data.
	f.Exists, f.Customized, f.Abandoned = true, tree.Customized(), string(record)
	return f, err
}

// Inspect is the handler of the operation Inspect.
func (n Node) Inspect(ctx context.Context, m Mount) (d Disk, err error) {
	describe := func(root string) (err error) {
		d, err = describeDisk(ctx, m, root)
		return err
	}
	_, mounted := n.resolve(m.Dir)
	switch {
	case m.Live && mounted && !m.Extends:
		d.Summary, err = treeAt(n.Env.FS.Path(m.Dir)).Summarize(ctx)
	case m.Live:
		err = m.VisitMounted(ctx, n.Env, describe)
	default:
		err = m.Visit(ctx, n.Env, machine(), storage.Peek, describe)
	}
	return d, err
}

// locate returns where the files of a mount are, or would be, on the disk with a root.
func locate(m Mount, root string) (dir string, split bool, err error) {
	disk := storage.DiskRoot(root)
	if m.Type == "fs" {
		split, err = disk.IsSplit()
	}
	if split && disk.Interrupted() {
		err = errors.New("a change of its directories was interrupted; the next start of its service repairs that")
	}
	if split || m.hasSubdir() {
		return disk.Dir(m.subdir()), split, err
	}
	return root, split, err
}

func describeDisk(ctx context.Context, m Mount, root string) (d Disk, err error) {
	dir, split, err := locate(m, root)
	if err != nil {
		return d, err
	}
	size, free, err := treeAt(root).Space()
	if err != nil {
		return d, err
	}
	d.Room, d.Split = free, split
	if dir != root && !split {
		d.FilesAtRoot, err = storage.DiskRoot(root).HasFilesAtRoot()
		return d, err
	}
	// An interrupted copy may have left its staging folder. The next copy deletes that first, so it may have up to the
	// whole disk.
	if _, err := os.Lstat(dir + "/" + stagingName); err == nil {
		d.Room = size
	}
	d.Summary, err = treeAt(dir).Summarize(ctx)
	if errors.Is(err, fs.ErrNotExist) { // The disk does not have that directory yet.
		return d, nil
	}
	return d, err
}

func recordFile(dir string) string {
	return fmt.Sprintf("%s/%x", recordFolder, sha256.Sum256([]byte(dir)))
}

// Record is the handler of the operation Record. It saves the digest of a copy, or removes the record if the digest is
// empty. If the service has run on the copy, and the digest differs from the saved one, the record gets usedMark.
func (n Node) Record(_ context.Context, in RecordRequest) (rpc.None, error) {
	if in.Digest == "" {
		return rpc.None{}, os.RemoveAll(n.Env.FS.Path(recordFile(in.Dir)))
	}
	copied, _ := n.Env.FS.ReadFile(recordFile(in.Dir)) // Without it, the copy counts as changed.
	if in.Used && in.Digest != string(copied) {
		in.Digest = usedMark + in.Digest
	}
	if err := n.Env.FS.MkdirAll(recordFolder, 0o700); err != nil {
		return rpc.None{}, err
	}
	return rpc.None{}, n.Env.FS.WriteFile(recordFile(in.Dir), []byte(in.Digest), 0o600)
}
