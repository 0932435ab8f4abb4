// This file has the steps of a point-in-time recovery that act on the files of one node. The present data are those in
// the data folder of the instance, which stay untouched until step 2.
//
//  1. Recover restores a backup beside the present data, and replays it to the target with a private server.
//  2. Install moves the present data aside, and puts the recovered data in their place. The instance must be stopped.
//  3. After the promotion, AwaitArchive waits until the new timeline is archived, and Finish cleans up.
//
// RestoreState is saved after each phase, so that an interrupted restore can continue.
//
// An LSN is a position in the WAL. Each promotion, and the end of a recovery, begins a new timeline with a higher
// number. A folder counts as holding a whole database while it has the control file, global/pg_control.

package postgres

import (
	"cmp"
	"context"
	"crypto/sha256"
	"errors"
	"fmt"
	"log/slog"
	"os"
	"path"
	"regexp"
	"slices"
	"strconv"
	"strings"
	"time"
	"unicode"

	"github.com/haobox/haobox/applets/rgmanager/agents"
	"github.com/haobox/haobox/conf/secrets"
	"github.com/haobox/haobox/internal/util/phrase"
	"github.com/haobox/haobox/internal/util/shell"
	"github.com/haobox/haobox/platform"
)

const (
	// resumeLimit is how long the same request reuses a recovered backup. Our choice.
	resumeLimit = 24 * time.Hour
	// gapSearch is how many segments after the end of a recovery are looked for in the archive. Our choice.
	gapSearch = 16
	// targetLayout is how PostgreSQL and the backup tools read a time.
	targetLayout = "2006-01-02 15:04:05.999999-07:00"
)

// Target is where a recovery ends. The zero value is the end of the WAL.
type Target struct {
	// Kind is "time", "lsn" or "name", and Value is what PostgreSQL's recovery_target_KIND gets.
	Kind, Value string
	time        time.Time
}

// ParseTarget reads a time, an LSN, the name of a restore point, or "latest". A time without a zone is in local.
func ParseTarget(text string, local *time.Location) (Target, error) {
	switch {
	case text == "latest":
		return Target{}, nil
	case regexp.MustCompile(`^[0-9A-Fa-f]{1,8}/[0-9A-Fa-f]{1,8}$`).MatchString(text):
		return Target{Kind: "lsn", Value: parseLSN(text).String()}, nil
	case isRestorePoint(text):
		return Target{Kind: "name", Value: text}, nil
	}
	for _, clock := range []string{"15:04:05", "15:04"} {
		for _, zone := range []string{"", "Z07:00", "Z07", "Z0700", " Z07:00", " Z0700"} {
			t, err := time.ParseInLocation("2006-01-02 "+clock+zone, strings.Replace(text, "T", " ", 1), local)
			if err == nil {
				return Target{"time", t.Format(targetLayout), t}, nil
			}
		}
	}
	return Target{}, fmt.Errorf(`%q is not a recovery target; give a time such as "2026-03-01 14:30:00+01", an LSN, `+
		"the name of a restore point, or latest", text)
}

// isRestorePoint reports whether a text can be the name of a restore point. One that begins with a digit is a time.
func isRestorePoint(text string) bool {
	if text == "" || len(text) > maxName {
		return false
	}
	return !unicode.IsDigit(rune(text[0])) && !strings.ContainsFunc(text, unicode.IsControl)
}

func (t Target) String() string { return cmp.Or(t.Value, "the end of the WAL") }

// RestoreRequest says which backup is to be recovered, and how far.
type RestoreRequest struct {
	Target Target
	// Timeline is the one that leads to Target, or 0 for that of the present data.
	Timeline uint64
	// Folder has a backup that an administrator has restored. Otherwise Command restores one, or else clone_command.
	Folder, Command string
}

// These are the phases of a restore. They are saved on disk, so their words must not change.
const (
	phaseRecovered = "recovered"
	phaseAside     = "the present data are aside"
	phaseInstalled = "installed"
)

