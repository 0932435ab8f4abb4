// This file reads and writes the files of a data folder, and runs PostgreSQL's programs on it.

package postgres

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"os"
	"path"
	"strconv"
	"strings"

	"github.com/haobox/haobox/applets/rgmanager/agents"
	"github.com/haobox/haobox/applets/rgmanager/agents/servers"
	"github.com/haobox/haobox/platform"
	"github.com/haobox/haobox/platform/sizelimit"
)

// dataDir is the data folder of an instance, with its configuration files and the programs of its major version. It
// keeps no state and needs no server. The server's user controls everything in the folder, so each access runs with
// that user's rights or through the confined file system of the call.
//
// The methods that return only a text drop their errors: a file that cannot be read counts as a missing one.
type dataDir struct{ *action }

// readData reads a small file of the data folder, or returns "".
func (d dataDir) readData(name string) (text string) {
	_ = d.asOwner(func() error {
		b, err := agents.ReadLimited(d.call, path.Join(d.data, name), sizelimit.ServerConfig)
		text = string(b)
		return err
	})
	return text
}

// config returns the administrator's postgresql.conf.
func (d dataDir) config() string {
	file := d.call.Param("config_file")
	if file == "" {
		// The search reads Debian's configuration files. The server's user controls those, so it runs as that user.
		_ = d.asOwner(func() error { file = servers.PostgresConfig(d.call, d.data); return nil })
	}
	return cmp.Or(file, d.data+"/postgresql.conf")
}

// binFolder returns the folder with the programs of a major version, or of the newest one for "".
func (d dataDir) binFolder(version string) (string, error) {
	choices := []string{d.call.Param("bindir")}
	if choices[0] == "" {
		choices = nil
		versions := []string{version}
		const newest = 40 // The search counts down from a version far in the future.
		for v := newest; version == "" && v >= oldestVersion; v-- {
			versions = append(versions, strconv.Itoa(v))
		}
		for _, v := range versions {
			choices = append(choices, "/usr/lib/postgresql/"+v+"/bin", "/usr/pgsql-"+v+"/bin",
				"/usr/lib/postgresql"+v+"/bin")
		}
		// RHEL's own packages have one version in /usr/bin. postgresql-upgrade adds the server of the previous one.
		choices = append(choices, "/usr/lib64/pgsql/postgresql-"+version+"/bin", "/usr/local/pgsql/bin", "/usr/bin")
	}
	for _, dir := range choices {
		if d.call.Exists(dir + "/pg_ctl") {
			return dir, nil
		}
	}
	return "", agents.Fail(agents.NotInstalled,
		"no %s server found for %s; install it, or set bindir to the directory of pg_ctl",
		strings.TrimSpace("PostgreSQL "+version), d.call.Instance())
}

// version returns the major version of the data, or "".
func (d dataDir) version() string {
	v := strings.TrimSpace(d.readData("PG_VERSION"))
	if strings.Trim(v, "0123456789.") != "" {
		return ""
	}
	return v
}

// command returns the command for one of PostgreSQL's programs, as the server's user. It runs in the control group of
// the resource, so that a stop finds it even after a crash of rgmanager.
func (d dataDir) command(version, program string, args ...string) (platform.Cmd, error) {
	dir, err := d.programFolder(version, program)
	if err != nil {
		return platform.Cmd{}, err
	}
	cmd := d.call.Command(dir+"/"+program, args...)
	cmd.Env = append(cmd.Env, "PGPASSFILE="+d.call.Env.FS.Path(d.passFile()))
	return d.forOwner(cmd)
}

// programFolder returns the folder from which a program is run for data of a version. psql and pg_basebackup also work
// with older servers, so the newest installed version can stand in for them.
func (d dataDir) programFolder(version, program string) (string, error) {
	dir, err := d.binFolder(version)
	isClient := program == "psql" || program == "pg_basebackup"
	switch {
	case err != nil && program == "psql": // The version of the data is not installed.
		return d.binFolder("")
	case err != nil:
		return dir, err
	case isClient && !d.call.Exists(dir+"/"+program): // Only the server of that version is installed.
		return d.binFolder("")
	}
	return dir, nil
}

// control returns the lines of pg_controldata by their labels. After an error, they are only hints.
func (d dataDir) control(ctx context.Context) (map[string]string, error) {
	cmd, err := d.command(d.version(), "pg_controldata", d.call.Env.FS.Path(d.data))
	if err != nil {
		return nil, err
	}
	// A wrong checksum is only a warning. Old versions also give it if a server is writing the file.
	const damaged = "CRC checksum does not match"
	o, err := d.call.Run(ctx, cmd)
	if strings.Contains(o.Text, damaged) {
		o, err = d.call.Run(ctx, cmd)
	}
	if err == nil && !o.OK() {
		err = fmt.Errorf("read the control file of %s: %s", d.data, o.Summary())
	} else if strings.Contains(o.Text, damaged) {
		err = fmt.Errorf("read the control file of %s: its checksum is wrong; rebuild or restore the data", d.data)
	}
	lines := map[string]string{}
	for line := range strings.Lines(o.Stdout) {
		label, value, _ := strings.Cut(line, ":")
		lines[label] = strings.TrimSpace(value)
	}
	return lines, err
}

