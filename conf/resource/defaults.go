package resource

import (
	"path"
	"slices"
	"strconv"
	"strings"

	"github.com/haobox/haobox/platform"
	"github.com/haobox/haobox/platform/shellvars"
)

// Defaults say where a machine keeps the files of its servers. The defaults in the agents' metadata are Red Hat's.
type Defaults struct {
	// System is the name of the distribution, or "".
	System string `json:"system"`
	// Values are by resource type and parameter. It has only those that differ from the metadata.
	Values map[string]map[string]string `json:"values"`
}

// layouts returns, for each resource type, where the families of distributions put the files of its server. Most are
// in the metadata, but Debian's paths for PostgreSQL depend on the installed version.
func layouts(files platform.FS) map[string][]Layout {
	all := map[string][]Layout{}
	for _, traits := range AllTraits() {
		all[traits.Type] = traits.Layouts
	}
	if cluster := debianPostgres(files); cluster != "" {
		file := path.Join("/etc/postgresql", cluster, "postgresql.conf")
		all["postgres-8"] = []Layout{{Family: "debian", File: file, Values: []LayoutValue{
			{Param: "config_file", Value: file},
			{Param: "postmaster_options", Value: "-D " + path.Join("/var/lib/postgresql", cluster)},
		}}}
	}
	return all
}

// debianPostgres returns VERSION/NAME of the first database cluster (pg_createcluster(1)) of the newest version, or
// "". A folder that cannot be read, or whose name is not a version, is skipped.
func debianPostgres(files platform.FS) (cluster string) {
	versions, _ := files.ReadDir("/etc/postgresql") // other systems have none
	newest := 0.0
	for _, v := range versions {
		names, _ := files.ReadDir("/etc/postgresql/" + v.Name())
		version, _ := strconv.ParseFloat(v.Name(), 64) // It looks like 9.6 or 16.
		if version > newest && len(names) > 0 {
			newest, cluster = version, v.Name()+"/"+names[0].Name()
		}
	}
	return cluster
}

// FindDefaults returns the defaults of a machine. For each server, it takes the first layout whose file exists. If the
// server is not installed yet, it goes by the distribution.
func FindDefaults(files platform.FS) Defaults {
	d := Defaults{Values: map[string]map[string]string{}}
	settings, _ := shellvars.Read(files, "/etc/os-release") // without it, only what is installed counts
	release := settings.Values
	d.System = release["PRETTY_NAME"]
	families := strings.Fields(release["ID"] + " " + release["ID_LIKE"])
	isInstalled := func(l Layout) bool {
		_, err := files.Stat(l.File)
		return err == nil
	}
	for kind, all := range layouts(files) {
		i := slices.IndexFunc(all, isInstalled)
		if i < 0 {
			i = slices.IndexFunc(all, func(l Layout) bool { return slices.Contains(families, l.Family) })
		}
		if i < 0 || all[i].Values == nil {
			continue
		}
		d.Values[kind] = map[string]string{}
		for _, v := range all[i].Values {
			d.Values[kind][v.Param] = v.Value
		}
	}
	return d
}
