package nfs

import (
	"context"
	"fmt"
	"strconv"
	"strings"
	"time"

	"github.com/haobox/haobox/internal/services/agents"
	"github.com/haobox/haobox/platform"
)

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
	// recordLimit is the kernel's longest grace period, an hour, which it may double.
	recordLimit = 2 * time.Hour
)

// recordProgram adds clients to the database that nfsdcld(8) describes. nfs-utils has no
// command for that, but its own tools for this database need Python, too.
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

// watchReclaims starts the process, which goes on after this one has ended.
func watchReclaims(ctx context.Context, c *agents.Call) {
	if !inVersion4Grace(c) || !trackerHasOpen(c, "/nfsd/cld") {
		return
	}
	p, err := c.Env.Runner.Start(context.WithoutCancel(ctx), platform.Cmd{
		Path: agents.SelfProgram, Args: []string{"nfsserver.sh", recordAction}, Limit: recordLimit,
		Env: []string{agents.InstanceVariable + "nfsserver:" + recordAction},
	})
	if err != nil {
		c.Errorf("Clients of NFS version 4.0 will lose their locks in the next move: %v", err)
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

// recordReclaims is the action recordAction.
func (n nfsd) recordReclaims(ctx context.Context, c *agents.Call) (err error) {
	python := "python3"
	if _, err := c.Find(python); err != nil && c.Exists("/usr/libexec/platform-python") {
		python = "/usr/libexec/platform-python" // RHEL 8
	}
	done := map[string]bool{}
	for end, last := c.Env.Clock.Now().Add(recordLimit), false; !last; {
		interrupted := c.Sleep(ctx, recordInterval)
		last = interrupted != nil || !inVersion4Grace(c) || c.Env.Clock.Now().After(end)
		// The lock keeps a stop from unmounting the database meanwhile.
		err = n.withLock(ctx, c, func() error {
			var ids []string
			for _, id := range reclaimers(c) {
				if !done[id] {
					ids = append(ids, id)
				}
			}
			if len(ids) == 0 {
				return nil
			}
			database := c.Env.FS.Path(varNFS + "/" + clientDaemon + "/main.sqlite")
			o, err := c.Exec(ctx, agents.QueryLimit, python,
				append([]string{"-I", "-c", recordProgram, database}, ids...)...)
			if err == nil && !o.OK() {
				err = fmt.Errorf("%s: %s", python, o.Summary())
			}
			for _, id := range ids {
				done[id] = err == nil
			}
			return err
		})
	}
	if err != nil {
		return fmt.Errorf("clients of NFS version 4.0 will lose their locks in the next move: "+
			"add them to nfsdcld's database: %w", err)
	}
	return nil
}
