//go:build linux

package riccihost

import (
	"context"
	"strings"
	"time"

	"github.com/haobox/haobox/internal/admin/monitor/status"
	"github.com/haobox/haobox/internal/admin/node/lifecycle"
	"github.com/haobox/haobox/internal/admin/nodeapi/clusterops"
	"github.com/haobox/haobox/internal/admin/security/clustertrust"
	"github.com/haobox/haobox/internal/api"
	"github.com/haobox/haobox/internal/cluster/configapply"
	"github.com/haobox/haobox/internal/cluster/trust/truststore"
	"github.com/haobox/haobox/internal/config"
	"github.com/haobox/haobox/internal/console/modclusterd"
	"github.com/haobox/haobox/internal/console/ricci"
	"github.com/haobox/haobox/internal/console/ricci/server"
	"github.com/haobox/haobox/internal/util/idle"
	"github.com/haobox/haobox/internal/util/xmldoc"
	"github.com/haobox/haobox/platform"
	"github.com/haobox/haobox/platform/transport"
)

// machine is what the worker needs of this one. It is safe for concurrent use.
type machine struct {
	env     platform.Env
	rollout *configapply.Node
}

func newMachine(env platform.Env, node *configapply.Node) *machine {
	return &machine{env: env, rollout: node}
}

// worker returns a worker for this machine that has not been loaded.
func (m *machine) worker(log server.Log) *server.Worker {
	return &server.Worker{
		Env: m.env, Log: log, Dir: truststore.QueueDir, Rollout: m.rollout,
		Fence: m.fence, Hello: m.hello, Status: m.status, LockConfig: m.lockConfig,
		Authenticated: func() { m.recordClients(log) },
		CheckStop:     lifecycle.Handlers{Node: clusterops.Local{Node: m.rollout}}.CheckStop,

		ReleaseDatabases: clustertrust.ReleaseDatabases,
	}
}

// recordClients records a new client in the background, and whether it belongs to a node.
func (m *machine) recordClients(log server.Log) {
	const delay = time.Second // Our choice: the listener stores the certificate when it has the worker's answer.
	release := idle.Hold()
	time.AfterFunc(delay, func() {
		defer release()
		if err := (clustertrust.Cluster{Env: m.env}).RecordClients(context.Background()); err != nil {
			log.Warnf(`cannot record a new client; "haobox security trust sync" tries again: %v`, err)
		}
	})
}

// compatOS is what the original luci has to read to know the cluster suite of this
// node: it looks for the code name of RHEL 6.
const compatOS = "Red Hat Enterprise Linux Server release 6.10 (Santiago)"

func (m *machine) hello() ricci.Hello {
	h := ricci.Hello{OS: compatOS}
	h.Hostname, _ = m.env.Hostname()
	if text, err := m.env.FS.ReadFile("/etc/os-release"); err == nil { // os-release(5)
		for line := range strings.Lines(string(text)) {
			if v, is := strings.CutPrefix(strings.TrimSpace(line), "PRETTY_NAME="); is {
				h.RealOS = strings.Trim(v, `"'`)
			}
		}
	}
	if c := status.Conf(m.env); c != nil {
		h.Cluster, h.Alias = c.Name, c.Alias
	}
	return h
}

// status is what modclusterd knows of all nodes, or without it this node alone.
func (m *machine) status(ctx context.Context) (*xmldoc.Element, error) {
	if e, err := m.modclusterd(ctx); err == nil {
		return e, nil
	}
	c, err := modclusterd.LocalView(ctx, m.env, server.QuestionLimit)
	if err != nil {
		return nil, err
	}
	return c.Element(), nil
}

func (m *machine) modclusterd(ctx context.Context) (*xmldoc.Element, error) {
	d := transport.Dialer{
		Endpoint: transport.Endpoint{Scheme: transport.Unix, Host: m.env.FS.Path(api.ModclusterdSocket)},
		Clock:    m.env.Clock,
	}
	conn, err := d.Dial(ctx)
	if err != nil {
		return nil, err
	}
	defer conn.Close()
	_ = conn.SetDeadline(m.env.Clock.Now().Add(2 * server.QuestionLimit)) // it asks as we would
	if _, err := conn.Write([]byte("GET")); err != nil {
		return nil, err
	}
	return ricci.NewConn(conn).Receive(ricci.MaxMessage)
}

func (m *machine) lockConfig(ctx context.Context) (func(), error) {
	return configapply.Lock(ctx, m.env, config.Path)
}
