// This file keeps the settings of a node that are inside its data folder. A rewind or a rebuild would otherwise
// replace them with the primary's.

package postgres

import (
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path"
	"slices"
	"strings"

	"github.com/haobox/haobox/applets/rgmanager/agents"
	"github.com/haobox/haobox/applets/rgmanager/agents/servers"
	"github.com/haobox/haobox/platform/sizelimit"
)

// fileSettings are the settings that name a file. preset is the default, or "" if there is none in the data folder.
var fileSettings = []struct{ name, preset string }{
	{"hba_file", "pg_hba.conf"}, {"ident_file", "pg_ident.conf"}, {"ssl_cert_file", "server.crt"},
	{"ssl_key_file", "server.key"}, {"ssl_ca_file", ""}, {"ssl_crl_file", ""}, {"ssl_dh_params_file", ""},
	{"krb_server_keyfile", ""},
}

// localFile is a file, a folder, or a symbolic link to Link. Name is relative to the data folder.
type localFile struct {
	Name    string      `json:"name"`
	Content []byte      `json:"content,omitempty"`
	Mode    fs.FileMode `json:"mode"`
	Link    string      `json:"link,omitempty"`
}

// leadsTo reports whether f is a link to a folder with that file, which is then not really in the data folder.
func (f localFile) leadsTo(name string) bool {
	return f.Link != "" && strings.HasPrefix(name, f.Name+"/")
}

// localFiles are the files in a data folder that belong to the node and not to the database: its settings, its rules
// and its certificates. pg_rewind and pg_basebackup replace them with the primary's.
type localFiles struct {
	// Version and System identify the database for which they were written. System is "" if it is not known.
	Version string      `json:"version"`
	System  string      `json:"system"`
	Files   []localFile `json:"files"`
}

// fit reports whether the files are meant for the database of a primary.
func (l localFiles) fit(to *upstream) bool {
	return l.Version == to.version && cmp.Or(l.System, to.system) == to.system
}

// inside returns those of some files that are in the data folder, relative to it. It leaves out the agent's own
// files, whose names begin with pgsql_tmp.
func (d dataDir) inside(files []string) (names []string) {
	for _, file := range files {
		if !path.IsAbs(file) {
			file = d.data + "/" + file
		}
		name, found := strings.CutPrefix(path.Clean(file), d.data+"/")
		if !found || strings.HasPrefix(name, "pgsql_tmp") {
			continue
		}
		if !slices.Contains(names, name) {
			names = append(names, name)
		}
	}
	return names
}

// includedFiles returns the administrator's postgresql.conf, and all files that it includes. It returns none if this
// process cannot act as the server's user. The callers' reads and writes then fail too, and report that.
func (d dataDir) includedFiles() (files []string) {
	config := d.config()
	_ = d.asOwner(func() error { files = servers.PostgresFiles(d.call, config); return nil })
	return files
}

// namedFiles returns the files that fileSettings name. A setting without a file gives "", which inside drops.
func (d dataDir) namedFiles() (files []string) {
	for _, s := range fileSettings {
		files = append(files, cmp.Or(d.configured(s.name), s.preset))
	}
	return files
}

// readLocalFiles reads the node's own files from the data folder. That may be damaged, so a file that cannot be read
// is left out with a warning.
func (d dataDir) readLocalFiles() (files []localFile) {
	names := d.inside(slices.Concat(d.includedFiles(), d.namedFiles()))
	// The agent starts no server whose postgresql.auto.conf has a setting that the cluster manages. Such a file is
	// not kept.
	if m := ownSettings().FindStringSubmatch(d.readData(autoConf)); m != nil {
		d.call.Warnf("%s/%s sets %s, which is managed by the cluster, so the repair does not keep that file",
			d.data, autoConf, m[1])
	} else {
		names = append(names, autoConf)
	}
	for _, name := range names {
		if slices.ContainsFunc(files, func(f localFile) bool { return f.leadsTo(name) }) {
			continue
		}
		err := d.asOwner(func() error {
			info, err := d.call.Env.FS.Lstat(d.data + "/" + name)
			if err != nil {
				return err
			}
			f := localFile{Name: name, Mode: info.Mode()}
			if info.Mode()&fs.ModeSymlink != 0 {
				f.Link, err = d.call.Env.FS.Readlink(d.data + "/" + name)
			} else if !info.IsDir() {
				f.Content, err = agents.ReadLimited(d.call, d.data+"/"+name, sizelimit.ServerConfig)
			}
			if strings.Contains(string(f.Content), "PRIVATE KEY") {
				f.Mode = 0o600 // The server allows more only for a key that belongs to root.
			}
			if err == nil {
				files = append(files, f)
			}
			return err
		})
		d.warnUnreadable(d.data+"/"+name, err)
	}
	return files
}

