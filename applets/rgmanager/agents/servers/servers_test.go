package servers

import (
	"context"
	"fmt"
	"net/netip"
	"os"
	"path/filepath"
	"slices"
	"strconv"
	"strings"
	"testing"
	"time"

	"github.com/google/go-cmp/cmp"

	"github.com/haobox/haobox/applets/rgmanager/agents"
	"github.com/haobox/haobox/applets/rgmanager/agents/agentstest"
	"github.com/haobox/haobox/conf/config"
	"github.com/haobox/haobox/platform"
	"github.com/haobox/haobox/platform/platformtest"
)

func diff(t *testing.T, what, want, got string) {
	t.Helper()
	if d := cmp.Diff(strings.Split(want, "\n"), strings.Split(got, "\n")); d != "" {
		t.Errorf("%s (-want +got):\n%s", what, d)
	}
}

const manualConf = `<cluster name="c" config_version="1"><rm><resources>
<ip address="172.17.16.3/24" sleep_time="10"/>
<apache config_file="conf/httpd.conf" name="ZHA-WEB" server_root="/etc/httpd" shutdown_wait="0"/></resources>
<service domain="ZHA_FAILOVER" name="ZHA_WEBSERVICE"><ip ref="172.17.16.3/24"/><apache ref="ZHA-WEB"/></service>
</rm></cluster>`

// TestApache_ManualLog has the lines of the manual, section 6.10, in their order:
// the server dies, is stopped, and starts on another node.
func TestApache_ManualLog(t *testing.T) {
	t.Parallel()
	m := agentstest.NewFakeMachine(t)
	m.File("/etc/cluster/cluster.conf", manualConf)
	m.File("/etc/httpd/conf/httpd.conf", "Listen 80\nPidFile run/httpd.pid\n")
	m.File("/usr/sbin/httpd", "")
	const pid = "/var/run/cluster/apache/apache:ZHA-WEB.pid"
	m.Env.Runner.Programs = map[string]platformtest.Program{"httpd": {Do: func(
		_ context.Context, cmd platform.Cmd,
	) (platform.Result, error) {
		if slices.Contains(cmd.Args, "start") {
			m.AddProcess(4711, "/usr/sbin/httpd", "S", 4711)
			listenAt(m, 4711, 80)
			m.File(pid, "4711\n")
		}
		return platform.Result{}, nil
	}}}
	agent := Apache(m.Killer(agents.SIGWINCH), hungWeb{})
	params := []string{"service_name=ZHA_WEBSERVICE", "shutdown_wait=0"}
	check := `<debug> Verifying Configuration Of apache:ZHA-WEB
<debug> Checking Syntax Of The File /etc/httpd/conf/httpd.conf
<debug> Checking Syntax Of The File /etc/httpd/conf/httpd.conf > Succeed
`
	step := func(action string, want int, log string) {
		t.Helper()
		code, out := m.Run(agent, action, params...)
		if code != want {
			t.Errorf("%s: status %d, want %d", action, code, want)
		}
		diff(t, action, check+log, out)
	}
	step("status", agents.NotRunning, `<debug> Monitoring Service apache:ZHA-WEB
<err> Checking Existence Of File `+pid+` [apache:ZHA-WEB] > Failed
<err> Monitoring Service apache:ZHA-WEB > Service Is Not Running
`)
	step("stop", agents.OK, `<info> Stopping Service apache:ZHA-WEB
<err> Checking Existence Of File `+pid+` [apache:ZHA-WEB] > Failed - File Doesn't Exist
<info> Stopping Service apache:ZHA-WEB > Succeed
`)
	const conf = "/etc/cluster/apache/apache:ZHA-WEB/httpd.conf"
	step("start", agents.OK, `<debug> Monitoring Service apache:ZHA-WEB
<debug> Checking Existence Of File `+pid+` [apache:ZHA-WEB] > Failed
<debug> Monitoring Service apache:ZHA-WEB > Service Is Not Running
<info> Starting Service apache:ZHA-WEB
<debug> Looking For IP Addresses
<debug> 1 IP addresses found for ZHA_WEBSERVICE/ZHA-WEB
<debug> Looking For IP Addresses > Succeed - IP Addresses Found
<debug> Checking: SHA1 checksum of config file `+conf+`
<debug> Checking: SHA1 checksum > succeed
<debug> Generating New Config File `+conf+` From /etc/httpd/conf/httpd.conf
<debug> Generating New Config File `+conf+` From /etc/httpd/conf/httpd.conf > Succeed
<info> Starting Service apache:ZHA-WEB > Succeed
`)
	diff(t, "generated configuration",
		`# Made from /etc/httpd/conf/httpd.conf for apache:ZHA-WEB. A file that is edited is left alone from then on.
PidFile "`+pid+`"
Listen 172.17.16.3:80
# rgmanager-sha1 `+checksum(strings.Split(m.Read(conf), sumMark)[0])+"\n", m.Read(conf))
	step("status", agents.OK, `<debug> Monitoring Service apache:ZHA-WEB
<debug> Monitoring Service apache:ZHA-WEB > Service Is Running
`)
	step("stop", agents.OK, `<info> Stopping Service apache:ZHA-WEB
<info> Stopping Service apache:ZHA-WEB > Succeed
`)
	want := []string{"/usr/sbin/httpd", "-DZHA-WEB", "-d", "/etc/httpd", "-f", conf, "-k", "start"}
	if !slices.ContainsFunc(m.Env.Runner.Calls, func(c []string) bool { return slices.Equal(c, want) }) {
		t.Errorf("the server was not started as %q but as %q", want, m.Env.Runner.Calls)
	}
}

