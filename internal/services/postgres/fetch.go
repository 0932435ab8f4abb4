// This file reads from the WAL archive. The agent runs restore_command itself and the server never does, so that the
// archive can neither lead a standby onto a foreign timeline nor hold up its promotion (docs/adr/0107).

package postgres

import (
	"bytes"
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"
	"os"
	"regexp"
	"slices"
	"strconv"
	"strings"
	"sync"
	"time"

	"github.com/haobox/haobox/internal/services/agents"
	"github.com/haobox/haobox/platform"
)

const (
	// timelineLimit is how long a promotion waits for the archive to tell which timelines are taken. Our choice.
	timelineLimit = time.Second
	// fetchLimit is for one file of the archive: pgBackRest's default of archive-timeout.
	fetchLimit = 60 * time.Second
	// withoutRestoreCommand is the option of a server that overrides even postgresql.auto.conf.
	withoutRestoreCommand = " -c restore_command="
	// placeholder is the history file of a timeline that is none of ours. It names no parent, so no standby follows
	// it. A promotion skips its number, and a standby asks for a file of each number up to the primary's.
	placeholder = "# Written by haobox: the WAL archive has a timeline of this number.\n"
)

// errNoArchive says that the settings do not tell how to read the archive.
var errNoArchive = errors.New("no restore_command is set")

// adminSetting returns what the administrator's files say about a setting, or "".
func (p instance) adminSetting(name string) (value string) {
	_ = p.asOwner(func() error {
		for _, file := range []string{p.data + "/postgresql.auto.conf", p.confFile(), p.config()} {
			if value == "" {
				value = agents.PostgresSetting(p.Call, file, name)
			}
		}
		return nil
	})
	return value
}

// manualsCommand finds the place of a file in the archive_command that PostgreSQL's manual shows.
var manualsCommand = sync.OnceValue(func() *regexp.Regexp {
	return regexp.MustCompile(`\btest ! -[ef] ("?/[^\s;&|]*%f"?) && cp "?%p"? ("?/[^\s;&|]*%f"?)\s*$`)
})

// restoreCommand returns the command that reads a file of the archive, or "".
func (p instance) restoreCommand() string {
	if command := p.adminSetting("restore_command"); command != "" {
		return command
	}
	if m := manualsCommand().FindStringSubmatch(p.adminSetting("archive_command")); m != nil && m[1] == m[2] {
		return "cp " + m[1] + " %p"
	}
	return ""
}

// shell returns the command for a line of the administrator, as the server's user. The line may have a password, so it
// is not among the arguments.
func (p instance) shell(line, dir string, limit time.Duration) platform.Cmd {
	cmd := p.Command("/bin/sh")
	cmd.Args = []string{"sh", "-c", `cd "$1" && eval "$HAOBOX_COMMAND"`, "sh", p.Env.FS.Path(dir)}
	cmd.Env, cmd.Limit = append(cmd.Env, "HAOBOX_COMMAND="+line), limit
	if p.m.IsRoot {
		cmd.Path, cmd.Args = "runuser", append([]string{"runuser", "-u", p.Param("user"), "--"}, cmd.Args...)
	}
	return cmd
}

// fetch gets a file of the archive, and gives use its path. use runs as the server's user, and may be nil. An error
// says that it is not known whether the archive has the file.
func (p instance) fetch(ctx context.Context, name string, use func(file string) error) (found bool, err error) {
	return p.fetchWith(ctx, p.restoreCommand(), name, use)
}

// fetchWith is fetch with a given restore_command.
func (p instance) fetchWith(ctx context.Context, command, name string, use func(string) error) (bool, error) {
	if command == "" {
		return false, errNoArchive
	}
	// The path is relative, as the server's are. An action and the watch of the archive may fetch at the same time.
	temporary := "pg_wal/haobox-" + p.Action + ".tmp"
	file := p.Env.FS.Path(p.data + "/" + temporary)
	remove := func() { _ = p.asOwner(func() error { return os.Remove(file) }) } // mostly there is none
	remove()
	defer remove()
	line := strings.NewReplacer("%%", "%", "%f", name, "%p", temporary, "%r", strings.Repeat("0", walNameLength))
	o, err := p.Run(ctx, p.shell(line.Replace(command), p.data, fetchLimit))
	const lastOwnStatus = 125 // above it, the shell could not run the command, or a signal has ended it
	switch {
	case err != nil:
		return false, err
	case o.ExitCode < 0 || o.ExitCode > lastOwnStatus:
		return false, fmt.Errorf("restore_command for %s: %s", name, o.ExitText())
	case !o.OK():
		return false, nil
	}
	return true, p.asOwner(func() error {
		if _, err := os.Stat(file); err != nil || use == nil {
			return err
		}
		return use(file)
	})
}

