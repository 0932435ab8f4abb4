// This file upgrades a server that is not one of Debian's clusters.

package postgres

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"os"
	"path"
	"regexp"
	"slices"
	"strings"

	"github.com/haobox/haobox/applets/rgmanager/agents"
	"github.com/haobox/haobox/internal/util/shell"
	"github.com/haobox/haobox/platform"
)

// upgradeOutput is the folder in the new data where pg_upgrade 15 and later leave their logs after a failure.
const upgradeOutput = "pg_upgrade_output.d"

// plainUpgrade is the upgradeMethod that converts the data with initdb and pg_upgrade, and needs nothing of a
// distribution.
//
// u.old and u.next are the instances of the old and the new version, and u.from and u.to are their major versions.
// u.Data is the new data folder.
type plainUpgrade struct{ *Upgrade }

// check makes sure that the new version is installed and accepts the present settings. It returns the options of
// initdb for convert, and needs the old server to be running.
func (u plainUpgrade) check(ctx context.Context) ([]string, error) {
	o, err := u.askNew(ctx, "pg_upgrade", "--version")
	if err != nil || !regexp.MustCompile(`\) `+u.to+`\D`).MatchString(o.Stdout) {
		return nil, fmt.Errorf("PostgreSQL %s is missing; install its server and pg_upgrade on all nodes", u.to)
	}
	// With -C, a server only reads its settings.
	files := u.old.call.Env.FS
	o, err = u.askNew(ctx, "postgres", "-C", "port", "-D", files.Path(u.old.data), "--log_line_prefix=",
		"--lc_messages=C", "--config_file="+files.Path(u.old.confFile()))
	if err == nil && !o.OK() {
		err = fmt.Errorf("PostgreSQL %s refuses the settings: %s; correct them first", u.to, o.OneLine())
	}
	if err != nil {
		return nil, err
	}
	if left := u.newTablespaces(u.old.dir); left != nil {
		return nil, fmt.Errorf("%s belongs to another PostgreSQL %s server; move it away", left[0], u.to)
	}
	return u.initOptions(ctx)
}

// askNew runs a program of the new version.
func (u plainUpgrade) askNew(ctx context.Context, program string, args ...string) (agents.Output, error) {
	cmd, err := u.next.dir.command(u.to, program, args...)
	if err != nil {
		return agents.Output{}, err
	}
	return u.next.call.Run(ctx, cmd)
}

// initOptions asks the running server for all that pg_upgrade wants to be the same in the new data, and returns it as
// options of initdb. The first is always --username.
func (u plainUpgrade) initOptions(ctx context.Context) ([]string, error) {
	defer u.old.sql.close()
	ctx, cancel := platform.WithLimit(ctx, answerLimit)
	defer cancel()
	// The role with the OID 10 is the superuser that initdb has made. Checksums are the default from version 18 on.
	const columns = 7
	row, err := u.old.sql.row(ctx, columns, `SELECT '--username=' || pg_get_userbyid(10),
		'--encoding=' || pg_encoding_to_char(encoding), '--lc-collate=' || datcollate, '--lc-ctype=' || datctype,
		'--wal-segsize=' || (pg_control_init()).bytes_per_wal_segment / 1048576,
		CASE WHEN current_setting('data_checksums') = 'on' THEN '--data-checksums'
			WHEN `+u.to+` >= 18 THEN '--no-data-checksums' END,
		CASE WHEN current_setting('data_directory_mode') = '0750' THEN '--allow-group-access' END
		FROM pg_database WHERE datname = 'template1'`)
	if err != nil {
		return nil, fmt.Errorf("read the initdb options of the server in %s: %w", u.old.data, err)
	}
	return without(row, func(option string) bool { return option == "" }), nil
}

// logs is the folder in which pg_upgrade leaves its logs and scripts.
func (u plainUpgrade) logs() string { return u.next.dir.sibling(".upgrade") }

// private is the folder with the socket and the settings of the servers that pg_upgrade starts.
func (u plainUpgrade) private() string { return path.Dir(u.next.pidFile()) }

