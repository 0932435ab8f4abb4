// This file puts the parts of the agent together, and has the names that they share. An "instance" is the copy of the
// database on one node. It always starts as a standby. rgmanager then calls the action promote to make it the primary,
// or follow to make it stream from one. A "rebuild" replaces its data with a copy of the primary's.

package postgres

import (
	"context"
	"errors"
	"fmt"
	"hash/crc32"
	"os"
	"strings"
	"time"

	"github.com/haobox/haobox/platform/sizelimit"
)

const (
	// Login is the role with which standbys log in to the primary.
	Login = "haobox"
	// oldestVersion is the first version that changes primary_conninfo without a restart.
	oldestVersion = 13
	// slotPrefix begins the names of our replication slots.
	slotPrefix = "haobox_"
	// maxName is the longest name of a slot or a standby, in bytes (PostgreSQL documentation, "Limits").
	maxName = 63
	// noStandby is the name of a synchronous standby that can never connect, because no node has a space in its name.
	// Naming it blocks all commits.
	noStandby = "no standby"
	// pollPause is the shortest pause of poll. Our choice.
	pollPause = 2 * time.Millisecond
	// pollInterval is the longest pause of poll. Our choice.
	pollInterval = 100 * time.Millisecond
	// socketFolder is where the packages of Debian and Red Hat keep the server's sockets.
	socketFolder = "/var/run/postgresql"
)

// These are lines of postmaster.pid, from 0 (PostgreSQL documentation, "Database File Layout").
const (
	lockPort    = 3
	lockSockets = 4
	lockState   = 7
)

// These states cannot be seen from the server's processes, so they are kept in a file in the run-time folder.
const (
	// stateTemporarilyStopped is an instance that counts as started, but whose server we have stopped until the next
	// follow or promote.
	stateTemporarilyStopped = "resting"
	// statePromoted is a server that was told to promote, whether it has done so or not.
	statePromoted = "promoted"
)

// slotName returns the replication slot of a node, which is also the application_name of its standby. The bare name
// of the node would be a likely choice for other receivers too.
func slotName(node string) string {
	plain := strings.Map(func(r rune) rune {
		if strings.ContainsRune("abcdefghijklmnopqrstuvwxyz0123456789", r) {
			return r
		}
		return '_'
	}, node)
	const room = maxName - len(slotPrefix) - len("_12345678")
	// A checksum keeps the names of two nodes apart after characters have been replaced or cut off.
	if plain != node || len(plain) > room {
		plain = fmt.Sprintf("%.*s_%08x", room, plain, crc32.ChecksumIEEE([]byte(node)))
	}
	return slotPrefix + plain
}

// instance has the parts of the agent for one action on one instance; the package comment shows their layers. The
// parts are values that never change, so they are cheap to make and to copy. All that changes is in sessionState, in
// livenessState, or on disk.
type instance struct {
	*action
	dir         dataDir
	wal         walDir
	swap        dataSwap
	procs       processes
	sql         session
	conf        settings
	server      server
	replay      replay
	standby     standby
	primary     primary
	replication replication
	checker     checker
}

func newInstance(sql session) instance {
	a := sql.action
	return instance{
		action: a, dir: dataDir{a}, wal: newWALDir(a), swap: newDataSwap(a), procs: processes{a}, sql: sql,
		conf: newSettings(sql), server: newServer(sql), replay: newReplay(sql),
		standby: newStandby(sql), primary: newPrimary(sql), replication: newReplication(sql), checker: newChecker(sql),
	}
}

// start starts the server as a standby that follows nobody yet. An instance that needs a rebuild counts as started
// without a server, so that rgmanager calls follow, which copies the data.
func (p instance) start(ctx context.Context) error {
	if p.procs.postmaster() != 0 { // Our server is running already.
		return nil
	}
	// End the leftovers of a crash, and any server that somebody else has started in the data folder.
	if err := p.server.halt(ctx); err != nil {
		return err
	}
	if why := p.dir.unusable(); why != nil || p.rebuildAsked() {
		if !p.mayRebuild() { // A rebuild that was asked for is always allowed, so why is not nil here.
			return why
		}
		p.call.Noticef("%s is waiting for a primary to copy its data from", p.call.Instance())
		return p.setState(stateTemporarilyStopped)
	}
	// No synchronous standby has been chosen yet.
	return p.server.launch(ctx, runSettings{standbys: p.waitingFor("")})
}

// stop ends the server, and removes the files of the resource from its run-time folder.
func (p instance) stop(ctx context.Context) error {
	if err := p.server.halt(ctx); err != nil {
		return err
	}
	if err := p.call.Env.FS.Remove(p.run + "/state"); err != nil && !errors.Is(err, os.ErrNotExist) {
		return err
	}
	// These two may be missing. The start of a server writes the first, to show that the cluster is using the data
	// folder. follow writes the second, with the password for the primary.
	_ = p.call.Env.FS.Remove(newGuard(p.action).claimFile())
	_ = p.call.Env.FS.Remove(p.passFile())
	return nil
}

// maxConf is the largest file of settings that is read, in bytes.
var maxConf = int64(sizelimit.ServerConfig.Max())
