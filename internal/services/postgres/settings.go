// This file tries the shared settings and rules with a real server, and puts them in force (docs/adr/0108).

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

	"github.com/haobox/haobox/internal/services/agents"
	"github.com/haobox/haobox/platform"
	"github.com/haobox/haobox/platform/pgsql"
)

// tryLimit is for a server that only tries settings. Our choice: below the timeout of validate-all.
const tryLimit = 15 * time.Second

// These lines enclose the shared rules in pg_hba.conf.
const (
	rulesBegin = "# BEGIN rules of cluster.conf; change them with \"haobox postgres hba\"\n"
	rulesEnd   = "# END rules of cluster.conf\n"
)

// sharedFile has the shared settings that the server has accepted. The file of configure includes it.
func (p instance) sharedFile() string { return p.run + "/private/shared.conf" }

// takenFile has the sum of the parameters that were taken last, and then why a part of them is not in force.
func (p instance) takenFile() string { return p.run + "/taken" }

func (p instance) sharedSum() string {
	return strconv.FormatUint(uint64(SharedSum(p.Param("settings"), p.Param("hba"))), 10)
}

func settingLines(all []Setting) (text string) {
	for _, s := range all {
		text += s.Name + " = " + confQuote(s.Value) + "\n"
	}
	return text
}

// validateAll is validate, and for a person's change also refuses wrong settings and rules. A start leaves those out.
func (p instance) validateAll(ctx context.Context) error {
	if err := p.validate(ctx); err != nil || p.Action != "validate-all" {
		return err
	}
	settings, err1 := ParseSettings(p.Param("settings"))
	rules, err2 := ParseRules(p.Param("hba"))
	err := cmp.Or(err1, err2)
	if err == nil && len(settings)+len(rules) > 0 {
		err = p.try(ctx, settings, rules)
	}
	if err != nil && !platform.Unknown(err) {
		return p.Misconfigured("%s", err.Error())
	}
	return err
}

// try returns why a server would not work with settings and rules. Without data it can only check the names.
func (p instance) try(ctx context.Context, settings []Setting, rules []string) error {
	var libraries []string
	for _, s := range settings {
		if err := cmp.Or(s.Check(), p.checkNeeds(s)); err != nil {
			return err
		}
		if s.Name == "session_preload_libraries" && s.Value != "" { // a wrong one ends every session
			libraries = []string{"--shared_preload_libraries=" + s.Value}
		}
	}
	if p.readData("global/pg_control") == "" {
		return nil
	}
	err := p.tryServer(ctx, settings, rules)
	if err == nil && libraries != nil {
		err = p.tryServer(ctx, settings, rules, libraries...)
	}
	return err
}

// checkNeeds refuses a setting with which a start would fail only later than tryServer gets.
func (p instance) checkNeeds(s Setting) error {
	count := func(dir string) int {
		entries, _ := p.Env.FS.ReadDir(p.data + dir) // without data there are none
		return len(entries)
	}
	number, _ := strconv.Atoi(s.Value)
	switch {
	case s.Name == "max_replication_slots" && number < count("/pg_replslot"):
		return fmt.Errorf("%v is less than the slots in %s; drop some first", s, p.data)
	case s.Name == "max_prepared_transactions" && number < count("/pg_twophase"):
		return fmt.Errorf("%v is less than the prepared transactions in %s; end them first", s, p.data)
	case s.Name == "log_directory" && path.IsAbs(s.Value):
		return p.asOwner(func() error {
			dir := p.Env.FS.Path(s.Value)
			if !p.Exists(s.Value) {
				dir = path.Dir(dir) // the server makes the last folder
			}
			probe, err := os.MkdirTemp(dir, ".haobox")
			if err != nil {
				return fmt.Errorf("the user %s cannot write to %v; make that folder", p.Param("user"), s)
			}
			return os.Remove(probe)
		})
	}
	return nil
}

