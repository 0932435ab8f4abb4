// This file replaces the data of a copy with the primary's, and keeps the old ones.

package postgres

import (
	"cmp"
	"context"
	"encoding/hex"
	"errors"
	"fmt"
	"os"
	"path"
	"slices"
	"strings"

	"github.com/haobox/haobox/internal/services/agents"
)

const (
	// stageName is the folder that takes a base backup inside the folder that it is meant for.
	stageName = "haobox.incomplete"
	// controlFolder has the control file, without which no server starts. It leaves a folder first, and arrives last.
	controlFolder = "global"
	walFolder     = "pg_wal"
)

// location is a folder that has a part of the data, and that a link or a mount joins to the data folder. The server's
// user can choose it, so root never acts in it.
type location struct {
	// link is its name in the data folder, and dir where it is on this node.
	link, dir string
	// source is where the primary has it. It is "" for the WAL.
	source string
}

func (at location) stage() string { return at.dir + "/" + stageName }

// exchangeBrokenOff reports whether the data folder has only what an interrupted rebuild has left.
func (p instance) exchangeBrokenOff() bool {
	_, err := p.Env.FS.Lstat(p.data + "/" + controlFolder)
	return errors.Is(err, os.ErrNotExist) && (p.Exists(p.sibling(".incomplete")) || p.Exists(p.data+"/"+stageName))
}

// rebuild takes a base backup, and then exchanges the old data for it. They are not touched before it is complete.
func (p instance) rebuild(ctx context.Context, to *upstream) error {
	if err := p.rest(ctx); err != nil {
		return err
	}
	locations, err := p.locations(ctx, to)
	if err != nil {
		return err
	}
	fresh, err := p.prepareRebuild(locations)
	if err != nil {
		return err
	}
	if err := p.claimSlot(ctx, to); err != nil {
		return err
	}
	if !p.clone(ctx, to, fresh, locations) {
		err = p.backUp(ctx, to, fresh, locations...)
	}
	if err == nil {
		err = p.putAside(ctx, fresh, locations)
	}
	if err != nil {
		p.Warn(p.clearStages(fresh, locations))
		return err
	}
	if work := path.Dir(p.rewindMark()); p.Exists(work) {
		if err := p.move(work, p.keptName("diverged")); err != nil {
			return err
		}
	}
	if err := p.install(ctx, fresh, locations); err != nil {
		return fmt.Errorf("put the new data into %s: %w", p.data, err)
	}
	p.Report.Rebuilt = true
	return p.validate(ctx)
}

// linkTarget returns the folder that a link in the data folder names, or "".
func (p instance) linkTarget(link string) string {
	target, err := p.Env.FS.Readlink(p.data + "/" + link)
	if err != nil || path.IsAbs(target) {
		return target
	}
	return p.ResolveMountPoint(p.data+"/"+link, nil)
}

// locations returns where the WAL and the primary's tablespaces belong on this node. A link of the old data wins.
func (p instance) locations(ctx context.Context, to *upstream) (all []location, err error) {
	if dir := p.linkTarget(walFolder); dir != "" {
		all = append(all, location{link: walFolder, dir: dir})
	} else if dir := p.data + "/" + walFolder; p.apart(dir, p.data) {
		all = append(all, location{link: walFolder, dir: dir})
	}
	row, err := p.ask(ctx, to, `SELECT string_agg(oid || ':' || encode(textsend(l), 'hex'), ' ')
		FROM pg_tablespace, pg_tablespace_location(oid) l WHERE starts_with(l, '/')`)
	if err != nil {
		return nil, err
	}
	for word := range strings.FieldsSeq(row[0]) {
		oid, digits, _ := strings.Cut(word, ":")
		source, err := hex.DecodeString(digits)
		if err != nil || strings.Trim(oid, "0123456789") != "" {
			return nil, fmt.Errorf("%s has given an answer that is not PostgreSQL's", to.node)
		}
		link := "pg_tblspc/" + oid
		all = append(all, location{link, cmp.Or(p.linkTarget(link), string(source)), string(source)})
	}
	return all, nil
}

