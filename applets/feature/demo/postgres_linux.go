// This file has "haobox demo postgres". Two nodes run a replicated PostgreSQL, and a client inserts numbered rows all
// the time. After each switchover or failure (an "act"), the demo checks that the primary has every row whose commit
// was acknowledged.

package demo

import (
	"context"
	"crypto/rand"
	"errors"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strconv"
	"strings"
	"sync"
	"syscall"
	"time"

	"golang.org/x/sys/unix"

	"github.com/haobox/haobox/applets/feature/postgres"
	"github.com/haobox/haobox/applets/fence_zvm/smapid"
	"github.com/haobox/haobox/conf/secrets"
	"github.com/haobox/haobox/internal/api"
	"github.com/haobox/haobox/platform"
	"github.com/haobox/haobox/platform/pgsql"
)

// databaseConf has the address and port of the simulated z/VM, and the port of the servers filled in.
const databaseConf = `<cluster name="ZCLUSTER" config_version="1">
  <cman two_node="1" expected_votes="1"/>
  <totem token="10000" secauth="off"/>
  <logging to_syslog="no"/>
  <clusternodes>
    <clusternode name="CNODE1" nodeid="1" address="127.17.16.1">
      <fence><method name="ZVM"><device name="ZVM" port="CNODE1"/></method></fence>
    </clusternode>
    <clusternode name="CNODE2" nodeid="2" address="127.17.16.2">
      <fence><method name="ZVM"><device name="ZVM" port="CNODE2"/></method></fence>
    </clusternode>
  </clusternodes>
  <fencedevices>
    <fencedevice name="ZVM" agent="fence_zvmip" ipaddr="%s" ipport="%s" disable_ssl="1" login="CMANAGER"
                 passwd="SECRET"/>
  </fencedevices>
  <fence_daemon post_join_delay="60" fence_race="none"/>
  <rm>
    <service name="db-data" copies="all">
      <postgres name="db" data="/data" config_file="/etc/pg/postgresql.conf" bindir="/pgbin" port="%s"
                password="secret:db" rebuild="1"/>
    </service>
    <service name="db" recovery="relocate"><promote service="db-data"/></service>
  </rm>
</cluster>
`

// serverConf has the last part of the node's address and the folder of its socket filled in.
const serverConf = `listen_addresses = '127.17.16.%s'
unix_socket_directories = '%s'
shared_buffers = 8MB
dynamic_shared_memory_type = mmap
`

// insertPause is the time between two rows of the client.
const insertPause = 5 * time.Millisecond

// database is the story of "haobox demo postgres".
type database struct {
	*scene
	port string

	rowsMu sync.Mutex
	// acknowledged has the number of each row whose commit has succeeded, and answeredAt when.
	acknowledged []int
	answeredAt   []time.Time
}

// findPostgres returns the folder of the newest PostgreSQL server that is installed.
func findPostgres() (string, error) {
	if file, err := exec.LookPath("initdb"); err == nil {
		return filepath.Abs(filepath.Dir(file))
	}
	for _, pattern := range []string{"/usr/lib/postgresql/??/bin/initdb", "/usr/pgsql-??/bin/initdb"} {
		if found, _ := filepath.Glob(pattern); found != nil { // the patterns are valid
			return filepath.Dir(found[len(found)-1]), nil
		}
	}
	return "", errors.New("found no initdb; install the PostgreSQL server, version 13 or later, " +
		"or add its directory to PATH")
}

func (t tool) runPostgresDemo(ctx context.Context) error {
	programs, err := findPostgres()
	if err != nil {
		return err
	}
	if os.Geteuid() == 0 {
		return errors.New(`PostgreSQL does not run as root; try "runuser -u nobody haobox demo postgres"`)
	}
	return t.runConfined(ctx, stageOrder{Demo: postgresDemo, Postgres: programs})
}

