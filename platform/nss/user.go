// This file looks up users and their groups. "The files" are /etc/passwd and /etc/group, and a "directory" is any
// other source of accounts, such as LDAP. Its answers are cached, and Keep says how old an answer may be.

package nss

import (
	"context"
	"os"
	"slices"
	"strconv"
	"strings"
	"sync"

	"github.com/haobox/haobox/platform"
	"github.com/haobox/haobox/platform/proc"
)

// User is an entry of passwd(5).
type User struct {
	Name, Home string
	UID, GID   int
	// InDirectory says that the files do not have the user.
	InDirectory bool
}

// These are indexes of fields. An Entry always has at least four, so only homeField may be missing.
const (
	uidField     = 2 // in passwd(5)
	gidField     = 3 // in passwd(5)
	homeField    = 5 // in passwd(5)
	membersField = 3 // in group(5)
)

func userOf(e Entry) (User, error) {
	uid, badUID := strconv.ParseUint(e[uidField], 10, 32)
	gid, badGID := strconv.ParseUint(e[gidField], 10, 32)
	if badUID != nil || badGID != nil { // The C library skips such a line too. It must not become root.
		return User{}, ErrNotFound
	}
	u := User{Name: e.Name(), UID: int(uid), GID: int(gid)}
	if len(e) > homeField {
		u.Home = e[homeField]
	}
	return u, nil
}

// FindUser returns a user by name or by ID.
func FindUser(ctx context.Context, env platform.Env, key string, keep Keep) (User, error) {
	e, local, err := find(ctx, env, Passwd, key, keep)
	if err != nil {
		return User{}, err
	}
	u, err := userOf(e)
	u.InDirectory = !local
	return u, err
}

// memberships is the database of nsswitch.conf(5) that lists the groups of a user.
const memberships Database = "initgroups"

// Rights returns the IDs that a program of a user has, with the supplementary groups. While a directory does not
// answer, those are the groups that it has named last, and those in the files.
func Rights(ctx context.Context, env platform.Env, u User, keep Keep) (platform.Rights, error) {
	all, err := Local(env.FS, Group)
	if err != nil {
		return platform.Rights{}, err
	}
	var ids []string
	for _, g := range all {
		if slices.Contains(strings.Split(g[membersField], ","), u.Name) {
			ids = append(ids, g.ID())
		}
	}
	from := append(sources(env.FS, Group), sources(env.FS, memberships)...)
	if u.InDirectory || slices.ContainsFunc(from, isDirectory) {
		// The error can be ignored: recall still returns the last answer, and fewer groups only give fewer rights.
		list, _ := recall(ctx, env, question{db: memberships, key: u.Name, sources: from}, keep,
			func() (string, error) { return askID(ctx, env.Runner, Limit, "-G", u.Name) })
		ids = append(ids, strings.Fields(list)...)
	}
	groups := []int{u.GID}
	for _, text := range ids {
		if id, err := strconv.ParseUint(text, 10, 32); err == nil {
			groups = append(groups, int(id))
		}
	}
	slices.Sort(groups)
	return platform.Rights{UID: u.UID, GID: u.GID, Groups: slices.Compact(groups)}, nil
}

// selves has the result of Self for each ID, because a process may give up root.
var selves sync.Map

// Self returns the user as whom this process runs, and looks it up only once. If there is no such user, Name is the
// numeric ID, and Home is "".
func Self() User {
	uid := os.Geteuid()
	known, _ := selves.LoadOrStore(uid, sync.OnceValue(func() User { return describe(uid) }))
	return known.(func() User)()
}

func describe(uid int) User {
	id := strconv.Itoa(uid)
	text, _ := os.ReadFile("/etc/" + string(Passwd)) // Without it, getent answers.
	e := search(parseAll(text), id)
	if e == nil {
		e, _ = Ask(context.Background(), proc.Runner{}, Passwd, id, Limit) // After an error, the ID is the name.
	}
	if e != nil {
		if u, err := userOf(e); err == nil {
			return u
		}
	}
	return User{Name: id, UID: uid, GID: os.Getegid()}
}
