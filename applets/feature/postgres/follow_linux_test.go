package postgres

import (
	"context"
	"fmt"
	"io"
	"os"
	"strings"
	"sync/atomic"
	"testing"
	"testing/fstest"
	"time"

	"github.com/haobox/haobox/applets/rgmanager/agents"
	"github.com/haobox/haobox/conf/resource"
)

// These match steps of the agent on the primary.
const (
	identifySQL = "system_identifier"
	slotSQL     = "pg_terminate_backend(active_pid)"
	compareSQL  = "IS NOT NULL OR"
)

// These are results of follow.
const (
	follows = "slot, start, connect"
	rebuilt = "slot, slot, copy, start, connect"
	rewound = "slot, rewind, start, connect"
	waits   = "is not replicating yet"
)

func ofN2(f *fakeNode) { f.info.Primary = "n2" }

// failedOver lets n2 take over where its WAL ends.
func failedOver(f *fakeNode) {
	w := f.upstream.promote().add(40, 0).add(200, 0x10)
	name := "pg_wal/" + historyName(uint64(len(w.history)))
	w.put(name, strings.ReplaceAll(string(w.files[name].Data), "\n", "\tno recovery target specified\n"))
}

func abandoned(f *fakeNode) {
	f.info.Abandoned = []resource.Timeline{f.wal.history.position("7", f.wal.end()).Timeline()}
}

// diverged is an old primary with a commit that n2 never received.
func diverged(f *fakeNode) {
	ofN2(f)
	failedOver(f)
	f.holds(commonWAL().addOf(transactionManager, 48, 0))
	abandoned(f)
	f.control = "shut down"
	f.put(fakeData+"/postgresql.conf", "# of n1\n")
}