// samePrefix reports whether two files begin with the same size bytes. A negative size stands for all of them.
func samePrefix(a, b string, size int64) bool {
	var readers [2]io.Reader
	for i, name := range []string{a, b} {
		f, err := os.Open(name)
		if err != nil {
			return false
		}
		defer f.Close()
		readers[i] = f
		if size >= 0 {
			readers[i] = io.LimitReader(f, size)
		}
	}
	const chunk = 64 << 10
	for x, y := make([]byte, chunk), make([]byte, chunk); ; {
		n, err := io.ReadFull(readers[0], x)
		m, _ := io.ReadFull(readers[1], y) // a failure makes it short
		if same := bytes.Equal(x[:n], y[:m]); !same || err != nil {
			return same && (err == io.EOF || err == io.ErrUnexpectedEOF)
		}
	}
}

func historyName(id uint64) string { return fmt.Sprintf("%08X.history", id) }

// historyFiles returns the timelines that have a file in pg_wal, sorted.
func (p instance) historyFiles() (ids []uint64) {
	for _, name := range p.walFiles() {
		digits, found := strings.CutSuffix(name, ".history")
		if id, err := strconv.ParseUint(digits, 16, 32); found && err == nil {
			ids = append(ids, id)
		}
	}
	return ids
}

func (p instance) isPlaceholder(id uint64) bool {
	return p.readData("pg_wal/"+historyName(id)) == placeholder
}

// writeData replaces a file of the data folder. An empty text removes it.
func (p instance) writeData(name, text string) error {
	return p.asOwner(func() error {
		if text != "" {
			return p.Env.FS.WriteFile(p.data+"/"+name, []byte(text), 0o600)
		}
		if err := p.Env.FS.Remove(p.data + "/" + name); !errors.Is(err, os.ErrNotExist) {
			return err
		}
		return nil
	})
}

// lastTaken returns the last of the timelines that the archive has behind a known one, as far as it has answered.
func (p instance) lastTaken(ctx context.Context, known uint64) (uint64, error) {
	for ; ; known++ {
		if found, err := p.fetch(ctx, historyName(known+1), nil); !found || err != nil {
			return known, err
		}
	}
}

// reserveTimelines keeps the coming promotion from taking a timeline that the archive has. If the archive does not
// answer, what the primary has last seen there must do. The server must be running.
func (p instance) reserveTimelines(ctx context.Context) {
	own := slices.Max(append(p.historyFiles(), 1))
	asking, cancel := context.WithTimeout(ctx, timelineLimit)
	defer cancel()
	last, err := p.lastTaken(asking, max(own, parseArchived(p.readData(archivedFile)).taken))
	if err != nil && !errors.Is(err, errNoArchive) {
		p.Warnf("The archive has not told within %v whether timeline %d is free: %v", timelineLimit, last+1, err)
	}
	if last > own {
		p.Noticef("The archive has timelines up to %d that are not the cluster's; the promotion skips them", last)
		p.Warn(p.addPlaceholders(own+1, last))
	}
}

// addPlaceholders gives each timeline from first to last a history file, unless it has one.
func (p instance) addPlaceholders(first, last uint64) error {
	have := p.historyFiles()
	for id := first; id <= last; id++ {
		if slices.Contains(have, id) {
			continue
		}
		name := historyName(id)
		if err := cmp.Or(p.setArchiveStatus(name, archiveDone), p.writeData("pg_wal/"+name, placeholder)); err != nil {
			return fmt.Errorf("reserve timeline %d in %s: %w", id, p.data, err)
		}
	}
	return nil
}

// dropPlaceholders removes those of a promotion that has not happened. A server that starts would head for the last.
func (p instance) dropPlaceholders() error {
	for _, id := range slices.Backward(p.historyFiles()) {
		if !p.isPlaceholder(id) {
			break
		}
		if err := p.writeData("pg_wal/"+historyName(id), ""); err != nil {
			return err
		}
		if err := p.writeData(statusFolder+historyName(id)+archiveDone, ""); err != nil {
			return err
		}
	}
	return nil
}
