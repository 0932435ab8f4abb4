//go:build linux && system

package agents

import (
	"context"
	"fmt"
	"net"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"testing"

	"github.com/haobox/haobox/platform/platformtest"
	netprobe "github.com/haobox/haobox/platform/probe"
	"github.com/haobox/haobox/platform/proc"
)

// The tests here run the servers as Debian's packages leave them, without a parameter.
// A client asks once, right after the start.

// scratch keeps what is written to the folders from the machine.
func scratch(t *testing.T, dirs ...string) {
	t.Helper()
	for _, dir := range dirs {
		copied := "/tmp/room/" + strings.ReplaceAll(dir, "/", "-")
		sh(t, "cp", "-a", dir, copied)
		sh(t, "mount", "--bind", copied, dir)
	}
}

func TestDebian_Postgres(t *testing.T) {
	if !inside(t, false) {
		return
	}
	private(t, "/run", "/dev/shm")
	sh(t, "chmod", "1777", "/dev/shm")
	room(t)
	scratch(t, "/etc/postgresql", "/var/lib/postgresql")
	found, err := filepath.Glob("/var/lib/postgresql/*/main")
	if err != nil || len(found) != 1 {
		t.Fatalf("Debian's clusters: %v, %v", found, err)
	}
	data, conf := found[0], strings.Replace(found[0], "/var/lib", "/etc", 1)
	appendTo(t, conf+"/pg_hba.conf", "host all all "+webIP4+"/32 trust\n")
	sql := func(text string) string {
		return strings.TrimSpace(sh(t, "psql", "-XAtq", "-h", webIP4, "-U", "postgres", "-c", text))
	}
	db := realResource{t: t, agent: Postgres(proc.Kill, netprobe.Client{})}
	db.want(OK, "start")
	sql("create table t as select generate_series(1, 1000)")

	// The node dies. On the next one, its number is that of another process of the same user.
	for _, pid := range running("postgres") {
		_ = proc.Kill(pid, 19) // SIGSTOP: none of them cleans up
	}
	for _, pid := range running("postgres") {
		killed(t, pid, SIGKILL)
	}
	other := exec.Command("setpriv", "--reuid", "postgres", "sleep", "600")
	if err := other.Start(); err != nil {
		t.Fatal(err)
	}
	defer func() { _ = other.Process.Kill(); _ = other.Wait() }()
	sh(t, "sed", "-i", fmt.Sprintf("1c%d", other.Process.Pid), data+"/postmaster.pid",
		"/run/postgresql/.s.PGSQL.5432.lock")

	// Its recovery waits for the test.
	put(t, conf+"/conf.d/hold.conf", "hot_standby = off\n"+
		"restore_command = 'touch waits; until test -e /tmp/room/go; do sleep 0.05; done; false'\n")
	put(t, data+"/recovery.signal", "")
	impatient := realResource{t: t, agent: db.agent, params: []string{"startup_wait=2"}}
	impatient.want(Generic, "start")
	impatient.says("does not answer after")
	done := make(chan int)
	go func() { done <- db.run(false, 0, "start") }()
	until(t, "the recovery has begun", func() bool { _, err := os.Stat(data + "/waits"); return err == nil })
	put(t, "/tmp/room/go", "")
	if code := <-done; code != OK {
		t.Fatalf("start: %d\n%s", code, db.out)
	}
	if got := sql("insert into t values (0); select count(*) from t"); got != "1001" {
		t.Errorf("%s rows, want 1001", got)
	}
	db.want(OK, "stop")
	if !Alive(call(), other.Process.Pid) {
		t.Error("the other process was killed")
	}
}

