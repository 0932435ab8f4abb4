//go:build linux && system

package servers

import (
	"context"
	"fmt"
	"net"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"testing"

	"github.com/haobox/haobox/applets/rgmanager/agents"
	"github.com/haobox/haobox/applets/rgmanager/agents/agentstest"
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
		agentstest.Run(t, "cp", "-a", dir, copied)
		agentstest.Run(t, "mount", "--bind", copied, dir)
	}
}

func TestDebian_Postgres(t *testing.T) {
	if !agentstest.Inside(t, false) {
		return
	}
	agentstest.Private(t, "/run", "/dev/shm")
	agentstest.Run(t, "chmod", "1777", "/dev/shm")
	agentstest.SetUpNode(t)
	scratch(t, "/etc/postgresql", "/var/lib/postgresql")
	found, err := filepath.Glob("/var/lib/postgresql/*/main")
	if err != nil || len(found) != 1 {
		t.Fatalf("Debian's clusters: %v, %v", found, err)
	}
	data, conf := found[0], strings.Replace(found[0], "/var/lib", "/etc", 1)
	agentstest.AppendTo(t, conf+"/pg_hba.conf", "host all all "+agentstest.WebIP4+"/32 trust\n")
	sql := func(text string) string {
		return strings.TrimSpace(agentstest.Run(t, "psql", "-XAtq", "-h", agentstest.WebIP4, "-U", "postgres", "-c",
			text))
	}
	db := agentstest.Resource{T: t, Agent: Postgres(proc.Kill, netprobe.Client{})}
	db.Want(agents.OK, "start")
	sql("create table t as select generate_series(1, 1000)")

	// The node dies. On the next one, its number is that of another process of the same user.
	for _, pid := range agentstest.Running("postgres") {
		_ = proc.Kill(pid, 19) // SIGSTOP: none of them cleans up
	}
	for _, pid := range agentstest.Running("postgres") {
		agentstest.KillAndWait(t, pid, agents.SIGKILL)
	}
	other := exec.Command("setpriv", "--reuid", "postgres", "sleep", "600")
	if err := other.Start(); err != nil {
		t.Fatal(err)
	}
	defer func() { _ = other.Process.Kill(); _ = other.Wait() }()
	agentstest.Run(t, "sed", "-i", fmt.Sprintf("1c%d", other.Process.Pid), data+"/postmaster.pid",
		"/run/postgresql/.s.PGSQL.5432.lock")

	// Its recovery waits for the test.
	agentstest.Put(t, conf+"/conf.d/hold.conf", "hot_standby = off\n"+
		"restore_command = 'touch waits; until test -e /tmp/room/go; do sleep 0.05; done; false'\n")
	agentstest.Put(t, data+"/recovery.signal", "")
	impatient := agentstest.Resource{T: t, Agent: db.Agent, Params: []string{"startup_wait=2"}}
	impatient.Want(agents.Generic, "start")
	impatient.Says("does not answer after")
	done := make(chan int)
	go func() { done <- db.Run(false, 0, "start") }()
	agentstest.Until(t, "the recovery has begun", func() bool {
		_, err := os.Stat(data + "/waits")
		return err == nil
	})
	agentstest.Put(t, "/tmp/room/go", "")
	if code := <-done; code != agents.OK {
		t.Fatalf("start: %d\n%s", code, db.Out)
	}
	if got := sql("insert into t values (0); select count(*) from t"); got != "1001" {
		t.Errorf("%s rows, want 1001", got)
	}
	db.Want(agents.OK, "stop")
	if !agents.Alive(agentstest.RealCall(), other.Process.Pid) {
		t.Error("the other process was killed")
	}
}

func TestDebian_MySQL(t *testing.T) {
	if !agentstest.Inside(t, false) {
		return
	}
	agentstest.Private(t, "/run")
	agentstest.SetUpNode(t)
	scratch(t, "/var/lib/mysql")
	// The server listens while it runs this file, but does not answer.
	agentstest.Put(t, "/tmp/room/init.sql", "create database d;\ndo sleep(1);\ncreate table d.t as select 42;\n")
	db := agentstest.Resource{
		T: t, Agent: MySQL(proc.Kill, netprobe.Client{}),
		Params: []string{"mysqld_options=--init-file=/tmp/room/init.sql"},
	}
	db.Want(agents.OK, "start")
	if _, err := os.Stat("/var/lib/mysql/d/t.frm"); err != nil {
		t.Errorf("start has returned before the server was through: %v", err)
	}
	if got := agentstest.Run(t, "mariadb", "-Ne", "select * from d.t"); got != "42\n" {
		t.Errorf("the table has %q", got)
	}
	db.Want(agents.OK, "stop")
}