func TestFollow_Connects(t *testing.T) {
	t.Parallel()
	const ownSegment = fakeData + "/" + firstSegment
	following := func(f *fakeNode) { f.must("follow") }
	play(t, "follow", ofN2, nil, []story{
		{"stopped", nothing, follows, "is following n2"},
		{"running", (*fakeNode).start, "slot, connect", ""},
		{"after a failover", failedOver, follows, ""},
		{"streams already", func(f *fakeNode) { following(f); f.watch(identifySQL, "ask") }, "ask", ""},
		{"was a primary", func(f *fakeNode) {
			f.put(fakeData+"/PG_VERSION", "17")
			f.put(fakeData+"/pg_replslot/logical", "")
			f.on("EXISTS (SELECT FROM pg_replication_slots WHERE failover").say("t")
			f.watch("slot_name = ANY", "drop stale slots")
			f.watch("SELECT pg_last_wal_replay_lsn();", "unblock")
			f.watch("starts_with(slot_name", "drop our slots")
		}, "slot, start, drop stale slots, connect, unblock, drop our slots", ""},
		{"the primary is locked, and has the same WAL", func(f *fakeNode) {
			const segment = "/000000010000000000000001"
			f.on(identifySQL).fail("1").say(" 55P03: ")
			f.on("IDENTIFY_SYSTEM").say("7|1|0/1108")
			f.on("pg_receivewal").do(func() {
				f.put(fakeRun+"/private/sample"+segment+".partial", f.get(fakeData+"/pg_wal"+segment))
			})
		}, "start, connect", ""},
		{"streams, but takes no connections", func(f *fakeNode) {
			following(f)
			f.on("login").fail(notReady)
			f.put("/proc/100/cmdline", "walreceiver streaming 0/1")
		}, "", ""},
		{"takes no connections, and does not stream", func(f *fakeNode) { following(f); f.on("login").fail(notReady) },
			"disconnect, slot, connect", ""},
		{"only a title says that it streams", func(f *fakeNode) {
			following(f)
			f.on("status = 'streaming'").say("f")
			f.put("/proc/100/cmdline", "walreceiver streaming 0/1")
		}, "disconnect, slot, connect", ""},
		{"streams from another node", func(f *fakeNode) { following(f); f.info.Primary = "n3" },
			"disconnect, slot, connect", ""},
		{"streams, but is not ours", func(f *fakeNode) { following(f); f.remove(fakeRun + "/private/pid") },
			"slot, stop, start, connect", ""},
		{"streams, and is to be rebuilt", func(f *fakeNode) { following(f); f.info.Rebuild = true },
			"stop, slot, copy, start, connect", "a rebuild was requested"},
		{"promoted", func(f *fakeNode) { f.put(fakeRun+"/state", statePromoted) }, "failed", "cannot follow"},
		{"no password", func(f *fakeNode) { f.on("pgpass;").fail(broken) }, "failed", "it broke"},
		{"the primary is down", func(f *fakeNode) { f.on("psql").fail("1") }, "", waits},
		{"the primary is down, and no time is left", func(f *fakeNode) {
			f.on("psql").fail("1").say(" 55P03: ").only(1)
			f.on("IDENTIFY_SYSTEM").do(f.cancel)
		}, "failed", ""},
		{"the primary is locked", func(f *fakeNode) { f.on("psql").fail("1").say(" 55P03: ") }, "", "; without SQL: "},
		{"the primary talks nonsense", func(f *fakeNode) { f.on(identifySQL).say("?") }, "failed", "unexpected"},
		{"no slot", func(f *fakeNode) { f.on(slotSQL).fail("1") }, "", waits},
		{"no comparison", func(f *fakeNode) { f.on(compareSQL).fail("1") }, "slot", waits},
		{"its own sample is gone", func(f *fakeNode) { f.on(compareSQL).do(func() { f.remove(ownSegment) }) },
			follows, ""},
		{"its own sample cannot be read", func(f *fakeNode) {
			f.on(compareSQL).do(func() { f.remove(ownSegment); f.put(ownSegment+"/x", "") })
		}, "slot, failed", "compare the WAL with that of n2"},
		{"does not start", func(f *fakeNode) { f.on("pg_ctl start").fail("1") }, "slot, failed", "failed to start"},
		{"does not disconnect", func(f *fakeNode) {
			following(f)
			f.info.Primary = "n3"
			f.on("signal 1").fail(broken)
		}, "failed", "reload the server"},
		{"received more since the question", func(f *fakeNode) {
			f.holds(commonWAL().add(50, 0))
			f.on(identifySQL).after(1).do(func() { f.upstream.add(50, 0) })
		}, follows, ""},
		{"the second question fails", func(f *fakeNode) {
			f.holds(commonWAL().add(50, 0))
			f.on(identifySQL).after(1).fail("1")
		}, "", waits},
		{"needs no second question", func(f *fakeNode) { f.on(identifySQL).after(1).fail("1") }, follows, ""},
	})
}

func TestFollow_ChecksTheArchive(t *testing.T) {
	t.Parallel()
	withFakeNode(t, func(f *fakeNode) {
		ofN2(f)
		f.put(fakeData+"/"+archivedFile, "x")
		f.on("archive_mode").say("t|off")
		f.must("follow")
		time.Sleep(time.Second)
		if f.has(fakeData + "/" + archivedFile) {
			t.Error("the state of an archive that is off is still there")
		}
	})
}

func TestFollow_Nobody(t *testing.T) {
	t.Parallel()
	check := func(f *fakeNode, _ story) {
		if at := f.report.Position; at == nil || at.End != uint64(f.wal.end()) {
			f.t.Errorf("it reports the position %v", at)
		}
	}
	play(t, "follow", nothing, check, []story{
		{"stopped", nothing, "start", ""},
		{"streaming", func(f *fakeNode) { ofN2(f); f.must("follow"); f.info.Primary = "" }, "disconnect", ""},
		{"its receiver does not end", func(f *fakeNode) {
			f.start()
			f.on("NOT EXISTS").say("f")
			f.put("/proc/100/cmdline", "postgres: walreceiver")
		}, "", "does not stop receiving"},
		{"does not start", func(f *fakeNode) { f.on("pg_ctl start").fail("1") }, "failed", ""},
	})
}