// RestoreState says how far a restore has come.
type RestoreState struct {
	// Request is a digest, because a command may have a password. Folder is that of the request.
	Request string `json:"request"`
	Folder  string `json:"folder,omitempty"`
	// Phase is "" until the recovery has ended, at Time.
	Phase string    `json:"phase"`
	Time  time.Time `json:"time"`
	// Fork is where the recovery has ended, and Timeline is the new one that begins there.
	Fork     string `json:"fork"`
	Timeline uint64 `json:"timeline"`
	// LastCommit is the time of the last transaction that it has replayed, or the zero value.
	LastCommit time.Time `json:"last_commit"`
	// Present is the timeline that the present data had.
	Present uint64 `json:"present"`
	// Links maps the link of each tablespace, such as pg_tblspc/16384, to the folder that the present data use for it.
	Links map[string]string `json:"links"`
	// Kept is the folder to which the present data go.
	Kept string `json:"kept,omitempty"`
}

// ID tells one recovery from all others.
func (s RestoreState) ID() string { return fmt.Sprint(s.Fork, "-", s.Time.UnixNano()) }

// RestoreRecord is where the caller keeps the progress of a restore.
type RestoreRecord struct {
	State *RestoreState
	// Save returns nil when State would survive a crash.
	Save func() error
	// Say gets a line for each step.
	Say func(string)
}

// Restore is a point-in-time recovery of the instance on this node. Only one may be at work for a resource.
type Restore struct {
	// live is the instance with the present data. tools is the same resource under another name, which owns the
	// processes of the recovery, so that a stop of the resource does not end them.
	live, tools instance
	// backup acts on the folder in which the backup is recovered.
	backup  *recovery
	request RestoreRequest
	state   *RestoreState
	persist func() error
}

// NewRestore returns the recovery for the resource of that name.
func NewRestore(
	env platform.Env, m agents.Machine, name string, params []agents.Param, record RestoreRecord,
) (*Restore, error) {
	var both [2]instance
	// The first instance becomes live and the second tools. Under a name of its own, the server of the recovery is not
	// a process of the resource.
	for i, suffix := range []string{"", "-restore"} {
		c, err := Agent(m).NewCallFor(env, "status", 0, name+suffix, params)
		if err != nil {
			return nil, err
		}
		c.Log = func(level slog.Level, text string) {
			if level > slog.LevelInfo {
				record.Say(text)
			}
		}
		both[i] = newInstance(newSession(newAction(context.Background(), m, c)))
	}
	r := &Restore{live: both[0], tools: both[1], state: record.State, persist: record.Save}
	r.useFolder(r.state.Folder)
	return r, nil
}

// useFolder chooses the folder in which the backup is recovered. With "", that is one in the working folder.
func (r *Restore) useFolder(folder string) {
	r.backup = newRecovery(r.tools.sql, cmp.Or(folder, r.folder()+"/data"), r.live.action)
}

// accept checks a request and stores it. The folder of the backup must not overlap the present data. One that the
// administrator names must also be outside the working folder, which a restore cleans up.
func (r *Restore) accept(q RestoreRequest) error {
	r.request = q
	r.useFolder(q.Folder)
	if q.Folder == "" {
		r.request.Command = cmp.Or(q.Command, r.live.call.Param("clone_command"))
	}
	// Both paths are compared with their symbolic links resolved.
	present, restored := r.live.dir.sibling("")+"/", r.live.call.ResolveMountPoint(r.backup.data, nil)+"/"
	switch {
	case q.Folder == "" && r.request.Command == "":
		return errors.New("there is no backup to restore; give --command or --from, or set clone_command")
	case strings.HasPrefix(restored, present) || strings.HasPrefix(present, restored),
		q.Folder != "" && strings.HasPrefix(restored, r.folder()+"/"):
		return fmt.Errorf("%s overlaps the current data in %s; restore the backup to another directory",
			r.backup.data, r.live.data)
	}
	return nil
}

// folder returns the working folder of the restore, which is beside the data folder.
func (r *Restore) folder() string { return r.live.dir.sibling(".restore") }

// Folder returns where the backup is recovered.
func (r *Restore) Folder() string { return r.backup.data }

func (r *Restore) save(phase string) error {
	r.state.Phase = phase
	return r.persist()
}

// presentTimeline returns the last timeline that the data folder knows.
func (r *Restore) presentTimeline() uint64 {
	own := r.live.wal.ownHistory()
	return own[len(own)-1].id
}

