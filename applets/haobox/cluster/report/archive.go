// Package report writes the archive for a support case: logs, configuration, status and history of a node, with all
// secrets removed.
package report

import (
	"archive/tar"
	"context"
	"encoding/json"
	"fmt"
	"io"
	"strings"
	"time"

	"github.com/haobox/haobox/applets/haobox/monitor/doctor"
	"github.com/haobox/haobox/applets/haobox/monitor/why"
	"github.com/haobox/haobox/internal/api"
	"github.com/haobox/haobox/platform/systemd"
)

// Source is something to gather: one of Path, Command and Ask is set.
type Source struct {
	// Name is that of the file in the archive.
	Name string
	// Path is a file of the machine.
	Path string
	// Command is a program with its arguments. Ours says that the program is an applet of this binary.
	Command []string
	Ours    bool
	// Ask gets the text from one of our daemons.
	Ask func(context.Context, api.Client) ([]byte, error)
	// Limit is how long it may take, 0 for the usual.
	Limit time.Duration
}

// jsonSource returns the source that has a daemon's answer as one line of JSON.
func jsonSource[T any](name string, query api.Query[T]) Source {
	return Source{Name: name, Ask: func(ctx context.Context, c api.Client) ([]byte, error) {
		answer, err := query.Call(ctx, c)
		if err != nil {
			return nil, err
		}
		// The archive is sent to outsiders, so leave out what applications have written.
		if holder, ok := any(answer).(api.OutputHolder); ok {
			holder.Withhold(api.Stranger)
		}
		text, err := json.Marshal(answer)
		return append(text, '\n'), err
	}}
}

// Sources lists what to collect on every node. The caller adds the histories, logs and configuration files, whose
// names vary.
func Sources() []Source {
	ours := func(name string, command ...string) Source { return Source{Name: name, Command: command, Ours: true} }
	program := func(name string, command ...string) Source { return Source{Name: name, Command: command} }
	file := func(name, path string) Source { return Source{Name: name, Path: path} }
	findings := ours("status/doctor.txt", "haobox", "doctor")
	findings.Limit = doctor.Limit
	out := []Source{
		findings,
		ours("status/version.txt", "haobox", "--version"),
		ours("status/overview.txt", "haobox", "status", "--no-output"),
		ours("status/times.txt", "haobox", "doctor", "--times"),
		ours("status/clustat.txt", "clustat"), ours("status/cman.txt", "cman_tool", "status"),
		ours("status/nodes.txt", "cman_tool", "nodes", "-a"),
		ours("status/fence-domain.txt", "fence_tool", "ls", "-n"), ours("status/quorum-disks.txt", "mkqdisk", "-L"),
		ours("history/fencing.json", "fence_history", "--json"),
		// This is the list, and not the saved record of operations. That has command lines, in which passwords cannot
		// be identified.
		ours("history/operations.json", "haobox", "cluster", "operation", "list", "--json"),
		jsonSource("status/rgmanager.json", api.GetStatus),
		{Name: "status/metrics.txt", Ask: api.GetMetrics(api.RGManager).Call},
		jsonSource("status/qdiskd.json", api.GetDiskStatus),
		{Name: "log/rgmanager.debug", Ask: api.GetDump(api.RGManager).Call},
		{Name: "log/fenced.debug", Ask: api.GetDump(api.Fenced).Call},
		{Name: "log/qdiskd.debug", Ask: api.GetDump(api.Qdiskd).Call},
		program("log/journal.txt", "journalctl", "--no-pager", "-o", "short-precise", "-n", "50000", "-u", "haobox-*",
			"-u", "corosync", "-u", "pacemaker", "-u", "dlm"),
		program("log/kernel.txt", "dmesg", "-T"),
		program("machine/units.txt", systemd.Program, "--no-pager", "--full", "status", "haobox-*", "corosync"),
		program("machine/corosync.txt", "corosync", "-v"), program("machine/links.txt", "corosync-cfgtool", "-s"),
		program("machine/quorum.txt", "corosync-quorumtool", "-s"),
		program("machine/addresses.txt", "ip", "-s", "address"), program("machine/routes.txt", "ip", "route"),
		program("machine/sockets.txt", "ss", "-uanp"),
		program("machine/disks.txt", "lsblk", "-o", "NAME,SIZE,TYPE,FSTYPE,MOUNTPOINT"),
		program("machine/kernel.txt", "uname", "-a"), program("machine/uptime.txt", "uptime"),
		file("machine/os-release", "/etc/os-release"), file("machine/hosts", "/etc/hosts"),
		file("machine/mounts", "/proc/mounts"), file("machine/memory", "/proc/meminfo"),
		file("machine/sysinfo", "/proc/sysinfo"), file("config/corosync.conf", "/etc/corosync/corosync.conf"),
		file("config/dlm.conf", "/etc/dlm/dlm.conf"),
		file("config/smapi.conf", "/etc/haobox/smapi.conf"),
	}
	// Each unit also gets a journal file of its own, so that no unit pushes out the lines of another.
	for _, unit := range []string{"corosync", "haobox-fenced", "haobox-qdiskd", "haobox-rgmanager", "haobox-ricci",
		"haobox-ricci-worker"} {
		own := program("log/journal-"+unit+".txt", "journalctl", "--no-pager", "-o", "short-precise", "-n",
			"5000", "-u", unit)
		if unit == "haobox-rgmanager" {
			// The servers of all services log in this unit too, so select the lines of rgmanager itself.
			own.Command = append(own.Command, "-t", "rgmanager", "_UID=0")
		}
		out = append(out, own)
	}
	return out
}