// playDatabase sets the scene and plays the acts.
func (x *scene) playDatabase(ctx, lifetime context.Context, all *sync.WaitGroup) error {
	port, release, err := reservePort()
	if err != nil {
		return err
	}
	defer release()
	d := &database{scene: x, port: port}
	defer d.freeMemory()
	s, n1, n2 := x.story, x.member("CNODE1", 1), x.member("CNODE2", 2)
	// Throughout this file, nodes[0] has the first database and never fails. nodes[1] is the one that is logged off.
	x.nodes = []*member{n2, n1}
	s.heading("haobox demo: a replicated PostgreSQL that loses no commit")
	if err := d.prepareDatabase(ctx, lifetime); err != nil {
		return err
	}
	s.heading("Act 1: CNODE2 has a database, and CNODE1 becomes its standby")
	if err := d.begin(ctx, lifetime); err != nil {
		return err
	}
	all.Go(func() { d.write(lifetime) })
	s.log("client", "inserts rows, one after the other, on whichever server accepts them")
	if err := d.playActs(ctx, lifetime, n1, n2); err != nil {
		return err
	}
	kept, _ := filepath.Glob(n1.dir + "/data.diverged-*") // the pattern is valid
	for _, dir := range kept {
		s.log(n1.name, "has kept WAL with unacknowledged commits in %s", filepath.Base(dir))
	}
	s.heading("The end: everything is stopped and removed")
	return nil
}

// playActs plays the acts from the second one on. Twice it makes n1 the primary, and then lets it fail.
func (d *database) playActs(ctx, lifetime context.Context, n1, n2 *member) error {
	switchOver := func() error {
		_, err := d.command(ctx, n2, "haobox", "service", "move", "db", n1.name)
		return err
	}
	logOff := func() error { return d.logOff(ctx, n1) }
	stallAndLogOff := func() error {
		if err := d.stall(ctx, n1); err != nil {
			return err
		}
		return logOff()
	}
	for i, act := range []struct {
		title      string
		do         func() error
		newPrimary *member
	}{
		{"haobox service move db CNODE1", switchOver, n1},
		{"CNODE1 is logged off", logOff, n2},
		{"haobox service move db CNODE1", switchOver, n1},
		{"the replication link stalls, and then CNODE1 is logged off", stallAndLogOff, n2},
	} {
		d.story.heading(fmt.Sprintf("Act %d: %s", i+2, act.title))
		if err := d.playAct(ctx, lifetime, act.do, act.newPrimary); err != nil {
			return err
		}
	}
	return nil
}

// logOff kills a node, and then tells the simulated z/VM that its guest has died.
func (d *database) logOff(ctx context.Context, m *member) error {
	if err := d.powerOff(ctx, d.dir, m.guest()); err != nil {
		return err
	}
	<-m.ended
	_, err := d.simulator.client.ChangeGuest(ctx, m.name, smapid.GuestRequest{Do: "die"})
	return err
}

// freeMemory lets the shared memory of the servers end with them. Line 7 of postmaster.pid has its key and id.
func (d *database) freeMemory() {
	const line = 7
	for _, m := range d.nodes {
		text, _ := os.ReadFile(m.dir + "/data/postmaster.pid") // Without the file, no server is running.
		var key, id int
		if lines := strings.Split(string(text), "\n"); len(lines) >= line {
			if _, err := fmt.Sscan(lines[line-1], &key, &id); err == nil {
				_, _ = unix.SysvShmCtl(id, unix.IPC_RMID, nil) // it may have ended since
			}
		}
	}
}