// Data are given up only if they are of an abandoned timeline, and the server is connected only to a primary that has
// all of its WAL.
func TestFollow_Aligns(t *testing.T) {
	t.Parallel()
	const mayHold = "may hold acknowledged commits"
	ahead := func(f *fakeNode) { f.holds(commonWAL().add(50, 0)) }
	twins := func(f *fakeNode) { f.upstream.add(70, 0); ahead(f) }
	// pruned lets the primary go on, and remove the segment in which the instance's WAL ends.
	pruned := func(f *fakeNode) {
		for name := range f.upstream.files {
			if isWALFile(strings.TrimPrefix(name, "pg_wal/")) {
				delete(f.upstream.files, name)
			}
		}
	}
	astray := func(f *fakeNode) { f.put(fakeData+"/pg_wal/00000003.history", "1\t0/2000\n") }
	backup := func(timeline string) func(*fakeNode) {
		return func(f *fakeNode) {
			f.remove(fakeData + "/pg_wal/000000010000000000000001")
			f.put(fakeData+"/backup_label", "START WAL LOCATION: 0/1028 (file "+timeline+"0000000000000001)\n"+
				"CHECKPOINT LOCATION: 0/1108\n")
		}
	}
	archived := func(f *fakeNode) {
		f.put(fakeData+"/postgresql.conf", "restore_command = 'false'\n")
		f.on("pg_controldata").fail("1").only(1)
	}
	play(t, "follow", ofN2, nil, []story{
		{"empty", func(f *fakeNode) { f.remove(fakeData) }, "slot, copy, start, connect", "is empty"},
		{"empty, without rebuild", func(f *fakeNode) { f.remove(fakeData); f.set("rebuild", "0") }, "failed",
			`set rebuild="1"`},
		{"asked for, without rebuild", func(f *fakeNode) { f.info.Rebuild = true; f.set("rebuild", "0") },
			"slot, copy, start, connect", ""},
		{"unreadable", func(f *fakeNode) { f.on("list " + fakeData + ";").fail(broken).only(1) }, "failed",
			"it broke"},
		{"half rewound", func(f *fakeNode) { f.put(fakeData+".rewind/begun", "") }, "slot, copy, start, connect",
			"pg_rewind was interrupted"},
		{"another database", func(f *fakeNode) { f.on(identifySQL).say("8|15|0/2000|4096|1||") }, "failed",
			"holds a different database"},
		{"damaged control file", func(f *fakeNode) { f.put(fakeData+"/global/pg_control", "x") }, "failed",
			"is damaged; to set this data aside"},
		{"no WAL", func(f *fakeNode) { f.remove(fakeData + "/pg_wal/000000010000000000000001") }, "failed",
			"lacks the checkpoint at 0/1028; to set this data aside"},
		{"no folder of WAL", func(f *fakeNode) { f.remove(fakeData + "/pg_wal") }, "failed",
			"no such file or directory\n"},
		{"a backup without WAL", backup("00000001"), follows, ""},
		{"a backup from another timeline", backup("00000002"), "failed", "lacks the checkpoint"},
		{"a backup from just after a failover", func(f *fakeNode) { backup("00000002")(f); failedOver(f) }, follows,
			""},
		{"past a failover", func(f *fakeNode) { failedOver(f); ahead(f) }, "slot, failed", mayHold},
		{"ahead of the primary", ahead, "slot, failed", mayHold},
		{"ahead, and abandoned", func(f *fakeNode) { ahead(f); abandoned(f) }, rebuilt, "promoted independently"},
		{"other WAL", twins, "slot, failed", mayHold},
		{"other WAL, and abandoned", func(f *fakeNode) { twins(f); abandoned(f) }, rebuilt, "its WAL differs"},
		{"other WAL in front of a failover", func(f *fakeNode) { twins(f); failedOver(f); abandoned(f) },
			"slot, failed",
			"cannot be traced back"},
		{"the same number for another timeline", func(f *fakeNode) {
			failedOver(f)
			f.holds(commonWAL().add(50, 0).promote().add(40, 0))
			abandoned(f)
		}, rebuilt, "promoted independently"},
		{"other WAL on a timeline with the number of a failover", func(f *fakeNode) {
			twins(f)
			failedOver(f)
			failedOver(f)
			f.holds(f.wal.promote().add(40, 0))
			abandoned(f)
		}, rebuilt, "its WAL differs"},
		{"its last WAL cannot be read", func(f *fakeNode) {
			diverged(f)
			noSample := f.on(compareSQL).say("|t") // Otherwise the comparison would fail first.
			noSample.do(func() { f.remove(fakeData + "/pg_wal"); f.put(fakeData+"/"+firstSegment+"/x", "") })
		}, "slot, failed", "read the WAL in"},
		{"a later timeline than the primary's", func(f *fakeNode) {
			f.holds(commonWAL().promote().add(40, 0))
			abandoned(f)
			f.control = "shut down"
		}, rewound, ""},
		{"written by a server that was started by hand", func(f *fakeNode) {
			diverged(f)
			f.holds(f.wal.add(96, walShutdown).addOf(transactionManager, 50, 0))
		}, "slot, failed", "the cluster did not start"},
		{"heads for a foreign timeline", astray, rebuilt, "has begun to follow a timeline"},
		{"too far behind", pruned, rebuilt, "no longer has"},
		{"too far behind, with an archive", func(f *fakeNode) { pruned(f); archived(f) }, "slot, failed",
			"control file"},
		{"too far behind on a foreign timeline", func(f *fakeNode) { pruned(f); archived(f); astray(f) }, rebuilt,
			"no longer has"},
		{"too far behind for a rewind", func(f *fakeNode) { diverged(f); pruned(f); archived(f) }, rebuilt,
			"no longer has"},
	})
}