// prepareRebuild makes the folders, and returns the one for the base backup.
func (p instance) prepareRebuild(locations []location) (fresh string, err error) {
	below := p.ResolveMountPoint(p.data, nil) + "/"
	mounts, err := agents.Mounts(p.Call)
	if err != nil {
		return "", err
	}
	for _, m := range mounts {
		if strings.HasPrefix(m.Point, below) && m.Point != below+walFolder {
			return "", fmt.Errorf("%s cannot be rebuilt while %s is mounted inside it; unmount that", p.data, m.Point)
		}
	}
	for _, at := range locations {
		if dir := p.ResolveMountPoint(at.dir, nil); strings.HasPrefix(dir, below) && dir != below+walFolder {
			return "", fmt.Errorf("%s cannot be rebuilt, because %s leads to a folder inside it; move %s out",
				p.data, at.link, dir)
		}
		if err := p.asOwner(func() error { return p.claimFolder(at.dir) }); err != nil {
			return "", err
		}
	}
	if err := p.claimFolder(p.data); err != nil {
		return "", err
	}
	fresh = p.sibling(".incomplete")
	if p.apart(p.data, path.Dir(fresh)) {
		fresh = p.data + "/" + stageName
	}
	if err := p.makeFolder(fresh); err != nil {
		return "", err
	}
	return fresh, p.clearStages(fresh, locations)
}

// claimFolder makes a folder that is fit for data, unless it is there.
func (p instance) claimFolder(dir string) error {
	const othersRights = 0o027 // PostgreSQL refuses them.
	err := p.makeFolder(dir)
	if err == nil {
		err = p.asOwner(func() error {
			info, err := p.Env.FS.Stat(dir)
			if err != nil {
				return err
			}
			return os.Chmod(p.Env.FS.Path(dir), info.Mode()&^othersRights) // Only its owner can.
		})
	}
	if err != nil {
		return fmt.Errorf(`%s needs a folder of the user %s: %w; run "install -d -m 700 -o %[2]s %[4]s"`,
			p.Instance(), p.Param("user"), err, dir)
	}
	return nil
}

// clearStages removes what a base backup has written. fresh itself stays, for exchangeBrokenOff.
func (p instance) clearStages(fresh string, locations []location) error {
	return p.asOwner(func() error {
		names, err := p.entries(fresh)
		for _, name := range names {
			err = errors.Join(err, os.RemoveAll(p.Env.FS.Path(fresh+"/"+name)))
		}
		for _, at := range locations {
			err = errors.Join(err, os.RemoveAll(p.Env.FS.Path(at.stage())))
		}
		return err
	})
}

// backUp fills an empty folder from the primary. Its links lead to the stages of the locations.
func (p instance) backUp(ctx context.Context, to *upstream, dir string, locations ...location) error {
	args := []string{"--no-password", "--checkpoint=fast", "--wal-method=stream", "--no-manifest", "--no-clean",
		"--slot", slotName(p.meta("on_node")), "--pgdata", p.Env.FS.Path(dir), "--dbname", p.conninfo(to.host)}
	escape := strings.NewReplacer("=", `\=`).Replace
	for _, at := range locations {
		if stage := p.Env.FS.Path(at.stage()); at.link == walFolder {
			args = append(args, "--waldir", stage)
		} else {
			args = append(args, "--tablespace-mapping", escape(at.source)+"="+escape(stage))
		}
	}
	cmd, err := p.command(to.version, "pg_basebackup", args...)
	if err != nil {
		return err
	}
	cmd.Limit = copyLimit
	o, err := p.Run(ctx, cmd)
	if err != nil || o.OK() || ctx.Err() != nil {
		return cmp.Or(err, ctx.Err())
	}
	why := o.ExitText()
	if i := slices.IndexFunc(o.Lines(), func(l string) bool { return strings.Contains(l, "error:") }); i >= 0 {
		why = o.Lines()[i]
	}
	if p.Shortage() != nil || strings.Contains(why, "connection to server") {
		return later("copy the data of %s: %s", to.node, why)
	}
	return fmt.Errorf("copy the data of %s to %s: %s; it is tried again when the copy starts", to.node, dir, why)
}

