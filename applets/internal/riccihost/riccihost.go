// Package riccihost asks ricci on the nodes of a cluster, for ccs, ccs_sync and
// cman_tool.
//
// A client shows a certificate of its own. A node that does not know it wants the
// password of its user ricci, once. What the node shows is kept at the first contact,
// and a node that later shows something else gets no password and no configuration.
package riccihost

import (
	"context"
	"crypto/sha256"
	"crypto/tls"
	"crypto/x509"
	"encoding/hex"
	"encoding/pem"
	"errors"
	"fmt"
	"io/fs"
	"net"
	"path"
	"strconv"
	"strings"
	"sync"
	"time"

	"github.com/haobox/haobox/internal/clusterconf"
	"github.com/haobox/haobox/internal/ricci"
	"github.com/haobox/haobox/internal/xmldoc"
	"github.com/haobox/haobox/platform"
	"github.com/haobox/haobox/platform/transport"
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

	// dial is nil except in tests, whose clock cannot wait for a real network.
	dial func(ctx context.Context, network, address string) (net.Conn, error)

	mu   sync.Mutex // for the files in ~/.ccs
	pair *tls.Certificate
	// questions has a lock of its own: other nodes go on while a person types.
	questions Questions
}

// Session is a connection to a node that knows this client.
type Session struct {
	Host  string
	Hello ricci.Hello
	*Client
	conn net.Conn
	c    *ricci.Conn
	stop func() bool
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
		//lint:ignore ST1005 the words of the original
		return nil, fmt.Errorf("Unable to connect to %s, make sure the ricci server is started: %w", host, err)
	}
	// A node has one certificate for all its addresses, so another address is not a first contact.
	node := net.JoinHostPort(host, strconv.Itoa(port))
	conn := tls.Client(plain, &tls.Config{Certificates: []tls.Certificate{*pair}, MinVersion: tls.VersionTLS12,
		// Nodes have made their certificates themselves: known takes the place of
		// the check that this turns off.
		InsecureSkipVerify: true, VerifyConnection: func(state tls.ConnectionState) error { return c.known(node, state.PeerCertificates[0]) }})
	s := &Session{Host: host, Client: c, conn: conn, c: ricci.NewConn(conn), stop: context.AfterFunc(ctx, func() { conn.Close() })}
	_ = conn.SetDeadline(time.Now().Add(dialLimit))
	a, err := s.c.Hello()
	if err == nil && !a.Authenticated {
		var password string
		if password, err = c.ask(ctx, host); err == nil {
			_ = conn.SetDeadline(time.Now().Add(authLimit))
			a, err = s.do(&ricci.Request{Function: ricci.Authenticate, Password: password})
		}
	}
	if err != nil {
		s.Close()
		return nil, fmt.Errorf("authenticate to ricci on %s: %w", host, err)
	}
	s.Hello = a.Hello
	return s, nil
}

// Close ends the connection.
func (s *Session) Close() {
	s.stop()
	s.conn.Close()
}

func (s *Session) do(r *ricci.Request) (*ricci.Answer, error) {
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
		doc, r := xmldoc.New("", e), clusterconf.NewRedactor()
		r.LearnConfig(doc, &clusterconf.Elsewhere{})
		fmt.Fprintf(s.Env.Stderr, "%s %s %s", s.Host, way, r.Text(clusterconf.WithoutSecrets(doc)))
	}
}

// Call calls a function of ricci's module cluster.
func (s *Session) Call(function string, vars ...ricci.Var) (ricci.Vars, error) {
	_ = s.conn.SetDeadline(time.Now().Add(callLimit))
	a, err := s.do(ricci.Run("cluster", function, vars...))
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
	return clusterconf.Parse(s.Host+":"+clusterconf.Path, xmldoc.New("", e.Clone()).Bytes())
}

// SetConfig writes the cluster.conf of the node.
func (s *Session) SetConfig(doc *xmldoc.Document, more ...ricci.Var) error {
	_, err := s.Call("set_cluster.conf", append([]ricci.Var{ricci.XML("cluster.conf", doc.Root), ricci.Bool("propagate", false)}, more...)...)
	return err
}

// Each does something on all hosts at the same time. The errors are in the order of
// the hosts, nil for those where it worked.
func (c *Client) Each(ctx context.Context, hosts []string, f func(s *Session) error) []error {
	errs := make([]error, len(hosts))
	var all sync.WaitGroup
	for i, host := range hosts {
		all.Go(func() {
			s, err := c.Open(ctx, host)
			if err == nil {
				defer s.Close()
				err = f(s)
			}
			errs[i] = err
		})
	}
	all.Wait()
	return errs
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
	pair, err := Certificate(c.Env.FS, dir)
	if err == nil {
		c.pair = &pair
	}
	return c.pair, err
}

const certFile, keyFile = "cacert.pem", "privkey.pem"

// Certificate reads cacert.pem and privkey.pem of a folder, and makes them if they
// are missing. The names are those of the original.
func Certificate(fsys platform.FS, dir string) (pair tls.Certificate, err error) {
	certFile, keyFile := path.Join(dir, certFile), path.Join(dir, keyFile)
	cert, err := fsys.ReadFile(certFile)
	if errors.Is(err, fs.ErrNotExist) {
		config, text, err := transport.ServerTLS{}.Config(transport.Endpoint{})
		if err != nil {
			return pair, err
		}
		key, err := x509.MarshalPKCS8PrivateKey(config.Certificates[0].PrivateKey)
		if err == nil {
			err = fsys.WriteFile(keyFile, pem.EncodeToMemory(&pem.Block{Type: "PRIVATE KEY", Bytes: key}), 0o600)
		}
		if err == nil {
			err = fsys.WriteFile(certFile, text, 0o644)
		}
		return config.Certificates[0], err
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

// known compares a node's certificate with that of the first contact, and keeps it
// if this is the first.
func (c *Client) known(address string, cert *x509.Certificate) error {
	sum := sha256.Sum256(cert.Raw)
	print := hex.EncodeToString(sum[:])
	c.mu.Lock()
	defer c.mu.Unlock()
	dir, err := c.home()
	if err != nil {
		return err
	}
	file := path.Join(dir, "known_hosts")
	text, err := c.Env.FS.ReadFile(file)
	if err != nil && !errors.Is(err, fs.ErrNotExist) {
		return err
	}
	for line := range strings.Lines(string(text)) {
		if f := strings.Fields(line); len(f) == 2 && f[0] == address {
			if f[1] == print {
				return nil
			}
			return fmt.Errorf("this is not the node that was there before: its certificate has changed; if it was reinstalled, remove the line of %s from %s", address, file)
		}
	}
	if len(text) > 0 && text[len(text)-1] != '\n' { // after an edit by hand
		text = append(text, '\n')
	}
	return c.Env.FS.WriteFile(file, append(text, address+" "+print+"\n"...), 0o600)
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
