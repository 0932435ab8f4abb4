package confcheck

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"io/fs"
	"net/netip"
	"os"
	"slices"
	"strings"
	"time"

	"github.com/haobox/haobox/internal/cluster/localnode"
	"github.com/haobox/haobox/internal/config"
	"github.com/haobox/haobox/internal/config/confchange"
	"github.com/haobox/haobox/internal/config/corosyncconf"
	"github.com/haobox/haobox/internal/daemon"
	"github.com/haobox/haobox/internal/quorumdisk/device"
	"github.com/haobox/haobox/internal/util/xmldoc"
	"github.com/haobox/haobox/platform"
	"github.com/haobox/haobox/platform/blockdev"
	"github.com/haobox/haobox/platform/corosync"
	"github.com/haobox/haobox/platform/host"
)

// testLimit bounds "corosync -t", which looks up the names of all nodes. Our choice.
const testLimit = 20 * time.Second

// Plan returns what the cluster that runs on this node makes of a file. It is empty if none runs.
func Plan(ctx context.Context, env platform.Env, doc *xmldoc.Document) (p confchange.Plan, err error) {
	old, err := localnode.ReadConfig(env, config.RunningPath, localnode.Running)
	if errors.Is(err, fs.ErrNotExist) {
		return p, nil
	} else if err != nil {
		return p, err
	}
	// The sample cluster, or that of somebody else: a new file may be the remedy.
	if m, err := localnode.Match(ctx, env, old, corosync.Config{}); err != nil || m.Connect() != nil {
		return p, err
	}
	next := config.Decode(doc)
	live, err := daemon.Live(ctx, env, old, next)
	if err != nil || len(live.Members) == 0 {
		return p, err
	}
	p = confchange.Compare(old, next, live)
	if p.Err() == nil && len(p.Differences) > 0 && localnode.OnCorosync(env) {
		m := machine{ctx, env, old, next, &p}
		m.addresses()
		m.disk()
		m.corosync()
	}
	return p, nil
}

// machine refuses what this machine lacks for a file.
type machine struct {
	ctx       context.Context
	env       platform.Env
	old, next *config.Config
	plan      *confchange.Plan
}

func names(n *config.Node) (out []string) {
	if n == nil {
		return nil
	}
	for _, e := range append([]*xmldoc.Element{n.Elem}, n.Elem.ChildrenNamed("altname")...) {
		out = append(out, e.Get("name"))
	}
	return out
}

// addresses checks the names that are new.
func (m machine) addresses() {
	local, _ := localnode.LocalName(m.env, m.old) // if the host has another name, corosync reports a missing address
	own := func(a netip.Addr) bool { return slices.Contains(host.Local(), a.Unmap()) }
	for _, n := range m.next.Nodes {
		for _, name := range names(&n) {
			if slices.Contains(names(m.old.Node(n.Name)), name) {
				continue
			}
			switch found, _ := host.Addresses(m.ctx, m.env.Runner, name); { // no answer is not an address
			case len(found) == 0:
				m.plan.Refuse("there is no address for the new name "+name,
					"add it to /etc/hosts or to the name service")
			case n.Name == local && !slices.ContainsFunc(found, own):
				m.plan.Refuse(fmt.Sprintf("%s is not an address of node %s", name, local),
					"set up that interface first")
			}
		}
	}
}

// disk looks for a quorum disk that is new.
func (m machine) disk() {
	const remedy = `attach it to all nodes, and label it with "mkqdisk -c DEVICE -l LABEL"`
	switch q := m.next.Quorumd; {
	case q == nil || m.old.Quorumd != nil:
	case q.Label != "":
		found, _ := device.LabelledDisk(blockdev.SystemRoots(m.env.FS.Path), q.Label, func(string, error) {})
		if len(found) == 0 {
			m.plan.Refuse("no disk has the label "+q.Label, remedy)
		}
	default:
		if _, err := device.ProbeDisk(m.env.FS.Path(q.Device)); err != nil {
			m.plan.Refuse(fmt.Sprintf("%s is not a quorum disk: %v", q.Device, err), remedy)
		}
	}
}

// corosync asks corosync whether it would start with the file.
func (m machine) corosync() {
	const what = "corosync cannot run with this file"
	o := corosyncconf.Options{Crypto: localnode.Crypto(m.env)}
	if err := localnode.ForCorosync(m.ctx, m.env, m.next, &o); err != nil {
		m.plan.Refuse(what, err.Error())
	}
	text, notes := corosyncconf.Translate(m.next, o)
	if i := slices.IndexFunc(notes, func(n corosyncconf.Note) bool { return n.Fatal }); i >= 0 {
		m.plan.Refuse(what, notes[i].Text)
	}
	old := *m.old
	old.Version = m.next.Version
	if before, _ := corosyncconf.Translate(&old, o); m.plan.Err() != nil || bytes.Equal(before, text) {
		return
	}
	file := fmt.Sprintf("%s/corosync.conf.%d-%d", daemon.RunDir, os.Getpid(), m.env.Clock.Now().UnixNano())
	// In corosync's own log, the end of the test would look like the end of corosync.
	aside := strings.NewReplacer("to_stderr: no", "to_stderr: yes", "to_syslog: yes", "to_syslog: no",
		"to_logfile: yes", "to_logfile: no")
	if err := m.env.FS.WriteFile(file, []byte(aside.Replace(string(text))), 0o600); err != nil {
		m.plan.Refuse("corosync cannot test this file", err.Error())
		return
	}
	defer m.env.FS.Remove(file)
	var out strings.Builder
	res, err := m.env.Runner.Run(m.ctx,
		platform.Cmd{Path: "corosync", Args: []string{"corosync", "-t", "-c", m.env.FS.Path(file)},
			Stdout: &out, Stderr: &out, Limit: testLimit})
	if err == nil && !res.OK() { // if it cannot be run, the reload has the last word
		m.plan.Refuse(what, complaint(out.String()))
	}
}

// complaint picks the reason out of what "corosync -t" has printed.
func complaint(out string) string {
	if _, why, found := strings.Cut(out, "parse error in config: "); found {
		out, _, _ = strings.Cut(why, "\n")
	}
	return strings.Join(strings.Fields(out), " ")
}
