package inventory

import (
	"bytes"
	"context"
	"fmt"
	"slices"
	"strings"
	"sync"
	"time"

	"github.com/haobox/haobox/applets/rgmanager/inventorydiff"
	"github.com/haobox/haobox/internal/api"
	"github.com/haobox/haobox/platform"
)

// This file asks dpkg or rpm which package a unit or a program belongs to. The version of that package is compared
// between the nodes. Its files below /etc, and the owners of its directories below /var, show which configuration and
// accounts belong to the application. The results go into a survey, which is one examination of an application: its
// items are the values to compare, and its roots the files and directories to compare.

// listLimit bounds the listing of all packages. Our choice: it takes a second or two.
const listLimit = 30 * time.Second

// packageManager says how to list the installed packages.
type packageManager struct {
	// databases are the files of which one changes with each installation.
	databases []string
	// command prints "NAME VERSION SOURCE" for each package, and then its files, each indented on a line.
	command []string
}

// packageManagers has dpkg first, because a Debian machine may have an empty database of rpm.
var packageManagers = []packageManager{
	{
		databases: []string{"/var/lib/dpkg/status"},
		command:   []string{"dpkg-query", "-W", "-f", `${Package} ${Version} ${source:Package}\n${db-fsys:Files}\n`},
	},
	{
		databases: []string{"/var/lib/rpm/rpmdb.sqlite", "/var/lib/rpm/Packages", "/var/lib/rpm/Packages.db"},
		command: []string{"rpm", "-qa", "--nosignature", "--nodigest",
			"--qf", `%{NAME} %{EVR} %{SOURCERPM}\n[ %{FILENAMES}\n]`},
	},
}

// Packages remembers what is installed, until the package database changes. The zero value is ready for use by any
// goroutine.
type Packages struct {
	mu sync.Mutex
	// stamp identifies the state of the database from which index was made.
	stamp string
	index *packageIndex
}

type installedPackage struct{ name, version, source string }

// packageIndex has the few files of the installed packages that matter here.
type packageIndex struct {
	// owners has the package of each unit and program.
	owners map[string]*installedPackage
	// config has the paths below /etc, and state the topmost ones below /var, by source package.
	config, state map[string][]string
}

// load returns the index. It is empty on a machine without a package manager. It is never nil: with an error, it may
// be incomplete, and is not kept.
func (p *Packages) load(ctx context.Context, env platform.Env) (*packageIndex, error) {
	p.mu.Lock()
	defer p.mu.Unlock()
	for _, manager := range packageManagers {
		stamp := stampOf(env.FS, manager.databases...)
		if stamp == "" { // Its database is missing or empty.
			continue
		}
		if stamp == p.stamp {
			return p.index, nil
		}
		index, err := manager.list(ctx, env.Runner)
		if err == nil {
			p.stamp, p.index = stamp, index
		}
		return index, err
	}
	return new(packageIndex), nil
}

func (m packageManager) list(ctx context.Context, runner platform.Runner) (*packageIndex, error) {
	x := &packageIndex{
		owners: map[string]*installedPackage{}, config: map[string][]string{}, state: map[string][]string{},
	}
	current := new(installedPackage)
	out := &lineWriter{onLine: func(line string) {
		if file, isFile := strings.CutPrefix(line, " "); isFile {
			x.add(current, file)
		} else if words := strings.Fields(line); len(words) == 3 {
			current = &installedPackage{name: words[0], version: words[1], source: words[2]}
		}
	}}
	result, err := runner.Run(ctx, platform.Cmd{Path: m.command[0], Args: m.command, Stdout: out, Limit: listLimit})
	if err == nil && !result.OK() {
		err = fmt.Errorf("%s could not list the installed packages (exit status %d)", m.command[0], result.ExitCode)
	}
	return x, err
}

// stateDepth is the number of slashes in a path such as /var/lib/shop.
const stateDepth = 3

func (x *packageIndex) add(p *installedPackage, file string) {
	has := func(part string) bool { return strings.Contains(file, part) }
	if slices.ContainsFunc([]string{"bin/", "/libexec/", "/systemd/system/", "/init.d/"}, has) {
		x.owners[withoutUsr(file)] = p
	}
	if strings.HasPrefix(file, "/etc/") {
		x.config[p.source] = append(x.config[p.source], file)
	}
	if strings.HasPrefix(file, "/var/") && strings.Count(file, "/") == stateDepth {
		x.state[p.source] = append(x.state[p.source], file)
	}
}

// withoutUsr returns one name for /usr/lib/x and /lib/x. dpkg knows only the one that the package has used.
func withoutUsr(file string) string { return strings.TrimPrefix(file, "/usr") }

// isBaseSystem reports whether a package has the shell or the standard tools, which are nobody's application.
func (x *packageIndex) isBaseSystem(p *installedPackage) bool {
	return slices.ContainsFunc([]string{"/bin/sh", "/bin/bash", "/bin/env", "/bin/flock", "/bin/systemd-run"},
		func(program string) bool { return x.owners[program] == p })
}

// addPackageOf notes the package of a unit or program, with the configuration and the accounts of all packages that
// have the same source. It reports whether there is one.
func (s *survey) addPackageOf(ctx context.Context, file string) bool {
	target, local := s.files.resolve(file)
	if !local { // It may lie on the disk of a service, which must not be touched.
		return false
	}
	index, err := s.packages.load(ctx, s.node.Env)
	s.fail(err) // An error fails the survey at its end, so it does no harm to go on with an incomplete index.
	p := index.owners[withoutUsr(target)]
	if p == nil {
		return false
	}
	if _, known := s.items[inventorydiff.Package+p.name]; known || index.isBaseSystem(p) {
		return true
	}
	s.items[inventorydiff.Package+p.name] = api.InventoryItem{Value: p.version}
	for _, entry := range index.config[p.source] {
		// A directory of its own, such as /etc/nginx, is compared as a whole. In one that packages share, such as
		// /etc/cron.d, only the files of this package count.
		if folder := configFolder(entry); folder != "" {
			s.roots[folder] = true
		} else if !s.files.isFolder(entry) {
			s.roots[entry] = true
		}
	}
	for _, folder := range index.state[p.source] {
		if info := s.files.stat(folder); info != nil {
			s.addSystemOwners(ctx, ownerOf(info))
		}
	}
	return true
}

// lineWriter passes on each complete line, without its end. The output of a program need not fit into memory.
type lineWriter struct {
	onLine func(line string)
	rest   []byte
}

func (w *lineWriter) Write(p []byte) (int, error) {
	w.rest = append(w.rest, p...)
	for {
		line, rest, complete := bytes.Cut(w.rest, []byte("\n"))
		if !complete {
			return len(p), nil
		}
		w.onLine(string(line))
		w.rest = rest
	}
}