// warnUnreadable warns if err has kept a file with this node's settings from being read. A missing file is normal.
func (d dataDir) warnUnreadable(file string, err error) {
	if err != nil && !errors.Is(err, fs.ErrNotExist) {
		d.call.Warnf("cannot read %s, so this node may get the primary's settings or keys in place of its own; "+
			"check them after the repair: %v", file, err)
	}
}

// writeLocalFiles puts files into a folder of the server's user.
func (d dataDir) writeLocalFiles(dir string, files []localFile) error {
	for _, f := range files {
		file := dir + "/" + f.Name
		err := d.asOwner(func() error {
			if err := d.call.Env.FS.MkdirAll(path.Dir(file), 0o700); err != nil {
				return err
			}
			switch {
			case f.Mode.IsDir():
				return d.call.Env.FS.MkdirAll(file, f.Mode.Perm())
			case f.Link == "":
				return d.call.Env.FS.WriteFile(file, f.Content, f.Mode.Perm())
			}
			if err := os.RemoveAll(d.call.Env.FS.Path(file)); err != nil {
				return err
			}
			return d.call.Env.FS.Symlink(f.Link, file)
		})
		if err != nil {
			return fmt.Errorf("write this node's %s to %s: %w", f.Name, dir, err)
		}
	}
	return nil
}

// savedFiles returns the path of the file that keeps the localFiles while a rewind or a rebuild is unfinished.
func (d dataDir) savedFiles() string { return d.sibling(".settings/files.json") }

// saveLocalFiles returns the files that restoreLocalFiles must put back after a rewind or a rebuild. If an earlier one
// was interrupted, they are those that it has saved. Those of another database or version are not kept.
//
// Nothing here may keep the data from being repaired. So the node gets the primary's files if its own cannot be read.
func (d dataDir) saveLocalFiles(ctx context.Context, to *upstream) []localFile {
	var own localFiles
	if d.unusable() != nil {
		// Either an earlier repair was interrupted, or this is a new standby, which has no saved files. Without a
		// readable copy, own has no version, and so does not fit.
		err := d.asOwner(func() error {
			text, err := agents.ReadLimited(d.call, d.savedFiles(), sizelimit.OtherFile)
			if err != nil {
				return err
			}
			return json.Unmarshal(text, &own)
		})
		d.warnUnreadable(d.savedFiles(), err)
	} else {
		control, _ := d.control(ctx) // If pg_control is damaged, System stays "", which fits any primary.
		own = localFiles{
			Version: d.version(), System: control["Database system identifier"], Files: d.readLocalFiles(),
		}
		// Only an interruption needs this copy, so a full disk must not prevent the repair.
		d.call.Warn(d.writeSavedFiles(own))
	}
	if !own.fit(to) {
		return nil
	}
	return own.Files
}

func (d dataDir) writeSavedFiles(own localFiles) error {
	text, err := json.Marshal(own)
	if err != nil {
		return err
	}
	if err := d.makeFolder(path.Dir(d.savedFiles())); err != nil {
		return err
	}
	return d.asOwner(func() error { return d.call.Env.FS.WriteFile(d.savedFiles(), text, 0o600) })
}

// restoreLocalFiles puts the node's files back. Its postgresql.conf may include a whole folder, into which the
// primary's files have been copied meanwhile. Those are removed, or they would change the node's settings.
func (d dataDir) restoreLocalFiles(files []localFile) error {
	if err := d.writeLocalFiles(d.data, files); err != nil {
		return err
	}
	isOwn := func(name string) bool {
		return slices.ContainsFunc(files, func(f localFile) bool { return f.Name == name || f.leadsTo(name) })
	}
	if isOwn(strings.TrimPrefix(d.config(), d.data+"/")) {
		for _, name := range without(d.inside(d.includedFiles()), isOwn) {
			if err := d.writeData(name, ""); err != nil { // An empty text removes the file.
				return err
			}
		}
	}
	return nil
}

// dropSavedFiles removes the copy that saveLocalFiles has written, and its folder.
func (d dataDir) dropSavedFiles() {
	for _, name := range []string{d.savedFiles(), path.Dir(d.savedFiles())} {
		if err := d.call.Env.FS.Remove(name); !errors.Is(err, os.ErrNotExist) {
			d.call.Warn(err)
		}
	}
}