// tryServer starts a server in a folder that has nothing but a copy of the control file. It reads its settings, loads
// libraries and certificates, gets its memory and reads the rules. Then it ends, because it finds no WAL.
func (p instance) tryServer(ctx context.Context, settings []Setting, rules []string, options ...string) error {
	if err := p.makeFolder(path.Dir(p.sharedFile())); err != nil {
		return platform.NoAnswer(err)
	}
	var dir string
	defer func() { _ = p.asOwner(func() error { return os.RemoveAll(dir) }) }() // a boot removes it too
	files := map[string]string{
		"PG_VERSION": p.readData("PG_VERSION"), "global/pg_control": p.readData("global/pg_control"),
		"pg_hba.conf": strings.Join(rules, "\n") + "\nlocal all all reject\n", "pg_ident.conf": "",
		"postgresql.auto.conf": "",
		// Only the last value of a setting is checked, so ours come after those of ALTER SYSTEM.
		"postgresql.conf": "include " + confQuote(p.Env.FS.Path(p.config())) + "\n" +
			p.readData("postgresql.auto.conf") + "\n" + settingLines(settings),
	}
	err := p.asOwner(func() (err error) {
		if dir, err = os.MkdirTemp(p.Env.FS.Path(path.Dir(p.sharedFile())), "try"); err != nil {
			return err
		}
		return p.furnish(dir, files)
	})
	if err != nil {
		return platform.NoAnswer(fmt.Errorf("try the settings of %s: %w", p.Instance(), err))
	}
	if p.postmaster() != 0 && p.configured("huge_pages") == "on" {
		options = append(options, "--huge_pages=try") // the running server has them
	}
	cmd, err := p.command(p.version(), "postgres", append(options, "-D", dir, "--data_directory="+dir,
		"--hba_file="+dir+"/pg_hba.conf", "--ident_file="+dir+"/pg_ident.conf", "--external_pid_file="+dir+"/pid",
		"--listen_addresses=", "--unix_socket_directories=.", "--logging_collector=off", "--log_destination=stderr",
		"--log_min_messages=warning", "--log_error_verbosity=default", "--log_line_prefix=", "--lc_messages=C")...)
	if err != nil {
		return err
	}
	cmd.StartInGroup, cmd.Limit = false, tryLimit // a check must not take it for a rest of the resource
	o, err := p.Run(ctx, cmd)
	switch {
	case err == nil && strings.Contains(o.Text, "required WAL directory"):
		return nil
	case err != nil || o.ExitCode <= 0 || ctx.Err() != nil:
		return platform.NoAnswer(fmt.Errorf("try the settings of %s: %w", p.Instance(),
			cmp.Or(err, errors.New(o.ExitText()))))
	}
	return fmt.Errorf("PostgreSQL refuses that: %s", objection(o.Lines(), dir))
}

// furnish fills the folder of tryServer. Certificates may be named relative to the data folder.
func (p instance) furnish(dir string, files map[string]string) (err error) {
	for _, name := range []string{"base", "global", "pg_notify", "pg_dynshmem", "pg_tblspc", "pg_stat_tmp"} {
		err = cmp.Or(err, os.Mkdir(dir+"/"+name, 0o700))
	}
	for name, text := range files {
		err = cmp.Or(err, os.WriteFile(dir+"/"+name, []byte(text), 0o600))
	}
	entries, unread := p.Env.FS.ReadDir(p.data)
	for _, e := range entries {
		if slices.Contains([]string{".crt", ".key", ".pem", ".crl"}, path.Ext(e.Name())) {
			err = cmp.Or(err, os.Symlink(p.Env.FS.Path(p.data+"/"+e.Name()), dir+"/"+e.Name()))
		}
	}
	return cmp.Or(err, unread)
}