// hungFS has a folder that does not answer.
type hungFS struct {
	platform.FS
	dir  string
	over <-chan struct{}
}

func (h hungFS) Stat(name string) (os.FileInfo, error) {
	if strings.HasPrefix(name, h.dir) {
		<-h.over
	}
	return h.FS.Stat(name)
}

// TestApache_StopWithHungConfiguration: the disk with the configuration hangs, which
// is why the service is to move.
func TestApache_StopWithHungConfiguration(t *testing.T) {
	t.Parallel()
	m := agentstest.NewFakeMachine(t)
	m.File("/var/run/cluster/apache/apache:ZHA-WEB.pid", "77\n")
	m.AddProcess(77, "/usr/sbin/httpd", "S", 77)
	over, done := make(chan struct{}), make(chan struct{})
	m.Env.Env.FS = hungFS{m.Env.Env.FS, "/etc/httpd", over}
	go func() {
		defer close(done)
		if code, out := m.Run(Apache(m.Killer(agents.SIGWINCH), nil), "stop", "service_name=s"); code != agents.OK {
			t.Errorf("status %d\n%s", code, out)
		}
	}()
	for {
		select {
		case <-done:
			close(over)
			return
		case <-time.After(time.Millisecond):
			m.Env.Clock.Advance(time.Second)
		}
	}
}