func TestDebian_MySQL(t *testing.T) {
	if !inside(t, false) {
		return
	}
	private(t, "/run")
	room(t)
	scratch(t, "/var/lib/mysql")
	// The server listens while it runs this file, but does not answer.
	put(t, "/tmp/room/init.sql", "create database d;\ndo sleep(1);\ncreate table d.t as select 42;\n")
	db := realResource{
		t: t, agent: MySQL(proc.Kill, netprobe.Client{}),
		params: []string{"mysqld_options=--init-file=/tmp/room/init.sql"},
	}
	db.want(OK, "start")
	if _, err := os.Stat("/var/lib/mysql/d/t.frm"); err != nil {
		t.Errorf("start has returned before the server was through: %v", err)
	}
	if got := sh(t, "mariadb", "-Ne", "select * from d.t"); got != "42\n" {
		t.Errorf("the table has %q", got)
	}
	db.want(OK, "stop")
}

func TestDebian_ApacheAndNamed(t *testing.T) {
	if !inside(t, false) {
		return
	}
	private(t, "/run", "/run/lock", "/run/named", "/var/log/apache2", "/var/www")
	room(t)
	scratch(t, "/var/cache/bind")
	put(t, "/var/www/html/index.html", "hello\n")
	web := realResource{t: t, agent: Apache(proc.Kill, netprobe.Client{})}
	web.want(OK, "start")
	if got := sh(t, "curl", "-sS", "--noproxy", "*", "http://"+webIP4); got != "hello\n" {
		t.Errorf("the page is %q", got)
	}
	web.want(OK, "stop")

	dns := realResource{t: t, agent: BIND(proc.Kill, netprobe.Client{})}
	dns.want(OK, "start")
	client := net.Resolver{PreferGo: true, Dial: func(ctx context.Context, _, _ string) (net.Conn, error) {
		return new(net.Dialer).DialContext(ctx, "tcp", webIP4+":53")
	}}
	ctx, cancel := context.WithTimeout(t.Context(), platformtest.Patience)
	defer cancel()
	if got, err := client.LookupNS(ctx, "localhost."); err != nil || len(got) != 1 {
		t.Errorf("the zone localhost has the servers %v, %v", got, err)
	}
	dns.want(OK, "stop")
}

// TestDebian_ApacheWithoutPlainHTTP: the only port of a server need not speak plain HTTP.
func TestDebian_ApacheWithoutPlainHTTP(t *testing.T) {
	if !inside(t, false) {
		return
	}
	private(t, "/run", "/run/lock", "/var/log/apache2")
	room(t)
	scratch(t, "/etc/apache2")
	const (
		tls = "LoadModule ssl_module /usr/lib/apache2/modules/mod_ssl.so\nSSLEngine on\n" +
			"SSLCertificateFile /etc/ssl/certs/ssl-cert-snakeoil.pem\n" +
			"SSLCertificateKeyFile /etc/ssl/private/ssl-cert-snakeoil.key\n"
		proxy = "LoadModule remoteip_module /usr/lib/apache2/modules/mod_remoteip.so\nRemoteIPProxyProtocol on\n"
	)
	web := realResource{t: t, agent: Apache(proc.Kill, netprobe.Client{})}
	put(t, "/etc/apache2/ports.conf", "Listen 80\n")
	for _, conf := range []string{tls, proxy, tls + proxy} {
		put(t, "/etc/apache2/conf-enabled/port.conf", conf)
		web.want(OK, "start")
		if exec.Command("curl", "-fsS", "--noproxy", "*", "http://"+webIP4).Run() == nil {
			t.Errorf("the port speaks plain HTTP with\n%s", conf)
		}
		web.want(OK, "stop")
	}
}

// TestDebian_NamedWithSecrets: named.conf is often for root and named's group alone, and always on Red Hat.
func TestDebian_NamedWithSecrets(t *testing.T) {
	if !inside(t, false) {
		return
	}
	private(t, "/run", "/run/named")
	room(t)
	scratch(t, "/etc/bind", "/var/cache/bind")
	sh(t, "chmod", "640", "/etc/bind/named.conf")
	dns := realResource{t: t, agent: BIND(proc.Kill, netprobe.Client{})}
	dns.want(OK, "start")
	if got := sh(t, "stat", "-c", "%a %U %G", cacheRoot+"/named/named:T/named.conf"); got != "640 root bind\n" {
		t.Errorf("the generated file has the mode and owners %q", got)
	}
	dns.want(OK, "stop")
}
