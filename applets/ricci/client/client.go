// Package client is the one client of ricci, the daemon on each node through which the web console and remote commands
// manage it. All its connections are made in connection.go. It has two ways to find out who answers, before anything
// secret is sent:
//
//   - A Client is for a console. It has pinned the certificate of one node, and is an endpoint of its API.
//   - A Dialer is for a command that a person runs. It goes by the cluster's key, by ~/.ccs/known_hosts, or asks.
//
// A console uses it like this:
//
//	c := &client.Client{Address: "cnode1:11111", Certificate: &own, Fingerprint: pinned, Dial: dial, Clock: clock}
//	err := c.Watch(ctx, func(s *status.Status) { show(s) })
//	result, err := service.Stop.Call(ctx, c, service.Request{Service: "web"})
//
// Everything that a node answers is untrusted text. Service names have no
// "service:" prefix; virtual machines keep their "vm:".
package client

import (
	"cmp"
	"context"
	"crypto/tls"
	"errors"
	"fmt"
	"net"
	"os"
	"strings"
	"sync"
	"time"

	"github.com/haobox/haobox/applets/ricci"
	"github.com/haobox/haobox/platform"
)

// These limits of a Client are ours. An earlier deadline of the context wins.
const (
	// askLimit bounds a question, and runLimit a request that changes something.
	// ricci's own limits are a minute and, for services, half an hour.
	askLimit = 70 * time.Second
	runLimit = 31 * time.Minute
	// maxCalls is how many requests of one kind run at a time; each holds a slot. There are three kinds: the requests
	// of viewers, the questions (read-only requests) of other users, and all else. So a viewer cannot delay an
	// operator. Watch takes one more connection.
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
	Dial    DialFunc
	Clock   platform.Clock
	// Allowance, if set, limits the memory that answers may take. It is shared with the clients of the cluster's other
	// nodes.
	Allowance *Allowance

	once sync.Once
	// These are the slots for the three kinds of requests; see maxCalls.
	viewing, questions, calls chan struct{}
}

// waitError says why a wait was given up: the caller has cancelled ctx, or a limit is over.
func waitError(ctx context.Context) error {
	if errors.Is(ctx.Err(), context.Canceled) {
		return ctx.Err()
	}
	return errors.New("no answer in time")
}

// explain puts the error of a connection into words for a user of the console.
func explain(ctx context.Context, err error) error {
	var op *net.OpError
	switch {
	case errors.As(err, new(dialError)):
		if errors.As(err, &op) {
			return op.Err // The caller names the address.
		}
	case errors.Is(err, os.ErrDeadlineExceeded):
		return waitError(ctx)
	case errors.Is(err, ricci.AuthenticationRequired):
		return ErrNotTrusted
	case errors.Is(err, ricci.OtherCluster):
		return ErrOtherCluster
	}
	return err
}

// pinnedCertificate makes endpoint and open accept only the certificate with c.Fingerprint.
const pinnedCertificate = true

// endpoint returns the way to the node. Without pinned, it accepts any certificate.
func (c *Client) endpoint(pinned bool) endpoint {
	e := endpoint{dial: c.Dial, address: c.Address, own: c.Certificate, allowance: c.Allowance}
	if pinned {
		e.verify = pin(c.Fingerprint)
	}
	return e
}

// open connects for a request of ricci's XML protocol, and checks the cluster that the node names in its greeting.
func (c *Client) open(ctx context.Context, pinned bool) (*connection, error) {
	ctx, cancel := context.WithTimeout(ctx, greetLimit)
	defer cancel()
	conn, err := c.endpoint(pinned).connect(ctx)
	if err != nil {
		return nil, explain(ctx, err)
	}
	if err := c.sameCluster(conn.hello.Cluster); err != nil {
		conn.close()
		return nil, err
	}
	return conn, nil
}

func (c *Client) sameCluster(name string) error {
	bothNamed := c.Cluster != "" && name != ""
	if bothNamed && name != c.Cluster {
		return ErrOtherCluster
	}
	return nil
}

// checkCluster checks what a node says about its cluster.
func (c *Client) checkCluster(name string, nodes int) error {
	if nodes > maxNodes {
		return fmt.Errorf("%w: it reports %d nodes, and the limit is %d", ricci.ErrLimit, nodes, maxNodes)
	}
	return c.sameCluster(name)
}

// withAddress names the node in an error; nil stays nil.
func (c *Client) withAddress(err error) error {
	if err == nil {
		return nil
	}
	return fmt.Errorf("ricci at %s: %w", c.Address, err)
}

