package nss_test

import (
	"context"
	"errors"
	"io"
	"io/fs"
	"slices"
	"strings"
	"syscall"
	"testing"
	"time"

	"github.com/google/go-cmp/cmp"

	"github.com/haobox/haobox/platform"
	"github.com/haobox/haobox/platform/nss"
	"github.com/haobox/haobox/platform/platformtest"
)

// machine has the local user shop, and a directory with the user db.
type machine struct {
	*platformtest.Env
	t *testing.T
	// line is what the directory says, unless its result is set.
	line   string
	result platform.Result
}

var (
	hangs  = platform.Result{ExitCode: -1, TimedOut: true}
	denies = platform.Result{ExitCode: 2}
)

func newMachine(t *testing.T, sources string) *machine {
	m := &machine{Env: platformtest.NewEnv(t), t: t, line: "db:$6$hash:20026:20027::/home/db:/bin/sh\n"}
	m.write("passwd", "root:x:0:0::/root:\n+::0:0:::\nshop:x:301:302::/srv:\nbroken:x::::/:\n")
	m.write("group", "cert:x:40:db,shop\nother:x:41:shopper\n")
	m.write("nsswitch.conf", "# passwd: ldap\npasswd: "+sources+"\ngroup: "+sources+"\n")
	prints := func(text func() string) platformtest.Program {
		return platformtest.Program{Do: func(_ context.Context, c platform.Cmd) (res platform.Result, err error) {
			if m.result.OK() {
				_, err = io.WriteString(c.Stdout, text())
			}
			return m.result, err
		}}
	}
	m.Runner.Programs = map[string]platformtest.Program{
		"getent": prints(func() string { return m.line }), "id": prints(func() string { return "20027 900\n" }),
	}
	return m
}

func (m *machine) write(name, text string) {
	err := errors.Join(m.FS.MkdirAll("/etc", 0o755), m.FS.WriteFile("/etc/"+name, []byte(text), 0o644))
	if err != nil {
		m.t.Fatal(err)
	}
}

// want looks a user up, and demands a result and the number of programs that this has started.
func (m *machine) want(key string, keep nss.Keep, want answer, programs int) {
	m.t.Helper()
	before := len(m.Runner.Started())
	u, err := nss.FindUser(m.t.Context(), m.Env.Env, key, keep)
	got := answer{Name: u.Name, UID: u.UID, GID: u.GID}
	if errors.Is(err, nss.ErrNotFound) {
		got = absent
	} else if platform.Unknown(err) {
		got = unknown
	}
	if diff := cmp.Diff(want, got); diff != "" {
		m.t.Errorf("%s, with the error %v (-want +got):\n%s", key, err, diff)
	}
	if started := len(m.Runner.Started()) - before; started != programs {
		m.t.Errorf("%s: %d programs were started, want %d", key, started, programs)
	}
}

// answer is the result of a lookup: a user, or why there is none.
type answer struct {
	Name            string
	UID, GID        int
	Absent, Unknown bool
}

var (
	db      = answer{Name: "db", UID: 20026, GID: 20027}
	absent  = answer{Absent: true}
	unknown = answer{Unknown: true}
)

func TestFindUser_InTheFiles(t *testing.T) {
	t.Parallel()
	m := newMachine(t, "files [SUCCESS=return] sss")
	m.result = hangs
	m.want("shop", nss.Fresh, answer{Name: "shop", UID: 301, GID: 302}, 0)
	m.want("301", nss.Fresh, answer{Name: "shop", UID: 301, GID: 302}, 0)
	m.want("", nss.Fresh, absent, 0)
	m.want("broken", nss.Fresh, absent, 0) // It is not root.
	m.want("+", nss.Fresh, unknown, 1)
}

func TestFindUser_TheDirectoryComesFirst(t *testing.T) {
	t.Parallel()
	m := newMachine(t, "sss files")
	m.line = "shop:x:7:8::/:\n"
	m.want("shop", nss.Fresh, answer{Name: "shop", UID: 7, GID: 8}, 1)
	m.want("root", nss.Fresh, answer{Name: "root", UID: 0, GID: 0}, 0)
	m.result = hangs
	m.want("shop", nss.Fresh, answer{Name: "shop", UID: 301, GID: 302}, 1)
}

func TestFindUser_IsQuietAtRest(t *testing.T) {
	t.Parallel()
	for name, c := range map[string]struct {
		result platform.Result
		want   answer
		lasts  time.Duration
	}{
		"found": {platform.Result{}, db, nss.Recent.Answer}, "absent": {denies, absent, nss.Recent.Absence},
		"hangs": {hangs, unknown, time.Minute}, "fails": {platform.Result{ExitCode: 1}, unknown, time.Minute},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			m := newMachine(t, "files sss")
			m.result = c.result
			m.want("db", nss.Recent, c.want, 1)
			m.Clock.Advance(c.lasts - time.Second)
			m.want("db", nss.Recent, c.want, 0)
			m.Clock.Advance(time.Second)
			m.want("db", nss.Recent, c.want, 1)
			m.want("db", nss.Fresh, c.want, 1)
			m.write("nsswitch.conf", "passwd: files ldap\n")
			m.want("db", nss.Recent, c.want, 1)
		})
	}
}