// convert fills u.Data from the stopped old server. options are the result of check.
func (u plainUpgrade) convert(ctx context.Context, options []string, say func(string)) error {
	next, onDisk := u.next, u.old.call.Env.FS.Path
	oldBin, err1 := u.old.dir.binFolder(u.from)
	newBin, err2 := next.dir.binFolder(u.to)
	if err := cmp.Or(err1, err2); err != nil {
		return err
	}
	if err := u.initNewData(ctx, newBin, options); err != nil {
		return err
	}
	oldOptions, err1 := u.serverOptions(u.old, "old.conf")
	newOptions, err2 := u.serverOptions(next, "new.conf", "archive_mode=off") // The archive is the old version's.
	if err := cmp.Or(err1, err2); err != nil {
		return err
	}
	usernameOption := options[0]
	err := u.runTool(ctx, say, u.logs(), onDisk(newBin+"/pg_upgrade"), usernameOption,
		"--socketdir", onDisk(u.private()),
		"-b", onDisk(oldBin), "-d", onDisk(u.old.data), "-o", oldOptions,
		"-B", onDisk(newBin), "-D", onDisk(u.Data), "-O", newOptions)
	if err != nil {
		_ = next.swap.moveAll(context.WithoutCancel(ctx), u.Data+"/"+upgradeOutput, u.logs()) // It may have none.
		return fmt.Errorf("%w; its logs are now in %s", err, u.logs())
	}
	say("any scripts that pg_upgrade mentioned are in " + u.logs())
	return nil
}

// initNewData makes the folders of the upgrade, and an empty database of the new version with the old settings.
func (u plainUpgrade) initNewData(ctx context.Context, bin string, options []string) error {
	for _, dir := range []string{u.logs(), u.private()} {
		if err := u.next.dir.makeFolder(dir); err != nil {
			return err
		}
	}
	// This empties the folder of the logs, which an earlier attempt may have used.
	if err := u.next.swap.clearStages(u.logs(), nil); err != nil {
		return err
	}
	onDisk := u.old.call.Env.FS.Path
	// pg_upgrade syncs the result.
	initdb := []string{onDisk(bin + "/initdb"), "--no-sync", "--auth=reject", "--pgdata", onDisk(u.Data)}
	if err := u.runTool(ctx, func(string) {}, "/", slices.Concat(initdb, options)...); err != nil {
		return err
	}
	return u.carrySettings()
}

// carrySettings gives the new data the settings, rules and certificates that are in the old ones.
func (u plainUpgrade) carrySettings() error {
	from, to := u.old.call.Env.FS.Path(u.old.data), u.old.call.Env.FS.Path(u.Data)
	paths := strings.NewReplacer("'"+from+"'", "'"+to+"'", "'"+from+"/", "'"+to+"/")
	files := u.old.dir.readLocalFiles()
	for i, f := range files {
		files[i].Content = []byte(paths.Replace(string(f.Content)))
	}
	return u.next.dir.writeLocalFiles(u.Data, files)
}

// serverOptions writes the configuration file name for a server that pg_upgrade starts, and returns that server's
// options. The server has the libraries and limits of the service, admits only pg_upgrade, and keeps the WAL that the
// standbys need after a rollback.
//
// The administrator's postgresql.conf includes a guard: an invalid recovery target, which keeps anybody but the
// cluster from starting a server. targetsOff overrides it.
func (u plainUpgrade) serverOptions(p instance, name string, more ...string) (string, error) {
	onDisk := p.call.Env.FS.Path
	text := fmt.Sprintf("wal_keep_size = '512MB'\ninclude %s\ninclude_if_exists %s\n%s",
		confQuote(onDisk(p.dir.config())), confQuote(onDisk(u.old.sharedFile())), targetsOff)
	var words []string
	for _, setting := range append(more, "config_file="+onDisk(u.private()+"/"+name),
		"data_directory="+onDisk(p.data), "hba_file="+onDisk(u.private()+"/pg_hba.conf"), "wal_log_hints=on",
		"synchronous_standby_names=", "max_logical_replication_workers=0", "logging_collector=off",
		"log_destination=stderr") {
		words = append(words, "-c", setting)
	}
	return shell.Join(words), p.dir.writeLocalFiles(u.private(), []localFile{
		{Name: name, Content: []byte(text), Mode: 0o600},
		{Name: "pg_hba.conf", Content: []byte("local all all trust\n"), Mode: 0o600},
	})
}

// newTablespaces returns the folders of the new version in the tablespaces of some data.
func (u plainUpgrade) newTablespaces(d dataDir) (all []string) {
	for _, link := range d.tablespaceLinks() {
		entries, _ := d.call.Env.FS.ReadDir(d.data + "/" + link) // pg_upgrade reports what cannot be read.
		for _, e := range entries {
			if strings.HasPrefix(e.Name(), "PG_"+u.to+"_") {
				all = append(all, d.data+"/"+link+"/"+e.Name())
			}
		}
	}
	return all
}

// discard removes what convert has made outside u.Data: the folders of the new version in the tablespaces.
func (u plainUpgrade) discard(context.Context, func(string)) (err error) {
	for _, dir := range u.newTablespaces(u.next.dir) {
		err = errors.Join(err, u.next.asOwner(func() error { return os.RemoveAll(u.next.call.Env.FS.Path(dir)) }))
	}
	return err
}
