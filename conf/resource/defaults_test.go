package resource

import (
	"path"
	"strings"
	"testing"

	"github.com/google/go-cmp/cmp"

	"github.com/haobox/haobox/platform/platformtest"
)

func TestFindDefaults(t *testing.T) {
	t.Parallel()
	for _, tc := range []struct{ name, release, files, kind, param, want string }{
		{"Debian", "ID=debian", "", "apache", "config_file", "apache2.conf"},
		{"Ubuntu", "ID=ubuntu\nID_LIKE=debian", "", "named", "named_working_dir", "/var/cache/bind"},
		{"SLES", `ID_LIKE="suse"`, "", "named", "named_working_dir", "/var/lib/named"},
		{"Red Hat has those of the metadata", `ID="rhel"`, "", "mysql", "config_file", ""},
		{"what is installed wins", "ID=debian", "/etc/httpd/conf/httpd.conf", "apache", "server_root", ""},
		{"no os-release", "", "/etc/mysql/my.cnf", "mysql", "config_file", "/etc/mysql/my.cnf"},
		{"the newest PostgreSQL", "", "/etc/postgresql/17/a/postgresql.conf /etc/postgresql/9.6/b/postgresql.conf",
			"postgres-8", "postmaster_options", "-D /var/lib/postgresql/17/a"},
	} {
		t.Run(tc.name, func(t *testing.T) {
			t.Parallel()
			files := platformtest.NewEnv(t).FS
			for _, name := range append(strings.Fields(tc.files), "/etc/os-release") {
				if err := files.MkdirAll(path.Dir(name), 0o755); err != nil {
					t.Fatal(err)
				}
				if err := files.WriteFile(name, []byte(tc.release), 0o644); err != nil {
					t.Fatal(err)
				}
			}
			found := FindDefaults(files).Values
			if diff := cmp.Diff(tc.want, found[tc.kind][tc.param]); diff != "" {
				t.Errorf("(-want +got):\n%s", diff)
			}
			for kind, values := range found {
				for param := range values {
					if Builtin().Find(kind).Param(param) == nil {
						t.Errorf("%s has no parameter %s", kind, param)
					}
				}
			}
		})
	}
}
