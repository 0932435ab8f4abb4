//go:build linux

// This file copies a folder to a shared disk. The copy goes into a staging folder there, and moves to the root only
// after it has been read back. So a partial copy is never taken for data.

package appdata

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"os"
	"path"
	"strings"
	"time"

	"github.com/haobox/haobox/applets/rgmanager/agents/storage"
	"github.com/haobox/haobox/internal/util/phrase"
	"github.com/haobox/haobox/internal/util/rpc"
	"github.com/haobox/haobox/platform"
	"github.com/haobox/haobox/platform/filetree"
)

// These names in the root of a disk are not the application's data.
const (
	stagingName  = ".haobox-partial-copy"
	asidePrefix  = ".haobox-replaced-"
	lostAndFound = "lost+found"
)

const (
	// progressPause is the time between two lines about a long copy. Our choice.
	progressPause = 15 * time.Second
	// maxComplaint is how many bytes of cp's errors are kept. Only the first line is shown.
	maxComplaint = 4096
)

func treeAt(dir string) filetree.Tree {
	return filetree.Tree{Dir: dir, Skip: []string{stagingName, asidePrefix, lostAndFound}}
}

// CopyRequest is the input of Copy. The disk has to be empty, unless Discard or SetAside says otherwise.
type CopyRequest struct {
	Mount
	// Units must be stopped.
	Units []string `json:"units,omitempty"`
	// Discard is the digest of an earlier copy whose change has not succeeded. If the disk has exactly that content,
	// it is deleted.
	Discard string `json:"discard,omitempty"`
	// SetAside moves the files of the disk into a folder there.
	SetAside bool `json:"set_aside,omitempty"`
	// OnlySplit copies nothing. It moves the files at the root of the disk into the directory Mount.First.
	OnlySplit bool `json:"only_split,omitempty"`
	// Hold is set if the disk belongs to a service of the running configuration.
	Hold *Hold `json:"hold,omitempty"`
}

// copier is one call of Copy.
type copier struct {
	Node
	CopyRequest
	original filetree.Tree
	// content is that of the original, with the server stopped.
	content filetree.Summary
	notes   []string
}

// Copy is the handler of the operation Copy. It returns lines that say what it has done.
func (n Node) Copy(ctx context.Context, in CopyRequest) ([]string, error) {
	var notes []string
	err := n.whileHeld(ctx, in.Hold, func(ctx context.Context) (err error) {
		if in.OnlySplit {
			err := in.Visit(ctx, n.Env, machine(), storage.Write, in.split)
			if err == nil {
				notes = []string{fmt.Sprintf("the files at the root of %s are now in its directory %s; "+
					"the service finds them where it did", in.Source(), storage.DiskRoot("").Dir(in.First))}
			}
			return err
		}
		notes, err = n.copyToDisk(ctx, in)
		return err
	})
	return notes, err
}

// split makes room for further directories on a disk that has the files of Mount.First at its root.
func (m Mount) split(root string) error {
	disk := storage.DiskRoot(root)
	if err := disk.Recover(); err != nil {
		return err
	}
	if split, err := disk.IsSplit(); split || err != nil {
		return err
	}
	return disk.Split(m.First)
}

// visit calls a step of the copy with the folder on the disk that gets the files.
func (c *copier) visit(ctx context.Context, step func(context.Context, string) error) error {
	if err := ctx.Err(); err != nil {
		return err
	}
	return c.Visit(ctx, c.Env, machine(), storage.Write, func(root string) error {
		dir, _, err := locate(c.Mount, root)
		if err == nil && dir != root {
			err = storage.DiskRoot(root).Provide(c.subdir(), c.original.Dir)
		}
		if err != nil {
			return err
		}
		return step(ctx, dir)
	})
}

