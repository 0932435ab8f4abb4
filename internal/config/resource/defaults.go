package resource

import (
	"path"
	"slices"
	"strconv"
	"strings"

	"github.com/haobox/haobox/platform"
)

// Defaults say where a machine keeps the files of its servers. The defaults in the agents' metadata are Red Hat's.
type Defaults struct {
	// System is the name of the distribution, or "".
	System string `json:"system"`
	// Values are by resource type and parameter. It has only those that differ from the metadata.
	Values map[string]map[string]string `json:"values"`
}

// layout is where the packages of one family of distributions put the files of a server.
type layout struct {
	// family is a word of ID or ID_LIKE in os-release(5), and file shows that the server is installed this way.
	family, file string
	values       map[string]string
}

// layouts are by resource type, with that of the metadata first. Samba has the same files everywhere, and SUSE has
// Red Hat's for MariaDB and PostgreSQL.
func layouts(files platform.FS) map[string][]layout {
	type values = map[string]string
	all := map[string][]layout{
		"apache": {
			{"rhel", "/etc/httpd/conf/httpd.conf", nil},
			{"debian", "/etc/apache2/apache2.conf",
				values{"server_root": "/etc/apache2", "config_file": "apache2.conf"}},
			{"suse", "/etc/apache2/httpd.conf", values{"server_root": "/etc/apache2", "config_file": "httpd.conf"}},
		},
		"mysql": {
			{"rhel", "/etc/my.cnf", nil},
			{"debian", "/etc/mysql/my.cnf", values{"config_file": "/etc/mysql/my.cnf"}},
		},
		"named": {
			{"rhel", "/var/named", nil},
			{"debian", "/etc/bind/named.conf",
				values{"config_file": "/etc/bind/named.conf", "named_working_dir": "/var/cache/bind"}},
			{"suse", "/var/lib/named", values{"named_working_dir": "/var/lib/named"}},
		},
	}
	if cluster := debianPostgres(files); cluster != "" {
		file := path.Join("/etc/postgresql", cluster, "postgresql.conf")
		all["postgres-8"] = []layout{{"debian", file,
			values{"config_file": file, "postmaster_options": "-D " + path.Join("/var/lib/postgresql", cluster)}}}
	}
	return all
}

// debianPostgres returns VERSION/NAME of the first cluster of the newest version (pg_createcluster(1)), or "".
func debianPostgres(files platform.FS) (cluster string) {
	versions, _ := files.ReadDir("/etc/postgresql") // other systems have none
	newest := 0.0
	for _, v := range versions {
		names, _ := files.ReadDir("/etc/postgresql/" + v.Name())
		if n, _ := strconv.ParseFloat(v.Name(), 64); n > newest && len(names) > 0 {
			newest, cluster = n, v.Name()+"/"+names[0].Name()
		}
	}
	return cluster
}

// FindDefaults looks at a machine. For a server that is not installed yet, it goes by the distribution.
func FindDefaults(files platform.FS) Defaults {
	d, release := Defaults{Values: map[string]map[string]string{}}, map[string]string{}
	text, _ := files.ReadFile("/etc/os-release") // without it, only what is installed counts
	for line := range strings.Lines(string(text)) {
		name, value, _ := strings.Cut(strings.TrimSpace(line), "=")
		release[name] = strings.Trim(value, `"'`)
	}
	d.System = release["PRETTY_NAME"]
	families := strings.Fields(release["ID"] + " " + release["ID_LIKE"])
	for kind, all := range layouts(files) {
		i := slices.IndexFunc(all, func(l layout) bool { _, err := files.Stat(l.file); return err == nil })
		if i < 0 {
			i = slices.IndexFunc(all, func(l layout) bool { return slices.Contains(families, l.family) })
		}
		if i >= 0 && all[i].values != nil {
			d.Values[kind] = all[i].values
		}
	}
	return d
}
