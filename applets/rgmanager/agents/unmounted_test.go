package agents_test

import (
	"os"
	"path/filepath"
	"testing"

	"github.com/haobox/haobox/applets/rgmanager/agents"
	"github.com/haobox/haobox/platform/host"
	"github.com/haobox/haobox/platform/platformtest"
)

func TestBlamesLocalFiles(t *testing.T) {
	t.Parallel()
	root := platformtest.ShortDir(t)
	for _, dir := range []string{"etc", "srv/data"} {
		if err := os.MkdirAll(filepath.Join(root, dir), 0o755); err != nil {
			t.Fatal(err)
		}
	}
	for name, to := range map[string]string{"etc/httpd": "/srv/data/httpd", "data": "srv/data"} {
		if err := os.Symlink(to, filepath.Join(root, name)); err != nil {
			t.Fatal(err)
		}
	}
	env := platformtest.NewEnv(t).Env
	env.FS = host.NewFS(root)
	for complaint, want := range map[string]bool{
		"script:s: there is no /etc/init.d/app":                                        true,
		"neither /usr/sbin/httpd nor /usr/sbin/apache2 exists; install the web server": true,
		"script:s: there is no /srv/data/app":                                          false,
		"script:s: there is no /data/app":                                              false,
		`configuration: open "/etc/httpd/httpd.conf": no such file`:                    false, // a link
		"line 3 of /etc/x.conf: SSLCertificateFile: '/srv/data/c.pem' is not there":    false,
		"/srv is not a directory":                                                      false,
		"/srv/database is off":                                                         true,
		"bad user name www":                                                            false,
		"and/or":                                                                       false,
		"/ is full":                                                                    false,
	} {
		if got := agents.BlamesLocalFiles(env, complaint, []string{"/data"}); got != want {
			t.Errorf("%q: %v, want %v", complaint, got, want)
		}
	}
}
