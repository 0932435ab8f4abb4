// This file is the side of the node API that answers other members. ricci's listener accepts the connection, but runs
// without privileges and cannot read the cluster's secret. So it gets the keys from ricci's worker, which runs as
// root, and passes each call on to that worker. A client names the key that it wants to use by a TLS server name.

package peer

import (
	"cmp"
	"context"
	"crypto/tls"
	"net"
	"net/http"
	"net/netip"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"time"

	"github.com/haobox/haobox/internal/cluster/localnode"
	"github.com/haobox/haobox/internal/util/access"
	"github.com/haobox/haobox/internal/util/gate"
	"github.com/haobox/haobox/internal/util/rpc"
	"github.com/haobox/haobox/platform"
)

// These limits of a server are our choice.
const (
	// requestLimit bounds the time from the handshake to the end of the request. A key cannot be used for longer than
	// that after it was replaced.
	requestLimit = 30 * time.Second
	// maxHeader bounds the header of a request, in bytes.
	maxHeader = 4 << 10
	// Unknown server names make a Keyring fetch the credentials fetchBurst times at once, and then once per
	// fetchPause.
	fetchBurst = 20
	fetchPause = time.Second
)

// ErrOtherCluster is a node's refusal of a request that names another cluster.
var ErrOtherCluster = rpc.Errorf("other_cluster", "it belongs to another cluster")

// Credentials are what a listener needs in order to answer members. It cannot read the cluster's secret itself.
type Credentials struct {
	// Node is the name of this node. It is "" if cluster.conf is missing or does not list it.
	Node string `json:"node"`
	// Keys are those that members may use now.
	Keys []Key `json:"keys"`
	// Weak are those of Keys that are made from the passwords in cluster.conf. Other users may know these, so they
	// count only from a privileged port at one of Sources, which are the addresses of the nodes.
	Weak    []Key        `json:"weak,omitempty"`
	Sources []netip.Addr `json:"sources,omitempty"`
	// FirstContact admits a node that has no key yet.
	FirstContact FirstContact `json:"first_contact,omitzero"`
}

// GetCredentials is how ricci's listener gets the Credentials from the worker.
var GetCredentials = rpc.Operation[rpc.None, Credentials]{
	Name: "member.credentials", Summary: "Get the keys by which the listener recognizes members.",
	Permission: access.Root, ReadOnly: true,
}

// Ping does nothing, and so shows that a node can be reached.
var Ping = rpc.Operation[rpc.None, rpc.None]{
	Name: "member.ping", Summary: "Check that the node API answers.", Permission: access.Root, ReadOnly: true,
}

// Host is the node that answers.
type Host struct{ Env platform.Env }

// Ping is the handler of Ping.
func (Host) Ping(_ context.Context, in rpc.None) (rpc.None, error) { return in, nil }

// Credentials is the handler of GetCredentials.
func (h Host) Credentials(ctx context.Context, _ rpc.None) (Credentials, error) {
	conf, _ := localnode.RunningConfig(h.Env) // The key may come before cluster.conf.
	c := Credentials{Keys: Keys(h.Env, conf)}
	c.Weak = weakKeys(h.Env, conf, c.Keys)
	if conf == nil {
		return c, nil
	}
	c.Node, _ = localnode.LocalName(ctx, h.Env, conf) // The keys work without a name.
	if !localnode.StackOf(h.Env).HasNetwork() {
		return c, nil
	}
	if len(c.Weak) > 0 {
		var names []string
		for _, n := range conf.Nodes {
			names = append(names, n.Name)
		}
		c.Sources = Client{Env: h.Env, Conf: conf}.addressesOf(ctx, names)
	}
	c.FirstContact = h.firstContact(ctx, conf, c.Node)
	return c, nil
}

// find returns the key that has a server name, or nil if there is none for a client at this address.
func (c Credentials) find(serverName string, from net.Addr) Key {
	rootOnNode := isRootAt(c.Sources, from)
	for _, k := range c.Keys {
		allowed := rootOnNode || !k.in(c.Weak)
		if k.isNamed(serverName) && allowed {
			return k
		}
	}
	return nil
}

// isRootAt reports whether a client's address shows that it is root on a machine that has one of some addresses: it is
// a privileged port there. A unix socket counts too. The nodes use one if they all share one machine.
func isRootAt(addresses []netip.Addr, from net.Addr) bool {
	if from.Network() == "unix" {
		return true
	}
	source, _ := from.(*net.TCPAddr)
	privileged := source != nil && source.Port < FirstUserPort
	return privileged && slices.Contains(addresses, gate.Address(from.String()))
}

// Keyring finds the key that a client asks for. It never decides by credentials that are older than the question, so
// a new key works at once, and an old one stops working at once. It is safe for concurrent use.
type Keyring struct {
	worker rpc.Endpoint
	latest atomic.Pointer[fetched]
	// fetching is a lock that a context can interrupt. It is held during a fetch. The callers that have waited for it
	// share the next fetch.
	fetching chan struct{}

	mu sync.Mutex
	// turn is the time of the latest fetch for unknown names, which may be in the future. Unused turns are saved up.
	turn time.Time
}

