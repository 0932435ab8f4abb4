package postgres

import "testing"

func TestUpgradedPaths(t *testing.T) {
	t.Parallel()
	for _, c := range []struct {
		upgraded  func(old, from, to string) string
		old, want string
	}{
		{upgradedData, "/var/lib/pgsql/15/data", "/var/lib/pgsql/17/data"},
		{upgradedData, "/var/lib/pgsql/data", "/var/lib/pgsql/data-17"},
		{upgradedData, "/var/lib/pgsql/data-15", "/var/lib/pgsql/data-17"},
		{upgradedBin, "/opt/pgsql-15/bin", "/opt/pgsql-17/bin"},
		{upgradedBin, "/opt/2015/bin", ""},
		{upgradedBin, "/usr/bin", ""},
	} {
		if got := c.upgraded(c.old, "15", "17"); got != c.want {
			t.Errorf("%s becomes %q, want %q", c.old, got, c.want)
		}
	}
}
