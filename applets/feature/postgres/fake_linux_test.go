package postgres

import (
	"cmp"
	"context"
	"encoding/hex"
	"errors"
	"fmt"
	"hash/crc32"
	"io"
	"io/fs"
	"log/slog"
	"net"
	"os"
	"path"
	"regexp"
	"slices"
	"strconv"
	"strings"
	"sync"
	"syscall"
	"testing"
	"testing/synctest"
	"time"

	"github.com/jackc/pgx/v5/pgproto3"

	"github.com/haobox/haobox/applets/rgmanager/agents"
	"github.com/haobox/haobox/conf/resource"
	"github.com/haobox/haobox/platform"
	"github.com/haobox/haobox/platform/platformtest"
)

const (
	fakeData = "/db/data"
	fakeRun  = agents.RunRoot + "/postgres/postgres:db"
	fakePID  = 100
)

// fakeNode is the node n1 with a fake of PostgreSQL: its files, its process, its socket and its programs. It shows
// what the agent decides when a step fails or lies. The tests TestReal_* show that the steps work on a real server.
type fakeNode struct {
	t   *testing.T
	env *platformtest.Env
	// info and params go to the next action. report and log are from the last one.
	info   resource.Instance
	params []agents.Param
	report resource.Report
	log    *platformtest.Buffer
	ctx    context.Context
	cancel func()
	// agent remembers its session from one action to the next. If it is nil, each action gets a new one.
	agent *agents.Agent
	// rewindTakes is how long pg_rewind runs.
	rewindTakes time.Duration

	// mu guards the rest.
	mu sync.Mutex
	// wal is that of this instance, and upstream that of the primary n2.
	wal, upstream      *testWAL
	running, promoted  bool
	replayed, received lsn
	conninfo, standbys string
	control, sockets   string
	clients            []net.Conn
	rules              []*rule
	events             []string
	survivesSIGKILL    bool
	promotionLosesWAL  bool
}

// rule changes the result of the steps whose text has match in it.
type rule struct {
	match       string
	skip, times int
	effect      func()
	reply       *string
	code        string
}

// These are SQLSTATEs.
const notReady, locked, refused, noMemory, broken = "57P03", "55P03", "28000", "53200", "XX000"

// otherMount is the failure of a rename from one mount to another.
const otherMount = "EXDEV"

// on adds a rule for a statement, a command line, "login", or a file operation such as "write /db/x".
func (f *fakeNode) on(match string) *rule {
	f.rules = append(f.rules, &rule{match: match, times: -1})
	return f.rules[len(f.rules)-1]
}

// watch makes a step an event.
func (f *fakeNode) watch(match, event string) *rule {
	return f.on(match).do(func() { f.note(event) })
}

func (r *rule) say(reply string) *rule { r.reply = &reply; return r }
func (r *rule) fail(code string) *rule { r.code = code; return r }
func (r *rule) do(effect func()) *rule { r.effect = effect; return r }
func (r *rule) after(steps int) *rule  { r.skip = steps; return r }
func (r *rule) only(times int) *rule   { r.times = times; return r }

// step returns the reply to a step and the code of its failure. usual carries it out unless a rule has the result.
func (f *fakeNode) step(text string, usual func() (reply, code string)) (reply, code string) {
	f.mu.Lock()
	defer f.mu.Unlock()
	for _, r := range f.rules {
		if !strings.Contains(text, r.match) || r.times == 0 {
			continue
		}
		if r.skip--; r.skip >= 0 {
			continue
		}
		r.times--
		if r.effect != nil {
			r.effect()
		}
		if r.reply != nil || r.code != "" {
			return *cmp.Or(r.reply, new("it broke")), r.code
		}
	}
	return usual()
}

func (f *fakeNode) note(event string) { f.events = append(f.events, event) }

// later changes the fake after some time.
func (f *fakeNode) later(d time.Duration, change func()) {
	time.AfterFunc(d, func() { f.step("", func() (_, _ string) { change(); return }) })
}

func (f *fakeNode) put(name, text string) {
	err := os.MkdirAll(path.Dir(f.env.Root+name), 0o700)
	if err == nil {
		err = os.WriteFile(f.env.Root+name, []byte(text), 0o700)
	}
	if err != nil {
		f.t.Error(err)
	}
}

func (f *fakeNode) get(name string) string {
	text, _ := os.ReadFile(f.env.Root + name)
	return string(text)
}

