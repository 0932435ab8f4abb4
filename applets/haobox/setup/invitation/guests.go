// This file is the part of a join that runs in ricci's listener, which faces the network and has no privileges. It
// passes calls on to ricci's worker, which runs as root. A "guest" is a machine that wants to join; until it has shown
// a valid token it is a "stranger". Calls for strangers are made one at a time, so that they cannot flood the worker.

package invitation

import (
	"context"
	"crypto/tls"
	"crypto/x509"
	"encoding/json"
	"net/http"
	"net/netip"

	"github.com/haobox/haobox/internal/util/rpc"
	"github.com/haobox/haobox/platform/sizelimit"
)

const (
	// Protocol is the ALPN name with which a guest connects to ricci's port.
	Protocol = "haobox-join"
)

// Guests passes the calls of guests on to the worker. It is safe for concurrent use.
type Guests struct {
	worker rpc.Endpoint
	// strangers gets each call on behalf of a stranger, so all of them together take one connection of the worker.
	strangers oneAtATime
}

// NewGuests returns the Guests of a worker.
func NewGuests(worker rpc.Endpoint) *Guests {
	return &Guests{worker: worker, strangers: oneAtATime{worker, make(lock, 1)}}
}

// TLS returns the configuration for one handshake with Protocol. It fails unless an invitation is open.
func (g *Guests) TLS(ctx context.Context) (*tls.Config, error) {
	pair, err := GetCertificate.Call(ctx, g.strangers, rpc.None{})
	if err != nil {
		return nil, err
	}
	key, err := x509.ParsePKCS8PrivateKey(pair.Key)
	if err != nil {
		return nil, err
	}
	return &tls.Config{MinVersion: tls.VersionTLS13, NextProtos: []string{Protocol}, SessionTicketsDisabled: true,
		Certificates: []tls.Certificate{{Certificate: [][]byte{pair.Certificate}, PrivateKey: key}}}, nil
}

// Handler serves the guest at an address. It calls admitted before it passes on a call with a valid token, so that the
// listener stops treating the connection as a stranger's.
func (g *Guests) Handler(from netip.AddrPort, admitted func()) http.Handler {
	return rpc.HandlerAtMost(guest{g, from, admitted}, sizelimit.JoinRequest)
}

// guest is the rpc.Endpoint of one connection.
type guest struct {
	*Guests
	from     netip.AddrPort
	admitted func()
}

// Call implements rpc.Endpoint. It authenticates each call by first sending the operation Claim to the worker, with
// nothing but the guest's credentials: the token's Secret, and the Claim by which the guest has made the token its
// own. Only then does the worker see the rest of the input.
func (g guest) Call(ctx context.Context, r rpc.Request, progress func(string)) (rpc.Reply, error) {
	var v Visit
	// The address must be valid, because the worker would take a call without one for that of root.
	if json.Unmarshal(r.Input, &v) != nil || !g.from.IsValid() {
		return rpc.Refuse(rpc.Errorf(rpc.Invalid, "this is not the request of an invited machine")), nil
	}
	origin := rpc.Origin{Guest: g.from}
	proof, _ := json.Marshal(Visit{Secret: v.Secret, Claim: v.Claim}) // It has only texts.
	reply, err := g.strangers.Call(ctx, rpc.Request{Operation: Claim.Name, Input: proof, Origin: origin}, progress)
	valid := err == nil && reply.Error == nil
	if !valid || r.Operation == Claim.Name { // If the guest has asked for Claim itself, this is its answer.
		return reply, err
	}
	g.admitted()
	return g.worker.Call(ctx, rpc.Request{Operation: r.Operation, Input: r.Input, Origin: origin}, progress)
}

// oneAtATime is an rpc.Endpoint that passes short calls on in turn.
type oneAtATime struct {
	worker rpc.Endpoint
	turn   lock
}

// Call implements rpc.Endpoint. A client that hangs up keeps its turn, because the worker is still busy with its call.
func (o oneAtATime) Call(ctx context.Context, r rpc.Request, progress func(string)) (rpc.Reply, error) {
	if err := o.turn.acquire(ctx); err != nil {
		return rpc.Reply{}, err
	}
	defer o.turn.release()
	ctx, cancel := context.WithTimeout(context.WithoutCancel(ctx), rpc.DefaultLimit)
	defer cancel()
	return o.worker.Call(ctx, r, progress)
}

// lock is a mutex for which a caller can stop waiting. Its capacity is 1.
type lock chan struct{}

func (l lock) acquire(ctx context.Context) error {
	select {
	case l <- struct{}{}:
		return nil
	case <-ctx.Done():
		return ctx.Err()
	}
}

func (l lock) release() { <-l }
