//go:build linux && (integration || system)

package commandtest

import (
	"strings"
	"syscall"
	"testing"
	"time"
)

func TestLogs(t *testing.T) {
	t.Parallel()
	c := startThree(t)
	line := func(minutes time.Duration, text string) string {
		return time.Now().UTC().Add(-minutes*time.Minute).Format(time.Stamp) + " qdiskd " + text + "\n"
	}
	const file = "/var/log/cluster/qdiskd.log"
	c.n1.Write(file, line(90, "too old")+line(30, "one for service:web")+line(10, "three for service:web2"))
	c.n2.Write(file, line(20, "two has the password right")+line(5, "four"))
	for args, want := range map[string]string{
		"":                         "n1 one, n2 two, n1 three, n2 four",
		"--since 2h --node n1":     "n1 too, n1 one, n1 three",
		"--until 15m --since 100m": "n1 too, n1 one, n2 two",
		"-n 2":                     "n1 three, n2 four",
		"--service web":            "n1 one",
		"PASSWORD two":             "n2 two",
		"right":                    "",
	} {
		var got []string
		for text := range strings.Lines(c.n3.run(0, "", "logs --program qdiskd "+args)) {
			words := strings.Fields(text)
			got = append(got, words[2]+" "+words[4])
		}
		if strings.Join(got, ", ") != want {
			t.Errorf("%s: got %q, want %s", args, got, want)
		}
	}
	c.n3.run(1, "", "logs --node n4", "not a node")
	c.n3.run(2, "", "logs --since soon", "not a time")
	c.n1.Worker().Signal(syscall.SIGKILL)
	c.fenced["n1"].Signal(syscall.SIGKILL)
	c.rgmanager["n1"].Signal(syscall.SIGKILL)
	c.n2.run(1, "", "logs --program qdiskd", "qdiskd: four", "lines from n1 are missing", "not complete without n1")
}