func (f *fakeNode) remove(name string) { _ = os.RemoveAll(f.env.Root + name) }

// unrooted removes the temporary folder from a text, because it has the name of the test in it.
func (f *fakeNode) unrooted(text string) string { return strings.ReplaceAll(text, f.env.Root, "") }

// has reports whether a file matches a pattern.
func (f *fakeNode) has(pattern string) bool {
	found, _ := fs.Glob(os.DirFS(f.env.Root), pattern[1:])
	return found != nil
}

// putData writes a data folder with some WAL.
func (f *fakeNode) putData(dir string, w *testWAL) {
	f.remove(dir + "/pg_wal")
	for name, file := range w.files {
		f.put(dir+"/"+name, string(file.Data))
	}
	f.put(dir+"/PG_VERSION", "15\n")
	f.put(dir+"/pg_hba.conf", "")
	if !f.has(dir + "/postgresql.conf") {
		f.put(dir+"/postgresql.conf", "")
	}
}

// holds gives the instance other WAL, all of which it has replayed.
func (f *fakeNode) holds(w *testWAL) {
	f.wal, f.replayed = w, w.end()
	f.putData(fakeData, w)
}

func commonWAL() *testWAL { return newTestWAL().add(50, 0x10).add(60, 0x10) }

// withFakeNode runs a test on an instance that has data and is stopped. Time passes only while the agent sleeps.
func withFakeNode(t *testing.T, test func(f *fakeNode)) {
	t.Helper()
	sockets, err := os.MkdirTemp("", "pg") // The name of a socket must be short.
	if err != nil {
		t.Fatal(err)
	}
	defer os.RemoveAll(sockets)
	listener, err := net.Listen("unix", sockets+"/.s.PGSQL.5432")
	if err != nil {
		t.Fatal(err)
	}
	defer listener.Close()
	f := &fakeNode{env: platformtest.NewEnv(t), t: t, sockets: sockets, control: "in archive recovery",
		upstream: commonWAL(), info: resource.Instance{Node: "n1", Nodes: []string{"n1", "n2", "n3"}, PromotedMax: 1}}
	f.params = []agents.Param{{Name: "data", Value: fakeData}, {Name: "bindir", Value: "/bin"},
		{Name: "password", Value: "x"}, {Name: "rebuild", Value: "1"}}
	f.env.Env.Clock, f.env.FS = platform.SystemClock{}, fakeFS{f.env.FS, f}
	f.env.Runner.Programs = map[string]platformtest.Program{}
	for _, name := range []string{"pg_ctl", "pg_controldata", "psql", "pg_rewind", "pg_basebackup", "pg_receivewal",
		"sh"} {
		f.put("/bin/"+name, "")
		f.env.Runner.Programs[name] = platformtest.Program{Do: f.program}
	}
	f.put("/proc/self/mountinfo", "")
	f.holds(commonWAL())
	go func() {
		for conn, err := listener.Accept(); err == nil; conn, err = listener.Accept() {
			go f.serve(conn)
		}
	}()
	synctest.Test(t, func(t *testing.T) {
		f.t = t
		f.ctx, f.cancel = context.WithCancel(t.Context())
		defer f.step("", func() (_, _ string) { f.exit(); return })
		defer time.Sleep(time.Second) // for the work in the background
		// The changes that are still to come take the lock, and so follow all that the test has read.
		defer f.step("", func() (_, _ string) { return })
		test(f)
	})
}

func (f *fakeNode) set(name, value string) {
	f.params = slices.Insert(f.params, 0, agents.Param{Name: name, Value: value})
}

func (f *fakeNode) machine() agents.Machine {
	return agents.Machine{Kill: f.kill, AsUser: func(_ platform.Rights, do func() error) error { return do() }}
}

func (f *fakeNode) call(action string) *agents.Call {
	params := slices.Clone(f.params)
	for _, v := range f.info.Params("db") {
		params = append(params, agents.Param{Name: v.Name, Value: v.Value})
	}
	c, err := Agent(f.machine()).NewCallFor(f.env.Env, action, 0, "db", params)
	if err != nil {
		f.t.Fatal(err)
	}
	log := &platformtest.Buffer{}
	f.log, c.Log = log, func(_ slog.Level, text string) { fmt.Fprintln(log, f.unrooted(text)) }
	return c
}