func TestServer_Processes(t *testing.T) {
	t.Parallel()
	const pid = "/var/run/cluster/x.pid"
	for _, tc := range []struct {
		name  string
		setup func(m agentstest.FakeMachine)
		state pidState
	}{
		{"no file", func(agentstest.FakeMachine) {}, pidNone},
		{"an empty file", func(m agentstest.FakeMachine) { m.File(pid, " \n") }, pidNone},
		{"a process that runs", func(m agentstest.FakeMachine) {
			m.File(pid, "77\n")
			m.AddProcess(77, "/usr/sbin/httpd", "S", 77)
		},
			pidAlive},
		{"no such process", func(m agentstest.FakeMachine) { m.File(pid, "77\n") }, pidStale},
		{"a zombie", func(m agentstest.FakeMachine) {
			m.File(pid, "77\n")
			m.AddProcess(77, "/usr/sbin/httpd", "Z", 77)
		}, pidStale},
		{"a zombie with a thread that still runs", func(m agentstest.FakeMachine) {
			m.File(pid, "77\n")
			m.AddProcess(77, "/usr/sbin/httpd", "Z", 77)
			m.File("/proc/77/task/77/stat", "77 (httpd) Z 1\n")
			m.File("/proc/77/task/78/stat", "78 (httpd) R 1\n")
		}, pidAlive},
		{"a program that was updated",
			func(m agentstest.FakeMachine) {
				m.File(pid, "77\n")
				m.AddProcess(77, "/usr/sbin/httpd (deleted)", "S", 77)
			}, pidAlive},
		{"a number that went to another program",
			func(m agentstest.FakeMachine) {
				m.File(pid, "77\n")
				m.AddProcess(77, "/usr/bin/sleep", "S", 77)
			}, pidStale},
		{"the server of another resource", func(m agentstest.FakeMachine) {
			m.File(pid, "77\n")
			m.AddProcess(77, "/usr/sbin/httpd", "S", 77)
			m.File("/proc/77/cgroup", "0::/system.slice/rgmanager.service/haobox:apache%3Aother\n")
		}, pidStale},
		{"the resource's own, in a group below its own", func(m agentstest.FakeMachine) {
			m.File(pid, "77\n")
			m.AddProcess(77, "/usr/sbin/httpd", "S", 77)
			m.File("/proc/77/cgroup", "1:cpu:/\n0::/x/haobox:apache%3Aa%20b/inner\n")
		}, pidAlive},
		{"another program of the resource", func(m agentstest.FakeMachine) {
			m.File(pid, "77\n")
			m.AddProcess(77, "/usr/bin/rotatelogs", "S", 77)
			m.File("/proc/77/cgroup", "0::/haobox:apache%3Aa%20b\n")
		}, pidStale},
		{"the server of another resource, without control groups", func(m agentstest.FakeMachine) {
			m.File(pid, "77\n")
			m.AddProcess(77, "/usr/sbin/httpd", "S", 77)
			m.File("/proc/77/environ", "PATH=/\x00OCF_RESOURCE_INSTANCE=apache:other\x00")
		}, pidStale},
		{"garbage", func(m agentstest.FakeMachine) { m.File(pid, "httpd\n") }, pidStale},
		{"all processes", func(m agentstest.FakeMachine) { m.File(pid, "-1\n") }, pidStale},
		{"init", func(m agentstest.FakeMachine) { m.File(pid, "1\n") }, pidStale},
		{"too long", func(m agentstest.FakeMachine) { m.File(pid, strings.Repeat("7", 5000)) }, pidStale},
		{"a folder", func(m agentstest.FakeMachine) { m.File(pid+"/x", "") }, pidStale},
		{"a link to somewhere else", func(m agentstest.FakeMachine) {
			m.File("/etc/shadow", "77\n")
			m.AddProcess(77, "/usr/sbin/httpd", "S", 77)
			m.File(pid+".x", "")
			if err := os.Symlink("/etc/shadow", filepath.Join(m.Env.Root, pid)); err != nil {
				m.T.Fatal(err)
			}
		}, pidStale},
	} {
		t.Run(tc.name, func(t *testing.T) {
			t.Parallel()
			m := agentstest.NewFakeMachine(t)
			tc.setup(m)
			s := &server{pidFile: pid, programs: []string{"httpd"}}
			if _, state := s.readPID(&agents.Call{Env: m.Env.Env, Type: "apache", Name: "a b"}); state != tc.state {
				t.Errorf("state %d, want %d", state, tc.state)
			}
		})
	}
}

func TestServer_Stop(t *testing.T) {
	t.Parallel()
	const pid = "/var/run/cluster/x.pid"
	for _, tc := range []struct {
		name  string
		obeys []int
		want  int
		says  string
	}{
		{"obeys the first signal", []int{agents.SIGTERM}, agents.OK, "> Succeed"},
		{"obeys the second one", []int{agents.SIGQUIT}, agents.OK, "is still running 20 s after signal 15"},
		{"obeys none", nil, agents.Generic, "> Failed - Timeout Error"},
	} {
		t.Run(tc.name, func(t *testing.T) {
			t.Parallel()
			m := agentstest.NewFakeMachine(t)
			m.File(pid, "77\n")
			m.AddProcess(77, "/usr/sbin/httpd", "S", 77)
			c := &agents.Call{Env: m.Env.Env, Type: "x", Name: "y"}
			s := &server{kill: m.Killer(tc.obeys...), pidFile: pid, programs: []string{"httpd"}}
			err := s.stop(t.Context(), c, stopStep{agents.SIGTERM, 20 * time.Second},
				stopStep{agents.SIGQUIT, agents.SignalWait})
			if agents.Code(err) != tc.want || !strings.Contains(m.Env.Stdout.String(), tc.says) {
				t.Errorf("%v; want status %d and %q in\n%s", err, tc.want, tc.says, m.Env.Stdout)
			}
			if _, err := os.Stat(filepath.Join(m.Env.Root, pid)); (err != nil) != (tc.want == agents.OK) {
				t.Errorf("pid file after stop: %v", err)
			}
		})
	}
}

