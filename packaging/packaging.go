// Package packaging has the system files of an installation, such as systemd units and firewalld services. They are
// embedded in the binary, so that "haobox node install" can write them without a source tree.
package packaging

import (
	"embed"
	"io/fs"
	"path"
)

// InitScript is the place, below the prefix, of the script to which the links in /etc/init.d point.
const InitScript = "libexec/haobox/init-script"

//go:embed *.init *.service *.socket *.target *.preset *.logrotate *.needrestart *.sysusers *.tmpfiles *.xml *.txt
var files embed.FS

// A File is an embedded file.
type File struct {
	// Path is where it is installed. A relative path is below the prefix of the installation, such as /usr.
	Path string
	Text []byte
	Mode fs.FileMode
}

// Files returns all embedded files, sorted by name.
func Files() []File {
	names, err := fs.Glob(files, "*")
	if err != nil {
		panic(err) // Glob fails only for a malformed pattern.
	}
	all := make([]File, len(names))
	for i, name := range names {
		all[i].Path, all[i].Mode = place(name), 0o644
		if all[i].Path == InitScript {
			all[i].Mode = 0o755
		}
		if all[i].Text, err = files.ReadFile(name); err != nil {
			panic(err) // An embedded file can always be read.
		}
	}
	return all
}

// Aliases returns the places of the symlinks that give units the names of RHEL 6's services, below the prefix.
// AliasTarget says what each points to.
func Aliases() (all []string) {
	for _, name := range []string{"cman", "luci", "modclusterd", "rgmanager", "ricci"} {
		all = append(all, place(name+".service"))
	}
	return all
}

// AliasTarget returns the name of the unit that an alias stands for. Both are in the same folder.
func AliasTarget(alias string) string { return "haobox-" + path.Base(alias) }

// place returns File.Path for an embedded file.
func place(name string) string {
	switch path.Ext(name) {
	case ".init":
		return InitScript
	case ".preset":
		return "lib/systemd/system-preset/" + name
	case ".sysusers":
		return "lib/sysusers.d/haobox.conf"
	case ".tmpfiles":
		return "lib/tmpfiles.d/haobox.conf"
	case ".logrotate":
		return "/etc/logrotate.d/haobox"
	case ".needrestart":
		return "/etc/needrestart/conf.d/haobox.conf"
	case ".txt": // These are SNMP MIBs.
		return "share/snmp/mibs/" + name
	case ".xml":
		return "lib/firewalld/services/" + name
	}
	return "lib/systemd/system/" + name
}
