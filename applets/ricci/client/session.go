// This file is the client of ricci, the management agent on each node, for commands such as ccs. A Dialer connects to
// a node, makes sure that it is the right node (contact.go), and authenticates. The result is a Session. "The
// original" is the cluster suite of RHEL 6.

package client

import (
	"cmp"
	"context"
	"crypto/tls"
	"errors"
	"fmt"
	"net"
	"path"
	"strconv"
	"sync"
	"time"

	"github.com/haobox/haobox/applets/ricci"
	"github.com/haobox/haobox/conf/config"
	"github.com/haobox/haobox/internal/cluster/peer"
	"github.com/haobox/haobox/internal/cluster/trust/identity"
	"github.com/haobox/haobox/internal/util/parallel"
	"github.com/haobox/haobox/internal/util/prompt"
	"github.com/haobox/haobox/internal/util/xmldoc"
	"github.com/haobox/haobox/platform"
	"github.com/haobox/haobox/platform/sizelimit"
)

// These are the limits of a Session.
const (
	// authLimit bounds the check of a password. Our choice: the check takes longer after wrong ones.
	authLimit = 2 * time.Minute
	// callLimit bounds a request: the original luci waits as long for the longest one.
	callLimit = 10 * time.Minute
)

// maxSessionAnswer, in bytes, has room for the largest message and what TLS adds to it.
var maxSessionAnswer = 2 * sizelimit.RicciMessage.Max()

// Dialer opens sessions for one command that a person runs, such as ccs. It is safe for concurrent use.
//
// Nothing secret goes to a node before it has proved who it is: by the cluster's key, or by
// a certificate that somebody has checked. The key also lets the client in. Without it, a
// node that does not know the client's certificate wants the password of its user ricci, once.
type Dialer struct {
	// Force makes a node activate a new cluster.conf even if its checks of that file find problems.
	Force bool
	Env   platform.Env
	// Dir has cacert.pem and privkey.pem, the client's certificate; "" is ~/.ccs,
	// where they are made if they are missing.
	Dir string
	// Port is that of ricci on all nodes; 0 is ricci.Port.
	Port int
	// Password is that of all nodes; "" asks for each.
	Password string
	// Alternate returns further names of a host, which are tried if it does not answer. It may be nil.
	Alternate func(host string) []string
	// Debug prints what is sent and received, without passwords.
	Debug bool
	// Fingerprints are accepted at a first contact. If there are any, nobody is asked about others.
	Fingerprints Fingerprints
	// Cluster is the one that the next sessions are meant for. "" is whichever the host belongs to.
	Cluster string

	// dial is nil except in tests, whose clock cannot wait for a real network.
	dial DialFunc

	// mu guards certificate and the files in ~/.ccs.
	mu          sync.Mutex
	certificate *tls.Certificate
	// prompter has a lock of its own: other nodes go on while a person types.
	prompter prompt.Prompter
	// prompting keeps the questions about one node together, for answers that come from a pipe.
	prompting sync.Mutex

	// key proves membership of this machine's cluster, or is nil. clusterKey reads it once.
	readKey sync.Once
	key     peer.Key
	// source is the session whose cluster.conf has named the nodes of the next sessions, or nil. Follow sets it.
	source *Session
	// origin is the name that the node of source has in that cluster.conf.
	origin string
}

// Session is a connection to a node that has proved who it is, and that trusts this client.
type Session struct {
	*Dialer
	Host string
	// Hello is what the node has said about itself last.
	Hello ricci.Hello

	// ctx is that of Open. Its end closes the connection, until stopWatching is called.
	ctx          context.Context
	stopWatching func() bool
	conn         *connection
	// address is the node's name in known_hosts.
	address string
	// cluster is named in each request.
	cluster string
	// inOwnCluster says that the host is this machine, or has the key of its cluster.
	inOwnCluster bool
}

// Open connects to a node. If that fails under all its names, Open returns the error for the name host.
func (d *Dialer) Open(ctx context.Context, host string) (*Session, error) {
	s, err := d.open(ctx, host, host)
	if err != nil && d.Alternate != nil {
		for _, other := range d.Alternate(host) {
			if s, err2 := d.open(ctx, host, other); err2 == nil {
				return s, nil
			}
		}
	}
	return s, err
}