// CheckRecovered fails unless a recovered backup is waiting for Install.
func (r *Restore) CheckRecovered() error {
	if r.state.Phase != phaseRecovered || r.backup.dir.readData("global/pg_control") == "" {
		return fmt.Errorf(`%s has no recovered backup; run "haobox postgres restore" again`, r.backup.data)
	}
	return nil
}

// reusable reports whether an earlier recovery is still the result of the request with that digest. A recovery of our
// own backup to the end of the WAL never is, because that end may have moved on.
func (r *Restore) reusable(digest string) bool {
	s := r.state
	if s.Request != digest || r.CheckRecovered() != nil {
		return false
	}
	recent := r.live.call.Env.Clock.Now().Sub(s.Time) < resumeLimit
	if !recent || s.Present != r.presentTimeline() {
		return false
	}
	return r.request.Target.Kind != "" || r.request.Folder != ""
}

// Installed reports whether the recovered data are in the data folder.
func (r *Restore) Installed() bool {
	s := r.state
	if s.Phase != phaseAside && s.Phase != phaseInstalled {
		return false
	}
	return r.live.dir.readData("global/pg_control") != "" &&
		slices.Contains(r.live.wal.ownHistory(), timeline{s.Timeline, parseLSN(s.Fork)})
}

// Promoted reports whether the recovered data have been the primary, which shows in a further timeline.
func (r *Restore) Promoted() bool { return r.Installed() && r.presentTimeline() != r.state.Timeline }

// Abandon ends and removes what an unfinished Recover has left, even in a process that was killed. It may have filled
// the disk of the running server. A complete recovery stays for the next attempt.
func (r *Restore) Abandon(ctx context.Context) error {
	b := r.backup
	if r.state.Phase != "" {
		return nil
	}
	if b.procs.postmaster() != 0 {
		b.call.Warn(b.stop(ctx))
	}
	allEnded := b.poll(ctx, killLimit, func() bool {
		left := b.call.ResourceProcesses()
		for _, pid := range left {
			_ = b.m.Kill(pid, agents.SIGKILL) // What counts is whether it ends.
		}
		return len(left) == 0
	})
	if !allEnded {
		return fmt.Errorf("the restore programs did not exit; check the disk of %s", b.data)
	}
	return r.Finish()
}

// Recover restores the backup beside the present data, and recovers it to the target. It changes nothing else. After
// a failure, call Abandon.
func (r *Restore) Recover(ctx context.Context, q RestoreRequest) error {
	defer r.live.sql.close()
	if err := r.accept(q); err != nil {
		return err
	}
	q, b := r.request, r.backup
	// The zeros separate the texts.
	digest := fmt.Sprintf("%x", sha256.Sum256(fmt.Append(nil, q.Target.Value, 0, q.Timeline, q.Folder, 0, q.Command)))
	if r.reusable(digest) {
		return nil
	}
	// Abandon stops a server that an earlier attempt has left, but somebody else's must not be touched.
	if b.procs.postmaster() == 0 && len(b.procs.list().InData()) > 0 {
		return fmt.Errorf("a server is running in %s; stop it", b.data)
	}
	*r.state = RestoreState{Request: digest, Folder: q.Folder, Present: r.presentTimeline()}
	if err := r.persist(); err != nil {
		return err
	}
	if err := r.Abandon(ctx); err != nil { // An earlier attempt may have left processes and files.
		return fmt.Errorf("clean up after an earlier restore: %w", err)
	}
	if err := b.dir.makeFolder(r.folder()); err != nil {
		return fmt.Errorf("create %s: %w", r.folder(), err)
	}
	if q.Folder == "" {
		b.call.Noticef("restoring a backup to %s", b.data)
		if err := b.asOwner(func() error { return b.call.Env.FS.MkdirAll(b.data, 0o700) }); err != nil {
			return err
		}
		// In the command, %t stands for the target.
		if err := b.restore(ctx, q.Command, "%t", shell.Quote(q.Target.Value)); err != nil {
			return err
		}
	}
	if err := r.recover(ctx); err != nil {
		return err
	}
	r.state.Time = b.call.Env.Clock.Now()
	return r.save(phaseRecovered)
}

