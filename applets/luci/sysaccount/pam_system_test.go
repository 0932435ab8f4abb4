//go:build linux && system

package sysaccount

import (
	"context"
	"fmt"
	"os"
	"slices"
	"strconv"
	"strings"
	"testing"

	"github.com/haobox/haobox/applets/luci"
	"github.com/haobox/haobox/platform"
	"github.com/haobox/haobox/platform/host"
	"github.com/haobox/haobox/platform/platformtest"
	"github.com/haobox/haobox/platform/proc"
	"github.com/haobox/haobox/platform/testskip"
)

// machine has a network, accounts and rules of PAM of its own. It is the Runner of its system.
type machine struct {
	System
	t      *testing.T
	runner platform.Runner
	pid    string
}

func (m *machine) inside(cmd platform.Cmd) platform.Cmd {
	cmd.Path, cmd.Args = "nsenter", append([]string{"nsenter", "-t", m.pid, "-m", "-n"}, cmd.Args...)
	return cmd
}

func (m *machine) Run(ctx context.Context, cmd platform.Cmd) (platform.Result, error) {
	return m.runner.Run(ctx, m.inside(cmd))
}

func (m *machine) Start(ctx context.Context, cmd platform.Cmd) (platform.Process, error) {
	return m.runner.Start(ctx, m.inside(cmd))
}

// daemon runs a script until the test ends, and waits for its word "ready".
func daemon(t *testing.T, runner platform.Runner, args ...string) int {
	// sssd writes each line of its log in pieces, so in a common buffer the word could land inside of one.
	out, log := &platformtest.Buffer{}, &platformtest.Buffer{}
	p, err := runner.Start(t.Context(), platform.Cmd{Path: args[0], Args: args, Stdout: out, Stderr: log})
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { _, _ = p.Wait() })
	platformtest.Eventually(t, args[0], func() error {
		if !slices.Contains(strings.Split(out.String(), "\n"), "ready") {
			return fmt.Errorf("it says %q, and logs %q", out, log)
		}
		return nil
	})
	return p.PID()
}

func newMachine(t *testing.T) *machine {
	testskip.IfForeign(t, "needs saslauthd, slapd and sssd")
	t.Parallel()
	m, dir := &machine{t: t, runner: proc.Runner{}}, t.TempDir()
	m.pid = strconv.Itoa(daemon(t, m.runner, "unshare", "-m", "-n", "sh", "-ec", `
		cp -a /etc "$0"; mount --bind "$0/etc" /etc; sed -i 's/pam_unix.so/& nodelay/' /etc/pam.d/common-auth
		for d in /run /var/lib/sss /var/log; do mount -t tmpfs -o mode=755 tmpfs $d; done
		ip link set lo up; echo ready; exec sleep 1h`, dir))
	m.Env = platform.Env{Runner: m, FS: host.NewFS(dir), Clock: platform.SystemClock{}, Stdout: os.Stdout}
	return m
}

func (m *machine) sh(script string) {
	m.t.Helper()
	var out strings.Builder
	args := []string{"sh", "-ec", "exec 2>&1; " + script}
	cmd := platform.Cmd{Path: "sh", Args: args, Stdout: &out, Limit: passwordLimit}
	if res, err := m.Run(m.t.Context(), cmd); err != nil || res.ExitCode != 0 || res.Signal != 0 {
		m.t.Fatalf("%s: %+v, %v: %s", script, res, err, &out)
	}
}

func (m *machine) takes(user, password string, want bool) {
	m.t.Helper()
	if right, err := m.Password(m.t.Context(), user, password); right != want || err != nil {
		m.t.Fatalf("%s with %s: got %t, %v", user, password, right, err)
	}
}

// sees waits until an account is as wanted.
func (m *machine) sees(user, what string, want func(luci.Account) bool) (a luci.Account) {
	m.t.Helper()
	platformtest.Eventually(m.t, user+" "+what, func() (err error) {
		a, err = m.Account(m.t.Context(), user, true)
		if err == nil && !want(a) {
			err = fmt.Errorf("got %+v", a)
		}
		return err
	})
	return a
}

func closed(a luci.Account) bool { return !a.Open }

