package verify

import (
	"strconv"
	"strings"
	"testing"
	"time"

	"github.com/haobox/haobox/internal/api"
)

// run returns the footprint that some words describe: the host, ports such as 80, 53/udp or lo:25, and files. Those
// below /d are on the disk, and "+" marks a new one. "~" marks an entry of HostNamed.
func run(text string) Footprint {
	words := strings.Fields(text)
	f := Footprint{Host: words[0], Running: true}
	for _, word := range words[1:] {
		word, closed := strings.CutPrefix(word, "~")
		word, isNew := strings.CutPrefix(word, "+")
		word, loopback := strings.CutPrefix(word, "lo:")
		word, udp := strings.CutSuffix(word, "/udp")
		number, err := strconv.ParseUint(word, 10, 16)
		switch {
		case err == nil:
			f.Ports = append(f.Ports, Port{Number: uint16(number), UDP: udp, Loopback: loopback})
		case closed:
			f.HostNamed = append(f.HostNamed, File{word, isNew})
		case strings.HasPrefix(word, "/d/"):
			f.Files = append(f.Files, File{word, isNew})
		default:
			f.Outside = append(f.Outside, word)
		}
	}
	return f
}

// TestFootprint_Compare compares a run on n2 with what two runs on n1 have in common.
func TestFootprint_Compare(t *testing.T) {
	t.Parallel()
	const byHost = "it keeps its data by host name, and uses "
	for _, c := range []struct{ name, first, other, again, want string }{
		{"the same", "n1 80 /d/db", "n2 80 443 /d/db", "", ""},
		{"no UDP", "n1 53 53/udp", "n2 53", "", "it does not listen on port 53/udp"},
		{"only on loopback", "n1 80", "n2 lo:80", "", "it does not listen on port 80"},
		{"for more clients", "n1 lo:80", "n2 80", "", ""},
		{"a random port", "n1 111 700/udp", "n2 111 701/udp", "n1 111 702/udp", ""},
		{"a folder by host", "n1 /d/all /d/mq@n1/q/1.wal", "n2 /d/all /d/mq@n2/q/0.wal", "",
			byHost + "/d/mq@n2 instead of /d/mq@n1"},
		{"a file by host", "n1 /d/n1.db", "n2 /d/n2.db", "", byHost + "/d/n2.db instead of /d/n1.db"},
		{"closed files by host", "n1 ~/d/n1", "n2 ~+/d/n2", "", byHost + "/d/n2 instead of /d/n1"},
		{"pages about hosts", "n1 ~/d/n1.html", "n2 ~/d/n2.html", "", ""},
		{"stores that were given up", "n1 /d/mq/q ~/d/mq@n1", "n2 /d/mq/q ~+/d/mq@n2", "", ""},
		{"databases like both hosts", "n1 /d/n1/t /d/n2/t", "n2 /d/n1/t /d/n2/t", "", ""},
		{"logs by host", "n1 /d/ib /d/n1-bin.000001 /d/n1-bin.index /d/n1.err /d/logs/n1/a",
			"n2 /d/ib +/d/n2-bin.000001 +/d/n2-bin.index +/d/n2.err +/d/logs/n2/a",
			"n1 /d/ib /d/n1-bin.000002 /d/n1-bin.index /d/n1.err /d/logs/n1/a", ""},
		{"a folder by machine ID", "n1 /d/LOCK /d/af/db /d/af/w1", "n2 /d/LOCK +/d/c3/db +/d/c3/w1",
			"n1 /d/LOCK /d/af/db /d/af/w2", "it uses /d/c3 instead of /d/af"},
		{"another store that exists", "n1 /d/a.db", "n2 /d/b.db", "", "it uses /d/b.db instead of /d/a.db"},
		{"a local store", "n1 /d/LOCK /d/db", "n2 /d/LOCK /srv/db", "", "it uses /srv/db instead of /d/db"},
		{"no store", "n1 /d/db", "n2", "", "it does not open its data, such as /d/db"},
		{"segments", "n1 /d/wal/01", "n2 +/d/wal/02", "n1 /d/wal/03", ""},
		{"a segment that only a write opens", "n1 /d/v2/log.a1 /d/pid/smtp", "n2", "", ""},
		{"segments by host", "n1 /d/n1/log.1", "n2 /d/n2/log.1", "", byHost + "/d/n2 instead of /d/n1"},
		{"temporary folders", "n1 /d/db /d/xa/f", "n2 /d/db +/d/yb/f", "n1 /d/db /d/zc/f", ""},
		{"tables that clients open", "n1 /d/ib /d/shop/a", "n2 /d/ib /d/shop/b", "", ""},
		{"a segment beside a closed table", "n1 /d/ib /d/t /d/w1", "n2 /d/ib +/d/w2", "n1 /d/ib /d/t /d/w3", ""},
	} {
		first := run(c.first)
		again := first
		if c.again != "" {
			again = run(c.again)
		}
		if m := first.Compare(run(c.other)); m.ByHost != strings.HasPrefix(c.want, byHost) {
			t.Errorf("%s: without a second run, got %q", c.name, m)
		}
		if got := first.Steady(again).Compare(run(c.other)).String(); got != c.want {
			t.Errorf("%s: got %q, want %q", c.name, got, c.want)
		}
	}
}