// recover replays the restored backup to the target, and prepares the result for Install.
func (r *Restore) recover(ctx context.Context) error {
	b := r.backup
	control, err := b.examine(ctx)
	if err == nil {
		err = r.checkAge(ctx, control)
	}
	if err != nil {
		return err
	}
	present, _ := r.live.dir.control(ctx) // If the present data are gone, the backup counts as unrelated.
	related := present["Database system identifier"] == control["Database system identifier"]
	reader, err := b.putSettingsAside() // reader is the restore_command, which fetches a file from the archive.
	if err != nil {
		return err
	}
	settings, err := r.targetSettings(reader, related)
	if err != nil {
		return err
	}
	end := r.presentEnd(ctx)
	b.call.Noticef("recovering it to %v", r.request.Target)
	err = b.start(ctx, "recovery.signal", b.settings(control)+settings)
	if err == nil {
		err = r.awaitTarget(ctx)
	}
	stopErr := b.stop(ctx) // The server must end, whatever has failed.
	if err := cmp.Or(err, stopErr); err != nil {
		return err
	}
	if !related || r.request.Timeline != 0 {
		end = 0 // The present data do not tell how far the WAL of another database or timeline goes.
	}
	// A size that cannot be read is 0. The lower bound of 1 only prevents a division by zero.
	segment, _ := strconv.ParseUint(control["Bytes per WAL segment"], 10, 31)
	if err := r.checkEnd(ctx, reader, end, lsn(max(segment, 1))); err != nil {
		return err
	}
	return r.finishBackup(related)
}

// checkAge refuses a backup from after the target. A server may end its recovery at the first commit after such a
// backup, and call that the target.
func (r *Restore) checkAge(ctx context.Context, control map[string]string) error {
	b, target := r.backup, r.request.Target
	// A folder in this state is the result of an earlier recovery, and no longer a backup.
	if b.call.Exists(b.data+"/standby.signal") && control["Database cluster state"] == "shut down" {
		return fmt.Errorf("the recovery in %s has already finished; restore the backup again", b.data)
	}
	tooNew := func(begin string) error {
		return fmt.Errorf("the backup in %s is from %s, which is not before %v; restore an older one", b.data, begin,
			target)
	}
	switch target.Kind {
	case "lsn":
		if begin := control["Latest checkpoint location"]; parseLSN(target.Value) < parseLSN(begin) {
			return tooNew(begin)
		}
	case "time":
		made, err := r.backupTime(ctx)
		if err != nil {
			return err
		}
		if target.time.Before(made.Add(time.Second)) { // made has only whole seconds.
			return tooNew(made.In(target.time.Location()).Format(targetLayout))
		}
	}
	return nil
}

// backupTime returns the time of the backup's last checkpoint. pg_controldata prints it without a zone.
func (r *Restore) backupTime(ctx context.Context) (time.Time, error) {
	b := r.backup
	cmd, err := b.dir.command(b.dir.version(), "pg_controldata", b.call.Env.FS.Path(b.data))
	if err != nil {
		return time.Time{}, err
	}
	cmd.Env = append(cmd.Env, "TZ=UTC")
	o, runErr := b.call.Run(ctx, cmd)
	_, text, _ := strings.Cut(o.Stdout, "Time of latest checkpoint:")
	text, _, _ = strings.Cut(text, "\n")
	made, parseErr := time.Parse(time.ANSIC, strings.TrimSpace(text))
	if err := cmp.Or(runErr, parseErr); err != nil {
		return time.Time{}, fmt.Errorf("read the time of the backup in %s: %w", b.data, err)
	}
	return made, nil
}

// targetSettings returns the settings that lead to the target. related says that the present data are of the same
// database. Then they name the timeline, and have the WAL that is not archived yet.
func (r *Restore) targetSettings(reader string, related bool) (string, error) {
	// The restore_command first asks the archive. The newline keeps a comment in reader from hiding the parenthesis.
	id, command := r.request.Timeline, "("+cmp.Or(reader, "false")+"\n)"
	if related {
		id = cmp.Or(id, r.state.Present)
		wal := strings.ReplaceAll(shell.Quote(r.live.call.Env.FS.Path(r.live.data+"/pg_wal/")), "%", "%%")
		command += " || { test -f " + wal + "%f && cp " + wal + "%f %p; }"
		// The new timeline must not take a number that the archive has, even if the archive does not answer.
		// The present data record the last one that was seen there, and a placeholder file reserves each number.
		taken := parseArchived(r.live.dir.readData(archivedFile)).taken
		if err := r.backup.wal.addPlaceholders(r.state.Present+1, taken); err != nil {
			return "", err
		}
	}
	text := "recovery_target_action = promote\nrestore_command = " + confQuote(command) + "\n"
	if id != 0 {
		text += fmt.Sprintf("recovery_target_timeline = '%d'\n", id)
	}
	if t := r.request.Target; t.Kind != "" {
		text += "recovery_target_" + t.Kind + " = " + confQuote(t.Value) + "\n"
	}
	return text, nil
}

