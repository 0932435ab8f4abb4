// This file deals with the files that a health check needs: the CA file of a check with a URL, or the program of one
// with a command. A check never has both a URL and a command.

package prober

import (
	"bytes"
	"cmp"
	"crypto/x509"
	"errors"
	"fmt"
	"io/fs"
	"os/exec"
	"path"
	"slices"
	"strings"
	"sync"

	"github.com/haobox/haobox/conf/resource"
	"github.com/haobox/haobox/platform"
	"github.com/haobox/haobox/platform/pemfile"
	"github.com/haobox/haobox/platform/sizelimit"
)

// caFiles parses a CA file only when its content has changed. It is safe for concurrent use.
type caFiles struct{ byName sync.Map }

type caFile struct {
	text  []byte
	roots *x509.CertPool
}

// load returns the certificates that HealthCheck.CA names, or nil if it names no file.
func (c *caFiles) load(files platform.FS, name string) (*x509.CertPool, error) {
	if name == "" || name == resource.NoCA {
		return nil, nil
	}
	var text []byte // It stays empty for a file that is not worth reading, which then has no certificate.
	info, err := files.Stat(name)
	if err == nil && mayBeCAFile(info) {
		text, err = files.ReadFile(name)
	}
	if err != nil {
		return nil, fmt.Errorf("cannot read the CA file %s: %w", name, cmp.Or(errors.Unwrap(err), err))
	}
	if known, ok := c.byName.Load(name); ok && bytes.Equal(known.(caFile).text, text) {
		return known.(caFile).roots, nil
	}
	roots, err := pemfile.Pool(text)
	if err != nil {
		return nil, fmt.Errorf("the CA file %s is unusable: %w", name, err)
	}
	c.byName.Store(name, caFile{text, roots})
	return roots, nil
}

// mayBeCAFile reports whether a file is worth reading. A pipe or a device might never end.
func mayBeCAFile(info fs.FileInfo) bool {
	return info.Mode().IsRegular() && info.Size() > 0 && info.Size() <= int64(sizelimit.Certificates.Max())
}

// commandPath is the PATH of a check's command. Unlike that of the agents, it has the administrator's own programs.
const commandPath = "/usr/local/sbin:/usr/local/bin:/usr/sbin:/usr/bin:/sbin:/bin"

// shellWords can begin a command line without being programs.
const shellWords = ". : alias case cd command declare eval exec exit export for function hash if kill let read " +
	"readonly set shopt source time trap type ulimit umask unset until wait while"

// shellCharacters have a meaning to the shell, so a word that contains one need not be the name of a program.
const shellCharacters = "=$`'\"\\;&|<>(){}[]*?!~#"

// File returns the CA file of a check, or the first program of its command, which may be a bare name. It returns "" if
// there is none, or if only the shell can tell.
func File(h resource.HealthCheck) string {
	words := strings.Fields(h.Command)
	switch {
	case path.IsAbs(h.CA):
		return h.CA
	case len(words) == 0, strings.ContainsAny(words[0], shellCharacters),
		slices.Contains(strings.Fields(shellWords), words[0]):
		return ""
	}
	return words[0]
}

// FileFault says why the File of a check cannot be used. It returns "" if it can, or if an error such as a lack of
// descriptors leaves that unknown. It starts no program, but blocks if a file system hangs.
func FileFault(files platform.FS, h resource.HealthCheck) string {
	if _, err := new(caFiles).load(files, h.CA); err != nil && !platform.Unknown(err) {
		return err.Error()
	}
	program, folders := File(h), commandPath
	if h.Command == "" || program == "" {
		return ""
	}
	if strings.Contains(program, "/") { // As in the shell, such a name is not searched for in PATH.
		folders = "/"
	}
	for folder := range strings.SplitSeq(folders, ":") {
		if _, err := exec.LookPath(path.Join(folder, program)); err == nil || platform.Unknown(err) {
			return ""
		}
	}
	return "the program " + program + " is missing or not executable"
}