// prepareDatabase makes the files of both nodes, and a database on the first one.
func (d *database) prepareDatabase(ctx, lifetime context.Context) error {
	if err := d.linkApplets(); err != nil {
		return err
	}
	if err := d.startVM(lifetime); err != nil {
		return err
	}
	password := rand.Text()
	for _, m := range d.nodes {
		if err := errors.Join(
			writeFile(m.conf(), fmt.Sprintf(databaseConf, d.zvmAddress, d.simulator.port, d.port), 0o600),
			writeFile(m.dir+secrets.Dir+"/db", password, 0o600),
			writeFile(m.dir+"/etc/pg/postgresql.conf",
				fmt.Sprintf(serverConf, strings.TrimPrefix(m.name, "CNODE"), m.dir), 0o600),
			writeFile(m.dir+"/etc/pg/pg_hba.conf", "local all all trust\n", 0o600),
			writeFile(m.dir+"/etc/pg/pg_ident.conf", "", 0o600),
			os.Symlink("/proc", m.dir+"/proc"), os.Symlink(d.order.Postgres, m.dir+"/pgbin"),
		); err != nil {
			return err
		}
	}
	login, err := postgres.LoginSQL(password)
	if err != nil {
		return err
	}
	data := d.nodes[0].dir + "/data"
	// Both programs get the same input, which only the second one uses. In single-user mode, a newline ends a command.
	for _, args := range [][]string{
		{"initdb", "--no-sync", "--no-locale", "--wal-segsize=1", "-A", "trust", "-U", "postgres", "-D", data},
		{"postgres", "--single", "-D", data, "-c", "exit_on_error=on", "postgres"},
	} {
		program := d.order.Postgres + "/" + args[0]
		if _, err := d.run(ctx, args[0], platform.Cmd{
			Path: program, Args: append([]string{program}, args[1:]...), Dir: d.dir, Limit: waitLimit,
			Stdin: strings.NewReader(strings.ReplaceAll(login, "\n", " ") + "; CREATE TABLE t (n int)\n"),
		}); err != nil {
			return err
		}
	}
	d.story.log("initdb", "has created a database with %s", d.order.Postgres)
	return nil
}

// begin boots both nodes, and names the first primary.
func (d *database) begin(ctx, lifetime context.Context) error {
	first := d.nodes[0]
	if err := d.bootAll(ctx, lifetime); err != nil {
		return err
	}
	if err := d.eventually(ctx, first.name+" is promoted", func() bool {
		a, err := api.PromoteNode.Call(ctx, first.daemons,
			api.Promote{Service: "db", Node: first.name, By: "the demo"})
		return err == nil && a.Code == api.ResultOK
	}); err != nil {
		return err
	}
	return d.awaitPair(ctx, first)
}

// awaitPair waits until a node is the primary, and the other one can take over.
func (d *database) awaitPair(ctx context.Context, primary *member) error {
	var db *api.Service
	if err := d.eventually(ctx, primary.name+" has a synchronous standby", func() bool {
		st, err := api.GetStatus.Call(ctx, d.nodes[0].daemons)
		if err != nil {
			return false
		}
		db = st.Service("service:db")
		return db != nil && db.OwnerName == primary.name && db.Replication != nil && db.Replication.SyncStandby != ""
	}); err != nil {
		return err
	}
	d.story.log("rgmanager", "%s is the primary; %s has every commit", primary.name, db.Replication.SyncStandby)
	return nil
}

// playAct does something to the cluster, counts the rows, and waits until the cluster is whole again. primary is the
// node that must be the primary afterwards.
func (d *database) playAct(ctx, lifetime context.Context, do func() error, primary *member) error {
	if err := d.awaitRows(ctx); err != nil {
		return err
	}
	began := d.env.Clock.Now()
	if err := do(); err != nil {
		return err
	}
	if err := d.awaitRows(ctx); err != nil {
		return err
	}
	if err := d.count(ctx, primary, began); err != nil {
		return err
	}
	off := d.nodes[1]
	if !off.isAlive() {
		if err := d.eventually(ctx, "the cluster has noticed", func() bool {
			in, err := api.GetFenceDomain.Call(ctx, primary.daemons)
			return err == nil && len(in.Members) == 1 && len(in.Victims) == 0
		}); err != nil {
			return err
		}
		// The error is ignored, because fenced may have logged the guest on already.
		_, _ = d.simulator.client.ChangeGuest(ctx, off.name, smapid.GuestRequest{Do: "logon"})
		if err := d.boot(lifetime, off); err != nil {
			return err
		}
		d.story.log(off.name, "boots, and starts its server as a standby")
	}
	return d.awaitPair(ctx, primary)
}