// putAside moves the old data out of the way. What cannot be renamed is copied first, so that a disk without room
// leaves them as they are. They never stay inside a folder of the server, where pg_rewind would delete them.
func (p instance) putAside(ctx context.Context, fresh string, locations []location) error {
	kept := p.keptName("old")
	all, err := p.oldData(fresh, kept, locations)
	if err != nil || !slices.ContainsFunc(all, func(t *transfer) bool { return t.names != nil }) {
		return err
	}
	err = p.makeFolder(kept)
	for _, t := range all {
		if err == nil {
			err = p.prepareTransfer(ctx, t)
		}
	}
	if err != nil {
		for _, t := range slices.Backward(all) {
			p.Warn(p.dropTransfer(t))
		}
		_ = p.Env.FS.Remove(kept) // root may have made it
		return fmt.Errorf("keep the old data of %s in %s: %w; make room, or move them away yourself",
			p.data, kept, err)
	}
	p.Noticef("The old data of %s go to %s; remove that when you no longer need them", p.Instance(), kept)
	for i, t := range all {
		err = p.finishTransfer(ctx, t)
		if i == 0 && err == nil {
			err = p.asOwner(func() error { return p.relink(kept, all[1:]) })
		}
		if err != nil {
			return fmt.Errorf("move the old data from %s to %s: %w", t.from, t.to, err)
		}
	}
	return nil
}

// oldData returns what must make way, beginning with the data folder.
func (p instance) oldData(fresh, kept string, locations []location) ([]*transfer, error) {
	names, err := p.entries(p.data)
	if err != nil {
		return nil, err
	}
	all := []*transfer{{from: p.data, to: kept, names: names}}
	version, suffix := p.version(), strings.TrimPrefix(kept, p.sibling(""))
	return all, p.asOwner(func() error {
		for _, at := range locations {
			t := &transfer{from: at.dir, to: p.ResolveMountPoint(at.dir, nil) + suffix, link: at.link}
			if t.names, err = p.entries(at.dir); err != nil {
				return err
			}
			if at.link == walFolder { // The link or the mount stays.
				all[0].names = without(all[0].names, func(name string) bool { return name == walFolder })
			} else { // Servers of other versions may have their folders here too.
				t.names = without(t.names, func(name string) bool {
					return !strings.HasPrefix(name, "PG_"+version+"_") && !p.Exists(fresh+"/"+at.link+"/"+name)
				})
			}
			if t.names == nil {
				continue
			}
			if p.apart(at.dir, path.Dir(t.to)) || os.Mkdir(p.Env.FS.Path(t.to), 0o700) != nil {
				t.to = kept + "/" + strings.ReplaceAll(at.link, "/", ".")
			}
			all = append(all, t)
		}
		return nil
	})
}

// relink makes the links of the old data lead to their own parts, so that a server in them cannot harm the new data.
func (p instance) relink(kept string, parts []*transfer) error {
	links, _ := p.entries(kept + "/pg_tblspc") // Damaged data may have none.
	var err error
	for _, t := range parts {
		if link := kept + "/" + walFolder; t.link == walFolder && t.to != link {
			err = errors.Join(err, p.Env.FS.Symlink(p.Env.FS.Path(t.to), link))
		}
		for _, name := range links {
			link := kept + "/pg_tblspc/" + name
			if p.ResolveMountPoint(link, nil) == p.ResolveMountPoint(t.from, nil) {
				err = errors.Join(err, p.Env.FS.Remove(link), p.Env.FS.Symlink(p.Env.FS.Path(t.to), link))
			}
		}
	}
	return err
}

// install moves a base backup to where the old data were.
func (p instance) install(ctx context.Context, fresh string, locations []location) error {
	for _, at := range locations {
		link := fresh + "/" + at.link
		if err := p.moveAll(ctx, link, at.dir); err != nil {
			return err
		}
		err := p.asOwner(func() error {
			err := errors.Join(p.Env.FS.Remove(link), os.RemoveAll(p.Env.FS.Path(at.stage())))
			if err != nil || at.link == walFolder {
				return err
			}
			return errors.Join(p.Env.FS.Symlink(p.Env.FS.Path(at.dir), link), p.syncFolder(path.Dir(link)))
		})
		if err != nil {
			return err
		}
	}
	if err := p.moveAll(ctx, fresh, p.data); err != nil {
		return err
	}
	return p.Env.FS.Remove(fresh)
}
