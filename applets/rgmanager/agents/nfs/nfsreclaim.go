package nfs

import (
	"context"
	"fmt"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/haobox/haobox/applets/rgmanager/agents"
	"github.com/haobox/haobox/internal/util/phrase"
	"github.com/haobox/haobox/platform"
)

// After a restart, an NFS server has a grace period in which its former clients may reclaim their locks. The daemon
// nfsdcld keeps the database of those clients.
//
// Linux (seen in 6.12) tells nfsdcld of a client of version 4.0 when the client first opens a file,
// but not when it reclaims one. nfsdcld forgets the former clients at the end of the grace period.
// So such a client keeps its locks through one restart of the server, and loses them in the second.
// A process of our own therefore watches each grace period, and records those who have reclaimed.
const (
	// recordAction is the action of that process.
	recordAction = "record-clients"
	// version4Grace reads N during the grace period of version 4.
	version4Grace = nfsControl + "/v4_end_grace"
	// recordInterval is the time between two checks of the clients. Our choice.
	recordInterval = time.Second
	// recordRetry is the pause after a failure. Our choice: the usual cause is an overloaded node.
	recordRetry = 10 * time.Second
	// recordLimit is the kernel's longest grace period, an hour, which it may double.
	recordLimit = 2 * time.Hour
)

// recordProgram adds clients to the database that nfsdcld(8) describes. nfs-utils has no
// command for that, but its own tools for this database need Python, too.
//
// The database has a table for each epoch of the server. During a grace period, recovery is the previous epoch, and a
// client is copied from that table, so only one that was allowed to reclaim is added. Afterwards recovery is 0, and
// the client is simply inserted.
const recordProgram = `import sqlite3, sys
db = sqlite3.connect(sys.argv[1], timeout=20, isolation_level=None)
db.execute("BEGIN IMMEDIATE")
current, recovery = db.execute("SELECT current, recovery FROM grace").fetchone()
rows = 'SELECT * FROM "rec-%016x" WHERE id = ?' % recovery if recovery else "(id) VALUES (?)"
for name in sys.argv[2:]:
    db.execute('INSERT OR IGNORE INTO "rec-%016x" %s' % (current, rows), (bytes.fromhex(name),))
db.execute("COMMIT")
`

func inVersion4Grace(c *agents.Call) bool {
	return nfsThreads(c) > 0 && strings.HasPrefix(c.ReadText(version4Grace), "N")
}

// watchReclaims starts the process that runs recordAction, which outlives the caller. That is needed only during a
// grace period, and only if nfsdcld is serving the kernel, which it does through the pipe nfsd/cld.
func watchReclaims(ctx context.Context, c *agents.Call) {
	if !inVersion4Grace(c) || !trackerHasOpen(c, "/nfsd/cld") {
		return
	}
	p, err := c.Env.Runner.Start(context.WithoutCancel(ctx), platform.Cmd{
		Path: agents.SelfProgram, Args: []string{"nfsserver.sh", recordAction},
		Limit: recordLimit + nfsLimit + 2*agents.QueryLimit, // Its last attempt begins after recordLimit.
		Env:   []string{agents.InstanceVariable + "nfsserver:" + recordAction},
	})
	if err != nil {
		c.Errorf("NFSv4.0 clients will lose their locks when the service next moves: %v", err)
		return
	}
	go p.Wait() // inside rgmanager it would stay as a zombie
}

// reclaimers lists the clients of version 4.0 that have files open, each by its ID in hexadecimal.
func reclaimers(c *agents.Call) (ids []string) {
	clients, _ := c.Env.FS.ReadDir(nfsControl + "/clients") // it is there since Linux 5.3
	for _, e := range clients {
		dir := nfsControl + "/clients/" + e.Name()
		info := c.ReadText(dir + "/info")
		if !strings.Contains(info, "\nminor version: 0\n") || c.ReadText(dir+"/states") == "" {
			continue
		}
		_, name, _ := strings.Cut(info, "\nname: ")
		name, _, _ = strings.Cut(name, "\n")
		if id, err := strconv.Unquote(name); err == nil {
			ids = append(ids, fmt.Sprintf("%x", id))
		}
	}
	return ids
}

// recordReclaims is the action recordAction. It ends after the grace period, once all clients are recorded. A failure
// does not end it, because a client that is recorded at any time before the next move keeps its locks.
func (n nfsd) recordReclaims(ctx context.Context, c *agents.Call) error {
	recorded := map[string]bool{}
	end, pause, failed := c.Env.Clock.Now().Add(recordLimit), recordInterval, false
	for {
		giveUp := c.Sleep(ctx, pause) != nil || c.Env.Clock.Now().After(end)
		graceOver, before := !inVersion4Grace(c), len(recorded)
		// The lock keeps a stop from unmounting the database meanwhile.
		err := n.withLock(ctx, c, func() error { return recordClients(ctx, c, recorded) })
		switch {
		case err != nil && giveUp:
			return fmt.Errorf("NFSv4.0 clients will lose their locks when the service next moves: "+
				"add them to nfsdcld's database: %w", err)
		case err != nil:
			if !failed {
				c.Errorf("NFSv4.0 clients would lose their locks if the service moved now; retrying every %v: "+
					"add them to nfsdcld's database: %v", phrase.Duration(recordRetry), err)
			}
			pause, failed = recordRetry, true
			continue
		case failed && len(recorded) > before:
			c.Noticef("NFSv4.0 clients are now recorded, and will keep their locks when the service moves")
		}
		if graceOver || giveUp {
			return nil
		}
		pause, failed = recordInterval, false
	}
}

// recordClients adds the clients that are not in recorded yet to nfsdcld's database, and then to recorded.
func recordClients(ctx context.Context, c *agents.Call, recorded map[string]bool) error {
	ids := slices.DeleteFunc(reclaimers(c), func(id string) bool { return recorded[id] })
	if len(ids) == 0 {
		return nil
	}
	python := "python3"
	if _, err := c.Find(python); err != nil && c.Exists("/usr/libexec/platform-python") {
		python = "/usr/libexec/platform-python" // RHEL 8
	}
	database := c.Env.FS.Path(varNFS + "/" + clientDaemon + "/main.sqlite")
	o, err := c.Exec(ctx, agents.QueryLimit, python, append([]string{"-I", "-c", recordProgram, database}, ids...)...)
	if err != nil {
		return err
	}
	if !o.OK() {
		return fmt.Errorf("%s: %s", python, o.Summary())
	}
	for _, id := range ids {
		recorded[id] = true
	}
	return nil
}