// open connects to host at one of its addresses:
//  1. It checks who answers. For a certificate that is not known, it closes the connection, has the certificate
//     confirmed, and connects and checks again.
//  2. It gives the password, unless the node already trusts this client.
//  3. It checks that the node is not in another cluster.
func (d *Dialer) open(ctx context.Context, host, address string) (*Session, error) {
	s, err := d.connect(ctx, host, address)
	if err != nil {
		return nil, err
	}
	err = s.recognize()
	isFirstContact := errors.Is(err, errUnknown)
	asksForPassword := err == nil && !s.Hello.Authenticated && d.Password == ""
	if isFirstContact || asksForPassword { // A person may be asked below.
		d.prompting.Lock()
		defer d.prompting.Unlock()
	}
	if isFirstContact {
		s.Close() // ricci does not wait while somebody looks the fingerprint up
		err = s.firstContact(ctx)
		if err == nil {
			if s, err = d.connect(ctx, host, address); err != nil {
				return nil, err
			}
			err = s.recognize()
		}
	}
	if err == nil && !s.Hello.Authenticated {
		err = s.authenticate(ctx)
	}
	if err != nil {
		s.Close()
		return nil, fmt.Errorf("authenticate to ricci on %s: %w", host, err)
	}
	// Refuse a node of another cluster here. The node would refuse too, but only after it has received the request,
	// which may contain cluster.conf with its passwords. The original ricci would not refuse at all.
	s.cluster = cmp.Or(s.cluster, s.Hello.Cluster)
	if s.Hello.Cluster != "" && s.Hello.Cluster != s.cluster {
		s.Close()
		return nil, fmt.Errorf("%s belongs to cluster %.40q, not to %.40q, and is left alone",
			host, s.Hello.Cluster, s.cluster)
	}
	return s, nil
}

func (s *Session) authenticate(ctx context.Context) error {
	password, err := s.password(ctx, s.Host)
	if err != nil {
		return err
	}
	a, err := s.do(authLimit, &ricci.Request{Function: ricci.Authenticate, Password: password})
	if err == nil {
		s.Hello = a.Hello
	}
	return err
}

// connect opens a connection and reads the greeting. The peer is not verified yet: call recognize before you believe
// the greeting or send anything secret.
func (d *Dialer) connect(ctx context.Context, host, address string) (*Session, error) {
	port := strconv.Itoa(cmp.Or(d.Port, ricci.Port))
	own, err := d.loadCertificate()
	if err != nil {
		return nil, fmt.Errorf("the certificate of this client: %w", err)
	}
	// Any certificate will do: recognize takes the place of that check.
	to := endpoint{dial: d.dial, address: net.JoinHostPort(address, port), own: own, key: d.clusterKey()}
	conn, err := to.connect(ctx)
	if errors.As(err, new(dialError)) {
		//nolint:staticcheck // the words of the original
		return nil, fmt.Errorf("Unable to connect to %s, make sure the ricci server is started: %w", host, err)
	} else if err != nil {
		return nil, fmt.Errorf("authenticate to ricci on %s: %w", host, err)
	}
	return &Session{
		Dialer: d, Host: host, Hello: conn.hello, conn: conn, cluster: d.Cluster,
		ctx: ctx, stopWatching: context.AfterFunc(ctx, conn.close),
		// A node has one certificate for all its addresses, so another address is not a first contact.
		address: net.JoinHostPort(host, port),
	}, nil
}

// Close ends the connection.
func (s *Session) Close() {
	s.stopWatching()
	s.conn.close()
}

// do sends one request, and waits up to limit for its answer.
func (s *Session) do(limit time.Duration, r *ricci.Request) (*ricci.Answer, error) {
	if r.Function == ricci.ProcessBatch {
		r.Cluster = s.cluster
		// Name the node whose cluster.conf has led here, unless this is that node. The receiver refuses an origin that
		// is not in its own cluster, so a forged cluster.conf cannot direct this client at another cluster.
		if s.source != nil && s.source.conn.fingerprint != s.conn.fingerprint {
			r.Origin = s.origin
		}
	}
	s.debug(">", r.Element())
	r.User = s.localUser()
	a, err := s.conn.do(s.ctx, limit, maxSessionAnswer, r)
	if a != nil {
		s.debug("<", a.Element())
	}
	return a, err
}