// needConfig fails if postgresql.conf is missing. filled says that the data folder has data. Without data, a
// postgresql.conf that belongs in the data folder may be missing, because it comes with the copy from the primary.
func (d dataDir) needConfig(filled bool) error {
	file := d.config()
	comesWithData := !filled && path.Dir(file) == d.data
	if !d.call.Exists(file) && !comesWithData {
		return agents.Fail(agents.NotInstalled,
			"%s has no %s; copy the directory with the primary's settings to this node, or correct config_file",
			d.call.Instance(), file)
	}
	return nil
}

// unusable returns why no server may start in the data folder, or nil.
func (d dataDir) unusable() error {
	switch filled, err := d.hasData(); {
	case err != nil:
		return err
	case !filled:
		return fmt.Errorf("%s has no data yet; it needs a primary to copy it from", d.data)
	case d.call.Exists(d.rewindMark()):
		return fmt.Errorf("pg_rewind was interrupted in %s, so its data is damaged; "+
			`set rebuild="1" to copy the primary's, or restore it and remove %s`, d.data, d.rewindMark())
	}
	return nil
}

// markStandby creates standby.signal, so that the server next starts as a standby, no matter who starts it.
func (d dataDir) markStandby() error {
	return d.asOwner(func() error {
		f, err := d.call.Env.FS.OpenFile(d.data+"/standby.signal", os.O_WRONLY|os.O_CREATE|os.O_APPEND, 0o600)
		if err != nil {
			return err
		}
		return f.Close()
	})
}

// adminSetting returns the value of a setting in the files, or "". Unlike configured, it also reads the file that
// this agent writes for the server to start with, and so sees the agent's defaults and overrides.
func (d dataDir) adminSetting(name string) (value string) {
	_ = d.asOwner(func() error {
		for _, file := range []string{d.data + "/postgresql.auto.conf", d.confFile(), d.config()} {
			if value == "" {
				value = servers.PostgresSetting(d.call, file, name)
			}
		}
		return nil
	})
	return value
}

// restoreCommand returns the command that reads a file of the archive, or "".
func (d dataDir) restoreCommand() string {
	if command := d.adminSetting("restore_command"); command != "" {
		return command
	}
	// PostgreSQL's manual archives with "test ! -f FILE && cp %p FILE". m has both of these paths. If they are the
	// same, the reverse copy restores the file.
	m := documentedCommand().FindStringSubmatch(d.adminSetting("archive_command"))
	if m != nil && m[1] == m[2] {
		return "cp " + m[1] + " %p"
	}
	return ""
}

// writeData replaces a file of the data folder. An empty text removes it.
func (d dataDir) writeData(name, text string) error {
	return d.asOwner(func() error {
		if text != "" {
			return d.call.Env.FS.WriteFile(d.data+"/"+name, []byte(text), 0o600)
		}
		if err := d.call.Env.FS.Remove(d.data + "/" + name); !errors.Is(err, os.ErrNotExist) {
			return err
		}
		return nil
	})
}

// rewindMark returns the file that exists while pg_rewind may have left the data half changed. It is outside the data
// folder, because pg_rewind would delete it there.
func (d dataDir) rewindMark() string { return d.sibling(".rewind/begun") }

// keptName returns a new name for something that is put aside.
func (d dataDir) keptName(kind string) string {
	name := d.sibling("." + kind + "-" + d.call.Env.Clock.Now().UTC().Format("20060102-150405"))
	for d.call.Exists(name) {
		name += "+"
	}
	return name
}

func (d dataDir) syncFolder(dir string) error {
	f, err := d.call.Env.FS.Open(dir + "/.") // With "/.", a pipe or a device fails instead of blocking.
	if err != nil {
		return err
	}
	defer f.Close()
	return f.Sync()
}

// configured returns the value that people have given a setting, or "". ALTER SYSTEM comes first, then the settings
// that cluster.conf gives all instances, and then postgresql.conf.
func (d dataDir) configured(name string) (value string) {
	config := d.config()
	_ = d.asOwner(func() error {
		value = cmp.Or(servers.PostgresSetting(d.call, d.data+"/postgresql.auto.conf", name),
			servers.PostgresSetting(d.call, d.sharedFile(), name), servers.PostgresSetting(d.call, config, name))
		return nil
	})
	return value
}

// hbaFile returns the pg_hba.conf that the next start would use.
func (d dataDir) hbaFile() string {
	return cmp.Or(d.configured("hba_file"), path.Dir(d.config())+"/pg_hba.conf")
}

// isAtLeast reports whether the data are of a major version, or of a later one.
func (d dataDir) isAtLeast(major int) bool {
	version, _ := strconv.Atoi(d.version()) // Without data it is 0.
	return version >= major
}

// tablespaceLinks returns the links that lead to tablespaces, relative to the data folder.
func (d dataDir) tablespaceLinks() (links []string) {
	entries, _ := d.call.Env.FS.ReadDir(d.data + "/pg_tblspc") // without data there are none
	for _, e := range entries {
		if !e.IsDir() {
			links = append(links, "pg_tblspc/"+e.Name())
		}
	}
	return links
}

// linkTarget returns the folder that a link in the data folder names, or "".
func (d dataDir) linkTarget(link string) string {
	target, err := d.call.Env.FS.Readlink(d.data + "/" + link)
	if err != nil || path.IsAbs(target) {
		return target
	}
	return d.call.ResolveMountPoint(d.data+"/"+link, nil) // This resolves a relative link, mount point or not.
}
