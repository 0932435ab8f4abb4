// This file applies the shared settings and rules: the PostgreSQL settings and the lines for pg_hba.conf that
// cluster.conf has for all instances. A wrong one could keep every instance from starting. So a real server tries them
// first in a scratch folder (dryRun), and those that it refuses are left out.
//
// Such a test may also end without a result, as after a timeout. Its error then comes from platform.NoAnswer, and
// platform.Unknown recognizes it. That is not a refusal.

package postgres

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"os"
	"path"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/haobox/haobox/applets/rgmanager/agents"
	"github.com/haobox/haobox/platform"
	"github.com/haobox/haobox/platform/pgsql"
	"github.com/haobox/haobox/platform/sizelimit"
)

// dryRunLimit is the time limit for a server that only tries settings. Our choice: below the timeout of validate-all.
const dryRunLimit = 15 * time.Second

// These lines enclose the shared rules in pg_hba.conf.
const (
	rulesBegin = "# BEGIN rules of cluster.conf; change them with \"haobox postgres hba\"\n"
	rulesEnd   = "# END rules of cluster.conf\n"
)

// sharedSum returns the checksum of the shared settings and rules.
func (cf settings) sharedSum() string {
	return strconv.FormatUint(uint64(SharedSum(cf.call.Param("settings"), cf.call.Param("hba"))), 10)
}

func settingLines(all []Setting) (text string) {
	for _, s := range all {
		text += s.Name + " = " + confQuote(s.Value) + "\n"
	}
	return text
}

// validateAll checks the parameters of the resource. In the action validate-all, which tests an administrator's
// change, it also refuses wrong settings and rules. Other actions must not fail for those: a start leaves them out.
func (cf settings) validateAll(ctx context.Context) error {
	if err := cf.validate(ctx); err != nil || cf.call.Action != "validate-all" {
		return err
	}
	shared, err1 := ParseSettings(cf.call.Param("settings"))
	rules, err2 := ParseRules(cf.call.Param("hba"))
	err := cmp.Or(err1, err2)
	if err == nil && len(shared)+len(rules) > 0 {
		err = cf.preflight(ctx, shared, rules)
	}
	if err != nil && !platform.Unknown(err) {
		return cf.call.Misconfigured("%s", err.Error())
	}
	return err
}

// preflight returns why a server would not work with these settings and rules. Without a database there is no
// control file for dryRun, so it makes only the checks that need no server.
func (cf settings) preflight(ctx context.Context, shared []Setting, rules []string) error {
	var libraries []string
	for _, s := range shared {
		if err := s.Check(); err != nil {
			return err
		}
		if err := cf.checkPrerequisites(s); err != nil {
			return err
		}
		// A wrong library here would end every session, but a dry run opens no session. So a second dry run loads
		// these libraries at its start.
		if s.Name == "session_preload_libraries" && s.Value != "" {
			libraries = []string{"--shared_preload_libraries=" + s.Value}
		}
	}
	if cf.dir.readData("global/pg_control") == "" {
		return nil
	}
	err := cf.dryRun(ctx, shared, rules)
	if err == nil && libraries != nil {
		err = cf.dryRun(ctx, shared, rules, libraries...)
	}
	return err
}

// checkPrerequisites refuses a setting that would make a start fail at a later stage than dryRun reaches.
func (cf settings) checkPrerequisites(s Setting) error {
	count := func(dir string) int {
		entries, _ := cf.call.Env.FS.ReadDir(cf.data + dir) // without data there are none
		return len(entries)
	}
	number, _ := strconv.Atoi(s.Value) // Only the numeric settings below use it.
	switch {
	case s.Name == "max_replication_slots" && number < count("/pg_replslot"):
		return fmt.Errorf("%v is less than the number of slots in %s; drop some first", s, cf.data)
	case s.Name == "max_prepared_transactions" && number < count("/pg_twophase"):
		return fmt.Errorf("%v is less than the number of prepared transactions in %s; commit or roll back some first",
			s, cf.data)
	case s.Name == "log_directory" && path.IsAbs(s.Value):
		return cf.asOwner(func() error {
			dir := cf.call.Env.FS.Path(s.Value)
			if !cf.call.Exists(s.Value) {
				dir = path.Dir(dir) // the server makes the last folder
			}
			probe, err := os.MkdirTemp(dir, ".haobox")
			if err != nil {
				return fmt.Errorf("the user %s cannot write to %v; create that directory", cf.call.Param("user"), s)
			}
			return os.Remove(probe)
		})
	}
	return nil
}