func in(groups ...string) func(luci.Account) bool {
	return func(a luci.Account) bool { return a.Open && slices.Equal(a.Groups, groups) }
}

// TestSystem_LocalAccounts does the same without PAM's service, and with it.
func TestSystem_LocalAccounts(t *testing.T) {
	m := newMachine(t)
	for range 2 {
		m.sh("useradd -U -G staff ann; echo ann:secret | chpasswd -c SHA256")
		m.takes("ann", "secret", true)
		m.takes("ann", "wrong", false)
		before := m.sees("ann", "in her groups", in("ann", "staff"))
		m.sees("0", "to be nobody", closed)
		m.sh("usermod --lock ann")
		m.takes("ann", "secret", false)
		m.sees("ann", "locked", func(a luci.Account) bool { return a.Stamp != before.Stamp })
		m.sh("usermod --unlock --expiredate 1 ann")
		m.takes("ann", "secret", false)
		m.sees("ann", "expired", closed)
		m.sh("usermod --expiredate '' --password '' ann")
		m.sees("ann", "without a password", closed)
		m.sh("userdel ann")
		m.sees("ann", "removed", closed)
		if err := SetupPAM(t.Context(), m.Env); err != nil {
			t.Fatal(err)
		}
	}
	m.sh("useradd bob; echo bob:secret | chpasswd -c SHA256; " +
		"echo account required pam_succeed_if.so user != bob >>/etc/pam.d/luci")
	m.takes("bob", "secret", false)
	m.sees("bob", "refused by the site's rule", closed)
}

const directory = `
mkdir -p /run/db /var/log/sssd; cd /var/lib/sss; mkdir -p db mc pubconf pipes/private; chmod 700 pipes/private
cat >/etc/ldap/slapd.conf <<END
include /etc/ldap/schema/core.schema
include /etc/ldap/schema/cosine.schema
include /etc/ldap/schema/nis.schema
moduleload back_mdb
database mdb
suffix o=x
directory /run/db
END
slapadd -f /etc/ldap/slapd.conf <<END
dn: o=x
objectClass: organization

dn: uid=lea,o=x
objectClass: account
objectClass: posixAccount
cn: lea
uidNumber: 7001
gidNumber: 7001
homeDirectory: /
userPassword: secret

dn: cn=domain admins,o=x
objectClass: posixGroup
gidNumber: 7002
memberUid: lea
END
umask 077; cat >/etc/sssd/sssd.conf <<END
[sssd]
services = nss, pam
domains = x
[pam]
pam_id_timeout = 0
[domain/x]
id_provider = ldap
case_sensitive = false
ldap_uri = ldap://127.0.0.1
ldap_search_base = o=x
ldap_id_use_start_tls = false
ldap_auth_disable_tls_never_use_in_production = true
access_provider = ldap
ldap_access_filter = (!(description=locked))
END
slapd -f /etc/ldap/slapd.conf -h ldap://127.0.0.1 -d 0 &
until ss -Hltn | grep -q :389; do sleep 0.05; done
sssd -i --logger=stderr &
until [ -S pipes/nss ] && [ -S pipes/private/pam ]; do sleep 0.05; done
echo ready; wait`

// TestSystem_Directory has a user whom only slapd knows, through sssd.
func TestSystem_Directory(t *testing.T) {
	m := newMachine(t)
	daemon(t, m, "unshare", "-pf", "--kill-child", "--mount-proc", "sh", "-ec", directory)
	if err := SetupPAM(t.Context(), m.Env); err != nil {
		t.Fatal(err)
	}
	change := func(dn, how string) {
		m.sh(
			fmt.Sprintf(`printf 'dn: %s,o=x\nchangetype: modify\n%s\n' | slapmodify -f /etc/ldap/slapd.conf`, dn, how))
	}
	m.sees("lea", "in her groups", in("7001", "domain admins"))
	m.takes("lea", "secret", true)
	m.takes("lea", "wrong", false)
	m.sees("LEA", "to be nobody", closed)
	change("cn=domain admins", `delete: memberUid`)
	m.sees("lea", "out of the group", in("7001"))
	change("uid=lea", `add: description\ndescription: locked`)
	m.sees("lea", "locked", closed)
	m.takes("lea", "secret", false)
}
