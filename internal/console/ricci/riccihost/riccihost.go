// Package riccihost asks ricci on the nodes of a cluster, for ccs, ccs_sync and
// cman_tool.
//
// Nothing secret goes to a node before it has proved who it is: by the cluster's key, or by
// a certificate that somebody has checked. The key also lets the client in. Without it, a
// node that does not know the client's certificate wants the password of its user ricci, once.
package riccihost

import (
	"cmp"
	"context"
	"crypto/tls"
	"crypto/x509"
	"encoding/pem"
	"errors"
	"fmt"
	"io/fs"
	"net"
	"path"
	"strconv"
	"sync"
	"time"

	"github.com/haobox/haobox/internal/cluster/trust"
	"github.com/haobox/haobox/internal/config"
	"github.com/haobox/haobox/internal/config/confchange"
	"github.com/haobox/haobox/internal/console/ricci"
	"github.com/haobox/haobox/internal/util/xmldoc"
	"github.com/haobox/haobox/platform"
)

const (
	// dialLimit bounds the way to ricci's greeting: ccs(8) tries the other
	// interface of a node after 10 s.
	dialLimit = 10 * time.Second
	// authLimit bounds the check of a password, ours: the check takes longer after
	// wrong ones.
	authLimit = 2 * time.Minute
	// callLimit bounds a request: luci waits as long for the longest one.
	callLimit = 10 * time.Minute
)

// Client holds the state shared by all connections of one command.
type Client struct {
	Env platform.Env
	// Dir has cacert.pem and privkey.pem, the client's certificate; "" is ~/.ccs,
	// where they are made if they are missing.
	Dir  string
	Port int // 0 is ricci.Port
	// Password is that of all nodes; "" asks for each.
	Password string
	// Alternate are further names of a host, which are tried if it does not answer.
	Alternate func(host string) []string
	// Debug prints what is sent and received, without passwords.
	Debug bool
	// Fingerprints are accepted at a first contact. If there are any, nobody is asked about others.
	Fingerprints Fingerprints
	// Cluster is the one that the next sessions are meant for. "" is whichever the host belongs to.
	Cluster string

	// dial is nil except in tests, whose clock cannot wait for a real network.
	dial func(ctx context.Context, network, address string) (net.Conn, error)

	mu   sync.Mutex // for the files in ~/.ccs
	pair *tls.Certificate
	// questions has a lock of its own: other nodes go on while a person types.
	questions Questions
	// person keeps the questions about one node together, for answers that come from a pipe.
	person sync.Mutex

	keyRead sync.Once
	key     []byte
	// source and origin, its name in cluster.conf, are set by Follow.
	source *Session
	origin string
}

// Session is a connection to a node that knows this client.
type Session struct {
	Host  string
	Hello ricci.Hello
	*Client
	conn net.Conn
	c    *ricci.Conn
	stop func() bool
	// node is its name in known_hosts, and print the fingerprint of its certificate.
	node, print string
	// cluster is named in each request.
	cluster string
	// ours says that the host is this machine, or has the key of its cluster.
	ours bool
}

// Open connects to a node.
func (c *Client) Open(ctx context.Context, host string) (*Session, error) {
	s, err := c.open(ctx, host, host)
	if err != nil && c.Alternate != nil {
		for _, other := range c.Alternate(host) {
			if s, err2 := c.open(ctx, host, other); err2 == nil {
				return s, nil
			}
		}
	}
	return s, err
}

