// This file has how a new node shows its token, and proves that root runs it (docs/adr/0120).

package invitation

import (
	"cmp"
	"context"
	"crypto/rand"
	"crypto/tls"
	"errors"
	"fmt"
	"io/fs"
	mathrand "math/rand/v2"
	"net"
	"net/netip"
	"path"
	"strconv"
	"syscall"
	"time"

	"github.com/haobox/haobox/internal/admin/setup"
	"github.com/haobox/haobox/internal/cluster/peer"
	"github.com/haobox/haobox/internal/cluster/rollout"
	"github.com/haobox/haobox/internal/cluster/trust"
	"github.com/haobox/haobox/internal/cluster/trust/truststore"
	"github.com/haobox/haobox/internal/util/rpc"
	"github.com/haobox/haobox/platform"
)

const (
	// claimFile has the random text from which this machine makes its claims.
	claimFile = "/var/lib/haobox/join.key"
	// lowestPort is the lowest source port to try. NFS has the same: see sunrpc.min_resvport in nfs(5).
	lowestPort = 665
	// greetLimit bounds a connection, and its handshake. Our choice.
	greetLimit = 10 * time.Second
)

// errNoInvitation follows the name of a host.
var errNoInvitation = errors.New(`has no open invitation: check the name, or run "haobox invite" there`)

// Claim makes the invitation this machine's, so that its token is of no use to whoever has seen it. Call it before
// anything that can fail or wait. If it fails, Join says why.
func (j Joiner) Claim(ctx context.Context, env platform.Env) {
	j.Machine = setup.Machine{Node: &rollout.Node{Env: env}, Progress: func(string) {}}
	own, _ := setup.OwnConfig(env) // With a broken one it is not a member.
	if j.hasJoined(ctx, own) {
		return
	}
	_, _, _ = j.greet(ctx)
}

// claim returns what shows that a later attempt comes from this machine. Each token gets another one.
func (j Joiner) claim() (string, error) {
	key, err := j.Env.FS.ReadFile(claimFile)
	if errors.Is(err, fs.ErrNotExist) || err == nil && len(key) == 0 {
		key = []byte(rand.Text())
		err = j.Env.FS.MkdirAll(path.Dir(claimFile), 0o755)
		if err == nil {
			err = j.Env.FS.WriteFile(claimFile, key, 0o600)
		}
	}
	if errors.Is(err, fs.ErrPermission) {
		return "", fmt.Errorf("%w; run this as root", err)
	}
	return trust.ID(append(key, j.Invitation.String()...)), err
}

// route is the way to the inviting node.
type route struct {
	host  string
	port  int
	token truststore.Token
	// from is the source address, or zero for any. reached is the address of host.
	from, reached netip.Addr
}

// greet claims the token. It returns the way on which that has worked, and what authenticates further calls.
func (j Joiner) greet(ctx context.Context) (r route, v Visit, err error) {
	r = route{host: j.Host, port: cmp.Or(j.Port, peer.Port), token: j.Invitation}
	v = Visit{Secret: j.Invitation.Secret, Attempt: rand.Text()}
	if v.Claim, err = j.claim(); err != nil {
		return r, v, err
	}
	first := rpc.Dialer(func(ctx context.Context) (net.Conn, error) {
		conn, err := r.connect(ctx)
		if err == nil {
			r.reached = conn.RemoteAddr().(*net.TCPAddr).AddrPort().Addr().Unmap()
		}
		return conn, err
	})
	claimed, refusal := Claim.Call(ctx, first, v)
	if errors.Is(refusal, errNoInvitation) && j.Port == 0 {
		r.port = SparePort
		if spare, err := Claim.Call(ctx, first, v); !errors.Is(err, rpc.ErrUnreachable) {
			claimed, refusal = spare, err
		}
	}
	if refusal == nil {
		return r, v, nil
	}
	// The route to the host may begin at another address than the node's.
	for _, expected := range claimed.From {
		r.from, _ = netip.ParseAddr(expected) // With zero, the first attempt is repeated.
		if _, err := Claim.Call(ctx, first, v); err == nil {
			return r, v, nil
		}
	}
	return r, v, r.explain(refusal)
}

// ask calls an operation of the inviting node. progress may be nil.
func ask[Out any](
	ctx context.Context, r route, op rpc.Operation[Visit, Out], v Visit, progress func(string),
) (Out, error) {
	out, err := op.Run(ctx, rpc.Dialer(r.connect), v, rpc.Dialog{Progress: progress})
	return out, r.explain(err)
}

// explain says where the error of a call comes from.
func (r route) explain(err error) error {
	switch {
	case err == nil, errors.Is(err, rpc.ErrUnreachable):
		return err
	case rpc.CodeOf(err) != "":
		return fmt.Errorf("%s says: %s", r.host, err.Error())
	}
	return fmt.Errorf("talk to %s: %w; the same command can be run again", r.host, err)
}

// dial connects to a host. The address or the port of from may be zero.
func (r route) dial(ctx context.Context, to string, from netip.AddrPort) (net.Conn, error) {
	// Two attempts at a time, for IPv6 and IPv4, could not share the port.
	dialer := net.Dialer{Timeout: greetLimit, FallbackDelay: -1, LocalAddr: net.TCPAddrFromAddrPort(from)}
	return dialer.DialContext(ctx, "tcp", net.JoinHostPort(to, strconv.Itoa(r.port)))
}

// dialAsRoot connects to the host from a privileged port, or from another if it cannot have one.
func (r route) dialAsRoot(ctx context.Context) (net.Conn, error) {
	for _, i := range mathrand.Perm(truststore.FirstUserPort - lowestPort) { // A firewall may still know the last one.
		conn, err := r.dial(ctx, r.host, netip.AddrPortFrom(r.from, uint16(lowestPort+i)))
		if errors.Is(err, syscall.EACCES) {
			break
		}
		if !errors.Is(err, syscall.EADDRINUSE) {
			return conn, err
		}
	}
	return r.dial(ctx, r.host, netip.AddrPortFrom(r.from, 0))
}

// connect returns a connection to the host that has made the token.
func (r route) connect(ctx context.Context) (net.Conn, error) {
	raw, err := r.dialAsRoot(ctx)
	switch {
	case errors.As(err, new(*net.DNSError)):
		return nil, fmt.Errorf("found no address of %s: correct the name, or give that node's address", r.host)
	case errors.Is(err, syscall.ECONNREFUSED):
		return nil, fmt.Errorf("%s %w", r.host, errNoInvitation)
	case err != nil:
		return nil, fmt.Errorf("connect to %s: %w; check the name, and that its firewall lets TCP port %d through",
			r.host, err, r.port)
	}
	conn := tls.Client(raw, &tls.Config{
		MinVersion: tls.VersionTLS13, NextProtos: []string{Protocol},
		// VerifyConnection takes the place of the check that this turns off.
		InsecureSkipVerify: true,
		VerifyConnection: func(s tls.ConnectionState) error {
			if !r.token.From(s.PeerCertificates[0].Raw) {
				return errors.New("it is not the host that gave this token: copy the whole line again")
			}
			return nil
		},
	})
	greeting, cancel := context.WithTimeout(ctx, greetLimit)
	defer cancel()
	err = conn.HandshakeContext(greeting)
	if err == nil {
		return conn, nil
	}
	raw.Close()
	if e, ok := errors.AsType[*net.OpError](err); ok && e.Op == "remote error" { // It has sent a TLS alert.
		return nil, fmt.Errorf("%s %w", r.host, errNoInvitation)
	}
	return nil, fmt.Errorf("connect to %s: %w", r.host, err)
}