func (n Node) copyToDisk(ctx context.Context, in CopyRequest) ([]string, error) {
	c, err := n.newCopier(ctx, in)
	if err != nil {
		return nil, err
	}
	steps := []func(context.Context, string) error{c.stage, c.publish}
	if c.content.Entries == 0 {
		steps = []func(context.Context, string) error{c.prepareRoot}
	}
	// Visit mounts the disk for one step and unmounts it again, so that the verification reads the disk and not the
	// cache.
	for _, step := range steps {
		if err := c.visit(ctx, step); err != nil {
			return c.notes, err
		}
	}
	dir, _ := n.resolve(in.Dir) // The second result only says whether something is mounted there.
	if process := n.residentIn(dir); process != "" {
		c.notes = append(c.notes, fmt.Sprintf("warning: %s has its working directory in %s, so it keeps seeing the "+
			"originals; change the directory before you write there", process, in.Dir))
	}
	return c.notes, nil
}

// ignoredXattrs returns the extended attributes that a copy to or from the mount need not keep.
func (m Mount) ignoredXattrs() []string {
	if m.Type == "netfs" || strings.Contains(m.Params["options"], "context=") {
		return append(filetree.OwnXattrs(), "security.selinux") // All files of such a mount have the same label.
	}
	return filetree.OwnXattrs()
}

func (n Node) newCopier(ctx context.Context, in CopyRequest) (c *copier, err error) {
	c = &copier{Node: n, CopyRequest: in, original: treeAt(n.Env.FS.Path(in.Dir))}
	c.original.IgnoreXattrs = in.ignoredXattrs()
	if err := c.checkStopped(ctx); err != nil {
		return nil, err
	}
	c.content, err = c.original.Summarize(ctx)
	return c, err
}

// checkStopped fails if the original may be changing.
func (c *copier) checkStopped(ctx context.Context) error {
	// An error comes last: even if systemd does not answer, a process that is writing is the more useful message.
	unit, _, err := c.runningUnit(ctx, c.Units)
	if unit != "" {
		return fmt.Errorf("%s is running", unit)
	}
	dir, _ := c.resolve(c.Dir)
	if writer := c.writerIn(dir); writer != "" {
		return fmt.Errorf("%s is writing there, and has to be stopped first", writer)
	}
	return err
}

// prepareRoot is the whole copy if the original is empty: it gives the root of the disk the original's owner and mode.
// It does nothing if the administrator has set those of the disk, or if the original has the defaults of mkfs.
func (c *copier) prepareRoot(_ context.Context, root string) error {
	if treeAt(root).Customized() || !c.original.Customized() {
		return nil
	}
	if err := c.finishRoot(root); err != nil {
		return err
	}
	c.notes = append(c.notes, fmt.Sprintf("gave %s the owner and the permissions of %s", c.Source(), c.Dir))
	return nil
}

// finishRoot makes the root of the disk look like the original.
func (c *copier) finishRoot(root string) error {
	// Some servers take an empty lost+found for a database, or fail because they cannot read it. fsck makes a new one.
	_ = os.Remove(root + "/" + lostAndFound)
	if err := c.original.CopyAttributes(root); err != nil {
		return fmt.Errorf("set the owner and the permissions of the disk: %w", err)
	}
	return treeAt(root).Sync()
}

// makeRoom deletes our earlier copies, and fails if the disk has other data. It examines the disk again, because
// Inspect has mounted it without replaying the file system's journal, and may have missed files.
func (c *copier) makeRoom(ctx context.Context, root string) error {
	disk, staging := treeAt(root), root+"/"+stagingName
	if err := os.RemoveAll(staging); err != nil {
		return err
	}
	found, err := disk.Summarize(ctx)
	switch {
	case err != nil:
		return err
	case found.Entries == 0 || c.SetAside:
		return nil
	case found.Digest != c.Discard:
		return errors.New("the disk has data; say which counts with --data-from")
	}
	if err := moveEntries(disk, staging); err != nil { // Half of a deleted copy must not count as data either.
		return err
	}
	return os.RemoveAll(staging)
}

// moveEntries moves a tree into another folder, which it creates if need be.
func moveEntries(from filetree.Tree, to string) error {
	names, err := from.Names()
	if err != nil {
		return err
	}
	if err := os.MkdirAll(to, 0o700); err != nil {
		return err
	}
	for _, name := range names {
		if err := os.Rename(from.Dir+"/"+name, to+"/"+name); err != nil {
			return err
		}
	}
	return nil
}

