// This file reads from the WAL archive. The agent runs restore_command itself and the server never does, so that the
// archive can neither lead a standby onto a foreign timeline nor hold up its promotion.
//
// Each promotion begins a new timeline, whose number is one above the highest history file that the server knows.

package postgres

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"io"
	"os"
	"regexp"
	"slices"
	"strings"
	"sync"
	"time"

	"github.com/haobox/haobox/internal/util/phrase"
	"github.com/haobox/haobox/platform"
)

const (
	// timelineLimit is how long a promotion waits for the archive to tell which timelines are taken. Our choice.
	timelineLimit = time.Second
	// fetchLimit is the time limit for one file of the archive: pgBackRest's default of archive-timeout.
	fetchLimit = 60 * time.Second
	// withoutRestoreCommand clears restore_command on the server's command line, which overrides even
	// postgresql.auto.conf.
	withoutRestoreCommand = " -c restore_command="
	// placeholder is the text of a history file that only reserves the number of a timeline, which the archive has
	// from another server. A promotion then skips that number. The file names no parent, so no standby follows that
	// timeline. It must exist all the same, because a standby asks for the file of each number up to the primary's.
	placeholder = "# Written by haobox: the WAL archive has a timeline of this number.\n"
)

// errNoArchive says that the settings do not tell how to read the archive.
var errNoArchive = errors.New("no restore_command is set")

// documentedCommand matches the archive_command that PostgreSQL's manual shows, and captures the path in the archive
// twice. dataDir.restoreCommand derives a restore_command from that if none is set.
var documentedCommand = sync.OnceValue(func() *regexp.Regexp {
	return regexp.MustCompile(`\btest ! -[ef] ("?/[^\s;&|]*%f"?) && cp "?%p"? ("?/[^\s;&|]*%f"?)\s*$`)
})

// fetch gets a file of the archive, and gives use its path. use runs as the server's user, and may be nil. An error
// says that it is not known whether the archive has the file.
func (wd walDir) fetch(ctx context.Context, name string, use func(file string) error) (found bool, err error) {
	return wd.fetchWith(ctx, wd.dir.restoreCommand(), name, use)
}

// fetchWith is fetch with a given restore_command.
func (wd walDir) fetchWith(ctx context.Context, command, name string, use func(string) error) (bool, error) {
	if command == "" {
		return false, errNoArchive
	}
	// The path is relative, as the server's are. An action and the watch of the archive may fetch at the same time.
	temporary := "pg_wal/haobox-" + wd.call.Action + ".tmp"
	file := wd.call.Env.FS.Path(wd.data + "/" + temporary)
	remove := func() { _ = wd.asOwner(func() error { return os.Remove(file) }) } // mostly there is none
	remove()
	defer remove()
	// %r stands for the oldest file that is still needed. With zeros, a command that cleans up removes nothing.
	escapes := strings.NewReplacer(
		"%%", "%", "%f", name, "%p", temporary, "%r", strings.Repeat("0", walNameLength))
	cmd, err := wd.shell(escapes.Replace(command), wd.data, fetchLimit)
	if err != nil {
		return false, err
	}
	o, err := wd.call.Run(ctx, cmd)
	const lastOwnStatus = 125 // above it, the shell could not run the command, or a signal has ended it
	switch {
	case err != nil:
		return false, err
	case o.ExitCode < 0 || o.ExitCode > lastOwnStatus:
		return false, fmt.Errorf("restore_command for %s: %s", name, o.ExitText())
	case !o.OK(): // That is how a restore_command says that the archive lacks the file.
		return false, nil
	}
	return true, wd.asOwner(func() error {
		if _, err := os.Stat(file); err != nil || use == nil {
			return err
		}
		return use(file)
	})
}

// samePrefix reports whether two files begin with the same size bytes. A negative size compares the whole files. The
// result is false if a file cannot be read.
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
		if !bytes.Equal(x[:n], y[:m]) {
			return false
		}
		if err != nil {
			return err == io.EOF || err == io.ErrUnexpectedEOF
		}
	}
}

// lastTaken returns the highest timeline in the archive, counting up from known until a history file is missing. After
// an error, it returns the highest one so far.
func (wd walDir) lastTaken(ctx context.Context, known uint64) (uint64, error) {
	for ; ; known++ {
		if found, err := wd.fetch(ctx, historyName(known+1), nil); !found || err != nil {
			return known, err
		}
	}
}

// reserveTimelines keeps the coming promotion from taking a timeline that the archive has. If the archive does not
// answer, it relies on what the primary has last seen there, which is in archivedFile. The server must be running.
func (wd walDir) reserveTimelines(ctx context.Context) {
	own := slices.Max(append(wd.historyFiles(), 1)) // The first timeline has no history file.
	asking, cancel := platform.WithLimit(ctx, timelineLimit)
	defer cancel()
	last, err := wd.lastTaken(asking, max(own, parseArchived(wd.dir.readData(archivedFile)).taken))
	if err != nil && !errors.Is(err, errNoArchive) {
		wd.call.Warnf("Could not tell from the archive within %v whether timeline %d is free: %v",
			phrase.Duration(timelineLimit), last+1, err)
	}
	if last > own {
		wd.call.Noticef("The archive has timelines up to %d that are not the cluster's; the promotion skips them",
			last)
		wd.call.Warn(wd.addPlaceholders(own+1, last))
	}
}

// compareArchived reports whether the archive has a file of pg_wal, and whether it has the same bytes.
func (wd walDir) compareArchived(ctx context.Context, name string) (found, same bool, err error) {
	found, err = wd.fetch(ctx, name, func(file string) error {
		same = samePrefix(file, wd.call.Env.FS.Path(wd.data+"/pg_wal/"+name), -1)
		return nil
	})
	return found, same, err
}
