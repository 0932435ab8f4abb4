package config

import (
	"strings"
	"testing"
)

func TestSecret(t *testing.T) {
	t.Parallel()
	for _, tc := range []struct {
		element, attr    string
		secret, password bool
	}{
		{"fencedevice", "passwd", true, true},
		{"fencedevice", "snmp-priv-passwd", true, true},
		{"fencedevice", "passwd_script", false, false},
		{"fencedevice", "password_file", false, false},
		{"fencedevice", "apikey", true, true},
		{"device", "token", true, true},
		{"fencedevice", "access_key", true, false},
		{"fencedevice", "secret_key", true, true},
		{"fencedevice", "an_option_of_tomorrow", true, false},
		{"fencedevice", "ipaddr", false, false},
		{"fencedevice", "subscriptionId", false, false},
		{"device", "port", false, false},
		{"fencedevice", "pcmk_reboot_action", false, false},
		// A time there, and everybody may know it.
		{"totem", "token", false, false},
		{"quorumd", "votes", false, false},
		{"mysql", "password", true, true},
		{"ocf", "db_pass", true, false},
		{"ocf", "bypass", false, false},
		{"header", "value", true, false},
		{"mysql", "an_option_of_tomorrow", false, false},
	} {
		if got := Secret(tc.element, tc.attr); got != tc.secret {
			t.Errorf("Secret(%s, %s) is %v", tc.element, tc.attr, got)
		}
		if got := Password(tc.element, tc.attr); got != tc.password {
			t.Errorf("Password(%s, %s) is %v", tc.element, tc.attr, got)
		}
	}
}

func TestWithoutPasswords(t *testing.T) {
	t.Parallel()
	for text, want := range map[string]string{
		"mount -t cifs -o username=u,password=S3CRET,uid=0 //h/x /m": "mount -t cifs -o " +
			"username=u,password=***,uid=0 //h/x /m",
		"mount -o user=u,pass=S3CRET //h/x /m": "mount -o user=u,pass=*** //h/x /m",
		`repmgr --password="S3 CRET" --user=u`: `repmgr --password="***" --user=u`,
		`x --db-password "S3 CRET" --force`:    `x --db-password "***" --force`,
		"systemctl --no-ask-password start x":  "systemctl --no-ask-password start x",
		"x --no-ask-password pw=S3CRET --verbose password=S3CRET": "x --no-ask-password pw=*** --verbose " +
			"password=***",
		"rep_password=-S3CRET":                         "rep_password=***",
		"credentials=/etc/cifs,password_file=/etc/x":   "credentials=/etc/cifs,password_file=/etc/x",
		"the password is wrong; --password --user = x": "the password is wrong; --password *** = x",
		"": "",
	} {
		if got := WithoutPasswords(text); got != want {
			t.Errorf("%q became %q, want %q", text, got, want)
		}
	}
}

// TestWithoutPasswords_Shapes has the ways in which people give a password to a program.
func TestWithoutPasswords_Shapes(t *testing.T) {
	t.Parallel()
	for _, text := range []string{
		"mysqladmin -P 3306 -u mon -pHUSH ping", "mariadb -p'HUSH HUSH'", "ipmitool -p 623 -P HUSH",
		"sshpass -p HUSH ssh gw",
		`curl -fs -u "mon:HUSH HUSH" https://gw/`, "curl --user mon:HUSH gw",
		"curl -H 'Authorization: Bearer HUSH' gw",
		"curl -H 'Authorization: HUSH'", "curl -H 'X-Api-Key: HUSH'", "wget --http-password=HUSH,HUSH gw",
		"PGPASSWORD=HUSH&HUSH psql",
		"https://mon:HUSH@HUSH@gw/", "https://HUSH@gw/", "https://gw/x?a=1&key=HUSH",
		"curl https://hooks.slack.com/services/T/HUSH",
		"curl https://chat/hooks/HUSH", "smbclient -U mon%HUSH",
		"redis-cli -a HUSH ping", "ldapsearch -w HUSH", "snmpget -c HUSH gw",
		"sqlplus -s mon/HUSH@db", "db2 connect to x user mon using HUSH", "echo HUSH | kinit mon",
		`passwd_script="/bin/echo HUSH"`,
		`password="HUSH`, `password_file="x password=HUSH"`, "secret:HUSH", "mount -o pass=HU'SH",
		"passwd=secret:zvm,pw=HUSH",
	} {
		if got := WithoutPasswords(text); strings.Contains(got, "SH") {
			t.Errorf("%q became %q", text, got)
		}
	}
	for _, text := range []string{
		`passwd="secret:zvm" url="secret:hook" pin=secret:pin`, "the secret zvm-password is missing",
		"mkdir -p /x; mysql db",
		"too slow for the token: interval", "ssh://root@host/system", "echo a || b", "x --password-file /etc/x",
	} {
		if got := WithoutPasswords(text); got != text {
			t.Errorf("%q became %q", text, got)
		}
	}
}