// parts returns the parts of the agent, as an action has them.
func (f *fakeNode) parts(action string) instance {
	sql := newSession(newAction(context.Background(), f.machine(), f.call(action)))
	sql.avoidsLocks = true
	return newInstance(sql)
}

// do runs an action, and returns what has happened to the server. That ends with "failed" if the action has.
func (f *fakeNode) do(action string) string {
	c := f.call(action)
	if cmp.Or(f.agent, Agent(f.machine())).Do(f.ctx, c) != agents.OK {
		f.step("", func() (_, _ string) { f.note("failed"); return })
	}
	f.report = c.Report
	return f.happened()
}

// happened returns the events since it was called last.
func (f *fakeNode) happened() string {
	events, _ := f.step("", func() (events, _ string) {
		events, f.events = strings.Join(f.events, ", "), nil
		return events, ""
	})
	return events
}

// must runs an action that only prepares a test.
func (f *fakeNode) must(action string) {
	if got := f.do(action); strings.HasSuffix(got, "failed") {
		f.t.Fatalf("%s: %s\n%s", action, got, f.log)
	}
	synctest.Wait() // The test may now change the fake without its lock.
	f.happened()
}

func (f *fakeNode) start() { f.must("start") }

// story is a situation, and what an action does in it.
type story struct {
	name    string
	prepare func(f *fakeNode)
	// events is the result of do. says is in the log.
	events, says string
}

// play runs an action in each story. before comes before the story's own preparation, and check may be nil.
func play(t *testing.T, action string, before func(*fakeNode), check func(*fakeNode, story), stories []story) {
	t.Helper()
	for _, s := range stories {
		t.Run(s.name, func(t *testing.T) {
			t.Parallel()
			withFakeNode(t, func(f *fakeNode) {
				before(f)
				s.prepare(f)
				if got := f.do(action); got != s.events || !strings.Contains(f.log.String(), s.says) {
					f.t.Fatalf("got %q, want %q and the words %q:\n%s", got, s.events, s.says, f.log)
				}
				if check != nil {
					check(f, s)
				}
			})
		})
	}
}

func nothing(*fakeNode) {}

// launch makes the process of a server.
func (f *fakeNode) launch() {
	f.running, f.promoted = true, false
	f.put(agents.ProcFile(fakePID, "stat"), "100 (postgres) S 1 100 100 0 -1 0 0 0 0 0 0 0 0 0 20 0 1 0 4711 0\n")
	_ = os.Symlink("/bin/postgres", f.env.Root+agents.ProcFile(fakePID, "exe"))
	_ = os.Symlink("../.."+fakeData, f.env.Root+agents.ProcFile(fakePID, "cwd"))
	f.put(fakeRun+"/private/pid", "100\n")
	f.showPhase("ready", inArchiveRecovery)
}

// showPhase writes the state of the server into its files.
func (f *fakeNode) showPhase(postmaster string, state uint32) {
	f.put(fakeData+"/postmaster.pid", "100\n/db/data\n0\n5432\n"+f.sockets+"\n*\n0\n"+postmaster+"\n")
	control := slices.Clone(f.wal.files["global/pg_control"].Data)
	native.PutUint32(control[controlState:], state)
	native.PutUint32(control[288:], crc32.Checksum(control[:288], castagnoli()))
	f.put(fakeData+"/global/pg_control", string(control))
}

func (f *fakeNode) exit() {
	f.running, f.conninfo, f.standbys = false, "", ""
	f.remove(agents.ProcFile(fakePID, ""))
	f.remove(fakeData + "/postmaster.pid")
	for _, conn := range f.clients {
		_ = conn.Close()
	}
}

// reload reads the agent's settings, and notes what changes.
func (f *fakeNode) reload() {
	value := func(name string) string {
		_, rest, _ := strings.Cut(f.get(fakeRun+"/postgresql.conf"), "\n"+name+" = ")
		line, _, _ := strings.Cut(rest, "\n")
		return strings.Trim(line, "'")
	}
	if now := value("primary_conninfo"); now != f.conninfo {
		f.conninfo = now
		f.note(map[bool]string{true: "disconnect", false: "connect"}[now == ""])
	}
	if now := value("synchronous_standby_names"); now != f.standbys {
		f.standbys = now
		f.note("wait for " + cmp.Or(strings.Trim(now, `"`), "nobody"))
	}
}

