//go:build linux

// This file connects ricci's worker to the real node. ricci is the agent through which the web console, luci, manages
// a node. Its listener talks to the network, and its worker runs as root and carries out the requests.

package riccihost

import (
	"context"
	"time"

	"github.com/haobox/haobox/applets/haobox/monitor/status"
	"github.com/haobox/haobox/applets/haobox/node/lifecycle"
	"github.com/haobox/haobox/applets/haobox/nodeapi/clusterops"
	"github.com/haobox/haobox/applets/haobox/security/clustertrust"
	"github.com/haobox/haobox/applets/ricci"
	"github.com/haobox/haobox/applets/ricci/modclusterd"
	"github.com/haobox/haobox/applets/ricci/server"
	"github.com/haobox/haobox/conf/config"
	"github.com/haobox/haobox/internal/api"
	"github.com/haobox/haobox/internal/cluster/configapply"
	"github.com/haobox/haobox/internal/cluster/trust/truststore"
	"github.com/haobox/haobox/internal/util/idle"
	"github.com/haobox/haobox/internal/util/xmldoc"
	"github.com/haobox/haobox/platform"
	"github.com/haobox/haobox/platform/shellvars"
	"github.com/haobox/haobox/platform/sizelimit"
	"github.com/haobox/haobox/platform/transport"
)

// daemonHost gives the worker what it needs of the real node. It is safe for concurrent use.
type daemonHost struct {
	env         platform.Env
	configApply *configapply.Node
}

func newDaemonHost(env platform.Env, node *configapply.Node) *daemonHost {
	return &daemonHost{env: env, configApply: node}
}

// worker returns a worker for this machine. The caller must call its Load.
func (h *daemonHost) worker(log server.Log) *server.Worker {
	return &server.Worker{
		Env: h.env, Log: log, Dir: truststore.QueueDir, ConfigApply: h.configApply,
		Fence: h.fence, Hello: h.hello, Status: h.status, LockConfig: h.lockConfig,
		Authenticated: func() { h.recordClients(log) },
		CheckStop:     lifecycle.Handlers{Node: clusterops.Local{Node: h.configApply}}.CheckStop,

		ReleaseDatabases: clustertrust.ReleaseDatabases,
	}
}

// recordClients updates the cluster's records of trusted clients in the background, after a client has authenticated.
func (h *daemonHost) recordClients(log server.Log) {
	// The listener stores the client's certificate only after the worker has accepted the password, so wait for that.
	// idle.Hold keeps the process from exiting as idle in the meantime.
	const delay = time.Second
	release := idle.Hold()
	time.AfterFunc(delay, func() {
		defer release()
		if err := (clustertrust.Cluster{Env: h.env}).RecordClients(context.Background()); err != nil {
			log.Warnf(`cannot record a new client; "haobox security trust sync" tries again: %v`, err)
		}
	})
}

// compatOS is what the original luci has to read to know the cluster suite of this
// node: it looks for the code name of RHEL 6.
const compatOS = "Red Hat Enterprise Linux Server release 6.10 (Santiago)"

// hello describes this node to a client. What cannot be found out is left empty.
func (h *daemonHost) hello() ricci.Hello {
	hello := ricci.Hello{OS: compatOS}
	hello.Hostname, _ = h.env.Hostname()
	release, _ := shellvars.Read(h.env.FS, "/etc/os-release") // os-release(5)
	hello.RealOS = release.Values["PRETTY_NAME"]
	if c := status.Conf(h.env); c != nil {
		hello.Cluster, hello.Alias = c.Name, c.Alias
	}
	return hello
}

// status returns the state of all nodes from the monitoring daemon modclusterd. If that does not answer, it returns
// the state as this node alone sees it.
func (h *daemonHost) status(ctx context.Context) (*xmldoc.Element, error) {
	if e, err := h.modclusterd(ctx); err == nil {
		return e, nil
	}
	c, err := modclusterd.LocalView(ctx, h.env, server.QuestionLimit)
	if err != nil {
		return nil, err
	}
	return c.Element(), nil
}

func (h *daemonHost) modclusterd(ctx context.Context) (*xmldoc.Element, error) {
	d := transport.Dialer{
		Endpoint: transport.Endpoint{Scheme: transport.Unix, Host: h.env.FS.Path(api.ModclusterdSocket)},
		Clock:    h.env.Clock,
	}
	conn, err := d.Dial(ctx)
	if err != nil {
		return nil, err
	}
	defer conn.Close()
	// modclusterd first asks the daemons for their state, so it gets the time for two questions. SetDeadline fails
	// only for a closed connection, and then the write fails too.
	_ = conn.SetDeadline(h.env.Clock.Now().Add(2 * server.QuestionLimit))
	if _, err := conn.Write([]byte("GET")); err != nil {
		return nil, err
	}
	return ricci.NewConn(conn).Receive(sizelimit.RicciMessage)
}

func (h *daemonHost) lockConfig(ctx context.Context) (func(), error) {
	return configapply.Lock(ctx, h.env, config.Path)
}