// presentEnd returns where the WAL of the running server ends, or 0.
func (r *Restore) presentEnd(ctx context.Context) lsn {
	own, _ := r.live.replay.extent(ctx) // An error must not stop the restore, which is also for damaged data.
	return own.end
}

// awaitTarget returns when the server has left its recovery, and gives it the cluster's login.
func (r *Restore) awaitTarget(ctx context.Context) error {
	b := r.backup
	var row []string
	err := b.await(ctx, func() (done bool, err error) {
		// The server takes no connections during the recovery, so the first answer shows that it has ended.
		row, err = b.sql.row(ctx, 1, "SELECT (extract(epoch FROM pg_last_xact_replay_timestamp()) * 1e6)::bigint")
		if platform.Unknown(err) {
			return false, err
		}
		return err == nil, nil
	})
	if err != nil && strings.Contains(err.Error(), "before configured recovery target") {
		return fmt.Errorf("the WAL ends before %q: there is no such point after the backup, nothing was committed "+
			`later, or the archive lacks a file; "--to latest" recovers as far as possible; see %s`,
			r.request.Target, agents.OutputFile(b.call.Type, b.call.Name))
	}
	if err != nil {
		return err
	}
	if micros, err := strconv.ParseInt(row[0], 10, 64); err == nil { // It is NULL if no commit was replayed.
		r.state.LastCommit = time.UnixMicro(micros)
	}
	// The backup may be older than the login, or than its password.
	password, err := secrets.Resolve(b.call.Env.FS, b.call.Param("password"))
	if err != nil {
		return err
	}
	sql, err := LoginSQL(password)
	if err == nil {
		_, err = b.sql.query(ctx, sql)
	}
	return err
}

// checkEnd records in the state where the recovery has ended, and fails unless that is its target. A recovery to the
// end of the WAL also ends without an error at a gap in the archive, so checkEnd looks for later WAL. present is where
// the WAL is known to go on to, or 0. reader is the command that fetches a file from the archive.
func (r *Restore) checkEnd(ctx context.Context, reader string, present, segment lsn) error {
	b := r.backup
	own := b.wal.ownHistory()
	last := own[len(own)-1]
	r.state.Timeline, r.state.Fork = last.id, last.begin.String()
	// The last line of the history file says why the timeline before has ended.
	reason := strings.TrimSpace(b.dir.readData("pg_wal/" + historyName(last.id)))
	ranToEnd := strings.HasSuffix(reason, "no recovery target specified")
	wantsEnd := r.request.Target.Kind == ""
	// With only one timeline, the recovery has not begun a new one.
	if len(own) == 1 || ranToEnd != wantsEnd {
		return fmt.Errorf("the recovery in %s did not stop at %v; restore the backup again", b.data, r.request.Target)
	}
	if !wantsEnd {
		return nil
	}
	more := last.begin < present
	if present == 0 { // Only the archive can tell.
		more = r.findLaterWAL(ctx, reader, own[:len(own)-1], last.begin, segment)
	}
	if more {
		return fmt.Errorf("the recovery stopped at %v, but the WAL continues: the archive lacks a file; "+
			"restore a later backup, or give an earlier target", last.begin)
	}
	return nil
}

// findLaterWAL reports whether the archive has one of the gapSearch segments that follow end in a history. Only a file
// that can be fetched proves that. If the archive fails to answer, the restore goes on with a warning, because the
// backup may be all that is left of the database.
func (r *Restore) findLaterWAL(ctx context.Context, reader string, h history, end, segment lsn) bool {
	var failure error
	for i := lsn(1); i <= gapSearch; i++ {
		found, err := r.backup.wal.fetchWith(ctx, reader, h.walFile(end+i*segment, segment), nil)
		if found {
			return true
		}
		failure = cmp.Or(failure, err)
	}
	if failure != nil && !errors.Is(failure, errNoArchive) {
		r.backup.call.Warnf("cannot tell whether the archive has WAL after %v, where the recovery stopped: %v",
			end, failure)
	}
	return false
}