func TestServer_StopEndsLeftovers(t *testing.T) {
	t.Parallel()
	m := agentstest.NewFakeMachine(t)
	m.File("/run/x.pid", "77\n")
	m.AddProcess(78, "/usr/sbin/httpd", "S", 77) // a child
	m.AddProcess(79, "/usr/bin/psql", "S", 77)   // something else in its group
	m.AddProcess(80, "/usr/sbin/httpd", "S", 80) // another server
	c := &agents.Call{Env: m.Env.Env, Type: "x", Name: "y"}
	s := &server{kill: m.Killer(agents.SIGKILL), pidFile: "/run/x.pid", programs: []string{"httpd"}}
	if err := s.stop(t.Context(), c, stopStep{agents.SIGTERM, time.Second}); err != nil {
		t.Fatal(err)
	}
	if agents.Alive(c, 78) || !agents.Alive(c, 79) || !agents.Alive(c, 80) {
		t.Errorf("alive after stop: child %v, other program %v, other server %v",
			agents.Alive(c, 78), agents.Alive(c, 79), agents.Alive(c, 80))
	}
}

// TestPostgres_Leftovers: children of a killed postmaster lead process groups of
// their own; what works in the data folder is the server's.
func TestPostgres_Leftovers(t *testing.T) {
	t.Parallel()
	for name, params := range map[string][]agents.Param{
		"by option": {{Name: "config_file", Value: "/etc/pg.conf"}, {Name: "postmaster_options", Value: "-D /data"}},
		"by file":   {{Name: "config_file", Value: "/data/postgresql.conf"}},
	} {
		m := agentstest.NewFakeMachine(t)
		m.File("/etc/pg.conf", "port = 1\n")
		m.File("/data/postgresql.conf",
			"data_directory = '/other'\n#data_directory = '/none'\n data_directory='/data'\t# isn't it\n")
		m.File("/other/x", "")
		m.File("/run/x.pid", "77\n")
		for pid, dir := range map[int]string{78: "/data", 79: "/other", 80: "/data"} {
			exe := "/usr/lib/postgresql/15/bin/postgres"
			if pid == 80 {
				exe = "/usr/bin/psql"
			}
			m.AddProcess(pid, exe, "S", pid)
			if err := os.Symlink(filepath.Join(m.Env.Root, dir),
				filepath.Join(m.Env.Root, agents.ProcFile(pid, "cwd"))); err != nil {
				t.Fatal(err)
			}
		}
		c := &agents.Call{Env: m.Env.Env, Type: "postgres-8", Name: "p", Params: params}
		s := postgres{kill: m.Killer(agents.SIGKILL)}.server(c)
		s.pidFile = "/run/x.pid"
		if err := s.stop(t.Context(), c, stopStep{agents.SIGTERM, time.Second}); err != nil {
			t.Fatal(err)
		}
		if agents.Alive(c, 78) || !agents.Alive(c, 79) || !agents.Alive(c, 80) {
			t.Errorf("%s: alive after stop: child %v, other server %v, client %v",
				name, agents.Alive(c, 78), agents.Alive(c, 79), agents.Alive(c, 80))
		}
	}
}