func (c *Client) open(ctx context.Context, host, address string) (*Session, error) {
	s, err := c.connect(ctx, host, address)
	if err != nil {
		return nil, err
	}
	err = s.recognize()
	if errors.Is(err, errUnknown) || err == nil && !s.Hello.Authenticated && c.Password == "" {
		c.person.Lock()
		defer c.person.Unlock()
	}
	if errors.Is(err, errUnknown) {
		s.Close() // ricci does not wait while somebody looks the fingerprint up
		err = s.meet(ctx)
		if err == nil {
			if s, err = c.connect(ctx, host, address); err != nil {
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
	// The node would refuse as well, but only after it has seen the file. And the original would not.
	s.cluster = cmp.Or(s.cluster, s.Hello.Cluster)
	if s.Hello.Cluster != "" && s.Hello.Cluster != s.cluster {
		s.Close()
		return nil, fmt.Errorf("%s belongs to cluster %.40q, not to %.40q, and is left alone",
			host, s.Hello.Cluster, s.cluster)
	}
	return s, nil
}

func (s *Session) authenticate(ctx context.Context) error {
	password, err := s.ask(ctx, s.Host)
	if err != nil {
		return err
	}
	_ = s.conn.SetDeadline(time.Now().Add(authLimit))
	a, err := s.do(&ricci.Request{Function: ricci.Authenticate, Password: password})
	if err == nil {
		s.Hello = a.Hello
	}
	return err
}

// connect reads the greeting of whoever answers. It proves nothing, whatever it says.
func (c *Client) connect(ctx context.Context, host, address string) (*Session, error) {
	port := c.Port
	if port == 0 {
		port = ricci.Port
	}
	pair, err := c.identity()
	if err != nil {
		return nil, fmt.Errorf("the certificate of this client: %w", err)
	}
	short, cancel := context.WithTimeout(ctx, dialLimit)
	defer cancel()
	to := net.JoinHostPort(address, strconv.Itoa(port))
	dial := c.dial
	if dial == nil {
		dial = (&net.Dialer{}).DialContext
	}
	plain, err := dial(short, "tcp", to)
	if err != nil {
		//nolint:staticcheck // the words of the original
		return nil, fmt.Errorf("Unable to connect to %s, make sure the ricci server is started: %w", host, err)
	}
	conn := tls.Client(plain, &tls.Config{Certificates: []tls.Certificate{*pair}, MinVersion: tls.VersionTLS12,
		// nodes have made their certificates themselves: recognize takes the place of this check
		InsecureSkipVerify: true})
	s := &Session{
		Host: host, Client: c, conn: conn, c: ricci.NewConn(conn),
		stop: context.AfterFunc(ctx, func() { conn.Close() }),
	}
	_ = conn.SetDeadline(time.Now().Add(dialLimit))
	a, err := s.c.Hello()
	if err != nil {
		s.Close()
		return nil, fmt.Errorf("authenticate to ricci on %s: %w", host, err)
	}
	// A node has one certificate for all its addresses, so another address is not a first contact.
	s.node = net.JoinHostPort(host, strconv.Itoa(port))
	s.print = fingerprint(conn.ConnectionState().PeerCertificates[0].Raw)
	s.Hello, s.cluster = a.Hello, c.Cluster
	return s, nil
}

// Close ends the connection.
func (s *Session) Close() {
	s.stop()
	s.conn.Close()
}

func (s *Session) do(r *ricci.Request) (*ricci.Answer, error) {
	if r.Function == ricci.ProcessBatch {
		r.Cluster = s.cluster
		if s.source != nil && s.source.print != s.print {
			r.Origin = s.origin
		}
	}
	s.debug(">", r.Element())
	r.User = s.localUser()
	a, err := s.c.Do(r)
	if a != nil {
		s.debug("<", a.Element())
	}
	return a, err
}

func (s *Session) debug(way string, e *xmldoc.Element) {
	if s.Debug {
		doc, r := xmldoc.New("", e), config.NewRedactor()
		r.LearnConfig(doc, &config.Elsewhere{})
		fmt.Fprintf(s.Env.Stderr, "%s %s %s", s.Host, way, r.Text(config.WithoutSecrets(doc)))
	}
}

// Call calls a function of ricci's module cluster.
func (s *Session) Call(function string, vars ...ricci.Var) (ricci.Vars, error) {
	return s.call("cluster", function, vars...)
}

// ID returns the ID under which the node trusts this client.
func (s *Session) ID() string { return trust.ID(s.pair.Certificate[0]) }

// CallLast calls a function of any module, and if that works, gives up the node's trust.
func (s *Session) CallLast(module, function string, vars ...ricci.Var) (ricci.Vars, error) {
	out, err := s.call(module, function, vars...)
	if err == nil {
		_, err = s.do(&ricci.Request{Function: ricci.Unauthenticate})
	}
	return out, err
}

func (s *Session) call(module, function string, vars ...ricci.Var) (ricci.Vars, error) {
	_ = s.conn.SetDeadline(time.Now().Add(callLimit))
	a, err := s.do(ricci.Run(module, function, vars...))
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
	var failed *ricci.FunctionError
	if errors.As(err, &failed) && failed.Text == ricci.NoConfig {
		return nil, nil
	} else if err != nil {
		return nil, err
	}
	e := vars.XML("cluster.conf")
	if e == nil {
		return nil, fmt.Errorf("ricci on %s sends no cluster.conf", s.Host)
	}
	// Read as a file, so that what is found in it has a place.
	return config.Parse(s.Host+":"+config.Path, xmldoc.New("", e.Clone()).Bytes())
}

// SetConfig writes the cluster.conf of the node.
func (s *Session) SetConfig(doc *xmldoc.Document, more ...ricci.Var) error {
	_, err := s.Call("set_cluster.conf",
		append([]ricci.Var{ricci.XML("cluster.conf", doc.Root), ricci.Bool("propagate", false)}, more...)...)
	return err
}

// Each does something on all hosts at the same time. The errors are in the order of
// the hosts, nil for those where it worked.
func (c *Client) Each(ctx context.Context, hosts []string, f func(s *Session) error) []error {
	_, errs := inParallel(hosts, func(host string) (confchange.Plan, error) {
		return c.plan(ctx, host, func(s *Session) (confchange.Plan, error) { return confchange.Plan{}, f(s) })
	})
	return errs
}

// inParallel calls f for all hosts at the same time.
func inParallel(hosts []string, f func(host string) (confchange.Plan, error)) ([]confchange.Plan, []error) {
	plans, errs := make([]confchange.Plan, len(hosts)), make([]error, len(hosts))
	var all sync.WaitGroup
	for i, host := range hosts {
		all.Go(func() { plans[i], errs[i] = f(host) })
	}
	all.Wait()
	return plans, errs
}

// plan calls f with a session of its own.
func (c *Client) plan(
	ctx context.Context, host string, f func(*Session) (confchange.Plan, error),
) (confchange.Plan, error) {
	s, err := c.Open(ctx, host)
	if err != nil {
		return confchange.Plan{}, err
	}
	defer s.Close()
	return f(s)
}

// home is ~/.ccs.
func (c *Client) home() (string, error) {
	home := c.Env.Getenv("HOME")
	if home == "" {
		return "", errors.New("HOME is not set, so ~/.ccs cannot be found")
	}
	dir := path.Join(home, ".ccs")
	return dir, c.Env.FS.MkdirAll(dir, 0o700)
}

// identity is the client's certificate.
func (c *Client) identity() (*tls.Certificate, error) {
	c.mu.Lock()
	defer c.mu.Unlock()
	if c.pair != nil {
		return c.pair, nil
	}
	dir := c.Dir
	if dir == "" {
		var err error
		if dir, err = c.home(); err != nil {
			return nil, err
		}
	}
	pair, err := Certificate(c.Env.FS, dir, "ccs")
	if err == nil {
		c.pair = &pair
	}
	return c.pair, err
}

const certFile, keyFile = "cacert.pem", "privkey.pem"

// Certificate reads cacert.pem and privkey.pem of a folder, and makes them if they
// are missing, in the name of a program. The files are those of the original.
func Certificate(fsys platform.FS, dir, program string) (pair tls.Certificate, err error) {
	certFile, keyFile := path.Join(dir, certFile), path.Join(dir, keyFile)
	cert, err := fsys.ReadFile(certFile)
	if errors.Is(err, fs.ErrNotExist) {
		pair, text, err := newCertificate(program)
		if err != nil {
			return pair, err
		}
		key, err := x509.MarshalPKCS8PrivateKey(pair.PrivateKey)
		if err == nil {
			err = fsys.WriteFile(keyFile, pem.EncodeToMemory(&pem.Block{Type: "PRIVATE KEY", Bytes: key}), 0o600)
		}
		if err == nil {
			err = fsys.WriteFile(certFile, text, 0o644)
		}
		return pair, err
	}
	if err != nil {
		return pair, err
	}
	key, err := fsys.ReadFile(keyFile)
	if err != nil {
		return pair, err
	}
	return tls.X509KeyPair(cert, key)
}

// ask returns the password of a node's user ricci.
func (c *Client) ask(ctx context.Context, host string) (string, error) {
	if c.Password != "" {
		return c.Password, nil
	}
	password, err := c.questions.Ask(ctx, c.Env, host+" password")
	if errors.Is(err, errNoAnswer) {
		return "", errors.New("no password was given")
	}
	return password, err
}
