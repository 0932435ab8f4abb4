// Package client is what a console needs from a node: a typed client of ricci, the
// answers of ricci's module "haobox", and the rules that make those answers.
//
//	c := &client.Client{Address: "cnode1:11111", Certificate: &own, Fingerprint: pinned, Dial: dial, Clock: clock}
//	err := c.Watch(ctx, func(s *client.Status) { show(s) })
//	err = c.Run(ctx, client.StartService("web", "cnode2"))
//
// Everything that a node answers is untrusted text. Service names have no
// "service:" prefix; virtual machines keep their "vm:". See docs/adr/0044.
package client

import (
	"cmp"
	"context"
	"crypto/sha256"
	"crypto/tls"
	"encoding/hex"
	"errors"
	"fmt"
	"net"
	"strings"
	"sync"
	"time"

	"github.com/haobox/haobox/internal/console/ricci"
	"github.com/haobox/haobox/platform"
)

const (
	// Module is the module of ricci that only haobox has.
	Module = "haobox"
	// Result names the string variable in which its functions return JSON.
	Result = "json"
)

// Limits of a client, all ours. An earlier deadline of the context wins.
const (
	// greetLimit bounds the way to ricci's greeting.
	greetLimit = 10 * time.Second
	// askLimit bounds a question, and runLimit a request that changes something.
	// ricci's own limits are a minute and, for services, half an hour.
	askLimit = 70 * time.Second
	runLimit = 31 * time.Minute
	// maxCalls questions run at a time, and as many other requests: somebody who only
	// looks cannot hold up an operator. Watch takes one more connection.
	maxCalls = 3
	// maxNodes bounds the nodes that a hostile one can claim. Pages grow with nodes
	// times services.
	maxNodes = 256
)

// Error is a reason why a node cannot be used. Compare with errors.Is.
type Error string

func (e Error) Error() string { return string(e) }

// Errors of a Client. A wrong password is ricci.AuthenticationFailed.
const (
	ErrUnsupported  Error = "this needs a newer release of haobox on the node"
	ErrCertificate  Error = "its certificate is not the one that was trusted"
	ErrNotTrusted   Error = "it does not trust this console; enter its ricci password again"
	ErrOtherCluster Error = "it belongs to another cluster"
)

// Client talks to ricci on one node. It is safe for concurrent use, keeps no idle
// connection, and must not be copied after its first use.
type Client struct {
	// Address is host:port.
	Address string
	// Certificate identifies the caller.
	Certificate *tls.Certificate
	// Fingerprint is the SHA-256 of the node's certificate, in hexadecimal. Only
	// Greet works without it.
	Fingerprint string
	// Cluster is named in each request, and a node of another one refuses. If it is "", requests name the node's own.
	Cluster string
	// Dial opens a connection, as net.Dialer.DialContext does.
	Dial  func(ctx context.Context, network, address string) (net.Conn, error)
	Clock platform.Clock
	// Allowance, if set, is shared with the clients of the cluster's other nodes.
	Allowance *Allowance

	once             sync.Once
	questions, calls chan struct{}
}

// link is an open connection that has been greeted.
type link struct {
	raw         *meter
	conn        *ricci.Conn
	hello       ricci.Hello
	fingerprint string
	cluster     string // for its requests
}

// within runs f, which may read size bytes, and breaks the connection if that takes too long.
func (l *link) within(ctx context.Context, limit time.Duration, size int, f func() error) error {
	limited, cancel := context.WithTimeout(ctx, limit)
	defer cancel()
	defer context.AfterFunc(limited, func() { l.raw.Close() })()
	err := l.raw.during(limited, size, f)
	if err != nil && limited.Err() != nil {
		return gaveUp(limited)
	}
	return err
}

// gaveUp says why a context has ended.
func gaveUp(ctx context.Context) error {
	if errors.Is(ctx.Err(), context.Canceled) {
		return ctx.Err()
	}
	return errors.New("no answer in time")
}

func (l *link) do(ctx context.Context, limit time.Duration, r *ricci.Request) (a *ricci.Answer, err error) {
	named := *r
	named.Cluster = l.cluster
	err = l.within(ctx, limit, maxAnswer, func() error {
		a, err = l.conn.Do(signed(ctx, named))
		return err
	})
	if a != nil && a.Batch != nil {
		cutReasons(a.Batch)
	}
	if errors.Is(err, ricci.AuthenticationRequired) {
		err = ErrNotTrusted
	} else if errors.Is(err, ricci.OtherCluster) {
		err = ErrOtherCluster
	}
	return a, err
}

// open connects. Without pinned, it accepts any certificate.
func (c *Client) open(ctx context.Context, pinned bool) (*link, error) {
	ctx, cancel := context.WithTimeout(ctx, greetLimit)
	defer cancel()
	raw, err := c.Dial(ctx, "tcp", c.Address)
	if op := new(net.OpError); errors.As(err, &op) {
		return nil, op.Err // the caller names the address
	} else if err != nil {
		return nil, err
	}
	l := &link{raw: &meter{Conn: raw}}
	if c.Allowance != nil {
		l.raw.turns = c.Allowance.large
	}
	l.conn = ricci.NewConn(
		tls.Client(l.raw, &tls.Config{Certificates: []tls.Certificate{*c.Certificate}, MinVersion: tls.VersionTLS12,
			InsecureSkipVerify: true, // nodes sign their own certificates: the fingerprint decides
			VerifyConnection: func(s tls.ConnectionState) error {
				sum := sha256.Sum256(s.PeerCertificates[0].Raw)
				l.fingerprint = hex.EncodeToString(sum[:])
				if pinned && l.fingerprint != c.Fingerprint {
					return ErrCertificate
				}
				return nil
			}}))
	err = l.within(ctx, greetLimit, maxGreeting, func() error {
		a, err := l.conn.Hello()
		if err != nil {
			return err
		}
		l.hello, l.cluster = a.Hello, cmp.Or(c.Cluster, a.Cluster)
		return c.sameCluster(a.Cluster)
	})
	if err != nil {
		raw.Close()
		return nil, err
	}
	return l, nil
}

