// Package nss finds users and groups as the C library does. A static program sees only the files, so
// this package asks getent(1) about everything else, as package host does for the names of hosts.
//
// A "directory" is a source of accounts other than the files, such as LDAP or NIS. Its answers are cached on disk, and
// the caller's Keep says how old an answer may be.
//
// A lookup has three results: the account, ErrNotFound, or an error for which platform.Unknown is true.
package nss

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/haobox/haobox/platform"
)

// Limit bounds each question to the name service.
const Limit = 5 * time.Second

// ErrNotFound means that the name service has answered, and knows no such account.
var ErrNotFound = errors.New("no such account")

// Database is the name of a file in /etc, and of a database in nsswitch.conf(5).
type Database string

// The databases of accounts.
const (
	Passwd Database = "passwd"
	Group  Database = "group"
	Shadow Database = "shadow"
)

// Entry has the fields of a line of a database, and at least minFields of them.
type Entry []string

// minFields is the number of fields in group(5). The other databases have more.
const minFields = 4

// Name returns the name of the account.
func (e Entry) Name() string { return e[0] }

// ID returns the number of a user or a group.
func (e Entry) ID() string { return e[2] }

// parse returns nil for a line that describes no account, such as a comment or a reference to NIS.
func parse(line string) Entry {
	fields := strings.Split(strings.TrimSpace(line), ":")
	if len(fields) < minFields || strings.IndexAny(fields[0], "#+-") == 0 {
		return nil
	}
	return fields
}

func parseAll(text []byte) (all []Entry) {
	for line := range strings.Lines(string(text)) {
		if e := parse(line); e != nil {
			all = append(all, e)
		}
	}
	return all
}

// Local returns the accounts in this machine's own file. It fails only for a lack of resources, such as file
// descriptors. A file that is missing or unreadable counts as empty, because a directory may still have the account.
func Local(files platform.FS, db Database) ([]Entry, error) {
	text, err := files.ReadFile("/etc/" + string(db))
	if platform.Unknown(err) {
		return nil, err
	}
	return parseAll(text), nil
}

// search returns the entry with a name or else with an ID, or nil.
func search(all []Entry, key string) Entry {
	for _, field := range []func(Entry) string{Entry.Name, Entry.ID} {
		if i := slices.IndexFunc(all, func(e Entry) bool { return field(e) == key }); i >= 0 {
			return all[i]
		}
	}
	return nil
}

// sources returns where the C library looks for the accounts of a database, in its order. It returns nil if
// nsswitch.conf does not say, and the files come first then.
func sources(files platform.FS, db Database) []string {
	text, _ := files.ReadFile("/etc/nsswitch.conf") // The C library has a default too.
	for line := range strings.Lines(string(text)) {
		line, _, _ = strings.Cut(line, "#")
		if name, list, _ := strings.Cut(line, ":"); strings.TrimSpace(name) == string(db) {
			isAction := func(word string) bool { return strings.ContainsAny(word, "[=]") }
			return slices.DeleteFunc(strings.Fields(list), isAction)
		}
	}
	return nil
}

// isDirectory reports whether a source can have accounts that are not in the files. systemd adds only its own.
func isDirectory(source string) bool {
	return !slices.Contains([]string{"files", "compat", "systemd"}, source)
}

// Find returns an account by its name or its ID. It starts no program for one in the files, unless a directory comes
// before them. If the directory does not answer, Find returns the error together with the last answer, if it has one.
func Find(ctx context.Context, env platform.Env, db Database, key string, keep Keep) (Entry, error) {
	e, _, err := find(ctx, env, db, key, keep)
	return e, err
}

// find also reports whether the files have the account.
func find(ctx context.Context, env platform.Env, db Database, key string, keep Keep) (Entry, bool, error) {
	if key == "" {
		return nil, false, ErrNotFound
	}
	all, err := Local(env.FS, db)
	if err != nil {
		return nil, false, err
	}
	local, from := search(all, key), sources(env.FS, db)
	filesDecide := len(from) == 0 || !isDirectory(from[0])
	if local != nil && filesDecide {
		return local, true, nil
	}
	if local != nil && local.ID() == "0" { // root must never wait for a directory.
		return local, true, nil
	}
	// recall returns the cached line if keep allows that. Otherwise it calls the function, and caches its result.
	line, err := recall(ctx, env, question{db: db, key: key, sources: from}, keep, func() (string, error) {
		e, err := Ask(ctx, env.Runner, db, key, Limit)
		if err != nil {
			return "", err
		}
		e[1] = "x" // NIS has the hash of the password here, and everybody can read the cache.
		return strings.Join(e, ":"), nil
	})
	if err != nil && local != nil { // The directory lacks the account or does not answer, so the files are next.
		return local, true, nil
	}
	return parse(line), local != nil, err // After an error, line is the last cached answer, or "", which gives nil.
}

// exitNotFound is the exit status of getent for a key that it does not know.
const exitNotFound = 2

// Ask always runs getent, and does not use the cache. It is for a login, which needs a current answer.
func Ask(ctx context.Context, runner platform.Runner, db Database, key string, limit time.Duration) (Entry, error) {
	out, status, err := run(ctx, runner, limit, "getent", string(db), "--", key)
	line, _, _ := strings.Cut(out, "\n")
	e := parse(line)
	switch {
	case err != nil:
		return nil, err
	case status == exitNotFound:
		return nil, ErrNotFound
	case status != 0 || e == nil:
		return nil, platform.NoAnswer(fmt.Errorf("getent %s has failed with status %d", db, status))
	}
	return e, nil
}

// AskGroupNames returns the names of all groups of a user, sorted. Like Ask, it does not use the cache.
func AskGroupNames(ctx context.Context, runner platform.Runner, user string, limit time.Duration) ([]string, error) {
	out, err := askID(ctx, runner, limit, "-Gnz", user)
	if err != nil {
		return nil, err
	}
	return slices.Compact(slices.Sorted(strings.SplitSeq(strings.TrimSuffix(out, "\x00"), "\x00"))), nil
}

// askID returns the output of id(1).
func askID(ctx context.Context, runner platform.Runner, limit time.Duration, option, user string) (string, error) {
	out, status, err := run(ctx, runner, limit, "id", option, "--", user)
	if err == nil && out == "" { // The status cannot decide, because it is also 1 if a group merely has no name.
		err = platform.NoAnswer(fmt.Errorf("id has failed with status %d", status))
	}
	return out, err
}

// run returns the output and the exit status of a program that has ended by itself.
func run(ctx context.Context, runner platform.Runner, limit time.Duration, args ...string) (string, int, error) {
	var out strings.Builder
	res, err := runner.Run(ctx, platform.Cmd{Path: args[0], Args: args, Stdout: &out, Dir: "/", Limit: limit})
	switch {
	case err != nil:
		return "", 0, platform.NoAnswer(err)
	case res.TimedOut:
		return "", 0, platform.NoAnswer(fmt.Errorf("the name service did not answer within %.0f s", limit.Seconds()))
	case res.Signal != 0:
		return "", 0, platform.NoAnswer(fmt.Errorf("%s was ended by signal %d", args[0], res.Signal))
	}
	return out.String(), res.ExitCode, nil
}