// archivedAfterRecovery returns how far the archive is known to be complete after a recovery that has begun the
// timeline last. The next primary archives all that comes later, so the record must never claim too much:
//
//   - The server of the recovery has archived nothing. So the archive lacks the history file of last, and the WAL from
//     the beginning of last on.
//   - The recovery may have read WAL from the present data that their primary has not archived yet. So the record goes
//     no further than theirs, unless they are of another database or have no record.
func (r *Restore) archivedAfterRecovery(last timeline, related bool) archived {
	record := archived{primary: last.id, history: last.id - 1, next: last.begin, taken: last.id}
	present := parseArchived(r.live.dir.readData(archivedFile))
	hasRecord := present.primary != 0
	if related && hasRecord {
		record.history, record.next = min(record.history, present.history), min(record.next, present.next)
	}
	return record
}

// finishBackup gives the recovered folder the present settings, and says what its next promotion must archive.
// related says that the present data are of the same database.
func (r *Restore) finishBackup(related bool) error {
	b := r.backup
	own := b.wal.ownHistory()
	last := own[len(own)-1]
	record := r.archivedAfterRecovery(last, related)
	r.state.Links = map[string]string{}
	for _, link := range b.dir.tablespaceLinks() {
		if dir := r.live.dir.linkTarget(link); dir != "" {
			r.state.Links[link] = dir
		}
	}
	if err := b.finish(r.live.dir.readData); err != nil {
		return err
	}
	// A standby asks its primary for the history file of each timeline, so those that the recovery has skipped get an
	// empty stand-in. Timeline 1 never has such a file.
	const firstWithHistory = 2
	if err := b.wal.addPlaceholders(firstWithHistory, last.id); err != nil {
		return err
	}
	if err := b.dir.restoreLocalFiles(r.live.dir.readLocalFiles()); err != nil {
		return err
	}
	if err := b.dir.writeData(archivedFile, record.String()); err != nil {
		return err
	}
	// This removes the list of the files that the archive lacked when the backup was made, which is out of date.
	return b.dir.writeData(gapFile, "")
}

// Loss says in a sentence what the present data have and the recovered ones lack.
func (r *Restore) Loss(ctx context.Context) string {
	defer r.live.sql.close()
	own, err := r.live.replay.extent(ctx)
	if err != nil {
		return "Cannot tell what the current data contains: " + err.Error() + "."
	}
	control, _ := r.backup.dir.control(ctx) // After an error, it may count as another database.
	if own.position().System != control["Database system identifier"] {
		return "The current data belongs to a different database, and all of it will be replaced."
	}
	fork, _ := own.history.fork(r.backup.wal.ownHistory())
	return fmt.Sprintf("The current data ends at %v. It has %d bytes of WAL that the recovered data lacks.",
		own.position(), own.end.since(fork))
}

// CheckInstall returns why Install would refuse.
func (r *Restore) CheckInstall() error {
	p := r.live
	whole := p.dir.readData("global/pg_control") != ""
	switch {
	case len(p.procs.list().InData()) > 0:
		return fmt.Errorf("a server is still running in %s; stop it", p.data)
	case r.backup.dir.readData("global/pg_control") == "":
		return fmt.Errorf("the recovered data in %s is gone; restore the backup again", r.backup.data)
	case !whole: // The present data are gone, or have begun to move aside.
		return nil
	case r.state.Phase != phaseRecovered:
		return fmt.Errorf("%s has since been filled with other data; restore the backup again", p.data)
	// The present data have been promoted since the recovery, and have reached the number of its timeline.
	case r.presentTimeline() >= r.state.Timeline && r.presentTimeline() != r.state.Present:
		return fmt.Errorf("a promotion has since used timeline %d; restore the backup again", r.state.Timeline)
	}
	return nil
}

