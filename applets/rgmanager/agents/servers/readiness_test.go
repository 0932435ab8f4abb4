package servers

import (
	"context"
	"encoding/binary"
	"errors"
	"fmt"
	"io"
	"net/netip"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/google/go-cmp/cmp"

	"github.com/haobox/haobox/applets/rgmanager/agents"
	"github.com/haobox/haobox/applets/rgmanager/agents/agentstest"
	"github.com/haobox/haobox/platform"
	"github.com/haobox/haobox/platform/platformtest"
)

// listenAt lets a process listen on a TCP port of all addresses.
func listenAt(m agentstest.FakeMachine, pid, port int) {
	m.T.Helper()
	m.File(agents.ProcFile(pid, "net/tcp"), fmt.Sprintf("0: 00000000:%04X 00000000:0000 0A 0:0 0:0 0 0 0 9\n", port))
	m.File(agents.ProcFile(pid, "fd/0"), "")
	if err := os.Symlink("socket:[9]", filepath.Join(m.Env.Root, agents.ProcFile(pid, "fd/3"))); err != nil {
		m.T.Fatal(err)
	}
}

// replies is a server. "" is no answer.
type replies func() string

func (r replies) Ask(context.Context, string, string, string) ([]byte, error) {
	if answer := r(); answer != "" {
		return []byte(answer), nil
	}
	return nil, io.EOF
}

func TestServer_Ready(t *testing.T) {
	t.Parallel()
	const starting, noRole = "E\x00\x00\x00\x20SFATAL\x00C57P03\x00", "E\x00\x00\x00\x20SFATAL\x00C28000\x00"
	for _, tc := range []struct {
		name string
		// The server gives the first answer until so many seconds have passed, then the second one.
		first, then string
		seconds     int
		// ticks and bytes are its work in a second.
		ticks, bytes int
		ends         bool
		timeout      time.Duration // of Pacemaker
		want         string
	}{
		{name: "at once", then: "R"},
		{name: "a refusal is an answer", then: noRole},
		{name: "within the limit", first: starting, then: "R", seconds: 3},
		{name: "silent and idle", then: "R", seconds: 9, want: "does not answer after 4 s: no answer: EOF"},
		{name: "not ready and idle", first: starting, then: "R", seconds: 9, ticks: 1,
			want: "after 4 s: it is not accepting connections yet"},
		{name: "a recovery that computes", first: starting, then: "R", seconds: 9, ticks: 50},
		{name: "a recovery that reads", first: starting, then: "R", seconds: 9, bytes: 1 << 20},
		{name: "a recovery that takes longer than Pacemaker waits", then: "R", seconds: 9, ticks: 50,
			timeout: 8 * time.Second,
			want:    "does not answer after 7 s"},
		{name: "it ends", seconds: 2, ends: true, want: "exited before it answered"},
	} {
		t.Run(tc.name, func(t *testing.T) {
			t.Parallel()
			m := agentstest.NewFakeMachine(t)
			c := &agents.Call{Env: m.Env.Env, Type: "postgres-8", Name: "p", Timeout: tc.timeout}
			if tc.timeout > 0 {
				c.Dialect = agents.OCF
			}
			m.File(pidFile(c), "77\n")
			m.AddProcess(77, "/usr/bin/postgres", "S", 77)
			listenAt(m, 77, 5432)
			s := postgres{asker: replies(func() string {
				n := int(m.Env.Clock.Now().Sub(platformtest.Epoch).Seconds())
				m.File("/proc/77/stat",
					fmt.Sprintf("77 (postgres) S 1 77 77 0 -1 0 0 0 0 0 %d 0 0 0 20\n", n*tc.ticks))
				m.File("/proc/77/io", fmt.Sprintf("read_bytes: %d\n", n*tc.bytes))
				if n < tc.seconds {
					return tc.first
				}
				if tc.ends {
					m.EndProcess(77)
				}
				return tc.then
			})}.server(c)
			err := s.awaitReady(t.Context(), c, 4*time.Second, nil)
			if (err == nil) != (tc.want == "") || !strings.Contains(fmt.Sprint(err), tc.want) {
				t.Errorf("%v, want %q", err, tc.want)
			}
		})
	}
}