// lateContext ends when a program has just exited, so nobody sees Done.
type lateContext struct {
	context.Context
	ended atomic.Bool
}

func (c *lateContext) Err() error {
	if c.ended.Load() {
		return context.Canceled
	}
	return nil
}

func TestFollow_Rewinds(t *testing.T) {
	t.Parallel()
	const mark = fakeData + ".rewind/begun"
	crashed := func(f *fakeNode) { f.control = "in archive recovery" }
	noRebuild := func(f *fakeNode) { f.set("rebuild", "0") }
	fails := func(f *fakeNode, status string) *rule {
		noRebuild(f)
		return f.on("pg_rewind --").do(func() { f.note("try") }).fail(status)
	}
	changes := func(file string) func(*fakeNode) {
		return func(f *fakeNode) { fails(f, "1").do(func() { f.note("try"); f.put(fakeData+file, "other") }) }
	}
	check := func(f *fakeNode, s story) {
		if marked := strings.HasPrefix(s.name, "marked:"); f.has(mark) != marked || marked &&
			!f.has(fakeData+".settings") {
			f.t.Errorf("the mark exists: %t; the saved settings: %t", f.has(mark), f.has(fakeData+".settings"))
		}
		if !f.has(fakeData + "/log/a") {
			f.t.Error("the log is lost")
		}
		if strings.HasSuffix(s.events, "rewind, start, connect") &&
			(!f.has(fakeData+".diverged-*/000000010000000000000001") || f.has(fakeData+".settings") ||
				!strings.HasPrefix(f.get(fakeData+"/postgresql.conf"), "# of n1")) {
			f.t.Error("the WAL or the settings are lost, or a copy of the settings is left")
		}
	}
	play(t, "follow", func(f *fakeNode) { diverged(f); f.put(fakeData+"/log/a", "") }, check, []story{
		{"after a shutdown", nothing, rewound, "the WAL that n2 never received is in"},
		{"after a crash", crashed, "slot, start, stop, rewind, start, connect", "continues past 0/1108"},
		{"running", (*fakeNode).start, "slot, stop, rewind, start, connect", ""},
		{"still replaying", func(f *fakeNode) { crashed(f); f.start(); f.replayed = 0 }, "slot", "is still replaying"},
		{"is asked no more once it has replayed", func(f *fakeNode) { f.start(); f.on("lsn() >= ").after(1).say("f") },
			"slot, stop, rewind, start, connect", ""},
		{"advances without connections", func(f *fakeNode) {
			crashed(f)
			f.on("login").fail(notReady).do(func() {
				f.put("/proc/100/cmdline", "postgres: startup")
				f.put("/proc/100/io", fmt.Sprint("read_bytes: ", time.Now().UnixNano()))
			})
		}, "slot, start", "is still replaying"},
		{"takes hours", func(f *fakeNode) { f.rewindTakes = agents.ActionLimit + time.Minute }, rewound, ""},
		{"ends at the last moment", func(f *fakeNode) {
			late := &lateContext{Context: f.ctx}
			f.ctx = late
			f.on("pg_rewind --").do(func() { late.ended.Store(true) })
		}, "slot, rewind, failed", "Rewound"},
		{"paused", func(f *fakeNode) {
			f.start()
			f.replayed = 0
			f.on(unblockSQL).say("t|")
			f.on("recovery_target_xid").say("t")
			f.on("pg_wal_replay_resume").do(func() { f.replayed = f.wal.end() })
		}, "slot, resume, stop, rewind, start, connect", ""},
		{"paused at its end", func(f *fakeNode) {
			f.start()
			f.on(unblockSQL).say("t|")
			f.on("recovery_target_xid").say("t")
		}, "slot, stop, rewind, start, connect", ""},
		{"delayed", func(f *fakeNode) { f.start(); delayed(f); f.rules[0].only(1) }, "slot, stop",
			"restarting the server"},
		{"delayed, and does not stop", func(f *fakeNode) { f.start(); delayed(f); f.on(writeState).fail(broken) },
			"slot, failed", "it broke"},
		{"at a target", func(f *fakeNode) { f.start(); atTarget(f); f.rules[0].only(1) }, "slot, stop",
			"restarting the"},
		{"needs more WAL to take connections", func(f *fakeNode) { crashed(f); f.on("login").fail(notReady) },
			"slot, start, stop, rewind, start, connect", ""},
		{"in its crash recovery", func(f *fakeNode) { f.control = "in crash recovery"; f.on("login").fail(notReady) },
			"slot, start", "is still replaying"},
		{"does not start", func(f *fakeNode) { crashed(f); f.on("pg_ctl start").fail("1") }, "slot, failed",
			"failed to start"},
		{"no control file", func(f *fakeNode) { f.on("pg_controldata").fail("1") }, "slot, failed",
			"read the control"},
		{"the primary has no checkpoint", func(f *fakeNode) { f.on("timeline_id").say("1") }, "slot",
			"first checkpoint"},
		{"does not stop", func(f *fakeNode) { f.on(writeState).fail(broken).only(1) }, "slot, failed", "it broke"},
		{"no room for its WAL", func(f *fakeNode) { f.put(fakeData+".rewind", "") }, "slot, failed", "save the WAL"},
		{"no room for the mark", func(f *fakeNode) { f.on("write " + mark).fail(broken) }, "slot, failed", "it broke"},
		{"no program", func(f *fakeNode) { f.on("files.json").do(func() { f.remove("/bin/pg_ctl") }) }, "slot, failed",
			"server found for"},
		{"pg_rewind does nothing", func(f *fakeNode) { noRebuild(f); f.on("pg_rewind --").say("") }, "slot, failed",
			"does not detect"},
		{"pg_rewind fails once", func(f *fakeNode) { fails(f, "1").only(1) }, "slot, try, rewind, start, connect", ""},
		{"pg_rewind always fails", func(f *fakeNode) { fails(f, "1") }, "slot, try, try, try, failed",
			"rewind failed"},
		{"the primary goes away", func(f *fakeNode) { fails(f, "1"); f.on("SELECT 1").fail("1") }, "slot, try", waits},
		{"marked: pg_rewind cannot run", func(f *fakeNode) { fails(f, broken) }, "slot, try, failed", broken},
		{"marked: pg_rewind is killed", func(f *fakeNode) { fails(f, "-1") }, "slot, try, failed", "rewind failed"},
		{"marked: no time is left", func(f *fakeNode) { fails(f, "1").do(f.cancel) }, "slot, failed", "canceled"},
		{"marked: pg_rewind has changed a file", changes("/PG_VERSION"), "slot, try, failed", "rewind failed"},
		{"marked: pg_rewind has made a file", changes("/backup_label"), "slot, try, failed", "rewind failed"},
		{"marked: the files cannot be compared", func(f *fakeNode) {
			f.put(fakeData+"/pg_tblspc/1", "")
			fails(f, "1")
		}, "slot, try, failed", "rewind failed"},
		{"marked: the settings cannot be restored", func(f *fakeNode) {
			f.on("write " + fakeData + "/postgresql.conf").fail(broken)
		}, "slot, rewind, failed", "this node's postgresql.conf"},
		{"marked: pg_rewind does nothing, and the mark stays", func(f *fakeNode) {
			noRebuild(f)
			f.on("pg_rewind --").say("")
			f.on("remove " + mark).fail(broken)
		}, "slot, failed", "it broke"},
		{"marked: the mark stays", func(f *fakeNode) { f.on("remove " + mark).fail(broken) }, "slot, rewind, failed",
			"it broke"},
	})
}

