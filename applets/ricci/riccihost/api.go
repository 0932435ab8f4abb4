//go:build linux

// This file is the worker's part of the node API, the operations that commands, consoles and other nodes call on this
// node. The worker is the process of ricci that carries them out.

package riccihost

import (
	"cmp"
	"context"
	"crypto/rand"
	"crypto/tls"
	"fmt"
	"net"
	"os"
	"path"

	"github.com/haobox/haobox/applets/ricci/server"
	"github.com/haobox/haobox/internal/api"
	"github.com/haobox/haobox/internal/cluster/configapply"
	"github.com/haobox/haobox/internal/cluster/localnode"
	"github.com/haobox/haobox/internal/cluster/peer"
	"github.com/haobox/haobox/internal/daemon"
	"github.com/haobox/haobox/internal/util/access"
	"github.com/haobox/haobox/internal/util/rpc"
	"github.com/haobox/haobox/platform/transport"
)

// nodeAPI is the table of operations as the worker serves it.
type nodeAPI struct {
	table       rpc.Table
	configApply *configapply.Node
	log         server.Log
}

// Call implements rpc.Endpoint. It refuses a request for another cluster, and logs who changes something.
func (n nodeAPI) Call(ctx context.Context, r rpc.Request, progress func(string)) (rpc.Reply, error) {
	// Only a trusted client can cause this warning: the listener passes on a guest's request without a cluster.
	if r.Cluster != "" {
		if own := n.configApply.OwnCluster(ctx); own != nil && own.Name != r.Cluster {
			n.log.Warnf("refusing a request for cluster %.40q: this node belongs to %q", r.Cluster, own.Name)
			return rpc.Refuse(peer.ErrOtherCluster), nil
		}
	}
	row, err := n.table.Find(r.Operation)
	if err != nil || row.ReadOnly { // The table refuses an unknown operation itself.
		return n.table.Call(ctx, r, progress)
	}
	if r.Node != "" && r.User == "" { // The calling member has logged the operation to which this step belongs.
		return n.table.Call(ctx, r, progress)
	}
	// A guest is a client without any trust, which could fill the log. The handlers log what an invited machine does.
	if r.Guest.IsValid() {
		return n.table.Call(ctx, r, progress)
	}
	what := server.Describe(n.table, r)
	who := fmt.Sprintf("user %.255q from %.255q", r.User, cmp.Or(r.Console, r.Node, "this node"))
	n.log.Infof("%s: begins; %s", what, who)
	reply, err := n.table.Call(ctx, r, progress)
	switch { // A table puts every failure into the reply, so err need not be looked at.
	case reply.Error == nil:
		n.log.Infof("%s: done; %s", what, who)
	case row.RootOnly() || row.Permission == access.Administer:
		// Users who may only view can read this log, so the error's text is left out.
		n.log.Infof("%s: not done: %s; %s", what, reply.Error.Code, who)
	default:
		n.log.Infof("%s: not done: %.1000q; %s", what, api.WithoutAnswers(reply.Error.Text), who)
	}
	return reply, err
}

// serveEmbedded serves the node API to the other nodes of the embedded engine. Those nodes have no network, so they
// call the worker at a unix socket, without a listener in between.
func (h *daemonHost) serveEmbedded(ctx context.Context, d *daemon.Daemon, operations rpc.Endpoint) error {
	own, _ := peer.Host{Env: h.env}.Credentials(ctx, rpc.None{}) // It never fails.
	name := cmp.Or(own.Node, h.env.Getenv(localnode.NodeVariable))
	socket := localnode.StackOf(h.env).PeerSocket(name)
	if name == "" || socket == "" {
		return nil
	}
	// TLS falls back on these settings if the keyring does not know the caller's key. They have a random key, so that
	// handshake fails.
	settings, err := peer.DeriveKey([]byte(rand.Text()), "strangers").TLS("")
	if err != nil {
		return err
	}
	keyring := peer.NewKeyring(operations)
	settings.GetConfigForClient = func(hello *tls.ClientHelloInfo) (*tls.Config, error) {
		return keyring.Lookup(ctx, hello.ServerName, hello.Conn.RemoteAddr())
	}
	if err := os.MkdirAll(path.Dir(socket), 0o700); err != nil {
		return err
	}
	l, err := transport.Listen(ctx, transport.Endpoint{Scheme: transport.Unix, Host: socket}, nil)
	if err != nil {
		return err
	}
	serve(ctx, d, l, func(raw net.Conn) {
		if conn := tls.Server(raw, settings); conn.HandshakeContext(ctx) == nil {
			peer.ServeMember(ctx, conn, operations)
		}
	})
	return nil
}
