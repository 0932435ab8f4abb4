// This file finds the configuration and the data folder of a PostgreSQL server, and reads settings from its files
// without asking the server. "Cluster" is PostgreSQL's term here, for one server with its data.

package servers

import (
	"cmp"
	"path"
	"regexp"
	"strings"
	"sync"

	"github.com/haobox/haobox/applets/rgmanager/agents"
	"github.com/haobox/haobox/platform/sizelimit"
)

const (
	// debianClusters has Debian's configurations, as VERSION/NAME/postgresql.conf (pg_createcluster(1)).
	debianClusters = "/etc/postgresql"
	// postgresNesting is how deep PostgreSQL follows includes.
	postgresNesting = 10
	// postgresFiles is how many files of one configuration are read. Our choice.
	postgresFiles = 200
)

// postgresLayout says where the files of a server are.
type postgresLayout struct {
	config, data string
	// options are postmaster_options, with a -D.
	options []string
}

// findPostgres finds the files as the server does (PostgreSQL documentation, "File Locations"). The defaults of the
// parameters config_file and postmaster_options are Red Hat's paths. If such a default does not exist on this machine,
// the path is derived from the other parameter, or from Debian's layout.
func findPostgres(c *agents.Call) (at postgresLayout) {
	// Options that cannot be split count as none. A start reports that error, and a stop must work despite it.
	at.options, _ = agents.OptionWords(c, "postmaster_options")
	dir, _ := optionValue(at.options, "-D")
	if c.IsDefault("postmaster_options") && !c.MayExist(dir) {
		at.options, dir = nil, ""
	}
	// pathParam uses its further arguments only if config_file has its default, and that file is missing.
	if dir != "" {
		at.config = pathParam(c, "config_file", configOf(c, dir))
	} else {
		at.config = pathParam(c, "config_file", onlyCluster(c)...)
		dir = path.Dir(at.config)
		at.options = append([]string{"-D", c.Env.FS.Path(dir)}, at.options...)
	}
	at.data = cmp.Or(dataDirectory(c, at.config), dir)
	for _, word := range at.options {
		// "-c data_directory=DIR" has several spellings (postgres(1)).
		name, value, _ := strings.Cut(word, "=")
		if strings.HasSuffix(strings.ReplaceAll(name, "-", "_"), "data_directory") {
			at.data = value
		}
	}
	return at
}

// configOf is the configuration in a folder, or else that of Debian's cluster with its data there.
func configOf(c *agents.Call, dir string) string {
	own := path.Join(dir, "postgresql.conf")
	if c.Exists(own) {
		return own
	}
	for _, file := range clusterConfigs(c) {
		if path.Clean(dataDirectory(c, file)) == path.Clean(dir) {
			return file
		}
	}
	return own
}

// onlyCluster returns the configuration of Debian's cluster if there is exactly one, and otherwise nil. It also
// returns nil if Red Hat's folder exists, because the database that is meant may be on a disk that is not mounted
// there yet.
func onlyCluster(c *agents.Call) []string {
	if found := clusterConfigs(c); len(found) == 1 && !c.Exists("/var/lib/pgsql") {
		return found
	}
	return nil
}

// clusterConfigs lists the configurations of Debian's clusters.
func clusterConfigs(c *agents.Call) (found []string) {
	versions, _ := c.Env.FS.ReadDir(debianClusters) // Other systems lack this folder.
	for _, v := range versions {
		names, _ := c.Env.FS.ReadDir(path.Join(debianClusters, v.Name()))
		for _, n := range names {
			found = append(found, path.Join(debianClusters, v.Name(), n.Name(), "postgresql.conf"))
		}
	}
	return found
}

// postgresSetting matches a line "name = 'value'". The equals sign is optional, and so are the quotes for one word.
// pg_hba.conf has double quotes around the files that it includes.
var postgresSetting = sync.OnceValue(func() *regexp.Regexp {
	return regexp.MustCompile(`^\s*(\w+)\s*=?\s*(?:'((?:[^'\\]|''|\\.)*)'|"([^"]*)"|([^\s#']+))`)
})

func dataDirectory(c *agents.Call, file string) string {
	return postgresValue(c, "data_directory", file)
}

// postgresValue is the last value of a setting in a configuration file and those that it includes, or "".
func postgresValue(c *agents.Call, setting, file string) (last string) {
	r := postgresReader{c: c, left: postgresFiles, onFile: func(string) {}}
	r.onSetting = func(name, value string) {
		if name == setting {
			last = value
		}
	}
	r.read(file, postgresNesting)
	return last
}

var postgresUnquoter = sync.OnceValue(func() *strings.Replacer {
	return strings.NewReplacer("''", "'", `\'`, "'", `\\`, `\`)
})

// postgresReader goes through a configuration in the order of the server.
type postgresReader struct {
	c *agents.Call
	// left is how many files it may still read.
	left int
	// onFile gets each file, even a missing one. onSetting gets each other line, with the name in lower case.
	onFile    func(file string)
	onSetting func(name, value string)
}

// read goes through a file and those that it includes, down to nesting further levels.
func (r *postgresReader) read(file string, nesting int) {
	r.left--
	if nesting < 0 || r.left < 0 {
		return
	}
	r.onFile(file)
	text, _ := agents.ReadLimited(r.c, file, sizelimit.ServerConfig) // An unreadable file counts as empty.
	for line := range strings.Lines(string(text)) {
		line = strings.TrimSpace(line)
		// Most lines are comments. Skipping the regexp for them saves time during a promotion.
		if line == "" || line[0] == '#' {
			continue
		}
		m := postgresSetting().FindStringSubmatch(line)
		if m == nil {
			continue
		}
		value := postgresUnquoter().Replace(m[2]) + m[3] + m[4] // Only one of the three forms has matched.
		// This path is used only if the line turns out to be an include.
		included := value
		if !path.IsAbs(included) {
			included = path.Join(path.Dir(file), included)
		}
		switch setting := strings.ToLower(m[1]); setting {
		case "include", "include_if_exists":
			r.read(included, nesting-1)
		case "include_dir":
			r.onFile(included)
			entries, _ := r.c.Env.FS.ReadDir(included)
			for _, e := range entries {
				if strings.HasSuffix(e.Name(), ".conf") && e.Name()[0] != '.' {
					r.read(path.Join(included, e.Name()), nesting-1)
				}
			}
		default:
			r.onSetting(setting, value)
		}
	}
}

// PostgresFiles returns a configuration file, and the files and folders that it includes. They may be missing.
func PostgresFiles(c *agents.Call, file string) (all []string) {
	r := postgresReader{c: c, left: postgresFiles, onSetting: func(_, _ string) {}}
	r.onFile = func(file string) { all = append(all, file) }
	r.read(file, postgresNesting)
	return all
}
