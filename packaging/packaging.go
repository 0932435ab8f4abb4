// Package packaging holds what belongs to an installation beside the binary, its
// links and the documents: systemd units and their like. They are part of the
// binary: "haobox node install" writes them, also where there is no source tree.
package packaging

import (
	"embed"
	"io/fs"
	"path"
)

//go:embed *.service *.socket *.target *.preset *.logrotate *.needrestart *.sysusers *.tmpfiles *.xml *.txt
var files embed.FS

// A File is one of these, and where it belongs: below the prefix, or at an
// absolute path.
type File struct {
	Path string
	Text []byte
}

// Files returns all of them, sorted by name.
func Files() []File {
	names, err := fs.Glob(files, "*")
	if err != nil {
		panic(err) // the pattern is right
	}
	all := make([]File, len(names))
	for i, name := range names {
		all[i].Path = place(name)
		if all[i].Text, err = files.ReadFile(name); err != nil {
			panic(err) // the file is part of the program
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

func place(name string) string {
	switch path.Ext(name) {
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
	case ".txt":
		return "share/snmp/mibs/" + name
	case ".xml":
		return "lib/firewalld/services/" + name
	}
	return "lib/systemd/system/" + name
}