// stage copies the original into the staging folder.
func (c *copier) stage(ctx context.Context, root string) error {
	if err := c.makeRoom(ctx, root); err != nil {
		return err
	}
	rpc.Progress(ctx, fmt.Sprintf("copying %s to %s (%s); interrupting this cancels the change",
		c.Dir, c.Source(), size(c.content.Bytes)))
	if err := c.copyTree(ctx, c.original.Dir, root+"/"+stagingName, c.content.Bytes); err != nil {
		_ = os.RemoveAll(root + "/" + stagingName) // The next copy tries again.
		return err
	}
	return treeAt(root).Sync()
}

// copyTree copies a folder with all its attributes. bytes is its size, for the reports of progress.
func (n Node) copyTree(ctx context.Context, from, to string, bytes uint64) error {
	// A new folder inherits the set-group-ID bit. It would pass that on to all below it, and cp never clears it.
	if err := os.MkdirAll(to, 0o700); err != nil {
		return err
	}
	if err := os.Chmod(to, 0o700); err != nil {
		return err
	}
	stopProgress := n.reportProgress(ctx, path.Dir(to), bytes)
	defer stopProgress()
	complaint := platform.Head{Limit: maxComplaint}
	result, err := n.Env.Runner.Run(ctx, platform.Cmd{
		Path: "cp", Args: []string{"cp", "-a", "--", from + "/.", path.Base(to)},
		Dir: path.Dir(to), Stderr: &complaint,
	})
	if err == nil && !result.OK() {
		first, _, _ := strings.Cut(complaint.String(), "\n")
		err = cmp.Or(ctx.Err(), errors.New(cmp.Or(first, "cp was killed")))
	}
	return err
}

// reportProgress says how far the file system of a folder has filled, until stop is called.
func (n Node) reportProgress(ctx context.Context, dir string, bytes uint64) (stop func()) {
	ctx, stop = context.WithCancel(ctx)
	_, before, _ := treeAt(dir).Space() // A failure only spoils the figure.
	go func() {
		for n.Env.Clock.Sleep(ctx, progressPause) == nil {
			_, free, _ := treeAt(dir).Space()
			rpc.Progress(ctx, fmt.Sprintf("copied %s of %s", size(before-min(free, before)), size(bytes)))
		}
	}()
	return stop
}

// publish verifies the staged copy, and moves it to the root.
func (c *copier) publish(ctx context.Context, root string) error {
	staged := treeAt(root + "/" + stagingName)
	defer os.RemoveAll(staged.Dir)
	rpc.Progress(ctx, "verifying the copy")
	verifyErr := c.original.Verify(ctx, staged.Dir)
	if err := c.checkStopped(ctx); err != nil { // A server that has started explains any difference.
		return fmt.Errorf("verify the copy: %w", err)
	}
	if verifyErr != nil {
		return fmt.Errorf("verify the copy: %w", verifyErr)
	}
	// Save the digest on this node. If the change fails later, the next attempt recognizes the copy by it (Discard).
	if _, err := c.Record(ctx, RecordRequest{Dir: c.Dir, Digest: c.content.Digest}); err != nil {
		return err
	}
	if c.SetAside {
		aside := asidePrefix + c.Env.Clock.Now().UTC().Format("20060102-150405")
		c.notes = append(c.notes,
			fmt.Sprintf("the files that were on %s are now in its directory %s", c.Source(), aside))
		if err := moveEntries(treeAt(root), root+"/"+aside); err != nil {
			return err
		}
	}
	if err := moveEntries(staged, root); err != nil {
		return err
	}
	if err := os.RemoveAll(staged.Dir); err != nil {
		return err
	}
	if err := c.finishRoot(root); err != nil {
		return err
	}
	c.notes = append(c.notes, fmt.Sprintf("copied %s to %s, and verified the copy; the originals stay in %s, "+
		"hidden while the disk is mounted", phrase.Count(c.content.Files, "file"), c.Source(), c.Dir))
	return nil
}