// The old data stay where they are until the new ones are complete.
func TestFollow_Rebuilds(t *testing.T) {
	t.Parallel()
	const fresh, tablespacesSQL = fakeData + ".incomplete", "pg_tablespace_location"
	before := func(f *fakeNode) {
		ofN2(f)
		f.info.Rebuild = true
		f.upstream.files["new"] = &fstest.MapFile{}
		f.put(fakeData+"/old", "")
		f.put(fakeData+"/postgresql.conf", "# of n1\n")
	}
	check := func(f *fakeNode, s story) {
		done := strings.HasSuffix(s.events, "connect")
		if f.report.Rebuilt != done || !f.has(fakeData+"*/old") {
			f.t.Errorf("rebuilt: %t; the old data exist: %t", f.report.Rebuilt, f.has(fakeData+"*/old"))
		}
		if done && (!f.has(fakeData+"/new") || f.has(fakeData+"/old") || f.has(fakeData+".rewind") ||
			!strings.HasPrefix(f.get(fakeData+"/postgresql.conf"), "# of n1")) {
			f.t.Error("the data are not the primary's with the settings of this node")
		}
		if !done && !strings.HasPrefix(s.name, "late:") && (!f.has(fakeData+"/old") || f.has(fresh+"/*")) {
			f.t.Error("the old data have moved, or a part of the new ones is left")
		}
	}
	breaks := func(step string) func(*fakeNode) {
		return func(f *fakeNode) { f.on(step).fail(broken).only(1) }
	}
	tablespaces := func(answer string) func(*fakeNode) {
		return func(f *fakeNode) { f.on(tablespacesSQL).say(answer) }
	}
	halfRewound := func(f *fakeNode) { f.put(fakeData+".rewind/begun", "") }
	play(t, "follow", before, check, []story{
		{"stopped", func(f *fakeNode) { f.on("--waldir").fail("1") }, "slot, copy, start, connect",
			"Copying the data of n2"},
		{"running", func(f *fakeNode) { f.info.Rebuild = false; f.start(); f.info.Rebuild = true },
			"stop, slot, copy, start, connect", ""},
		{"does not stop", breaks(writeState), "failed", "it broke"},
		{"no list of tablespaces", func(f *fakeNode) { f.on(tablespacesSQL).fail("1") }, "", waits},
		{"a tablespace with a bad folder", tablespaces("1:x"), "failed", "unexpected response"},
		{"a tablespace with a bad number", tablespaces("../1:2f74"), "failed", "unexpected response"},
		{"a tablespace inside", tablespaces("1:2f64622f646174612f74"), "failed", "pg_tblspc/1 points to"},
		{"a mount inside", func(f *fakeNode) {
			f.put("/proc/self/mountinfo",
				"2 1 8:1 / /db/data/x rw - ext4 /dev/a rw\n")
		},
			"failed", "is mounted inside"},
		{"no slot", func(f *fakeNode) { f.on(slotSQL).fail("1") }, "", waits},
		{"no room", func(f *fakeNode) { f.on("E'base'").say("9000000000000000000") }, "slot, failed", "MB free"},
		{"the copy fails", func(f *fakeNode) { f.on("pg_basebackup").do(func() { f.put(fresh+"/x", "") }).fail("1") },
			"slot, failed", "this is retried"},
		{"the copy cannot be marked", breaks("write " + fresh + "/standby.signal"), "slot, copy, failed", "it broke"},
		{"the copy cannot get the settings", breaks("write " + fresh + "/postgresql.conf"), "slot, copy, failed",
			"this node's postgresql.conf"},
		{"the old data cannot move", func(f *fakeNode) {
			f.on("pg_basebackup").do(func() { breaks("list " + fakeData + ";")(f) })
		}, "slot, copy, failed", "it broke"},
		{"late: the saved WAL cannot move",
			func(f *fakeNode) { halfRewound(f); breaks("rename " + fakeData + ".rewind")(f) },
			"slot, copy, failed", "it broke"},
		{"late: the settings cannot be restored", breaks("write " + fakeData + "/postgresql.conf"),
			"slot, copy, failed",
			"this node's postgresql.conf"},
		{"a clone needs no copy", func(f *fakeNode) {
			f.set("clone_command", "restore")
			f.on("HAOBOX_COMMAND").do(func() { f.putData(fresh, f.upstream) })
			f.on(", 'end'").say("|end")
			f.on("pg_ctl start -D " + fresh).say("").do(func() {
				f.launch()
				f.remove("/proc/100/cwd")
				_ = os.Symlink("../.."+fresh, f.env.Root+"/proc/100/cwd")
				f.put("/proc/100/cmdline", "walreceiver streaming 0/1")
				f.put(fakeRun+"/recovery/private/pid", "100")
			})
		}, "slot, stop, start, connect", "Restored a backup"},
		{"the WAL is behind a link", func(f *fakeNode) {
			f.remove(fakeData + "/pg_wal")
			_ = os.Symlink("/wal", f.env.Root+fakeData+"/pg_wal")
			f.watch("--waldir /wal/", "to /wal").fail("1")
		}, "slot, to /wal, failed", ""},
		{"the WAL has a mount", func(f *fakeNode) {
			f.on("rename " + fakeData + "/pg_wal/").fail(otherMount)
			f.watch("--waldir "+fakeData+"/pg_wal/", "to pg_wal").fail("1")
		}, "slot, to pg_wal, failed", ""},
		{"late: the new data are not fit", func(f *fakeNode) {
			f.on(fresh + "/standby.signal").do(func() { f.put(fresh+"/PG_VERSION", "12") })
		}, "slot, copy, failed", "replication needs 13"},
		{"late: the new data cannot move", breaks("remove " + fresh + ";"), "slot, copy, failed",
			"put the new data into"},
	})
}

func TestFingerprint(t *testing.T) {
	t.Parallel()
	withFakeNode(t, func(f *fakeNode) {
		dir, root := f.parts("follow").dir, f.env.Root+fakeData
		before := dir.fingerprint()
		if err := os.Chtimes(root, time.Now(), time.Now()); err != nil || dir.fingerprint() != before {
			t.Errorf("the time of a folder counts: %v", err)
		}
		if err := os.Rename(root+"/PG_VERSION", root+"/PG_X"); err != nil || dir.fingerprint() == before {
			t.Errorf("the name of a file does not count: %v", err)
		}
		if describeFile(io.Discard, root, os.ErrPermission) != nil || describeFile(io.Discard, root+"/x", nil) == nil {
			t.Error("a folder of root must be skipped, and a file that has vanished must not")
		}
	})
}