func (f *fakeNode) kill(pid, signal int) error {
	_, code := f.step(fmt.Sprint("signal ", signal), func() (_, code string) {
		end := map[int]string{agents.SIGINT: "stop", agents.SIGQUIT: "abort", agents.SIGKILL: "kill"}[signal]
		switch {
		case pid <= 0:
			f.t.Errorf("signal %d goes to the group %d", signal, pid)
		case !f.running:
			return "", broken
		case signal == agents.SIGHUP:
			f.reload()
		case end != "" && !f.survivesSIGKILL:
			f.note(end)
			f.exit()
		}
		return "", ""
	})
	return failure(code)
}

func failure(code string) error {
	switch code {
	case "":
		return nil
	case noMemory:
		return syscall.ENOMEM
	case otherMount:
		return syscall.EXDEV
	}
	return errors.New("it broke")
}

func (f *fakeNode) promote() {
	f.note("promote")
	f.promoted = true
	if f.promotionLosesWAL {
		f.wal = newTestWAL().add(50, 0x10)
	}
	f.holds(f.wal.promote().add(40, 0))
	f.showPhase("ready", inProduction)
}

// serve speaks PostgreSQL's protocol. A reply has a line for each row, with "|" between the columns.
func (f *fakeNode) serve(conn net.Conn) {
	defer conn.Close()
	wire := pgproto3.NewBackend(conn, conn)
	if _, err := wire.ReceiveStartupMessage(); err != nil {
		return
	}
	reply, code := f.step("login", func() (_, _ string) { f.clients = append(f.clients, conn); return })
	prepared := map[string]string{}
	for {
		if code != "" {
			wire.Send(&pgproto3.ErrorResponse{SeverityUnlocalized: "ERROR", Code: code, Message: reply})
			reply = ""
		}
		for line := range strings.Lines(reply) {
			row := &pgproto3.DataRow{}
			for value := range strings.SplitSeq(strings.TrimSpace(line), "|") {
				row.Values = append(row.Values, []byte(value))
			}
			wire.Send(row)
		}
		wire.Send(&pgproto3.ReadyForQuery{TxStatus: 'I'})
		_ = wire.Flush()
		message, _ := wire.Receive()
		query, ok := message.(*pgproto3.Query)
		if !ok {
			return
		}
		if head, sql, _ := strings.Cut(query.String, " AS "); strings.HasPrefix(head, "PREPARE ") {
			prepared["EXECUTE "+strings.TrimPrefix(head, "PREPARE ")], reply, code = sql, "", ""
			continue
		}
		sql := regexp.MustCompile(`EXECUTE q\d+`).ReplaceAllStringFunc(query.String,
			func(name string) string { return prepared[name] })
		reply, code = f.step(sql+";", func() (_, _ string) { return f.sql(sql) })
	}
}

func truth(is bool) string { return map[bool]string{true: "t", false: "f"}[is] }

func (f *fakeNode) sql(sql string) (reply, code string) {
	has := func(text string) bool { return strings.Contains(sql, text) }
	switch {
	case sql == "SELECT true", has("NOT EXISTS (SELECT FROM pg_stat_wal_receiver)"), has("count(*) = 0"):
		return "t", ""
	case sql == "SELECT pg_is_in_recovery()":
		return truth(!f.promoted), ""
	case has("SELECT pg_is_in_recovery(), "):
		return fmt.Sprintf("%s|%v|%v", truth(!f.promoted), f.replayed, f.received), ""
	case has("WHERE pg_is_in_recovery()"):
		return fmt.Sprintf("%v|%v", f.replayed, f.received), ""
	case has("SELECT pg_last_wal_replay_lsn() >= "):
		return truth(f.replayed >= parseLSN(strings.Split(sql, "'")[1])), ""
	case has("SELECT current_setting('primary_conninfo')"):
		return truth(has("= E'"+f.conninfo+"' AND") && has("_names') = E'"+f.standbys+"'")), ""
	case has("status = 'streaming'"):
		return truth(f.conninfo != ""), ""
	case has("pg_promote"):
		f.promote()
	case has("pg_create_physical_replication_slot"):
		f.note("make " + strings.Split(sql, "'")[1])
	case has("pg_wal_replay_resume"):
		f.note("resume")
	case has("CHECKPOINT"):
		f.note(strings.Repeat("checkpoint, ", strings.Count(sql, "CHECKPOINT")-1) + "checkpoint")
		return f.wal.end().String(), ""
	default:
		return "the fake does not know " + sql, broken
	}
	return "", ""
}