// dryRun starts a server in a folder that has nothing but a copy of the control file. It reads its settings, loads
// libraries and certificates, gets its memory and reads the rules. Only then does it begin a recovery, which makes
// pg_wal/archive_status, and ends at recovery.conf, a file that no version since 12 accepts.
func (cf settings) dryRun(ctx context.Context, shared []Setting, rules []string, options ...string) error {
	if err := cf.dir.makeFolder(path.Dir(cf.sharedFile())); err != nil {
		return platform.NoAnswer(err)
	}
	var dir string
	// While dir is "", this does nothing. If it fails, the next boot removes the folder.
	defer func() { _ = cf.asOwner(func() error { return os.RemoveAll(dir) }) }()
	files := map[string]string{
		"PG_VERSION": cf.dir.readData("PG_VERSION"), "global/pg_control": cf.dir.readData("global/pg_control"),
		"pg_hba.conf": strings.Join(rules, "\n") + "\nlocal all all reject\n", "pg_ident.conf": "",
		"postgresql.auto.conf": "", "recovery.conf": "",
		// Only the last value of a setting is checked, so ours come after those of ALTER SYSTEM.
		"postgresql.conf": "include " + confQuote(cf.call.Env.FS.Path(cf.dir.config())) + "\n" + targetsOff +
			cf.dir.readData("postgresql.auto.conf") + "\n" + settingLines(shared),
	}
	named := cf.dir.inside(cf.dir.namedFiles())
	err := cf.asOwner(func() (err error) {
		if dir, err = os.MkdirTemp(cf.call.Env.FS.Path(path.Dir(cf.sharedFile())), "try"); err != nil {
			return err
		}
		return cf.populate(dir, files, named)
	})
	if err != nil {
		return platform.NoAnswer(fmt.Errorf("test the settings of %s: %w", cf.call.Instance(), err))
	}
	if cf.procs.postmaster() != 0 && cf.dir.configured("huge_pages") == "on" {
		options = append(options, "--huge_pages=try") // The running server has taken the huge pages.
	}
	cmd, err := cf.dir.command(cf.dir.version(), "postgres", append(options, "-D", dir, "--data_directory="+dir,
		"--hba_file="+dir+"/pg_hba.conf", "--ident_file="+dir+"/pg_ident.conf", "--external_pid_file="+dir+"/pid",
		"--listen_addresses=", "--unix_socket_directories=.", "--logging_collector=off", "--log_destination=stderr",
		"--log_min_messages=warning", "--log_error_verbosity=default", "--log_line_prefix=", "--lc_messages=C")...)
	if err != nil {
		return err
	}
	cmd.StartInGroup, cmd.Limit = false, dryRunLimit // A check must not take it for a leftover of the resource.
	o, err := cf.call.Run(ctx, cmd)
	// The server always fails in the end. It has accepted the settings if it got far enough to create statusFolder.
	folderErr := cf.asOwner(func() error { _, err := os.Stat(dir + "/" + statusFolder); return err })
	switch {
	case err == nil && folderErr == nil:
		return nil
	case err != nil, o.ExitCode <= 0, ctx.Err() != nil: // The server has not given its verdict.
		return platform.NoAnswer(fmt.Errorf("test the settings of %s: %w", cf.call.Instance(),
			cmp.Or(err, errors.New(o.ExitText()))))
	}
	return fmt.Errorf("PostgreSQL refuses that: %s", refusalReason(o.Lines(), dir))
}

