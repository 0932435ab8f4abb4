package applog

import (
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/haobox/haobox/platform"
	"github.com/haobox/haobox/platform/host"
)

// The lines of Redis, Apache, nginx and Mosquitto are those of Debian 12.
func TestLastError(t *testing.T) {
	t.Parallel()
	const (
		apacheName = "AH00558: apache2: Could not reliably determine the server's fully qualified domain name\n"
		apacheEnd  = "\nAction 'start' failed.\nThe Apache error log may have more information."
		bind       = "(99)Cannot assign requested address: AH00072: make_sock: could not bind to address 1.2.3.4:81"
		redis      = "114:M 03 Jan 2027 11:58:16.953 # "
		overcommit = redis + "WARNING Memory overcommit must be enabled! Without it, a save can cause a failure\n"
	)
	for _, tc := range []struct{ lines, want string }{
		{"*** FATAL CONFIG FILE ERROR (Redis 7.0.15) ***\n>>> 'dir /var/lib/redis'\nPermission denied",
			"'dir /var/lib/redis': Permission denied"},
		{overcommit + redis + "Fatal error loading the DB: Permission denied. Exiting.",
			"Fatal error loading the DB: Permission denied. Exiting."},
		{overcommit + "Ready to accept connections", ""},
		{apacheName, ""},
		{apacheName + bind + "\nno listening sockets available\nAH00015: Unable to open logs" + apacheEnd, bind},
		{"AH00526: Syntax error on line 1 of x.conf:\nInvalid command 'Foo'" + apacheEnd,
			"AH00526: Syntax error on line 1 of x.conf: Invalid command 'Foo'"},
		{"2027/01/03 11:58:28 [emerg] 246#246: unknown directive\nnginx: configuration file nginx.conf test failed",
			"[emerg] 246#246: unknown directive"},
		{"1798977512: Error: Unable to open pwfile\n1798977512: Error opening password file",
			"Error opening password file"},
		{"Permission denied for eve" + strings.Repeat("\nserved", errorReach) + "\npanic: nil map", "panic: nil map"},
		{"Traceback:\n  File x.py\nKeyError: 'port'", "KeyError: 'port'"},
		{"FATAL: cannot open db.key\nINFO: no such file: lock\nlogging to error.log", "FATAL: cannot open db.key"},
		{"error: no user info: eve", "error: no user info: eve"},
	} {
		if got := Of(strings.Split(tc.lines, "\n")).LastError(); got != tc.want {
			t.Errorf("%s\ngot %q, want %q", tc.lines, got, tc.want)
		}
	}
}

func TestSearchJournal(t *testing.T) {
	t.Parallel()
	line := func(second int, fields, text string) string {
		return fmt.Sprintf(`{"__REALTIME_TIMESTAMP":"%d000000",%s,"MESSAGE":%q}`+"\n", second, fields, text)
	}
	const own, systemd = `"_PID":"7"`, `"_PID":"1"`
	failed := line(999, systemd, "Failed to start a.service: fatal")
	exited := line(999, systemd+`,"EXIT_CODE":"exited"`, "Main process exited")
	for _, tc := range []struct{ newestFirst, want string }{
		{failed + exited + line(999, own, "cannot open x"), "cannot open x"},
		{failed + exited + line(999, own, "the key is too short"), "the key is too short"},
		{failed + exited + line(990, own, "ready"), ""},
		{failed + line(999, own, "ready"), ""},
		{failed + line(9, own, "cannot open x"), ""},
		{failed + line(999, systemd, "environment files: No such file"), "environment files: No such file"},
		{line(999, own+`,"OBJECT_SYSTEMD_UNIT":"a.service"`, "a.service failed to start"), ""},
	} {
		end := time.Unix(1000, 0)
		if got := searchJournal(selectEntries([]byte(tc.newestFirst), time.Time{}, end), end); got.text != tc.want {
			t.Errorf("%sgot %q, want %q", tc.newestFirst, got.text, tc.want)
		}
	}
}

var redis = []string{"redis-server.service"}

// withLog returns a machine on which Redis has a log file, and the real path of that file.
func withLog(t *testing.T, text string) (platform.FS, string) {
	t.Helper()
	files := host.NewFS(t.TempDir())
	name := files.Path("/var/log/redis/redis-server.log")
	if err := os.MkdirAll(filepath.Dir(name), 0o700); err != nil {
		t.Fatal(err)
	}
	if err := os.WriteFile(name, []byte(text), 0o600); err != nil {
		t.Fatal(err)
	}
	return files, name
}

func TestLogs_OnlyOfThisRun(t *testing.T) {
	t.Parallel()
	files, name := withLog(t, "error: old\n")
	before, now := Measure(files, redis), time.Now()
	if got := Logs(files, redis, nil, time.Time{}, now).LastError(); got != "error: old" {
		t.Errorf("without sizes: %q", got)
	}
	if got := Logs(files, redis, nil, time.Time{}, now.Add(time.Hour)); got.Lines != nil {
		t.Errorf("long after the last line: %q", got.Lines)
	}
	for text, want := range map[string]string{"error: old\nready\n": "", "panic\n": "panic"} { // or truncated
		if err := os.WriteFile(name, []byte(text), 0o600); err != nil {
			t.Fatal(err)
		}
		if got := Logs(files, redis, before, time.Time{}, now).LastError(); got != want {
			t.Errorf("%q: got %q", text, got)
		}
	}
}

func TestLogs_FollowsNoLink(t *testing.T) {
	t.Parallel()
	files, name := withLog(t, "error: secret\n")
	if err := os.Rename(name, name+".other"); err != nil {
		t.Fatal(err)
	}
	if err := os.Symlink(name+".other", name); err != nil {
		t.Fatal(err)
	}
	if got := Logs(files, redis, nil, time.Time{}, time.Now()); got.Lines != nil {
		t.Errorf("got %q", got.Lines)
	}
}