func TestDebian_ApacheAndNamed(t *testing.T) {
	if !agentstest.Inside(t, false) {
		return
	}
	agentstest.Private(t, "/run", "/run/lock", "/run/named", "/var/log/apache2", "/var/www")
	agentstest.SetUpNode(t)
	scratch(t, "/var/cache/bind")
	agentstest.Put(t, "/var/www/html/index.html", "hello\n")
	web := agentstest.Resource{T: t, Agent: Apache(proc.Kill, netprobe.Client{})}
	web.Want(agents.OK, "start")
	if got := agentstest.Run(t, "curl", "-sS", "--noproxy", "*", "http://"+agentstest.WebIP4); got != "hello\n" {
		t.Errorf("the page is %q", got)
	}
	web.Want(agents.OK, "stop")

	dns := agentstest.Resource{T: t, Agent: BIND(proc.Kill, netprobe.Client{})}
	dns.Want(agents.OK, "start")
	client := net.Resolver{PreferGo: true, Dial: func(ctx context.Context, _, _ string) (net.Conn, error) {
		return new(net.Dialer).DialContext(ctx, "tcp", agentstest.WebIP4+":53")
	}}
	ctx, cancel := context.WithTimeout(t.Context(), platformtest.Patience)
	defer cancel()
	if got, err := client.LookupNS(ctx, "localhost."); err != nil || len(got) != 1 {
		t.Errorf("the zone localhost has the servers %v, %v", got, err)
	}
	dns.Want(agents.OK, "stop")
}

// TestDebian_ApacheWithoutPlainHTTP: the only port of a server need not speak plain HTTP.
func TestDebian_ApacheWithoutPlainHTTP(t *testing.T) {
	if !agentstest.Inside(t, false) {
		return
	}
	agentstest.Private(t, "/run", "/run/lock", "/var/log/apache2")
	agentstest.SetUpNode(t)
	scratch(t, "/etc/apache2")
	const (
		tls = "LoadModule ssl_module /usr/lib/apache2/modules/mod_ssl.so\nSSLEngine on\n" +
			"SSLCertificateFile /etc/ssl/certs/ssl-cert-snakeoil.pem\n" +
			"SSLCertificateKeyFile /etc/ssl/private/ssl-cert-snakeoil.key\n"
		proxy = "LoadModule remoteip_module /usr/lib/apache2/modules/mod_remoteip.so\nRemoteIPProxyProtocol on\n"
	)
	web := agentstest.Resource{T: t, Agent: Apache(proc.Kill, netprobe.Client{})}
	agentstest.Put(t, "/etc/apache2/ports.conf", "Listen 80\n")
	for _, conf := range []string{tls, proxy, tls + proxy} {
		agentstest.Put(t, "/etc/apache2/conf-enabled/port.conf", conf)
		web.Want(agents.OK, "start")
		if exec.Command("curl", "-fsS", "--noproxy", "*", "http://"+agentstest.WebIP4).Run() == nil {
			t.Errorf("the port speaks plain HTTP with\n%s", conf)
		}
		web.Want(agents.OK, "stop")
	}
}

// TestDebian_NamedWithSecrets: named.conf is often for root and named's group alone, and always on Red Hat.
func TestDebian_NamedWithSecrets(t *testing.T) {
	if !agentstest.Inside(t, false) {
		return
	}
	agentstest.Private(t, "/run", "/run/named")
	agentstest.SetUpNode(t)
	scratch(t, "/etc/bind", "/var/cache/bind")
	agentstest.Run(t, "chmod", "640", "/etc/bind/named.conf")
	dns := agentstest.Resource{T: t, Agent: BIND(proc.Kill, netprobe.Client{})}
	dns.Want(agents.OK, "start")
	if got := agentstest.Run(t, "stat", "-c", "%a %U %G",
		agents.CacheRoot+"/named/named:T/named.conf"); got != "640 root bind\n" {
		t.Errorf("the generated file has the mode and owners %q", got)
	}
	dns.Want(agents.OK, "stop")
}
