package host_test

import (
	"testing"

	"github.com/haobox/haobox/platform/host"
)

func TestEnv_Relocation(t *testing.T) {
	for _, tc := range []struct{ root, run, cluster, name, want string }{
		{"", "", "", "/etc/cluster/cluster.conf", "/etc/cluster/cluster.conf"},
		{"", "", "/c", "/etc/cluster/cluster.conf", "/c/etc/cluster/cluster.conf"},
		{"", "", "/c", "/run/haobox", "/c/run/haobox"},
		{"", "", "/c", "/etc/clusters", "/etc/clusters"},
		{"", "", "/c", "etc/cluster/cluster.conf", "etc/cluster/cluster.conf"},
		{"", "/r", "/c", "/var/run/cluster/x", "/r/cluster/x"},
		{"/n", "", "/c", "/run/haobox", "/n/run/haobox"},
		{"/n", "/r", "", "/run/haobox", "/r/haobox"},
	} {
		t.Setenv(host.RootVariable, tc.root)
		t.Setenv(host.RunVariable, tc.run)
		t.Setenv(host.ClusterVariable, tc.cluster)
		env := host.Env()
		if got := env.FS.Path(tc.name); got != tc.want {
			t.Errorf("%+v: the file is %s", tc, got)
		}
		host.End(env)
	}
}