// historySource returns the source that has the text of "haobox why --no-output" about a node or service. It asks
// within ctx, which is that of the asker.
func historySource(ctx context.Context, asker why.Asker, subject string, zone *time.Location) Source {
	ask := func(context.Context, api.Client) ([]byte, error) {
		answer, err := asker.Explain(ctx, subject)
		if err != nil {
			return fmt.Appendf(nil, "haobox why: %v\n", err), nil
		}
		if holder, ok := answer.(api.OutputHolder); ok {
			holder.Withhold(api.Stranger)
		}
		return []byte(answer.Text(zone)), nil
	}
	return Source{Name: "history/" + strings.Map(fileRune, subject) + ".txt", Ask: ask}
}

// fileRune keeps the name of a service from being a path.
func fileRune(r rune) rune {
	if r == '/' || r < ' ' {
		return '_'
	}
	return r
}

// Entry is a file of the archive. Fault says why it is not there, or not whole.
type Entry struct {
	Name, Fault string
	Size        int
}

// Index is the first thing to read in the archive: what is in it, what is not, and
// how to get the same of the other nodes.
func Index(host string, at time.Time, entries []Entry, others []string) string {
	var b strings.Builder
	fmt.Fprintf(&b, "haobox cluster report of %s, %s\n\nPasswords and other secrets are replaced by ***. "+
		"Host names, addresses and names of services are not.\n", host, at.Format(time.RFC3339))
	b.WriteString(
		"log/journal.txt has the last 50,000 lines of all units, and log/journal-UNIT.txt the last 5,000 of one.\n")
	if len(others) > 0 {
		b.WriteString("\nThe history of services and of fencing is that of the whole cluster, " +
			"and status/doctor.txt compares the nodes. For the\nlogs of the others:\n\n")
		for _, n := range others {
			fmt.Fprintf(&b, "  ssh root@%s haobox cluster report -o - > haobox-%[1]s.tar.gz\n", n)
		}
	}
	b.WriteString("\n")
	for _, e := range entries {
		fmt.Fprintf(&b, "%-32s  %8d bytes", e.Name, e.Size)
		if e.Fault != "" {
			b.WriteString("  " + strings.TrimSpace(e.Fault))
		}
		b.WriteString("\n")
	}
	return b.String()
}

// addFile adds a file that only root can read.
func addFile(archive *tar.Writer, name, text string, at time.Time) error {
	// The writer would round up, and tar warns of a time in the future.
	at = at.Truncate(time.Second)
	err := archive.WriteHeader(&tar.Header{Name: name, Mode: 0o600, Size: int64(len(text)), ModTime: at})
	if err != nil {
		return err
	}
	_, err = io.WriteString(archive, text)
	return err
}