// populate fills the folder of dryRun with files, which maps names to contents. Settings may name files relative to
// the data folder, so it also links the certificates there, and the entries that lead to the paths in named.
func (cf settings) populate(dir string, files map[string]string, named []string) error {
	for _, name := range []string{"base", "global", "pg_notify", "pg_dynshmem", "pg_tblspc", "pg_stat_tmp",
		walFolder} {
		if err := os.Mkdir(dir+"/"+name, 0o700); err != nil {
			return err
		}
	}
	for name, text := range files {
		if err := os.WriteFile(dir+"/"+name, []byte(text), 0o600); err != nil {
			return err
		}
	}
	entries, readErr := cf.call.Env.FS.ReadDir(cf.data)
	for _, e := range entries {
		if _, made := files[e.Name()]; made {
			continue
		}
		forTLS := slices.Contains([]string{".crt", ".key", ".pem", ".crl"}, path.Ext(e.Name()))
		isNamed := slices.ContainsFunc(named, func(n string) bool { return strings.HasPrefix(n+"/", e.Name()+"/") })
		if !forTLS && !isNamed {
			continue
		}
		if err := os.Symlink(cf.call.Env.FS.Path(cf.data+"/"+e.Name()), dir+"/"+e.Name()); err != nil {
			return err
		}
	}
	return readErr
}

// refusalReason picks the reason from the output of a server in dir that has not started.
func refusalReason(lines []string, dir string) string {
	var why []string
	for _, line := range lines {
		for _, level := range []string{"LOG:", "FATAL:", "HINT:", "DETAIL:", "CONTEXT:", "postgres:"} {
			if _, rest, found := strings.Cut(line, level); found {
				line = strings.TrimSpace(rest)
				break
			}
		}
		if slices.ContainsFunc([]string{"starting PostgreSQL", "listening on", "database system is shut down",
			"contains errors", "could not load " + dir, "could not load pg_hba", "cannot match"},
			func(noise string) bool { return strings.Contains(line, noise) }) {
			continue
		}
		line, _, _ = strings.Cut(line, ` in file "`+dir)
		why = append(why, strings.Replace(line, `configuration file "`+dir+`/pg_hba.conf"`, "hba", 1))
	}
	return strings.Join(why, "; ")
}

// reload applies changed settings and rules. It never fails, because rgmanager would then restart the server. The next
// check reports any problem.
func (cf settings) reload(ctx context.Context) error {
	main := cf.procs.postmaster()
	if main == 0 {
		return nil // The server is not running, and its next start applies them.
	}
	cf.applyShared(ctx)
	asking, cancel := platform.WithLimit(ctx, reloadLimit)
	defer cancel()
	before, err := cf.sql.row(asking, 1, "SELECT pg_conf_load_time()")
	cf.call.Warn(cf.m.Kill(main, agents.SIGHUP))
	if err == nil {
		// The wait only lets the next check see the new settings.
		_, _ = cf.sql.await(asking, reloadLimit, "pg_conf_load_time() <> "+pgsql.Literal(before[0]))
	}
	return nil
}

// applyShared writes the shared settings and rules into the files of the server, unless they are already there. They
// may not have passed validate-all, so it leaves out those that a server refuses.
func (cf settings) applyShared(ctx context.Context) {
	if cf.call.ReadText(cf.appliedFile()) == cf.sharedSum()+"\n" && cf.call.Action != "start" {
		return
	}
	why := ""
	if err := errors.Join(cf.applySettings(ctx), cf.applyRules(ctx)); err != nil {
		why = strings.ReplaceAll(err.Error(), "\n", "; ")
		cf.call.Errorf("%s has not applied settings from cluster.conf: %s", cf.call.Instance(), why)
	}
	cf.call.Warn(cf.call.WriteText(cf.appliedFile(), cf.sharedSum()+"\n"+why, 0o644))
}