// objection picks the reason from the output of a server in dir that has not started.
func objection(lines []string, dir string) string {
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

// configured returns the value of a setting in the files of the server, or "".
func (p instance) configured(name string) (value string) {
	config := p.config()
	_ = p.asOwner(func() error {
		value = cmp.Or(agents.PostgresSetting(p.Call, p.data+"/postgresql.auto.conf", name),
			agents.PostgresSetting(p.Call, p.sharedFile(), name), agents.PostgresSetting(p.Call, config, name))
		return nil
	})
	return value
}

// reload takes changed settings and rules over. It never fails, because rgmanager would restart the server for that.
// The next check reports what is wrong.
func (p instance) reload(ctx context.Context) error {
	main := p.postmaster()
	if main == 0 {
		return nil // launch takes them
	}
	p.takeShared(ctx)
	asking, cancel := context.WithTimeout(ctx, reloadLimit)
	defer cancel()
	before, err := p.row(asking, 1, "SELECT pg_conf_load_time()")
	p.Warn(p.m.Kill(main, agents.SIGHUP))
	if err == nil {
		_, _ = p.await(asking, reloadLimit, "pg_conf_load_time() <> "+pgsql.Literal(before[0]))
	}
	return nil
}

// takeShared writes the shared settings and rules into the files of the server, unless they are there. They may have
// come past validate-all, so it leaves out what a server refuses.
func (p instance) takeShared(ctx context.Context) {
	if p.ReadText(p.takenFile()) == p.sharedSum()+"\n" && p.Action != "start" {
		return
	}
	why := ""
	if err := errors.Join(p.takeSettings(ctx), p.takeRules(ctx)); err != nil {
		why = strings.ReplaceAll(err.Error(), "\n", "; ")
		p.Errorf("%s lacks settings of cluster.conf: %s", p.Instance(), why)
	}
	p.Warn(p.WriteText(p.takenFile(), p.sharedSum()+"\n"+why, 0o644))
}

func (p instance) takeSettings(ctx context.Context) error {
	settings, unread := ParseSettings(p.Param("settings"))
	var refusal error
	if len(settings) > 0 {
		refusal = p.try(ctx, settings, nil)
	}
	switch {
	case platform.Unknown(refusal) && p.Exists(p.sharedFile()):
		return refusal
	case platform.Unknown(refusal): // after a boot; the server may need them
		settings = slices.DeleteFunc(settings, func(s Setting) bool { return s.Check() != nil })
	case refusal != nil:
		if err := p.tryServer(ctx, nil, nil); err != nil {
			return err // the node's own files are wrong
		}
		settings = p.accepted(ctx, settings)
	}
	err := p.makeFolder(path.Dir(p.sharedFile()))
	if err == nil {
		err = p.asOwner(func() error {
			return p.Env.FS.WriteFile(p.sharedFile(), []byte(settingLines(settings)), 0o600)
		})
	}
	return cmp.Or(err, unread, refusal)
}

// accepted returns the settings that a server takes together. One may need another that comes later.
func (p instance) accepted(ctx context.Context, settings []Setting) (good []Setting) {
	for before := -1; len(good) > before; {
		before = len(good)
		for _, s := range settings {
			if !slices.Contains(good, s) && p.try(ctx, append(good, s), nil) == nil {
				good = append(good, s)
			}
		}
	}
	return good
}

// takeRules takes all rules or none: without a line that rejects, the next ones would let others in.
func (p instance) takeRules(ctx context.Context) error {
	rules, err := ParseRules(p.Param("hba"))
	if err != nil {
		return err
	}
	file := cmp.Or(p.configured("hba_file"), path.Dir(p.config())+"/pg_hba.conf")
	// edit reports whether the file lacks the rules.
	edit := func(write bool) (differs bool, err error) {
		hbaLock.Lock()
		defer hbaLock.Unlock()
		err = p.asOwner(func() error {
			old, err := agents.ReadLimited(p.Call, file, maxConf)
			if err != nil {
				return err
			}
			text, err := withRules(string(old), rules)
			differs = text != string(old)
			if err != nil || !differs || !write {
				return err
			}
			return p.Env.FS.WriteFile(file, []byte(text), 0o640)
		})
		if err != nil {
			err = fmt.Errorf("write the rules to %s: %w", file, err)
		}
		return differs, err
	}
	differs, err := edit(false)
	if err == nil && differs && len(rules) > 0 {
		err = p.try(ctx, nil, rules)
	}
	if err != nil || !differs {
		return err
	}
	p.Noticef("Writing the rules of cluster.conf to %s", file)
	_, err = edit(true)
	return err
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