func TestFootprint_Foresee(t *testing.T) {
	t.Parallel()
	for _, c := range []struct{ name, running, idle, want string }{
		{"NAME@HOST", "n1 /d/mq@n1/q", "n2", "/d/mq@n2"},
		{"with a domain", "n1 /d/mq@n1.example.com/q", "n2", "/d/mq@n2.example.com"},
		{"the package has made one there too", "n1 /d/n1/q", "n2 ~/d/n2", "/d/n2"},
		{"a database like its host", "shop /d/shop/orders", "spare", ""},
		{"a longer name", "n1 /d/mq@n10/q", "n2", ""},
		{"stores that were given up", "n1 /d/mq@localhost/q ~/d/mq@n1", "n2 ~/d/mq@n2", ""},
		{"logs", "n1 /d/n1.log /d/n1-bin.000001", "n2 ~/d/n2.log ~/d/n2-bin.000001", ""},
		{"the same node", "n1 /d/mq@n1/q", "n1 ~/d/mq@n1", ""},
	} {
		if got := run(c.running).Foresee(run(c.idle)).Other; got != c.want {
			t.Errorf("%s: got %q, want %q", c.name, got, c.want)
		}
	}
}

func TestFootprint_Awaits(t *testing.T) {
	t.Parallel()
	want := run("n1 80 443 /d/db")
	for seen, awaited := range map[string]string{
		"n2":                 "to listen on port 80, 443",
		"n2 80 8443 /d/db":   "to listen on port 443",
		"n1 80 8443 /d/db":   "", // Its settings have changed.
		"n1 8443 /d/db":      "to listen on port 80, 443",
		"n2 80 443 /d/lock":  "",
		"n2 80 443 /d/a.log": "to open its data, such as /d/db",
		"n2 80 443 /srv/db":  "",
	} {
		if got := want.Awaits(run(seen)); got != awaited {
			t.Errorf("%s: got %q, want %q", seen, got, awaited)
		}
	}
}

func TestFootprint_NeedsNoPort(t *testing.T) {
	t.Parallel()
	for _, c := range []struct {
		name string
		f    Footprint
		want bool
	}{
		{"not running", Footprint{}, false},
		{"starting", Footprint{Running: true, Age: 10 * time.Second, CPU: time.Second}, false},
		{"idle", Footprint{Running: true, Age: 10 * time.Second}, true},
		{"a busy worker", Footprint{Running: true, Age: time.Hour, CPU: time.Hour}, true},
		{"listening", Footprint{Running: true, Age: time.Hour, Ports: []Port{{Number: 80}}}, false},
	} {
		if got := c.f.NeedsNoPort(time.Minute); got != c.want {
			t.Errorf("%s: got %t", c.name, got)
		}
	}
}

func TestStillRuns(t *testing.T) {
	t.Parallel()
	on := func(node string, failures uint32) *api.Service {
		s := &api.Service{Name: "service:web", State: api.ServiceStarted, OwnerName: node}
		s.Failures.Count = failures
		return s
	}
	if err := StillRuns(on("n1", 1), on("n1", 1)); err != nil {
		t.Errorf("an old failure counts: %v", err)
	}
	for name, now := range map[string]*api.Service{"restarted": on("n1", 2), "moved": on("n2", 1), "removed": nil} {
		if StillRuns(on("n1", 1), now) == nil {
			t.Errorf("a service that was %s is still running", name)
		}
	}
}
