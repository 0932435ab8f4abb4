package postgres

import (
	"fmt"
	"os"
	"testing"
	"time"

	"github.com/haobox/haobox/applets/rgmanager/agents"
)

// fork makes a process of the fake server.
func (f *fakeNode) fork(pid, parent int, title string) {
	f.put(agents.ProcFile(pid, "stat"), f.get(agents.ProcFile(fakePID, "stat")))
	f.put(agents.ProcFile(pid, "status"), fmt.Sprintf("Name: postgres\nPPid: %d\n", parent))
	f.put(agents.ProcFile(pid, "cmdline"), title)
	_ = os.Symlink("/bin/postgres", f.env.Root+agents.ProcFile(pid, "exe"))
	_ = os.Symlink("../.."+fakeData, f.env.Root+agents.ProcFile(pid, "cwd"))
}

// TestDemote_Archiver: each archive_command gets its time before it is killed, because half a file can block the
// archive. Clients do not wait for one that was running before the shutdown. The times are virtual.
func TestDemote_Archiver(t *testing.T) {
	t.Parallel()
	const archiver, first, second = 101, 102, 103
	const whole, never = archiverWait + archiverLimit, time.Hour
	for name, c := range map[string]struct {
		// The first command ends after this time, and the second one hangs.
		firstTakes time.Duration
		// served is the time until the shutdown begins, and down that from then until the archiver is killed.
		served, down time.Duration
	}{
		"it hangs already":            {never, whole, pollInterval},
		"the next file hangs":         {time.Second, time.Second, pollInterval + whole},
		"it ends during the shutdown": {whole + pollInterval/2, whole, pollInterval + whole},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			withFakeNode(t, func(f *fakeNode) {
				f.start()
				f.must("promote")
				time.Sleep(time.Second) // for the work after the promotion
				f.fork(archiver, fakePID, "postgres: archiver")
				f.fork(first, archiver, "cp")
				f.later(c.firstTakes, func() {
					f.remove(agents.ProcFile(first, ""))
					f.fork(second, archiver, "cp")
				})
				var stopped, killed time.Time
				f.on(fmt.Sprint("signal ", agents.SIGINT)).say("").do(func() {
					stopped, f.control = time.Now(), "shut down"
				})
				f.on(fmt.Sprint("signal ", agents.SIGKILL)).say("").do(func() {
					killed = time.Now()
					for _, pid := range []int{archiver, first, second} {
						f.remove(agents.ProcFile(pid, ""))
					}
					f.exit()
				})
				began := time.Now()
				f.must("demote")
				served, down := stopped.Sub(began), killed.Sub(stopped)
				if (served-c.served).Abs() > pollInterval || (down-c.down).Abs() > pollInterval {
					f.t.Errorf("it serves for %v and is down for %v, want %v and %v:\n%s",
						served, down, c.served, c.down, f.log)
				}
			})
		})
	}
}
