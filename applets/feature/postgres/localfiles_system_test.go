//go:build linux && system

package postgres

import (
	"fmt"
	"strings"
	"syscall"
	"testing"

	"github.com/haobox/haobox/applets/rgmanager/agents"
	"github.com/haobox/haobox/conf/resource"
)

// divergeFrom lets a standby take over from this primary, which has more WAL.
func (n *testNode) divergeFrom(standby *testNode) {
	n.t.Helper()
	position := standby.position("follow")
	n.sql("SET synchronous_commit = local; INSERT INTO t VALUES (-1)")
	n.want(agents.OK, "demote", resource.Instance{})
	standby.takeOver(n, position)
}

func TestReal_PostgresKeepsLocalFiles(t *testing.T) {
	if !inside(t) {
		return
	}
	a, b := newPair(t)
	for i, n := range []*testNode{a, b} {
		asPostgres(t, `cd "$0"; mkdir conf.d; echo "work_mem = $1MB" >conf.d/$1.conf; touch pg_ident.conf.$1
			printf '%s\n' "include_dir 'conf.d'" "temp_buffers = $1MB" "ident_file = '$0/pg_ident.conf.$1'" \
				>>postgresql.conf`, n.data, fmt.Sprint(i+1))
		n.sql(fmt.Sprint("ALTER SYSTEM SET effective_cache_size = '", i+1, "MB'"))
	}
	hasOwn := func() {
		t.Helper()
		a.follows(b)
		for _, name := range []string{"work_mem", "temp_buffers", "effective_cache_size"} {
			a.shows(name, "1MB")
		}
		wantFiles(t, 1, a.data+"/pg_ident.conf.1")
		wantFiles(t, 0, a.data+".settings")
	}
	a.divergeFrom(b)
	hasOwn()
	wantFiles(t, 0, a.data+".old-*")
	a.rebuilds(b)
	hasOwn()

	// pg_rewind fails before it changes anything, and then halfway.
	b.switchTo(a)
	b.follows(a)
	a.divergeFrom(b)
	a.set("rebuild", "0")
	fails := func(marks int) {
		t.Helper()
		until(t, "the rewind fails", func() bool { return a.do(t.Context(), "follow", b.asPrimary()) != agents.OK })
		a.says("pg_rewind failed")
		wantFiles(t, marks, a.data+".rewind/begun")
	}
	sh(t, "mkdir", "-m", "700", b.data+"/unreadable")
	fails(0)
	sh(t, "sh", "-c", `rmdir "$0"; echo >"$0"; chmod 600 "$0"`, b.data+"/unreadable")
	fails(1)
	sh(t, "rm", b.data+"/unreadable")
	a.set("rebuild", "1")
	hasOwn()
}

func TestReal_PostgresLoggingCollector(t *testing.T) {
	if !inside(t) {
		return
	}
	n := startPrimary(t, func(*testNode) {})
	formats := []string{"stderr", "csvlog"}
	if testVersion(t) >= 15 {
		formats = append(formats, "jsonlog")
	}
	for _, format := range formats {
		appendTo(t, n.dir+"/node.conf", "logging_collector = on\nlog_destination = "+format+"\n")
		n.restartInstance()
		n.signal("checkpointer", syscall.SIGKILL)
		until(t, "it ends", func() bool {
			return n.do(t.Context(), "status", resource.Instance{}) == agents.NotRunning
		})
		n.says("terminated by signal 9: Killed; see " + n.data + "/log/")
		if !strings.Contains(fmt.Sprint(n.report.Output), "signal 9") {
			t.Errorf("with %s, the output is %q", format, n.report.Output)
		}
	}

	// Any locale of that name selects the German messages.
	sh(t, "sh", "-c", "cp -r /usr/lib/locale/C.* /tmp/room/de_DE.utf8")
	private(t, "/usr/lib/locale")
	sh(t, "mv", "/tmp/room/de_DE.utf8", "/usr/lib/locale")
	appendTo(t, n.dir+"/node.conf", "lc_messages = 'de_DE.utf8'\n")
	n.restartInstance()
	stranger := newNode(t, 2)
	stranger.set("password", "wrong")
	stranger.want(agents.OK, "start", resource.Instance{})
	stranger.isRefusedBy(n)

	n.want(agents.OK, "stop", resource.Instance{})
	appendTo(t, n.dir+"/node.conf", "lc_messages = C\nnonsense = 1\n")
	n.want(agents.Generic, "start", resource.Instance{})
	n.says("nonsense")
}