// TestServers_StartAsks: no agent takes a process for a server that answers.
func TestServers_StartAsks(t *testing.T) {
	t.Parallel()
	for _, tc := range []struct {
		make         func(agents.Kill, agents.Asker) *agents.Agent
		program, pid string
	}{
		{func(k agents.Kill, a agents.Asker) *agents.Agent { return Apache(k, askOnly{a}) }, "/usr/sbin/httpd",
			"apache/apache:x.pid"},
		{MySQL, "/usr/sbin/mysqld", "mysql/mysql:x.pid"},
		{Postgres, "/usr/bin/postgres", "postgres-8/postgres-8:x.pid"},
		{BIND, "/usr/sbin/named", "named/named:x.pid"},
		{Samba, "/usr/sbin/smbd", "samba/samba:x/smbd.pid"},
	} {
		for answer, want := range map[string]int{"": agents.Generic, "hello": agents.OK} {
			m := agentstest.NewFakeMachine(t)
			m.File(tc.program, "")
			m.File("/x.conf", "disable netbios = yes\n")
			m.File(agents.RunRoot+"/"+tc.pid, "77\n")
			m.AddProcess(77, tc.program, "S", 77)
			listenAt(m, 77, 1)
			a := tc.make(nil, replies(func() string { m.Env.Clock.Advance(time.Minute); return answer }))
			c := &agents.Call{Env: m.Env.Env, Type: a.Type, Name: "x",
				Params: []agents.Param{{Name: "config_file", Value: "/x.conf"}}}
			if err := a.Start(t.Context(), c); agents.Code(err) != want {
				t.Errorf("%s with the answer %q: %v, want %d\n%s", a.Type, answer, err, want, m.Env.Stdout)
			}
		}
	}
}

// askOnly is a web server that has no pages.
type askOnly struct{ agents.Asker }

func (askOnly) Get(context.Context, netip.AddrPort, string) (int, error) { return 0, io.EOF }

// TestQuestions_Lengths: a server would wait for the rest of a question that is too short.
func TestQuestions_Lengths(t *testing.T) {
	t.Parallel()
	got := []int{
		2 + int(binary.BigEndian.Uint16([]byte(dnsRequest))),
		4 + int(binary.BigEndian.Uint32([]byte(smbRequest))),
		int(binary.BigEndian.Uint32([]byte(postgresRequest))),
	}
	if d := cmp.Diff([]int{len(dnsRequest), len(smbRequest), len(postgresRequest)}, got); d != "" {
		t.Errorf("(-is +says):\n%s", d)
	}
}

func TestFindPostgres(t *testing.T) {
	t.Parallel()
	const (
		dir, debian = "/etc/postgresql/15/main", "/etc/postgresql/15/main/postgresql.conf"
		data, rhel  = "/var/lib/postgresql/15/main", "/var/lib/pgsql/data"
		cluster     = "/etc/cluster/cluster.conf"
	)
	type layout struct {
		Config, Data string
		Options      []string
	}
	for _, tc := range []struct {
		name   string
		params []agents.Param
		files  map[string]string
		want   layout
	}{
		{"Debian's only cluster", nil, nil, layout{Config: debian, Data: data, Options: []string{"-D", dir}}},
		{"by its file", []agents.Param{{Name: "config_file", Value: debian},
			{Name: "postmaster_options", Value: "-p 1"}}, nil,
			layout{Config: debian, Data: data, Options: []string{"-D", dir, "-p", "1"}}},
		{"by its folder", []agents.Param{{Name: "postmaster_options", Value: "-D " + dir}}, nil,
			layout{Config: debian, Data: data, Options: []string{"-D", dir}}},
		{"by its data", []agents.Param{{Name: "postmaster_options", Value: "-D " + data + "/"}},
			map[string]string{"/etc/postgresql/13/old/postgresql.conf": "",
				cluster: `<cluster><fs mountpoint="/var/lib/postgresql"/></cluster>`},
			layout{Config: debian, Data: data, Options: []string{"-D", data + "/"}}},
		{"the data folder has a configuration of its own",
			[]agents.Param{{Name: "postmaster_options", Value: "-D " + data}},
			map[string]string{data + "/postgresql.conf": ""},
			layout{Config: data + "/postgresql.conf", Data: data, Options: []string{"-D", data}}},
		{"an included file moves the data", nil, map[string]string{dir + "/conf.d/a.conf": "include '../b'",
			dir + "/conf.d/z.off": "data_directory '/no'",
			dir + "/b":            "include 'b'\nDATA_DIRECTORY '/it''s' # here"},
			layout{Config: debian, Data: "/it's", Options: []string{"-D", dir}}},
		{"an option moves the data", []agents.Param{{Name: "postmaster_options", Value: "--data-directory=/o"}}, nil,
			layout{Config: debian, Data: "/o", Options: []string{"-D", dir, "--data-directory=/o"}}},
		{"two clusters are no choice", nil, map[string]string{"/etc/postgresql/17/main/x": ""},
			layout{Config: rhel + "/postgresql.conf", Data: rhel, Options: []string{"-D", rhel}}},
		{"Red Hat's folder is on a disk that is not mounted", nil,
			map[string]string{cluster: `<cluster><fs mountpoint="/var/lib/pgsql"/></cluster>`},
			layout{Config: rhel + "/postgresql.conf", Data: rhel, Options: []string{"-D", rhel}}},
		{"so is the folder of -D", []agents.Param{{Name: "postmaster_options", Value: "-D /srv/pg"}},
			map[string]string{cluster: `<cluster><fs mountpoint="/srv"/></cluster>`},
			layout{Config: "/srv/pg/postgresql.conf", Data: "/srv/pg", Options: []string{"-D", "/srv/pg"}}},
	} {
		m := agentstest.NewFakeMachine(t)
		m.File(debian, "data_directory = '"+data+"'\t# use data in another directory\ninclude_dir = 'conf.d'\n")
		for name, text := range tc.files {
			m.File(name, text)
		}
		c, err := Postgres(nil, nil).NewCallFor(m.Env.Env, "start", 0, "p", tc.params)
		if err != nil {
			t.Fatal(err)
		}
		at := findPostgres(c)
		withoutRoot := func(text string) string { return strings.ReplaceAll(text, m.Env.Root, "") }
		got := layout{Config: withoutRoot(at.config), Data: withoutRoot(at.data)}
		for _, option := range at.options {
			got.Options = append(got.Options, withoutRoot(option))
		}
		if diff := cmp.Diff(tc.want, got); diff != "" {
			t.Errorf("%s (-want +got):\n%s", tc.name, diff)
		}
	}
}