// applySettings writes the settings that a server accepts. The error says why others are left out, or why it has
// written nothing.
func (cf settings) applySettings(ctx context.Context) error {
	shared, parseErr := ParseSettings(cf.call.Param("settings"))
	var refusal error
	if len(shared) > 0 {
		refusal = cf.preflight(ctx, shared, nil)
	}
	switch {
	case platform.Unknown(refusal) && cf.call.Exists(cf.sharedFile()):
		return refusal // The test has no result, so the earlier settings stay.
	// The test has no result, and no earlier settings exist, as after a boot. The server may need the settings to
	// start, so it gets them untested.
	case platform.Unknown(refusal):
		shared = slices.DeleteFunc(shared, func(s Setting) bool { return s.Check() != nil })
	case refusal != nil:
		if err := cf.dryRun(ctx, nil, nil); err != nil {
			return err // The server fails even without the shared settings, so they are not to blame.
		}
		shared = cf.accepted(ctx, shared)
	}
	err := cf.dir.makeFolder(path.Dir(cf.sharedFile()))
	if err == nil {
		err = cf.asOwner(func() error {
			return cf.call.Env.FS.WriteFile(cf.sharedFile(), []byte(settingLines(shared)), 0o600)
		})
	}
	return cmp.Or(err, parseErr, refusal)
}

// accepted returns the settings that a server takes together. One may need another that comes later, so it goes
// through the list again until a pass adds none.
func (cf settings) accepted(ctx context.Context, shared []Setting) (good []Setting) {
	for before := -1; len(good) > before; {
		before = len(good)
		for _, s := range shared {
			if !slices.Contains(good, s) && cf.preflight(ctx, append(good, s), nil) == nil {
				good = append(good, s)
			}
		}
	}
	return good
}

// applyRules applies all rules or none. If a rule that rejects were left out, the rules after it could let the wrong
// clients in.
func (cf settings) applyRules(ctx context.Context) error {
	rules, err := ParseRules(cf.call.Param("hba"))
	if err != nil {
		return err
	}
	file := cf.dir.hbaFile()
	// The test takes long, so it runs without hbaLock, and the file is read again for the write.
	differs := false
	err = cf.withHBA(file, rules, func(string) error { differs = true; return nil })
	if err != nil || !differs {
		return err
	}
	if len(rules) > 0 {
		if err := cf.preflight(ctx, nil, rules); err != nil {
			return err
		}
	}
	cf.call.Noticef("Writing the rules of cluster.conf to %s", file)
	return cf.withHBA(file, rules, func(text string) error {
		return cf.call.Env.FS.WriteFile(file, []byte(text), 0o640)
	})
}

// withHBA reads pg_hba.conf. If the file has other shared rules than these, withHBA calls ifChanged with the text that
// it should have. The call runs under hbaLock, as the server's user.
func (cf settings) withHBA(file string, rules []string, ifChanged func(text string) error) error {
	hbaLock.Lock()
	defer hbaLock.Unlock()
	err := cf.asOwner(func() error {
		old, err := agents.ReadLimited(cf.call, file, sizelimit.ServerConfig)
		if err != nil {
			return err
		}
		text, err := withRules(string(old), rules)
		if err != nil || text == string(old) {
			return err
		}
		return ifChanged(text)
	})
	if err != nil {
		return fmt.Errorf("write the rules to %s: %w", file, err)
	}
	return nil
}

// withRules returns the text of pg_hba.conf with these shared rules. They stay where they are, or go to the end: there
// they cannot lock the agent out, or override a rule of the node.
func withRules(text string, rules []string) (string, error) {
	before, rest, begun := strings.Cut(text, rulesBegin)
	_, after, ended := strings.Cut(rest, rulesEnd)
	switch {
	case begun && !ended:
		return "", fmt.Errorf("it lacks the line %q; put it back", strings.TrimSpace(rulesEnd))
	case len(rules) == 0:
		return before + after, nil
	case before != "" && !strings.HasSuffix(before, "\n"):
		before += "\n"
	}
	return before + rulesBegin + strings.Join(rules, "\n") + "\n" + rulesEnd + after, nil
}
