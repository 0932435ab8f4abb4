//go:build linux && (integration || system)

package luci

import (
	"cmp"
	"encoding/pem"
	"fmt"
	"net/http"
	"os"
	"strings"
	"testing"

	"github.com/haobox/haobox/applets/haobox/monitor/status"
	"github.com/haobox/haobox/applets/ricci"
	"github.com/haobox/haobox/applets/ricci/nodetest"
	"github.com/haobox/haobox/conf/config"
	"github.com/haobox/haobox/internal/cluster/trust"
	"github.com/haobox/haobox/internal/cluster/trust/truststore"
)

func (m machine) contact() Node { return Node{Name: m.Name, Host: m.Host, Port: ricci.Port} }

// uses waits until the daemons of the node have activated a version of cluster.conf.
func (m machine) uses(t *testing.T, version int) {
	t.Helper()
	want := fmt.Sprintf(`config_version="%d"`, version)
	nodetest.Eventually(t, func() string { return want + " in use on " + m.Name }, func() bool {
		return strings.Contains(m.Read(config.RunningPath), want)
	})
}

// hold makes the stop of a script wait until release is called.
func (m machine) hold(t *testing.T, script string) (release func()) {
	m.Write("/run/"+script+".held", "")
	return func() { check(t, os.Remove(m.Root+"/run/"+script+".held")) }
}

// reinstall gives the node a new certificate, and returns its fingerprint.
func (m machine) reinstall(t *testing.T) string {
	const file = truststore.CertDir + "/cacert.pem"
	m.StopListener()
	check(t, os.Remove(m.Root+file))
	m.StartListener()
	block, _ := pem.Decode([]byte(m.Read(file)))
	return trust.ID(block.Bytes)
}

// has waits until the node's cluster.conf has each text, or lacks it if it begins with "!".
func (m machine) has(t *testing.T, texts ...string) {
	t.Helper()
	nodetest.Eventually(t, func() string { return fmt.Sprintf("%q in\n%s", texts, m.file()) },
		func() bool { return holds(m.file(), texts) })
}

// install starts nodes that run only ricci, and the z/VM of their fence device.
func install(t *testing.T, conf string, names ...string) (all []machine) {
	w := nodetest.New(t)
	var guests []string
	for i := range strings.Count(conf, "<device ") {
		guests = append(guests, fmt.Sprint("G", i+1))
	}
	var zvm *nodetest.ZVM
	if len(guests) > 0 {
		zvm = w.StartZVM("me:fence-hush", append(guests, "SPARE")...)
		conf = strings.Replace(conf, `ipport="9"`, fmt.Sprintf("ipport=%q", zvm.Port), 1)
	}
	for _, name := range names {
		all = append(all, machine{w.Add(name, conf), w, zvm})
	}
	return all
}

// run makes members of the nodes. The first one starts the services, because the guests
// of the others are logged off.
func run(all []machine) []machine {
	for i, m := range all {
		if guest := fmt.Sprint("G", i+1); strings.Contains(m.Read(config.Path), `"`+guest+`"`) {
			m.zvm.Logon(guest)
		}
		m.Join()
		m.Run("haobox", "status", "--wait-for", "web=started")
	}
	for _, m := range all {
		m.AwaitProofs()
	}
	return all
}

// manage runs a cluster, and adds it to luci.
func (c *console) manage(conf string, names ...string) []machine {
	return c.add(run(install(c.t, conf, names...)))
}

// manageStopped is manage for nodes that run only ricci.
func (c *console) manageStopped(conf string, names ...string) []machine {
	return c.add(install(c.t, conf, names...))
}

// add adds a cluster as the command line does.
func (c *console) add(all []machine) []machine {
	c.t.Helper()
	var nodes []Node
	for _, m := range all {
		nodes = append(nodes, m.contact())
	}
	name, err := New(c.Options).Import(c.t.Context(), nodes, ricciPassword)
	check(c.t, err)
	c.settle(name, func(*status.Status) bool { return true })
	return all
}

// target returns the address to which a button posts.
func (b *browser) target(label string) string {
	b.t.Helper()
	n := b.find(b.doc, label, "button")
	return cmp.Or(attr(n, "formaction"), attr(b.formOf(n), "action"))
}

// awaitsFailure is sees for the error of a button. On a slow machine, that comes later as a task.
func (b *browser) awaitsFailure(texts ...string) *browser {
	b.t.Helper()
	if b.status == http.StatusOK {
		b.awaits("Failed while")
	}
	return b.sees(texts...)
}

func (b *browser) apply() *browser {
	b.t.Helper()
	return b.open("/cluster/c/review").click("Apply").sees("is applied")
}

// force is apply for a change that the preflight refuses.
func (b *browser) force() *browser {
	b.t.Helper()
	return b.open("/cluster/c/review").click("Apply Anyway", "Apply Anyway").sees("is applied")
}

// enter fills in the row of a node.
func (b *browser) enter(row int, m machine, password string) *browser {
	b.t.Helper()
	in := fmt.Sprintf("Node %d > ", row)
	return b.fill(in+"Node Name", m.Name, in+"Password", password, in+"Ricci Hostname", m.Host)
}