func TestServiceAddresses(t *testing.T) {
	t.Parallel()
	m := agentstest.NewFakeMachine(t)
	c := &agents.Call{Env: m.Env.Env, Type: "apache", Name: "a"}
	if _, err := serviceAddresses(c, "web"); err == nil {
		t.Error("no cluster.conf, no error")
	}
	m.File(config.Path, `<cluster><rm><resources><ip address="10.0.0.1/24"/><service name="no"/></resources>
<service name="web"><fs name="f"><ip ref="10.0.0.1/24"><ip address="2001:db8::1"/></ip></fs>
<ip address="10.0.0.2"/></service>
<service name="bad"><ip address="10.0.0.1
Include /etc/shadow"/></service></rm></cluster>`)
	got, err := serviceAddresses(c, "web")
	want := []netip.Addr{netip.MustParseAddr("10.0.0.1"), netip.MustParseAddr("2001:db8::1"),
		netip.MustParseAddr("10.0.0.2")}
	if err != nil || !slices.Equal(got, want) {
		t.Errorf("addresses %v, %v; want %v", got, err, want)
	}
	if got, err := serviceAddresses(c, "none"); len(got) != 0 || err != nil {
		t.Errorf("addresses of no service: %v, %v", got, err)
	}
	if _, err := serviceAddresses(c, "bad"); err == nil || !strings.Contains(err.Error(), "is not an IP address") {
		t.Errorf("a line end in an address: %v", err)
	}
	// As the tools: another file by the variable, and what runs before any file.
	m.Env.Vars[config.PathVariable] = "/other.conf"
	for _, file := range []string{"/other.conf", config.RunningPath} {
		address := netip.MustParseAddr("10.0.1." + strconv.Itoa(len(file)))
		m.File(file, `<cluster><rm><service name="web"><ip address="`+address.String()+`"/></service></rm></cluster>`)
		if got, err := serviceAddresses(c, "web"); err != nil || !slices.Equal(got, []netip.Addr{address}) {
			t.Errorf("addresses with %s: %v, %v; want %v", file, got, err, address)
		}
	}
}

func TestGenerate_EditedFileStays(t *testing.T) {
	t.Parallel()
	m := agentstest.NewFakeMachine(t)
	c := &agents.Call{Env: m.Env.Env, Type: "apache", Name: "a"}
	f := generatedFile(c, agents.ConfRoot, "x.conf")
	for i, step := range []struct{ name, before, want string }{
		{"first", "", "one\n" + sumMark + checksum("one\n") + "\n"},
		{"our own file", "one\n" + sumMark + checksum("one\n") + "\n", "one\n" + sumMark + checksum("one\n") + "\n"},
		{"an edited one", "two\n" + sumMark + checksum("one\n") + "\n", "two\n" + sumMark + checksum("one\n") + "\n"},
		{"one with a line after the sum", "one\n" + sumMark + checksum("one\n") + "\nmore\n",
			"one\n" + sumMark + checksum("one\n") + "\nmore\n"},
		{"one without a sum", "three\n", "three\n"},
		{"one that a crash left empty", "\n", "one\n" + sumMark + checksum("one\n") + "\n"},
	} {
		if step.before != "" {
			m.File(f, step.before)
		}
		if err := generate(c, f, "/etc/x.conf", "one", 0o640); err != nil {
			t.Fatal(err)
		}
		diff(t, fmt.Sprint(i, " ", step.name), step.want, m.Read(f))
	}
}