func (c *Client) sameCluster(name string) error {
	if c.Cluster != "" && name != "" && name != c.Cluster {
		return ErrOtherCluster
	}
	return nil
}

// plausible checks what a node says about its cluster.
func (c *Client) plausible(name string, nodes int) error {
	if nodes > maxNodes {
		return fmt.Errorf("%w: it reports %d nodes, and the limit is %d", ricci.ErrLimit, nodes, maxNodes)
	}
	return c.sameCluster(name)
}

// fault names the node in an error; nil stays nil.
func (c *Client) fault(err error) error {
	if err == nil {
		return nil
	}
	return fmt.Errorf("ricci at %s: %w", c.Address, err)
}

// Greet returns the node's greeting and the fingerprint of its certificate. It
// sends no request.
func (c *Client) Greet(ctx context.Context) (hello ricci.Hello, fingerprint string, err error) {
	l, err := c.open(ctx, c.Fingerprint != "")
	if err != nil {
		return hello, "", c.fault(err)
	}
	l.raw.Close()
	return l.hello, l.fingerprint, nil
}

// Authenticate makes the node trust the client's certificate. The node checks the
// password even if it trusts the certificate already.
func (c *Client) Authenticate(ctx context.Context, password string) (ricci.Hello, error) {
	a, err := c.do(ctx, askLimit, &ricci.Request{Function: ricci.Authenticate, Password: password})
	if err != nil {
		return ricci.Hello{}, err
	}
	return a.Hello, c.fault(c.sameCluster(a.Cluster))
}

// Do sends one request on a new connection.
func (c *Client) Do(ctx context.Context, r *ricci.Request) (*ricci.Answer, error) {
	return c.do(ctx, runLimit, r)
}

func (c *Client) makeSlots() {
	c.questions, c.calls = make(chan struct{}, maxCalls), make(chan struct{}, maxCalls)
}

func (c *Client) do(ctx context.Context, limit time.Duration, r *ricci.Request) (*ricci.Answer, error) {
	c.once.Do(c.makeSlots)
	return c.queue(ctx, c.calls, limit, r)
}

// queue sends a request when a slot is free. If the caller gives up, a question
// keeps its slot until the node answers or limit is over: the node is still busy.
func (c *Client) queue(
	ctx context.Context, slots chan struct{}, limit time.Duration, r *ricci.Request,
) (*ricci.Answer, error) {
	ctx, cancel := context.WithTimeout(ctx, limit)
	defer cancel()
	select {
	case slots <- struct{}{}:
	case <-ctx.Done():
		return nil, c.fault(fmt.Errorf("waiting for earlier requests: %w", gaveUp(ctx)))
	}
	life := ctx
	if slots == c.questions {
		life = context.WithoutCancel(ctx)
	}
	var a *ricci.Answer
	done := make(chan error, 1)
	go func() {
		var err error
		a, err = c.send(life, limit, r)
		<-slots
		done <- err
	}()
	select {
	case err := <-done:
		return a, err
	case <-ctx.Done():
		return nil, c.fault(gaveUp(ctx))
	}
}

func (c *Client) send(ctx context.Context, limit time.Duration, r *ricci.Request) (*ricci.Answer, error) {
	l, err := c.open(ctx, true)
	if err != nil {
		return nil, c.fault(err)
	}
	defer l.raw.Close()
	a, err := l.do(ctx, limit, r)
	return a, c.fault(err)
}

// ask calls a function that changes nothing.
func (c *Client) ask(ctx context.Context, module, function string, in ...ricci.Var) (ricci.Vars, error) {
	c.once.Do(c.makeSlots)
	a, err := c.queue(ctx, c.questions, askLimit, ricci.Run(module, function, in...))
	if err != nil {
		return nil, err
	}
	return results(a.Batch)
}

// call is do for a batch whose results are wanted.
func (c *Client) call(ctx context.Context, limit time.Duration, r *ricci.Request) (ricci.Vars, error) {
	a, err := c.do(ctx, limit, r)
	if err != nil {
		return nil, err
	}
	return results(a.Batch)
}

// askJSON calls a function of Module and decodes its result.
func (c *Client) askJSON(ctx context.Context, out any, function string, in ...ricci.Var) error {
	vars, err := c.ask(ctx, Module, function, in...)
	if err != nil {
		return err
	}
	return c.fault(c.budget(function).decode(vars, out))
}

// failure is a function that failed, in the node's own words.
type failure struct{ cause *ricci.FunctionError }

func (f failure) Error() string { return f.cause.Text }
func (f failure) Unwrap() error { return f.cause }

// results returns what the last function of a finished batch returned.
func results(b *ricci.Batch) (ricci.Vars, error) {
	r, err := b.Response()
	if err == nil {
		return r.Vars, nil
	}
	if b == nil {
		return nil, err
	}
	for _, m := range b.Modules {
		if m.Name == Module && m.Status == ricci.Broken {
			return nil, ErrUnsupported
		}
	}
	if r != nil && strings.HasPrefix(r.APIError, ricci.NoFunction) {
		return nil, ErrUnsupported
	}
	if f := new(ricci.FunctionError); errors.As(err, &f) {
		err = failure{f}
	}
	return nil, err
}

func decode(vars ricci.Vars, out any) error { return plainBudget.decode(vars, out) }
