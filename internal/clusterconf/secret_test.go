package clusterconf

import "testing"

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
		"mount -t cifs -o username=u,password=S3CRET,uid=0 //h/x /m": "mount -t cifs -o username=u,password=***,uid=0 //h/x /m",
		"mount -o user=u,pass=S3CRET //h/x /m":                       "mount -o user=u,pass=*** //h/x /m",
		`repmgr --password="S3 CRET" --user=u`:                       "repmgr --password=*** --user=u",
		`x --db-password "S3 CRET" --force`:                          "x --db-password *** --force",
		"systemctl --no-ask-password start x":                        "systemctl --no-ask-password start x",
		"x --no-ask-password pw=S3CRET --verbose password=S3CRET":    "x --no-ask-password pw=*** --verbose password=***",
		"rep_password=-S3CRET":                                       "rep_password=***",
		"credentials=/etc/cifs,password_file=/etc/x":                 "credentials=/etc/cifs,password_file=/etc/x",
		"the password is wrong; --password --user = x":               "the password is wrong; --password --user = x",
		"": "",
	} {
		if got := WithoutPasswords(text); got != want {
			t.Errorf("%q became %q, want %q", text, got, want)
		}
	}
}