func TestApache_Rewrite(t *testing.T) {
	t.Parallel()
	m := agentstest.NewFakeMachine(t)
	m.File("/etc/apache2-x/envvars", "unset HOME\nif [ 1 ]; then\n\tSUFFIX=\nfi\n"+
		"export APACHE_RUN_DIR=/run/apache2$SUFFIX\nexport EVIL=$(touch evil)\nexport PORT=8080\n")
	m.File("/etc/apache2-x/apache2.conf", `ServerName x
pidfile ${APACHE_RUN_DIR}/a.pid
LISTEN 80
Listen 127.0.0.1:80
Listen \
  ${PORT} http
Include ports.conf
IncludeOptional mods/*.conf
IncludeOptional none/*.conf
<VirtualHost *:80>
# Listen 99
</VirtualHost>
`)
	m.File("/etc/apache2-x/ports.conf", "<IfModule ssl>\n\tListen 443\n\tListen [::]:443\n\tListen 80\n</IfModule>\n"+
		"<IfModule gnutls>\n\tListen 443\n</IfModule>\n")
	m.File("/etc/apache2-x/mods/a.conf", "Alias /x /y\n")
	c := &agents.Call{Env: m.Env.Env, Type: "apache", Name: "a",
		Params: []agents.Param{{Name: "server_root", Value: "/etc/apache2-x"}}}
	ips := []netip.Addr{netip.MustParseAddr("10.0.0.1"), netip.MustParseAddr("2001:db8::1")}
	got, err := apache{}.rewrite(c, "/etc/apache2-x/apache2.conf", ips, "/run/p.pid")
	if err != nil {
		t.Fatal(err)
	}
	diff(t, "configuration",
		`# Made from /etc/apache2-x/apache2.conf for apache:a. A file that is edited is left alone from then on.
PidFile "/run/p.pid"
ServerName x
Listen 10.0.0.1:80
Listen [2001:db8::1]:80
Listen 10.0.0.1:8080 http
Listen [2001:db8::1]:8080 http
# from /etc/apache2-x/ports.conf
<IfModule ssl>
Listen 10.0.0.1:443
Listen [2001:db8::1]:443
</IfModule>
<IfModule gnutls>
Listen 10.0.0.1:443
Listen [2001:db8::1]:443
</IfModule>
IncludeOptional mods/*.conf
IncludeOptional none/*.conf
<VirtualHost *:80>
# Listen 99
</VirtualHost>
`, got)
	sure, perhaps := listenAddresses(got, nil)
	if fmt.Sprint(sure) != "[10.0.0.1:80 [2001:db8::1]:80 10.0.0.1:8080 [2001:db8::1]:8080]" || len(perhaps) != 4 {
		t.Errorf("addresses to ask: %v, %v", sure, perhaps)
	}
	vars, err := envvars(c, "/etc/apache2-x")
	if err != nil || expand("${APACHE_RUN_DIR} $PORT ${none} $", vars) != "/run/apache2-x 8080  $" ||
		expand("${EVIL}", vars) != "" {
		t.Errorf("variables: %v, %v", vars, err)
	}
	m.File("/etc/apache2-x/apache2.conf", "Listen x\n")
	if _, err := (apache{}).rewrite(c, "/etc/apache2-x/apache2.conf", ips,
		"/run/p.pid"); agents.Code(err) != agents.BadArguments {
		t.Errorf("a Listen without a port: %v", err)
	}
}

