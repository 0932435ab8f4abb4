//go:build linux && system

package rgmanager

import (
	"fmt"
	"os"
	"os/exec"
	"strings"
	"syscall"
	"testing"
	"time"

	"github.com/haobox/haobox/internal/api"
	"github.com/haobox/haobox/internal/cluster"
	"github.com/haobox/haobox/internal/util/cmdtest"
	"github.com/haobox/haobox/platform/corosync/corotest"
)

// scaleLimit bounds each wait of BenchmarkCluster: all its nodes share one machine.
const scaleLimit = 4 * time.Minute

// bigLab is a lab with the real haobox as fenced and rgmanager. Each service is one address.
type bigLab struct {
	*lab
	ring     *corotest.Cluster
	services int
}

// BenchmarkCluster starts a cluster, restarts one rgmanager and lets the first node fail.
// Run it with -benchtime 1x. 32 nodes need about 10 GiB of memory.
func BenchmarkCluster(b *testing.B) {
	corotest.Need(b)
	haobox := cmdtest.Build(b)
	for _, tc := range []struct {
		name            string
		nodes, services int
		domain, network string
	}{
		{"wave", 3, 300, ` domain="first"`, "10.78"}, // all move from n1 to n2
		{"members", 32, 320, "", "10.78"},
		{"services", 32, 10000, "", "127.1"}, // on lo: one bridge would drown in ARP
	} {
		b.Run(tc.name, func(b *testing.B) {
			l := bigLab{lab: newLab(b, tc.nodes, "", ""), services: tc.services}
			l.writeConf(tc.domain, tc.network)
			for _, m := range l.nodes { // as on a real node, /run is not on a disk
				sh(b, "mount -t tmpfs -o mode=755 tmpfs %s/run/haobox", m.root)
				b.Cleanup(func() { sh(b, "umount -l %s/run/haobox", m.root) })
			}
			l.startRing()
			began := time.Now()
			l.startDaemons(haobox)
			last := l.nodes[tc.nodes-1]
			l.awaitServices(last, tc.nodes)
			b.ReportMetric(time.Since(began).Seconds(), "s/cold-start")

			last.kill(syscall.SIGKILL)
			began = time.Now()
			last.run()
			l.awaitServices(last, tc.nodes)
			b.ReportMetric(time.Since(began).Seconds(), "s/restart")

			l.nodes[0].kill(syscall.SIGKILL)
			l.ring.Nodes[0].Cut()
			l.ring.Nodes[0].Kill()
			var fenced os.FileInfo
			l.eventually("n1 is fenced", func() (err error) {
				fenced, err = os.Stat(l.shared + "/fenced")
				return err
			})
			l.awaitServices(last, tc.nodes-1)
			b.ReportMetric(time.Since(fenced.ModTime()).Seconds(), "s/fenced-to-started")
			b.ReportMetric(l.memory("VmRSS"), "MiB")
			b.ReportMetric(l.memory("VmHWM"), "MiB-peak")
		})
	}
}

func (l *bigLab) writeConf(domain, network string) {
	var c strings.Builder
	c.WriteString(`<cluster name="corotest" config_version="1"><totem token="10000"/><clusternodes>`)
	for i, m := range l.nodes {
		fmt.Fprintf(&c, `<clusternode name="%s" nodeid="%d"><fence><method name="m"><device name="d"/></method>`+
			`</fence></clusternode>`, m.name, i+1)
	}
	fmt.Fprintf(&c, `</clusternodes><fencedevices><fencedevice name="d" agent="%s/fence"/></fencedevices><rm>`+
		`<failoverdomains>`, l.shared)
	c.WriteString(`<failoverdomain name="first" ordered="1"><failoverdomainnode name="n1" priority="1"/>` +
		`<failoverdomainnode name="n2" priority="2"/></failoverdomain></failoverdomains>`)
	for i := range l.services {
		fmt.Fprintf(&c, "<service name=\"s%d\"%s><ip address=\"%s.%d.%d\"/></service>\n",
			i, domain, network, 1+i/250, 1+i%250)
	}
	l.write(l.shared+"/fence", "#!/bin/sh\ngrep -q nodename=n1$ && touch "+l.shared+"/fenced\n", 0o755)
	for _, m := range l.nodes {
		l.write(m.root+"/etc/cluster/cluster.conf", c.String()+"</rm></cluster>", 0o600)
	}
}

// startRing starts corosync. The nodes get permanent ARP entries, because all namespaces
// share the kernel's limit of 1,024 learned ones.
func (l *bigLab) startRing() {
	l.ring = corotest.Start(l.t, corotest.Options{Nodes: len(l.nodes), TokenMS: 10000, Idle: true})
	for _, n := range l.ring.Nodes {
		l.inside(n, `ip link set eth0 address 2:0:0:0:0:%d; ip addr add 10.78.0.%[1]d/16 dev eth0
			for i in $(seq %d); do echo neigh replace 10.77.0.$i lladdr 2:0:0:0:0:$i dev eth0; done | ip -batch -`,
			n.ID, len(l.nodes))
	}
	for _, n := range l.ring.Nodes {
		n.Start()
	}
	for _, n := range l.ring.Nodes {
		n.WaitMembers(len(l.nodes))
	}
}

func (l *bigLab) startDaemons(haobox string) {
	for i, m := range l.nodes {
		n := l.ring.Nodes[i]
		n.Daemon(fmt.Sprintf("HAOBOX_ROOT=%s HAOBOX_NODE=%s exec %s fenced -D --join", m.root, m.name, haobox))
		m.start = func(...string) *exec.Cmd { return n.Command(haobox, "rgmanager", "-f") }
		m.run()
	}
}

// awaitServices waits until m sees that many rgmanagers, and every service started on one of them.
func (l *bigLab) awaitServices(m *labNode, members int) {
	pause := 20*time.Millisecond + time.Duration(l.services)*20*time.Microsecond // a long status is expensive
	for end := time.Now().Add(scaleLimit); ; time.Sleep(pause) {
		st, err := m.status()
		working, started := map[cluster.NodeID]bool{}, 0
		for _, n := range st.Nodes {
			if n.RGManager {
				working[n.ID] = true
			}
		}
		for _, s := range st.Services {
			if s.State == api.ServiceStarted && working[s.Owner] {
				started++
			}
		}
		if len(working) == members && started == l.services {
			return
		}
		if time.Now().After(end) {
			l.t.Fatalf("%d of %d rgmanagers, %d of %d services started: %v",
				len(working), members, started, l.services, err)
		}
	}
}

// memory returns the largest value of a field of /proc/PID/status among the surviving
// rgmanagers, in MiB.
func (l *bigLab) memory(field string) (most float64) {
	for _, m := range l.nodes[1:] {
		var kB float64
		if _, err := fmt.Sscan(sh(l.t, "sed -n s/^%s://p /proc/%d/status", field, m.cmd.Process.Pid),
			&kB); err != nil {
			l.t.Fatal(err)
		}
		most = max(most, kB/1024)
	}
	return most
}