func (s *Session) debug(direction string, e *xmldoc.Element) {
	if s.Debug {
		doc, r := xmldoc.New("", e), config.NewRedactor()
		r.LearnConfig(doc, &config.SecretSources{})
		fmt.Fprintf(s.Env.Stderr, "%s %s %s", s.Host, direction, r.Text(config.WithoutSecrets(doc)))
	}
}

// Call calls a function of ricci's module cluster.
func (s *Session) Call(function string, vars ...ricci.Var) (ricci.Vars, error) {
	return s.call("cluster", function, vars...)
}

func (s *Session) call(module, function string, vars ...ricci.Var) (ricci.Vars, error) {
	a, err := s.do(callLimit, ricci.Run(module, function, vars...))
	if err != nil {
		return nil, fmt.Errorf("ask ricci on %s for %s: %w", s.Host, function, err)
	}
	r, err := a.Batch.Response()
	if err != nil {
		return nil, fmt.Errorf("ricci on %s: %w", s.Host, err)
	}
	return r.Vars, nil
}

// Config returns the cluster.conf of the node, nil if it has none.
func (s *Session) Config() (*xmldoc.Document, error) {
	vars, err := s.Call("get_cluster.conf")
	if hasCode(err, ricci.CodeNoConfig) {
		return nil, nil
	} else if err != nil {
		return nil, err
	}
	e := vars.XML("cluster.conf")
	if e == nil {
		return nil, fmt.Errorf("ricci on %s sent no cluster.conf", s.Host)
	}
	return parseConfig(s.Host+":"+config.Path, e)
}

// SetConfig writes the cluster.conf of the node, without activating it. more are further arguments of the call.
func (s *Session) SetConfig(doc *xmldoc.Document, more ...ricci.Var) error {
	_, err := s.Call("set_cluster.conf",
		append([]ricci.Var{ricci.XML("cluster.conf", doc.Root), ricci.Bool("propagate", false)}, more...)...)
	return err
}

// Each calls f with a session to each host, all at the same time. The errors are in the order of
// the hosts, nil for those where it worked.
func (d *Dialer) Each(ctx context.Context, hosts []string, f func(s *Session) error) []error {
	return parallel.Run(len(hosts), func(i int) error { return d.With(ctx, hosts[i], f) })
}

// With calls f with a session to one host, and closes that afterwards.
func (d *Dialer) With(ctx context.Context, host string, f func(s *Session) error) error {
	s, err := d.Open(ctx, host)
	if err != nil {
		return err
	}
	defer s.Close()
	return f(s)
}

// home returns the directory ~/.ccs, and creates it if it is missing.
func (d *Dialer) home() (string, error) {
	home := d.Env.Getenv("HOME")
	if home == "" {
		return "", errors.New("HOME is not set, so ~/.ccs cannot be found")
	}
	dir := path.Join(home, ".ccs")
	return dir, d.Env.FS.MkdirAll(dir, 0o700)
}

// loadCertificate returns the client's certificate, which it makes at the first use.
func (d *Dialer) loadCertificate() (*tls.Certificate, error) {
	d.mu.Lock()
	defer d.mu.Unlock()
	if d.certificate != nil {
		return d.certificate, nil
	}
	dir := d.Dir
	if dir == "" {
		var err error
		if dir, err = d.home(); err != nil {
			return nil, err
		}
	}
	pair, err := identity.Load(d.Env.FS, dir, "ccs")
	if err == nil {
		d.certificate = &pair
	}
	return d.certificate, err
}

// password returns the password of a node's user ricci.
func (d *Dialer) password(ctx context.Context, host string) (string, error) {
	if d.Password != "" {
		return d.Password, nil
	}
	password, err := d.prompter.Secret(ctx, d.Env, host+" password")
	if errors.Is(err, prompt.ErrNoAnswer) {
		return "", errors.New("no password was given")
	}
	return password, err
}