func TestNamed_Conf(t *testing.T) {
	t.Parallel()
	m := agentstest.NewFakeMachine(t)
	c := &agents.Call{Env: m.Env.Env, Type: "named", Name: "d",
		Params: []agents.Param{{Name: "named_working_dir", Value: "/var/named"}}}
	ips := []netip.Addr{netip.MustParseAddr("10.0.0.1")}
	for _, tc := range []struct{ name, in, want string }{
		{"options with what is replaced", `// listen-on { any; };
options { /* } */ directory "/v;ar"; listen-on port 5353 { any; }; pid-file "/x"; listen-on-v6 { ::1; };
  # }
};
zone "." { type hint; file "x"; };
`, `// listen-on { any; };
options { /* } */ directory "/v;ar";   
  # }

	listen-on port 5353 { 10.0.0.1; };
	listen-on-v6 port 5353 { none; };
	listen-on { 10.0.0.1; };
	listen-on-v6 { none; };
	pid-file "/run/p";
};
zone "." { type hint; file "x"; };
`},
		{"no options", "zone \"a\" { type primary; };\n", `zone "a" { type primary; };

options {
	directory "/var/named";
	listen-on { 10.0.0.1; };
	listen-on-v6 { none; };
	pid-file "/run/p";
};
`},
		{"options in an included file", "include \"o\";\ninclude \"/none\";\n", `# from /var/named/o
options { recursion no; 
	listen-on { 10.0.0.1; };
	listen-on-v6 { none; };
	pid-file "/run/p";
};


include "/none";
`},
	} {
		t.Run(tc.name, func(t *testing.T) {
			m.File("/var/named/o", "options { recursion no; };\n")
			m.File("/etc/named.conf", tc.in)
			got, err := namedConf(c, "/etc/named.conf", ips, "/run/p")
			if err != nil {
				t.Fatal(err)
			}
			_, got, _ = strings.Cut(got, "\n")
			diff(t, "configuration", tc.want, got)
		})
	}
	m.File("/etc/named.conf", "options { notify-source 10.9.9.9; notify-source-v6 fd00::9; };")
	c.Params = append(c.Params, agents.Param{Name: "update_source", Value: "1"})
	got, err := namedConf(c, "/etc/named.conf", ips, "/run/p")
	const sources = "\tnotify-source 10.0.0.1;\n\ttransfer-source 10.0.0.1;\n\tquery-source address 10.0.0.1;\n}"
	if err != nil || !strings.Contains(got, sources) || strings.Contains(got, "10.9.9.9") ||
		!strings.Contains(got, "fd00::9") {
		t.Errorf("with update_source: %v\n%s", err, got)
	}
	for _, bad := range []string{"options {", "options { directory \"x; };", "/* x", "options { }; };", `"\`} {
		m.File("/etc/named.conf", bad)
		if got, err := namedConf(c, "/etc/named.conf", ips, "/run/p"); agents.Code(err) != agents.BadArguments {
			t.Errorf("%q: %q, %v", bad, got, err)
		}
	}
}

func TestSamba_Conf(t *testing.T) {
	t.Parallel()
	c := &agents.Call{Type: "samba", Name: "s",
		Params: []agents.Param{{Name: "config_file", Value: "/etc/samba/smb.conf"}}}
	got := sambaConf(c, "workgroup = X\n[Global]\n Inter faces = lo \\\n eth0\nBIND INTERFACES ONLY = no\n"+
		"; pid directory = /x\npid  directory=/y\n[share]\ninterfaces = kept\n",
		[]netip.Addr{netip.MustParseAddr("10.0.0.1"), netip.MustParseAddr("2001:db8::1")}, "/run/d")
	diff(t, "configuration",
		`# Made from /etc/samba/smb.conf for samba:s. A file that is edited is left alone from then on.
workgroup = X
[Global]
; pid directory = /x
[share]
interfaces = kept
[global]
	interfaces = 10.0.0.1 2001:db8::1
	bind interfaces only = yes
	pid directory = /run/d
`, got)
	for text, want := range map[string]bool{
		"[global]\ndisable netbios = yes\n": true, "[GLOBAL]\nDisableNetBios=True\n": true,
		"[x]\ndisable netbios = yes\n": false,
		"disable netbios = no\n":       false, "[global]\n#disable netbios = yes\n": false,
	} {
		if noNetBIOS(text) != want {
			t.Errorf("no NetBIOS in %q: %v", text, !want)
		}
	}
}

func TestPostgres_Conf(t *testing.T) {
	t.Parallel()
	c := &agents.Call{
		Env: agentstest.NewFakeMachine(t).Env.Env, Type: "postgres-8", Name: "p",
		Params: []agents.Param{{Name: "config_file", Value: "/a'b/postgresql.conf"}},
	}
	got := postgresConf(c, c.Param("config_file"),
		[]netip.Addr{netip.MustParseAddr("10.0.0.1"), netip.MustParseAddr("::1")}, "/run/p")
	for _, want := range []string{"/a''b/postgresql.conf'\n", "\nlisten_addresses = '10.0.0.1,::1'\n", "/run/p'\n"} {
		if !strings.Contains(got, want) {
			t.Errorf("no %q in\n%s", want, got)
		}
	}
	for words, want := range map[string]string{"-D /x -p 1": "/x", "-p 1 -D/y": "/y", "-D": "", "": ""} {
		if got, _ := optionValue(strings.Fields(words), "-D"); got != want {
			t.Errorf("data folder of %q: %q", words, got)
		}
	}
}

// From version 16 on, pg_hba.conf can include files. Its quotes are not those of postgresql.conf.
func TestPostgresFiles_DoubleQuotes(t *testing.T) {
	t.Parallel()
	c := &agents.Call{Env: agentstest.NewFakeMachine(t).Env.Env}
	rules := "include plain.conf\ninclude_if_exists \"/etc/two words.conf\" # clients\ninclude_dir \"hba.d\"\n"
	if err := c.WriteText("/db/pg_hba.conf", rules, 0o644); err != nil {
		t.Fatal(err)
	}
	want := []string{"/db/pg_hba.conf", "/db/plain.conf", "/etc/two words.conf", "/db/hba.d"}
	if got := PostgresFiles(c, "/db/pg_hba.conf"); !slices.Equal(got, want) {
		t.Errorf("got %q, want %q", got, want)
	}
}

func TestProcAddress(t *testing.T) {
	t.Parallel()
	if _, ok := ProcAddress("0100007F:0035"); !ok {
		t.Error("an address as the kernel prints it is not read")
	}
	for _, bad := range []string{"", "0100007F", "0100007F:", "0100007:0035", "0100007G:0035", "0100007F:10000",
		strings.Repeat("0", 31) + ":0035"} {
		if a, ok := ProcAddress(bad); ok {
			t.Errorf("%q is read as %v", bad, a)
		}
	}
}

// hungWeb answers as it is told.
type hungWeb map[string]int

func (w hungWeb) Get(_ context.Context, at netip.AddrPort, page string) (int, error) {
	if s, ok := w[at.String()+page]; ok {
		return s, nil
	}
	return 0, context.DeadlineExceeded
}

func (hungWeb) Ask(context.Context, string, string, string) ([]byte, error) {
	return []byte("HTTP/1.1 200 OK"), nil
}

func TestApache_Request(t *testing.T) {
	t.Parallel()
	const a, b = "10.0.0.1:80", "[2001:db8::1]:80"
	status, root := "/server-status?auto", "/"
	for _, tc := range []struct {
		name string
		web  hungWeb
		ok   bool
	}{
		{"the status page at both addresses", hungWeb{a + status: 200, b + status: 200}, true},
		{"closed status page, open front page", hungWeb{a + status: 403, a + root: 200, b + status: 200}, true},
		{"everything forbidden is an answer", hungWeb{a + status: 403, a + root: 403, b + status: 404, b + root: 404},
			true},
		{"one address hangs", hungWeb{a + status: 200}, false},
		{"an error of the server", hungWeb{a + status: 404, a + root: 503, b + status: 200}, false},
		{"no answer at all", nil, false},
	} {
		t.Run(tc.name, func(t *testing.T) {
			t.Parallel()
			m := agentstest.NewFakeMachine(t)
			c := &agents.Call{Env: m.Env.Env, Type: "apache", Name: "a",
				Params: []agents.Param{{Name: "server_root", Value: "/x"}}}
			m.File(generatedFile(c, agents.ConfRoot, "httpd.conf"),
				"Listen "+a+"\nListen "+b+"\n<IfModule x>\nListen 10.0.0.1:443\n</IfModule>\n")
			if err := (apache{web: tc.web}).checkPages(t.Context(), c); (err == nil) != tc.ok {
				t.Errorf("%v", err)
			}
		})
	}
}

func FuzzNamedTokens(f *testing.F) {
	f.Add("options { directory \"/x\"; }; // c\n# d\n/* e */ zone \"a\\\"b\" {};")
	f.Add("a//b/*c")
	f.Fuzz(func(t *testing.T, text string) {
		tokens, err := namedTokens(text)
		if err != nil {
			return
		}
		if got := joinTokens(tokens); got != text {
			t.Errorf("%q becomes %q", text, got)
		}
		list, err := statements(tokens, 0, len(tokens))
		for _, s := range list {
			if err == nil && (s.from < 0 || s.to > len(tokens) || s.open > 0 && s.close <= s.open) {
				t.Errorf("statement %+v of %d tokens", s, len(tokens))
			}
		}
	})
}

func FuzzServerText(f *testing.F) {
	f.Add("Listen 80\n<IfModule x>\nListen [::]:443 https\n</IfModule>\nexport A='b'\\\n")
	f.Add("[global]\nsmb ports = 445 139\ninterfaces = \\\n")
	f.Add("\\040\\999 ${A}$B${")
	f.Fuzz(func(t *testing.T, text string) {
		listenAddresses(text, []agents.Param{{Name: "A", Value: "80"}})
		noNetBIOS(text)
		sambaConf(&agents.Call{}, text, nil, "/x")
		if len(platform.UnescapePath(text)) > len(text) {
			t.Errorf("%q grows", text)
		}
		expand(text, []agents.Param{{Name: "A", Value: "b"}})
		ProcAddress(text)
		_ = wasEdited(text)
		if words, err := agents.SplitWords(text); err == nil && len(strings.Join(words, "")) > len(text) {
			t.Errorf("%q grows", text)
		}
	})
}

func TestFIPS(t *testing.T) { platformtest.InFIPSMode(t, "TestGenerate_EditedFileStays") }