// program runs one of PostgreSQL's programs. The code of a failure is the exit status, if it is a number.
func (f *fakeNode) program(_ context.Context, cmd platform.Cmd) (platform.Result, error) {
	line := path.Base(cmd.Path) + " " + strings.Join(cmd.Args[1:], " ")
	if strings.HasPrefix(line, "pg_rewind") {
		time.Sleep(f.rewindTakes)
	}
	if cmd.Stdin != nil {
		sql, _ := io.ReadAll(cmd.Stdin)
		line += " <<" + string(sql)
	}
	reply, code := f.step(f.unrooted(line), func() (_, _ string) { return f.command(f.unrooted(line), cmd.Args), "" })
	if cmd.Stdout != nil {
		_, _ = io.WriteString(cmd.Stdout, reply+"\n")
	}
	status, err := strconv.Atoi(cmp.Or(code, "0"))
	return platform.Result{ExitCode: status}, err
}

func (f *fakeNode) command(line string, args []string) string {
	has := func(text string) bool { return strings.Contains(line, text) }
	id := f.upstream.history[len(f.upstream.history)-1].id
	switch {
	case has("pg_ctl start"):
		f.note("start" + regexp.MustCompile(` --\S+`).FindString(line))
		f.launch()
		f.reload()
	case has("pg_ctl promote"):
		f.promote()
	case has("pg_controldata"):
		return "Database system identifier: 7\nDatabase cluster state: " + f.control
	case has("pg_rewind"):
		f.note("rewind")
		f.holds(f.upstream)
		f.put(fakeData+"/postgresql.conf", "# of n2\n")
		f.put(fakeData+"/backup_label", "")
	case has("pg_basebackup"):
		f.note("copy")
		f.wal = f.upstream
		dir := f.unrooted(args[slices.Index(args, "--pgdata")+1])
		f.putData(dir, f.upstream)
		f.put(dir+"/postgresql.conf", "# of n2\n")
	case has("system_identifier"):
		return fmt.Sprintf("7|15|%v|%d|%X|%s|", f.upstream.end(), smallSegment, id,
			f.upstreamBytes("pg_wal/"+historyName(id), 0, int(maxConf)))
	case has("pg_create_physical_replication_slot"):
		f.note("slot")
	case has("IS NOT NULL OR pg_current_wal_flush_lsn()"):
		var found []string
		for _, m := range regexp.MustCompile(`E'(\S+)', (\d+), (\d+)`).FindAllStringSubmatch(line, -1) {
			offset, _ := strconv.Atoi(m[2])
			size, _ := strconv.Atoi(m[3])
			found = append(found, f.upstreamBytes(m[1], offset, size))
		}
		return found[0] + "|" + truth(found[1] != "")
	case has("timeline_id"):
		return fmt.Sprint(id)
	}
	return ""
}

func (f *fakeNode) upstreamBytes(name string, offset, size int) string {
	file := f.upstream.files[name]
	if file == nil {
		return ""
	}
	return hex.EncodeToString(file.Data[offset:min(offset+size, len(file.Data))])
}

// fakeFS lets rules see the operations on files. It does not wait for the disk.
type fakeFS struct {
	platform.FS
	f *fakeNode
}

func (s fakeFS) fault(operation string) error {
	_, code := s.f.step(operation+";", func() (_, _ string) { return })
	return failure(code)
}

func (s fakeFS) WriteFile(name string, data []byte, mode fs.FileMode) error {
	if err := s.fault("write " + name); err != nil {
		return fmt.Errorf("write %s: %w", name, fmt.Errorf("a temporary file: %w", err))
	}
	return os.WriteFile(s.Path(name), data, mode)
}

func (s fakeFS) Rename(from, to string) error {
	if err := s.fault("rename " + from); err != nil {
		return err
	}
	return s.FS.Rename(from, to)
}

func (s fakeFS) Remove(name string) error {
	if err := s.fault("remove " + name); err != nil {
		return err
	}
	return s.FS.Remove(name)
}

func (s fakeFS) ReadDir(name string) ([]fs.DirEntry, error) {
	if err := s.fault("list " + name); err != nil {
		return nil, err
	}
	return s.FS.ReadDir(name)
}