// Greet returns the node's greeting and the fingerprint of its certificate. It
// sends no request.
func (c *Client) Greet(ctx context.Context) (hello ricci.Hello, fingerprint string, err error) {
	pinned := c.Fingerprint != ""
	conn, err := c.open(ctx, pinned)
	if err != nil {
		return hello, "", c.withAddress(err)
	}
	conn.close()
	return conn.hello, conn.fingerprint, nil
}

// Authenticate makes the node trust the client's certificate. The node checks the
// password even if it trusts the certificate already.
func (c *Client) Authenticate(ctx context.Context, password string) (ricci.Hello, error) {
	a, err := c.do(ctx, askLimit, &ricci.Request{Function: ricci.Authenticate, Password: password})
	if err != nil {
		return ricci.Hello{}, err
	}
	return a.Hello, c.withAddress(c.sameCluster(a.Cluster))
}

func (c *Client) makeSlots() {
	c.viewing = make(chan struct{}, maxCalls)
	c.questions, c.calls = make(chan struct{}, maxCalls), make(chan struct{}, maxCalls)
}

// do sends a request that may change something, and returns the whole answer.
func (c *Client) do(ctx context.Context, limit time.Duration, r *ricci.Request) (*ricci.Answer, error) {
	c.once.Do(c.makeSlots)
	return c.queue(ctx, c.calls, limit, r)
}

// takeSlot waits for one of the slots. A viewer, a user who may only look at the cluster, gets one of c.viewing.
func (c *Client) takeSlot(ctx context.Context, slots chan struct{}) (release func(), err error) {
	if isViewer(ctx) {
		slots = c.viewing
	}
	select {
	case slots <- struct{}{}:
		return func() { <-slots }, nil
	case <-ctx.Done():
		return nil, c.withAddress(fmt.Errorf("waiting for earlier requests: %w", waitError(ctx)))
	}
}

// queue sends a request of ricci's XML when a slot is free, in the name of the client's cluster and the user in ctx.
func (c *Client) queue(
	ctx context.Context, slots chan struct{}, limit time.Duration, r *ricci.Request,
) (*ricci.Answer, error) {
	return inSlot(ctx, c, slots, limit, func(ctx context.Context) (*ricci.Answer, error) {
		conn, err := c.open(ctx, pinnedCertificate)
		if err != nil {
			return nil, c.withAddress(err)
		}
		defer conn.close()
		r.Cluster, r.User = cmp.Or(c.Cluster, conn.hello.Cluster), userOf(ctx)
		a, err := conn.do(ctx, limit, maxAnswer, r)
		if a != nil && a.Batch != nil {
			shortenReasons(a.Batch)
		}
		return a, c.withAddress(explain(ctx, err))
	})
}

// inSlot waits for a free slot, and calls send in it. If the caller gives up, inSlot returns at once. A question or a
// viewer's request then continues in the background and keeps its slot, because the node is still working on it.
// Otherwise a user who reloads a page could pile up work on the node. Any other request is cancelled.
// In the background, limit no longer applies, so send must have a time limit of its own.
func inSlot[T any](
	ctx context.Context, c *Client, slots chan struct{}, limit time.Duration, send func(context.Context) (T, error),
) (none T, err error) {
	ctx, cancel := context.WithTimeout(ctx, limit)
	defer cancel()
	release, err := c.takeSlot(ctx, slots)
	if err != nil {
		return none, err
	}
	sendCtx := ctx
	isQuestion := slots != c.calls
	if isQuestion || isViewer(ctx) {
		sendCtx = context.WithoutCancel(ctx)
	}
	var answer T // It is read only after done has delivered, so an early return does not race with the goroutine.
	done := make(chan error, 1)
	go func() {
		var err error
		answer, err = send(sendCtx)
		release()
		done <- err
	}()
	select {
	case err := <-done:
		return answer, err
	case <-ctx.Done():
		return none, c.withAddress(waitError(ctx))
	}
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

// call is like do for a batch, which is a list of function calls. It returns the results of the last one.
func (c *Client) call(ctx context.Context, limit time.Duration, r *ricci.Request) (ricci.Vars, error) {
	a, err := c.do(ctx, limit, r)
	if err != nil {
		return nil, err
	}
	return results(a.Batch)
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
	if r != nil && strings.HasPrefix(r.APIError, ricci.NoFunction) {
		return nil, ErrUnsupported
	}
	if f := new(ricci.FunctionError); errors.As(err, &f) {
		err = failure{f}
	}
	return nil, err
}