// Install exchanges the present data, which it keeps, for the recovered ones. The instance must be stopped. The end of
// ctx does not interrupt it.
func (r *Restore) Install(ctx context.Context) error {
	ctx = context.WithoutCancel(ctx)
	p, fresh := r.live, r.backup.data
	if r.Installed() {
		return nil
	}
	if err := r.CheckInstall(); err != nil {
		return err
	}
	// These parts of the data lie outside the data folder, or on another disk, and are exchanged where they are.
	var locations []location
	if dir := p.dir.linkTarget(walFolder); dir != "" {
		locations = append(locations, location{link: walFolder, dir: dir})
	} else if dir := p.data + "/" + walFolder; p.dir.onDifferentMounts(dir, p.data) {
		locations = append(locations, location{link: walFolder, dir: dir})
	}
	for link, dir := range r.state.Links {
		if path.Dir(link) == "pg_tblspc" {
			locations = append(locations, location{link: link, dir: dir})
		}
	}
	err := p.dir.claimFolder(p.data)
	if err == nil && r.state.Phase == phaseRecovered {
		err = r.moveAside(ctx, locations)
	}
	if err == nil {
		err = r.setRewindAside()
	}
	if err == nil {
		err = p.swap.install(ctx, fresh, locations)
	}
	if err != nil {
		return fmt.Errorf("put the recovered data into %s: %w; fix that", p.data, err)
	}
	return r.save(phaseInstalled)
}

// setRewindAside renames the working folder of an unfinished pg_rewind of the present data, if there is one. A mark in
// it says that the data are damaged, and would keep the recovered data from starting. The folder also has the saved
// WAL that diverged from the primary's, so it is kept under the name that a finished rewind gives it.
func (r *Restore) setRewindAside() error {
	p := r.live
	work := path.Dir(p.dir.rewindMark())
	if !p.call.Exists(work) {
		return nil
	}
	return p.dir.move(work, p.dir.keptName("diverged"))
}

// moveAside moves the present data to one folder, however often it is interrupted.
func (r *Restore) moveAside(ctx context.Context, locations []location) error {
	p := r.live
	// The control file moves first. While the data folder still has it, nothing has moved, and a server may have
	// changed the data since an earlier attempt copied them. So this attempt gets a new folder.
	if r.state.Kept == "" || p.dir.readData("global/pg_control") != "" {
		r.state.Kept = p.dir.keptName("old")
	}
	if err := r.persist(); err != nil {
		return err
	}
	if err := p.swap.moveAside(ctx, r.backup.data, r.state.Kept, locations); err != nil {
		return err
	}
	return r.save(phaseAside)
}

// AwaitArchive returns when the primary on this node has archived all of its WAL, or at once if it archives none.
func (r *Restore) AwaitArchive(ctx context.Context, limit time.Duration) error {
	p := r.live
	defer p.sql.close()
	if off, err := p.sql.isTrue(ctx, "current_setting('archive_mode') = 'off'"); off || err != nil {
		return err
	}
	// The empty message makes sure that there is something to switch: PostgreSQL archives only finished segments.
	row, err := p.sql.row(ctx, 1, "SELECT pg_switch_wal() FROM pg_logical_emit_message(false, 'haobox', ''::text)")
	if err != nil {
		return err
	}
	caughtUp := p.poll(ctx, limit, func() bool {
		state, _ := p.sql.row(ctx, archiveColumns, archiveSQL) // An empty row fails to parse, and the poll goes on.
		s, err := parseArchiveState(state)
		// Until the record names the new primary, that server has not queued the WAL from before its promotion.
		if err != nil || s.saved.primary != s.now.primary {
			return false
		}
		historyArchived, walArchived := s.now.history == s.now.primary, s.now.next >= parseLSN(row[0])
		return historyArchived && walArchived
	})
	if !caughtUp {
		return cmp.Or(ctx.Err(),
			fmt.Errorf(`the new primary has not archived its WAL within %v; see "haobox status"`,
				phrase.Duration(limit)))
	}
	p.call.Noticef("the archive has the WAL of the new timeline")
	return nil
}

// Finish removes what the restore has kept beside the data for its own use.
func (r *Restore) Finish() error {
	p := r.live
	err := p.asOwner(func() error { return os.RemoveAll(p.call.Env.FS.Path(r.folder() + "/data")) })
	_ = p.call.Env.FS.Remove(r.folder()) // It may not be there.
	return err
}
