//go:build linux

// This file gives tests of the consoles a node that is hostile, broken or of an old release.

package nodetest

import (
	"cmp"
	"context"
	"crypto/tls"
	"net"
	"os"
	"sync"
	"testing"

	"github.com/haobox/haobox/applets/ricci"
	"github.com/haobox/haobox/internal/api"
	"github.com/haobox/haobox/internal/cluster/peer"
	"github.com/haobox/haobox/internal/util/rpc"
	"github.com/haobox/haobox/platform/sizelimit"
)

// Lie returns the reply of a hostile or broken node to a request, or nil for the true one.
type Lie func(rpc.Request) *rpc.Reply

// Output returns the reply whose output is a JSON text.
func Output(text string) *rpc.Reply { return &rpc.Reply{Output: []byte(text)} }

// liar is the rpc.Endpoint of a Lie.
type liar struct {
	lie Lie
	// truth is nil if there is no node behind it.
	truth rpc.Endpoint
}

func (l liar) Call(ctx context.Context, r rpc.Request, progress func(string)) (rpc.Reply, error) {
	if reply := l.lie(r); reply != nil {
		return *reply, nil
	}
	// Without a node, an empty table answers that there is no such operation.
	return cmp.Or(l.truth, rpc.Endpoint(rpc.Table{})).Call(ctx, r, progress)
}

// Tell makes the node answer the calls of its API with a lie from now on.
func (n *Node) Tell(lie Lie) {
	n.t.Helper()
	socket := n.Root + api.NodeAPI.Socket()
	// Move the real socket aside, and listen in its place.
	realSocket := socket + "2"
	check(n.t, os.Rename(socket, realSocket))
	l, err := net.Listen("unix", socket)
	check(n.t, err)
	worker := rpc.Dialer(func(context.Context) (net.Conn, error) { return net.Dial("unix", realSocket) })
	serve(n.t, l, func(conn net.Conn) { peer.Serve(n.t.Context(), conn, rpc.Handler(liar{lie, worker})) })
}

// Age makes the node act like an old release, which refuses all operations that a console calls. That has to be
// simulated, because there is no build of such a release.
func (n *Node) Age() {
	n.t.Helper()
	n.Tell(func(r rpc.Request) *rpc.Reply {
		if r.Console == "" {
			return nil
		}
		return new(rpc.Refuse(rpc.Errorf(rpc.Unsupported, "there is no such operation")))
	})
}

// Attacker starts a server that poses as a node of a cluster, and trusts every client. It answers XML with batch, and
// the API with lie. If lie is nil, it has no API, like the ricci of RHEL 6.
func Attacker(
	t testing.TB, config *tls.Config, cluster string, batch func(*ricci.Request) ricci.Module, lie Lie,
) net.Addr {
	t.Helper()
	config = config.Clone()
	config.NextProtos = nil
	if lie != nil {
		config.NextProtos = []string{peer.Protocol}
	}
	l, err := net.Listen("tcp", "127.0.0.1:0")
	check(t, err)
	serve(t, l, func(raw net.Conn) {
		conn := tls.Server(raw, config)
		if conn.Handshake() == nil && conn.ConnectionState().NegotiatedProtocol == peer.Protocol {
			peer.Serve(t.Context(), conn, rpc.Handler(liar{lie: lie}))
			return
		}
		// The server speaks first, so the first answer is only the greeting.
		a := ricci.Answer{Hello: ricci.Hello{Authenticated: true, Hostname: "n1", Cluster: cluster}}
		for c := ricci.NewConn(conn); c.Send(a.Element()) == nil; {
			e, err := c.Receive(sizelimit.RicciMessage)
			if err != nil {
				return
			}
			r, _ := ricci.ParseRequest(e) // r is never nil, and an attacker answers an invalid request too.
			a.Batch = &ricci.Batch{ID: 1, Modules: []ricci.Module{batch(r)}}
		}
	})
	return l.Addr()
}

// serve handles the connections of l until the test ends.
func serve(t testing.TB, l net.Listener, handle func(net.Conn)) {
	var all sync.WaitGroup
	t.Cleanup(func() { l.Close(); all.Wait() })
	all.Go(func() {
		for conn, err := l.Accept(); err == nil; conn, err = l.Accept() {
			all.Go(func() {
				defer conn.Close()
				defer context.AfterFunc(t.Context(), func() { conn.Close() })()
				handle(conn)
			})
		}
	})
}