// fetched is the result of one call of GetCredentials.
type fetched struct {
	Credentials
	err   error
	began time.Time
}

// NewKeyring returns a Keyring that gets the credentials from worker.
func NewKeyring(worker rpc.Endpoint) *Keyring {
	k := &Keyring{worker: worker, fetching: make(chan struct{}, 1)}
	k.latest.Store(new(fetched))
	return k
}

// Lookup returns the TLS configuration for a client that has sent a server name. It returns nil if that is not the
// name of a valid key.
func (k *Keyring) Lookup(ctx context.Context, serverName string, from net.Addr) (*tls.Config, error) {
	if !strings.HasSuffix(serverName, nameSuffix) {
		return nil, nil
	}
	asked := time.Now()
	// The cached credentials decide only whether the client has to wait for the rate limit. The answer always comes
	// from fresh ones.
	if k.latest.Load().find(serverName, from) == nil {
		select {
		case <-time.After(time.Until(k.nextTurn(asked))):
		case <-ctx.Done():
			return nil, ctx.Err()
		}
	}
	c, err := k.fetch(ctx, asked)
	if key := c.find(serverName, from); err == nil && key != nil {
		return key.TLS(c.Node)
	}
	return nil, err
}

// nextTurn returns when a client with an unknown server name may cause a fetch. That is a rate limit, so that
// strangers cannot keep the worker busy. All clients that wait share the same turn.
func (k *Keyring) nextTurn(now time.Time) time.Time {
	k.mu.Lock()
	defer k.mu.Unlock()
	if oldest := now.Add(-fetchBurst * fetchPause); k.turn.Before(oldest) {
		k.turn = oldest
	}
	if !k.turn.After(now) {
		k.turn = k.turn.Add(fetchPause)
	}
	return k.turn
}

// fetch returns credentials that were read after a time. Other callers share the result, so the end of ctx does not
// cancel a call that has begun.
func (k *Keyring) fetch(ctx context.Context, after time.Time) (Credentials, error) {
	select {
	case k.fetching <- struct{}{}:
		defer func() { <-k.fetching }()
	case <-ctx.Done():
		return Credentials{}, ctx.Err()
	}
	f := k.latest.Load()
	if !f.began.After(after) {
		f = &fetched{began: time.Now()}
		f.Credentials, f.err = GetCredentials.Call(context.WithoutCancel(ctx), k.worker, rpc.None{})
		k.latest.Store(f)
	}
	return f.Credentials, f.err
}

// ServeMember passes one call on to worker, and closes conn. The handshake must have succeeded with a configuration
// from Keyring.Lookup.
func ServeMember(ctx context.Context, conn *tls.Conn, worker rpc.Endpoint) {
	Serve(ctx, conn, rpc.Handler(fromMember{cmp.Or(NameOf(conn), "a node without a name"), worker}))
}

// fromMember is the endpoint of one member's connection.
type fromMember struct {
	name   string
	worker rpc.Endpoint
}

// Call implements rpc.Endpoint. Empty lines of progress tell the client that this node is alive.
func (m fromMember) Call(ctx context.Context, r rpc.Request, progress func(string)) (rpc.Reply, error) {
	stopHeartbeats := eachHeartbeat(func() { progress("") })
	defer stopHeartbeats()
	r.Node = m.name
	return m.worker.Call(ctx, r, progress)
}

// Serve answers one HTTP request on conn, and closes it. It returns when the handler has.
func Serve(ctx context.Context, conn net.Conn, h http.Handler) {
	defer context.AfterFunc(ctx, func() { conn.Close() })()
	_ = conn.SetDeadline(time.Time{}) // It fails only if conn is closed.
	l := &oneConn{addr: conn.LocalAddr(), next: make(chan net.Conn, 1)}
	l.next <- struct{ net.Conn }{conn} // The server would drop a *tls.Conn whose protocol it does not know.
	s := &http.Server{
		Handler: h, ReadTimeout: requestLimit, MaxHeaderBytes: maxHeader,
		BaseContext: func(net.Listener) context.Context { return ctx },
		ConnState: func(_ net.Conn, state http.ConnState) {
			if state == http.StateClosed {
				close(l.next)
			}
		},
	}
	s.SetKeepAlivesEnabled(false)
	_ = s.Serve(l) // It always ends with net.ErrClosed.
}

// oneConn is a listener for a connection that has already been accepted. The second Accept blocks until next is
// closed, which keeps http.Server.Serve from returning before the connection has ended.
type oneConn struct {
	addr net.Addr
	next chan net.Conn
}

func (l *oneConn) Accept() (net.Conn, error) {
	if conn, ok := <-l.next; ok {
		return conn, nil
	}
	return nil, net.ErrClosed
}

func (l *oneConn) Addr() net.Addr { return l.addr }
func (l *oneConn) Close() error   { return nil }