// TestPostgres_ValidateElsewhere: Debian's configuration is on every node, the data only on one. That must not refuse
// a move.
func TestPostgres_ValidateElsewhere(t *testing.T) {
	t.Parallel()
	m := agentstest.NewFakeMachine(t)
	m.File("/etc/passwd", "postgres:x:1:1::/:/bin/sh\n")
	m.File("/etc/postgresql/15/main/postgresql.conf", "data_directory = '/srv/pg'\n")
	code, out := m.Run(Postgres(nil, nil), "validate-all", "service_name=s")
	if code == agents.OK || agents.BlamesLocalFiles(m.Env.Env, strings.ReplaceAll(out, m.Env.Root, ""),
		[]string{"/srv"}) {
		t.Errorf("status %d, and a reason that the missing disk does not explain:\n%s", code, out)
	}
}

func TestPostgres_Unlock(t *testing.T) {
	t.Parallel()
	const pid, socket, dead = "/data/postmaster.pid", "/sockets/.s.PGSQL.5432.lock", "77\n/data\n1\n5432\n/sockets\n"
	for _, tc := range []struct {
		name, pid, socket     string
		doubt                 error
		keepsPID, keepsSocket bool
	}{
		{name: "both of the dead server", pid: dead, socket: dead},
		{name: "the socket is another server's by now", pid: dead, socket: "77\n/other\n1\n5432\n/sockets\n",
			keepsSocket: true},
		{name: "empty after a power loss", socket: dead, keepsSocket: true},
		{name: "the list of processes may have had gaps", pid: dead, socket: dead, doubt: platform.NoAnswer(io.EOF),
			keepsPID: true, keepsSocket: true},
	} {
		m := agentstest.NewFakeMachine(t)
		m.File(pid, tc.pid)
		m.File(socket, tc.socket)
		var err error
		unlock := &agents.Agent{Status: func(_ context.Context, c *agents.Call) error {
			_ = c.RecordUnknown(tc.doubt)
			err = postgres{}.removeStaleLocks(c, "/data")
			return nil
		}}
		c := &agents.Call{Env: m.Env.Env, Action: "status"}
		unlock.Do(t.Context(), c)
		if !errors.Is(err, tc.doubt) {
			t.Errorf("%s: got %v, want %v", tc.name, err, tc.doubt)
		}
		for file, want := range map[string]bool{pid: tc.keepsPID, socket: tc.keepsSocket} {
			if got := c.Exists(file); got != want {
				t.Errorf("%s: %s exists: %v, want %v", tc.name, file, got, want)
			}
		}
	}
}