func TestFindUser_ARunningServerNeedsNoDirectory(t *testing.T) {
	t.Parallel()
	m := newMachine(t, "files sss")
	m.want("db", nss.Fresh, db, 1)
	for _, result := range []platform.Result{hangs, denies} { // A stopped sssd denies all its users.
		m.result = result
		m.Clock.Advance(24 * time.Hour)
		m.want("db", nss.Fresh, unknown, 1)
		m.want("db", nss.AsStarted, db, 0)
	}
	m.Clock.Advance(time.Hour)
	m.want("db", nss.Fresh, absent, 1)
	m.want("db", nss.AsStarted, db, 0)
	if text, err := m.FS.ReadFile(nss.Dir + "/passwd:db"); err != nil || strings.Contains(string(text), "hash") {
		t.Errorf("safety rule: everybody can read %s (%v)", text, err)
	}
}

func TestFindUser_WithoutGetent(t *testing.T) {
	t.Parallel()
	m := newMachine(t, "files")
	m.Runner.Programs["getent"] = platformtest.Program{Err: fs.ErrNotExist}
	m.want("db", nss.Fresh, absent, 1)
	m.Runner.Programs["getent"] = platformtest.Program{Err: fs.ErrPermission}
	m.want("db", nss.Fresh, unknown, 1)
}

// busyFS has no descriptor left for one file.
type busyFS struct {
	platform.FS
	name string
}

func (f busyFS) ReadFile(name string) ([]byte, error) {
	if name == f.name {
		return nil, syscall.EMFILE
	}
	return f.FS.ReadFile(name)
}

func TestFindUser_AShortageIsNoAbsence(t *testing.T) {
	t.Parallel()
	for key, file := range map[string]string{"shop": "/etc/passwd", "db": nss.Dir + "/passwd:db"} {
		m := newMachine(t, "files sss")
		m.want("db", nss.Fresh, db, 1)
		m.result, m.FS = denies, busyFS{m.FS, file}
		m.want(key, nss.AsStarted, unknown, 0)
	}
}

func TestFindUser_ACanceledQuestionIsForgotten(t *testing.T) {
	t.Parallel()
	m := newMachine(t, "files sss")
	ctx, cancel := context.WithCancel(t.Context())
	cancel()
	m.result = hangs
	if _, err := nss.FindUser(ctx, m.Env.Env, "db", nss.Recent); !platform.Unknown(err) {
		t.Errorf("got %v, want an unknown result", err)
	}
	m.result = platform.Result{}
	m.want("db", nss.Recent, db, 1)
}

func TestFindUser_EachOutageHasItsOwnHour(t *testing.T) {
	t.Parallel()
	m := newMachine(t, "files sss")
	for range 2 {
		m.result = platform.Result{}
		m.want("db", nss.Fresh, db, 1)
		m.result = denies
		m.want("db", nss.Fresh, unknown, 1)
		m.Clock.Advance(2 * time.Hour)
	}
}

func TestFindUser_TheClockIsSetBack(t *testing.T) {
	t.Parallel()
	m := newMachine(t, "files sss")
	m.Clock.Advance(time.Hour)
	m.result = denies
	m.want("db", nss.Recent, absent, 1)
	m.result, m.Env.Env.Clock = platform.Result{}, platformtest.NewClock()
	m.want("db", nss.Recent, db, 1)
}

func TestFindUser_ANameIsNeitherAPathNorAnOption(t *testing.T) {
	t.Parallel()
	const name = "-s/../../x"
	m := newMachine(t, "files sss")
	m.want(name, nss.Recent, db, 1)
	if got := m.Runner.Started()[0]; !slices.Equal(got[1:], []string{"passwd", "--", name}) {
		t.Errorf("it has started %q", got)
	}
	if files, err := m.FS.ReadDir(nss.Dir); err != nil || len(files) != 1 {
		t.Errorf("%s has %v (%v), want the answer", nss.Dir, files, err)
	}
}

func TestAskGroupNames_NoAnswerIsUnknown(t *testing.T) {
	t.Parallel()
	for _, result := range []platform.Result{{ExitCode: 1}, hangs, {ExitCode: -1, Signal: 9}} {
		m := newMachine(t, "files sss")
		m.Runner.Programs["id"] = platformtest.Program{
			Do: func(_ context.Context, c platform.Cmd) (_ platform.Result, err error) {
				if result.ExitCode < 0 { // It is ended in the middle of "administrators-of-the-canteen".
					_, err = io.WriteString(c.Stdout, "administrators")
				}
				return result, err
			}}
		if got, err := nss.AskGroupNames(t.Context(), m.Runner, "db", nss.Limit); !platform.Unknown(err) {
			t.Errorf("%+v gives %q, %v", result, got, err)
		}
	}
}

func TestRights(t *testing.T) {
	t.Parallel()
	for _, c := range []struct {
		sources, user string
		want          platform.Rights
		programs      int
	}{
		{"files systemd", "shop", platform.Rights{UID: 301, GID: 302, Groups: []int{40, 302}}, 0},
		{"files sss", "shop", platform.Rights{UID: 301, GID: 302, Groups: []int{40, 302, 900, 20027}}, 2},
		{"files sss", "db", platform.Rights{UID: 20026, GID: 20027, Groups: []int{40, 900, 20027}}, 3},
	} {
		m := newMachine(t, c.sources)
		u, err := nss.FindUser(t.Context(), m.Env.Env, c.user, nss.Fresh)
		if err != nil {
			t.Fatal(err)
		}
		for _, m.result = range []platform.Result{{}, hangs} {
			got, err := nss.Rights(t.Context(), m.Env.Env, u, nss.Fresh)
			if diff := cmp.Diff(c.want, got); diff != "" || err != nil {
				t.Errorf("%s from %s: %v (-want +got):\n%s", c.user, c.sources, err, diff)
			}
		}
		if started := m.Runner.Started(); len(started) != c.programs {
			t.Errorf("%s from %s has started %q", c.user, c.sources, started)
		}
	}
}