// awaitRows waits until the client has written some more rows.
func (d *database) awaitRows(ctx context.Context) error {
	const some = 20
	rows := func() int { d.rowsMu.Lock(); defer d.rowsMu.Unlock(); return len(d.acknowledged) }
	before := rows()
	return d.eventually(ctx, "the client can write", func() bool { return rows() >= before+some })
}

func (d *database) connect(ctx context.Context, m *member) (*pgsql.Conn, error) {
	return pgsql.Dial(ctx, m.dir+"/.s.PGSQL."+d.port, map[string]string{"user": "postgres"})
}

func (d *database) ask(ctx context.Context, m *member, sql string) ([][]string, error) {
	conn, err := d.connect(ctx, m)
	if err != nil {
		return nil, fmt.Errorf("connect to the server of %s: %w", m.name, err)
	}
	defer conn.Close()
	return conn.Query(ctx, sql)
}

// write inserts rows until ctx ends. After an error it tries the other node. It never uses a number twice,
// because an insert that has failed may still have been committed.
func (d *database) write(ctx context.Context) {
	for n, try := 0, 0; d.env.Clock.Sleep(ctx, insertPause) == nil; try++ {
		conn, err := d.connect(ctx, d.nodes[try%len(d.nodes)])
		if err != nil {
			continue
		}
		for err == nil {
			n++
			_, err = conn.Query(ctx, fmt.Sprintf("INSERT INTO t VALUES (%d)", n))
			if err == nil {
				d.rowsMu.Lock()
				d.acknowledged, d.answeredAt = append(d.acknowledged, n), append(d.answeredAt, d.env.Clock.Now())
				d.rowsMu.Unlock()
				err = d.env.Clock.Sleep(ctx, insertPause)
			}
		}
		conn.Close()
	}
}

// count fails if the table lacks a row whose commit was acknowledged. It also prints the longest pause between two
// commits that has ended after since.
func (d *database) count(ctx context.Context, primary *member, since time.Time) error {
	d.rowsMu.Lock()
	told, times := d.acknowledged, d.answeredAt // write only appends, so these stay valid without the lock.
	d.rowsMu.Unlock()
	var pause time.Duration
	for i := 1; i < len(times); i++ {
		if times[i].After(since) {
			pause = max(pause, times[i].Sub(times[i-1]))
		}
	}
	rows, err := d.ask(ctx, primary, "SELECT n FROM t")
	if err != nil {
		return err
	}
	has := map[string]bool{}
	for _, n := range slices.Concat(rows...) {
		has[n] = true
	}
	lost := slices.DeleteFunc(slices.Clone(told), func(n int) bool { return has[strconv.Itoa(n)] })
	d.story.log("client", "writes on %s after a pause of %.3f s; %d of %d acknowledged rows are lost", primary.name,
		pause.Seconds(), len(lost), len(told))
	if len(lost) > 0 {
		return fmt.Errorf("the rows %v are lost", lost)
	}
	return nil
}

// stall freezes the process that sends the WAL, and waits until a commit hangs that the standby does not have.
func (d *database) stall(ctx context.Context, primary *member) error {
	rows, err := d.ask(ctx, primary, "SELECT pid FROM pg_stat_replication")
	for _, text := range slices.Concat(rows...) {
		pid, _ := strconv.Atoi(text)
		if pid > 1 { // Text that is not a number gives 0, which would stop this whole process group.
			err = errors.Join(err, syscall.Kill(pid, syscall.SIGSTOP))
		}
	}
	if err != nil {
		return err
	}
	// The client's last commit may have been sent already, and only its confirmation be missing. This one is later.
	const insert = "INSERT INTO t VALUES (0)"
	go func() { _, _ = d.ask(ctx, primary, insert) }() // It ends with the server.
	err = d.eventually(ctx, "a commit waits", func() bool {
		rows, _ := d.ask(ctx, primary,
			"SELECT 1 FROM pg_stat_activity WHERE wait_event = 'SyncRep' AND query = '"+insert+"'")
		return len(rows) > 0
	})
	d.story.log("client", "waits for a commit that only %s has", primary.name)
	return err
}
