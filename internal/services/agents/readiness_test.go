package agents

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

	"github.com/haobox/haobox/platform/platformtest"
)

// listen lets a process listen on a TCP port of all addresses.
func (m machine) listen(pid, port int) {
	m.t.Helper()
	m.file(ProcFile(pid, "net/tcp"), fmt.Sprintf("0: 00000000:%04X 00000000:0000 0A 0:0 0:0 0 0 0 9\n", port))
	m.file(ProcFile(pid, "fd/0"), "")
	if err := os.Symlink("socket:[9]", filepath.Join(m.env.Root, ProcFile(pid, "fd/3"))); err != nil {
		m.t.Fatal(err)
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
		{name: "silent and idle", then: "R", seconds: 9, want: "does not answer after 4s: no answer: EOF"},
		{name: "not ready and idle", first: starting, then: "R", seconds: 9, ticks: 1,
			want: "after 4s: it takes no connections yet"},
		{name: "a recovery that computes", first: starting, then: "R", seconds: 9, ticks: 50},
		{name: "a recovery that reads", first: starting, then: "R", seconds: 9, bytes: 1 << 20},
		{name: "a recovery that takes longer than Pacemaker waits", then: "R", seconds: 9, ticks: 50,
			timeout: 8 * time.Second,
			want:    "does not answer after 7s"},
		{name: "it ends", seconds: 2, ends: true, want: "ended before it answered"},
	} {
		t.Run(tc.name, func(t *testing.T) {
			t.Parallel()
			m := newMachine(t)
			c := &Call{Env: m.env.Env, Type: "postgres-8", Name: "p", Timeout: tc.timeout}
			if tc.timeout > 0 {
				c.Dialect = OCF
			}
			m.file(pidFile(c), "77\n")
			m.process(77, "/usr/bin/postgres", "S", 77)
			m.listen(77, 5432)
			s := postgres{asker: replies(func() string {
				n := int(m.env.Clock.Now().Sub(platformtest.Epoch).Seconds())
				m.file("/proc/77/stat",
					fmt.Sprintf("77 (postgres) S 1 77 77 0 -1 0 0 0 0 0 %d 0 0 0 20\n", n*tc.ticks))
				m.file("/proc/77/io", fmt.Sprintf("read_bytes: %d\n", n*tc.bytes))
				if n < tc.seconds {
					return tc.first
				}
				if tc.ends {
					m.gone(77)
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
		make         func(Kill, Asker) *Agent
		program, pid string
	}{
		{func(k Kill, a Asker) *Agent { return Apache(k, askOnly{a}) }, "/usr/sbin/httpd", "apache/apache:x.pid"},
		{MySQL, "/usr/sbin/mysqld", "mysql/mysql:x.pid"},
		{Postgres, "/usr/bin/postgres", "postgres-8/postgres-8:x.pid"},
		{BIND, "/usr/sbin/named", "named/named:x.pid"},
		{Samba, "/usr/sbin/smbd", "samba/samba:x/smbd.pid"},
	} {
		for answer, want := range map[string]int{"": Generic, "hello": OK} {
			m := newMachine(t)
			m.file(tc.program, "")
			m.file("/x.conf", "disable netbios = yes\n")
			m.file(pidRoot+"/"+tc.pid, "77\n")
			m.process(77, tc.program, "S", 77)
			m.listen(77, 1)
			a := tc.make(nil, replies(func() string { m.env.Clock.Advance(time.Minute); return answer }))
			c := &Call{Env: m.env.Env, Type: a.Type, Name: "x", Params: []Param{{"config_file", "/x.conf"}}}
			if err := a.Start(t.Context(), c); Code(err) != want {
				t.Errorf("%s with the answer %q: %v, want %d\n%s", a.Type, answer, err, want, m.env.Stdout)
			}
		}
	}
}

// askOnly is a web server that has no pages.
type askOnly struct{ Asker }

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
	for _, tc := range []struct {
		name   string
		params []Param
		files  map[string]string
		// want is the configuration, the data folder and the options.
		want string
	}{
		{"Debian's only cluster", nil, nil, debian + " " + data + " [-D " + dir + "]"},
		{"by its file", []Param{{"config_file", debian}, {"postmaster_options", "-p 1"}}, nil,
			debian + " " + data + " [-D " + dir + " -p 1]"},
		{"by its folder", []Param{{"postmaster_options", "-D " + dir}}, nil,
			debian + " " + data + " [-D " + dir + "]"},
		{"by its data", []Param{{"postmaster_options", "-D " + data + "/"}},
			map[string]string{"/etc/postgresql/13/old/postgresql.conf": "",
				cluster: `<cluster><fs mountpoint="/var/lib/postgresql"/></cluster>`},
			debian + " " + data + " [-D " + data + "/]"},
		{"the data folder has a configuration of its own", []Param{{"postmaster_options", "-D " + data}},
			map[string]string{data + "/postgresql.conf": ""},
			data + "/postgresql.conf " + data + " [-D " + data + "]"},
		{"an included file moves the data", nil, map[string]string{dir + "/conf.d/a.conf": "include '../b'",
			dir + "/conf.d/z.off": "data_directory '/no'",
			dir + "/b":            "include 'b'\nDATA_DIRECTORY '/it''s' # here"},
			debian + " /it's [-D " + dir + "]"},
		{"an option moves the data", []Param{{"postmaster_options", "--data-directory=/o"}}, nil,
			debian + " /o [-D " + dir + " --data-directory=/o]"},
		{"two clusters are no choice", nil, map[string]string{"/etc/postgresql/17/main/x": ""},
			rhel + "/postgresql.conf " + rhel + " [-D " + rhel + "]"},
		{"Red Hat's folder is on a disk that is not mounted", nil,
			map[string]string{cluster: `<cluster><fs mountpoint="/var/lib/pgsql"/></cluster>`},
			rhel + "/postgresql.conf " + rhel + " [-D " + rhel + "]"},
		{"so is the folder of -D", []Param{{"postmaster_options", "-D /srv/pg"}},
			map[string]string{cluster: `<cluster><fs mountpoint="/srv"/></cluster>`},
			"/srv/pg/postgresql.conf /srv/pg [-D /srv/pg]"},
	} {
		m := newMachine(t)
		m.file(debian, "data_directory = '"+data+"'\t# use data in another directory\ninclude_dir = 'conf.d'\n")
		for name, text := range tc.files {
			m.file(name, text)
		}
		c, err := Postgres(nil, nil).NewCallFor(m.env.Env, "start", 0, "p", tc.params)
		if err != nil {
			t.Fatal(err)
		}
		at := findPostgres(c)
		if got := strings.ReplaceAll(fmt.Sprint(at.config, " ", at.data, " ", at.options), m.env.Root,
			""); got != tc.want {
			t.Errorf("%s: %s, want %s", tc.name, got, tc.want)
		}
	}
}

// TestPostgres_ValidateElsewhere: Debian's configuration is on every node, the data only on one. That must not refuse
// a move.
func TestPostgres_ValidateElsewhere(t *testing.T) {
	t.Parallel()
	m := newMachine(t)
	m.file("/etc/passwd", "postgres:x:1:1::/:/bin/sh\n")
	m.file("/etc/postgresql/15/main/postgresql.conf", "data_directory = '/srv/pg'\n")
	code, out := m.run(Postgres(nil, nil), "validate-all", "service_name=s")
	if code == OK || BlamesLocalFiles(m.env.Env, strings.ReplaceAll(out, m.env.Root, ""), []string{"/srv"}) {
		t.Errorf("status %d, and a reason that the missing disk does not explain:\n%s", code, out)
	}
}

func TestPostgres_Unlock(t *testing.T) {
	t.Parallel()
	const pid, socket, dead = "/data/postmaster.pid", "/sockets/.s.PGSQL.5432.lock", "77\n/data\n1\n5432\n/sockets\n"
	for _, tc := range []struct {
		name, pid, socket string
		doubt             error
		want              string
	}{
		{"both of the dead server", dead, dead, nil, "false false"},
		{"the socket is another server's by now", dead, "77\n/other\n1\n5432\n/sockets\n", nil, "false true"},
		{"empty after a power loss", "", dead, nil, "false true"},
		{"the list of processes may have had gaps", dead, dead, io.EOF, "true true"},
	} {
		m := newMachine(t)
		m.file(pid, tc.pid)
		m.file(socket, tc.socket)
		c := &Call{Env: m.env.Env, uncertainty: &uncertainty{err: tc.doubt}}
		if err := (postgres{}).removeStaleLocks(c,
			"/data"); !errors.Is(err, tc.doubt) || fmt.Sprint(c.Exists(pid), c.Exists(socket)) != tc.want {
			t.Errorf("%s: %v; the files exist: %v %v, want %s", tc.name, err, c.Exists(pid), c.Exists(socket), tc.want)
		}
	}
}
