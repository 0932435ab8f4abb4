// This file keeps everybody but the cluster from starting a server on the data of an instance. A server that is
// started by hand or by its package would be a second primary.
//
// The guard is a file that the administrator's postgresql.conf includes. It gives one setting an invalid value, so
// that the server refuses to start and prints that value as the reason. The cluster starts the server with a
// configuration of its own, which includes postgresql.conf and then overrides the setting.

package postgres

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"
	"os"
	"path"
	"strings"

	"github.com/haobox/haobox/applets/rgmanager/agents"
	"github.com/haobox/haobox/applets/rgmanager/agents/servers"
	"github.com/haobox/haobox/conf/resource"
	"github.com/haobox/haobox/platform/sizelimit"
)

const (
	// guardName is the guard's file in the data folder. Backups leave out names that begin with pgsql_tmp (PostgreSQL
	// documentation, "Backing Up the Data Directory"). packaging/scriptlet has this name too.
	guardName = "pgsql_tmp.haobox_guard"
	// guardSetting gets an invalid value. A server checks only the last value of a setting, and for the cluster's own
	// servers that is an empty one.
	guardSetting = "recovery_target"
	// problemUnguarded is a kind of resource.Problem.
	problemUnguarded = "not-guarded"
)

// guard makes every start with the administrator's postgresql.conf fail, with a message that says why. It is the same
// for a primary and a standby, so there is no moment at which a crash could leave the data without it. Its action is
// the present call of the resource agent, which knows the data folder (data) and the server's user (asOwner).
type guard struct {
	*action
	dir dataDir
}

func newGuard(a *action) guard { return guard{a, dataDir{a}} }

func (g guard) message() string {
	return "only the haobox cluster may start the server in " + g.data + "; see postgres.sh(8)"
}

// lines returns what the guard adds to a postgresql.conf. If that file is in the data folder, it goes into backups.
// The guard is then included by a relative name, so that a backup restored elsewhere does not find the guard of these
// data.
func (g guard) lines(config string) string {
	file := guardName
	resolveLinks := func(dir string) string { return g.call.ResolveMountPoint(dir, nil) }
	if resolveLinks(path.Dir(config)) != resolveLinks(g.data) {
		file = g.call.Env.FS.Path(g.data + "/" + guardName)
	}
	return "\n# Added by haobox, so that only the cluster starts this server.\n" +
		"include_if_exists " + confQuote(file) + "\n"
}

// works reports whether a server that reads config ends up with the guard's value. It is false if the files
// cannot be read as the server's user.
func (g guard) works(config string) (ok bool) {
	_ = g.asOwner(func() error {
		ok = servers.PostgresSetting(g.call, config, guardSetting) == g.message()
		return nil
	})
	return ok
}

// install returns nil when the guard works and is on the disk. It writes nothing if that is so already.
func (g guard) install() error {
	config := g.dir.config()
	if g.works(config) {
		return nil
	}
	text := "# Remove this file only if the cluster is gone, or to rescue rows from a copy that it has stopped.\n" +
		guardSetting + " = " + confQuote(g.message()) + "\n"
	if g.dir.readData(guardName) != text {
		err := g.asOwner(func() error { return g.call.Env.FS.WriteFile(g.data+"/"+guardName, []byte(text), 0o640) })
		if err != nil { // The cause alone, because the name of the temporary file changes with each check.
			return fmt.Errorf("write %s/%s: %w", g.data, guardName, cmp.Or(errors.Unwrap(err), err))
		}
	}
	if g.works(config) { // postgresql.conf has included the file all along.
		return nil
	}
	if err := g.setLines(config, addLines); err != nil {
		return fmt.Errorf("include %s/%s: %w", g.data, guardName, err)
	}
	if !g.works(config) {
		return fmt.Errorf("%s/%s has no effect in %s", g.data, guardName, config)
	}
	return nil
}

// lift lets anybody start the server, by removing the guard's file.
func (g guard) lift() error {
	_ = g.setLines(g.dir.config(), removeLines) // Lines that stay do nothing without the file.
	return g.dir.writeData(guardName, "")       // An empty text removes it.
}

// These are the values of wanted for setLines.
const (
	addLines    = true
	removeLines = false
)

// setLines makes config end with the guard's lines, or not. It changes the file in place, which keeps its owner, its
// label and the links to it.
func (g guard) setLines(config string, wanted bool) error {
	old, err := agents.ReadLimited(g.call, config, sizelimit.ServerConfig)
	lines := g.lines(config)
	rest, present := strings.CutSuffix(string(old), lines)
	if err != nil || present == wanted {
		return err
	}
	f, err := g.call.Env.FS.OpenFile(config, os.O_WRONLY|os.O_APPEND, 0)
	if err != nil {
		return err
	}
	defer f.Close()
	if wanted {
		_, err = io.WriteString(f, lines)
	}
	// Half a line, as on a full disk, would also stop the cluster's own server. So a failed write is undone.
	truncates := !wanted || err != nil
	var truncateErr error
	// platform.File lacks Truncate, but the files of a real machine are *os.File and have it.
	if file, ok := f.(interface{ Truncate(size int64) error }); ok && truncates {
		truncateErr = file.Truncate(int64(len(rest)))
	}
	syncErr := f.Sync()
	return cmp.Or(err, truncateErr, syncErr)
}

// inspect repairs the guard of a running server. Somebody may have replaced postgresql.conf.
func (g guard) inspect(_ context.Context, _ bool, found *resource.Health) {
	// register notes in this node's state folder that the data are guarded. If that folder cannot be written,
	// rgmanager reports it already.
	_ = g.register()
	// A failure for lack of memory, processes or descriptors (Shortage) says nothing about the guard.
	if err := g.install(); err != nil && g.call.Shortage() == nil {
		found.Problems = append(found.Problems, resource.Problem{Kind: problemUnguarded,
			Text: "could be started outside the cluster, as a second primary: " + err.Error(),
			Remedy: "let the user " + g.call.Param("user") + " write that file, " +
				"or add the line shown in postgres.sh(8)"})
	}
}
