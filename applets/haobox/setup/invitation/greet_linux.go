// This file is how a new node connects to the inviting node and shows its token. A token on a command line is visible
// to every user of the machine, so there are two more protections. The node connects from a privileged source port,
// which proves that root runs it. It also "claims" the token with a value that only root on this machine can compute;
// after that, the token works only together with this claim.

package invitation

import (
	"cmp"
	"context"
	"crypto/rand"
	"crypto/tls"
	"errors"
	"fmt"
	"io/fs"
	"net"
	"net/netip"
	"path"
	"strconv"
	"syscall"
	"time"

	"github.com/haobox/haobox/applets/haobox/setup"
	"github.com/haobox/haobox/internal/cluster/configapply"
	"github.com/haobox/haobox/internal/cluster/peer"
	"github.com/haobox/haobox/internal/cluster/trust"
	"github.com/haobox/haobox/internal/cluster/trust/truststore"
	"github.com/haobox/haobox/internal/util/rpc"
	"github.com/haobox/haobox/platform"
)

const (
	// claimFile has the random text from which this machine makes its claims.
	claimFile = "/var/lib/haobox/join.key"
	// greetLimit bounds a connection, and its handshake. Our choice.
	greetLimit = 10 * time.Second
)

// errNoInvitation is the end of a sentence that begins with the name of the inviting host.
var errNoInvitation = errors.New(`has no open invitation: check the name, or run "haobox node invite" there`)

// Claim makes the invitation this machine's, so that its token is of no use to whoever has seen it. Call it before
// anything that can fail or wait. If it fails, Join says why.
func (j Joiner) Claim(ctx context.Context, env platform.Env) {
	j.Machine = setup.Machine{Node: &configapply.Node{Env: env}, Progress: func(string) {}}
	own, _ := setup.OwnConfig(env) // With a broken one it is not a member.
	if j.hasJoined(ctx, own) {
		return
	}
	_, _, _ = j.greet(ctx) // Join greets again, and reports the error.
}

// claim returns this machine's claim for the token: a hash of the token and of claimFile, which it creates if need be.
// So a later attempt from this machine has the same claim, and each token has another one.
func (j Joiner) claim() (string, error) {
	key, err := j.Env.FS.ReadFile(claimFile)
	empty := err == nil && len(key) == 0
	if empty || errors.Is(err, fs.ErrNotExist) {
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

// greet claims the token at the inviting node, with the remote operation Claim. It returns the route on which that has
// worked, and the Visit that authenticates further calls. After a refusal, it tries another port and other source
// addresses.
func (j Joiner) greet(ctx context.Context) (r route, v Visit, err error) {
	r = route{host: j.Host, port: cmp.Or(j.Port, peer.Port), token: j.Invitation}
	v = Visit{Secret: j.Invitation.Secret, Attempt: rand.Text()}
	if v.Claim, err = j.claim(); err != nil {
		return r, v, err
	}
	// inviter reads r at each call, so it follows the changes of r.port and r.from below.
	inviter := rpc.Dialer(func(ctx context.Context) (net.Conn, error) {
		conn, err := r.connect(ctx)
		if err == nil {
			r.reached = conn.RemoteAddr().(*net.TCPAddr).AddrPort().Addr().Unmap()
		}
		return conn, err
	})
	claimed, refusal := Claim.Call(ctx, inviter, v)
	if errors.Is(refusal, errNoInvitation) && j.Port == 0 {
		// An inviting node without systemd listens on SparePort. If nothing answers there, the first refusal stands.
		r.port = SparePort
		spare, err := Claim.Call(ctx, inviter, v)
		if !errors.Is(err, rpc.ErrUnreachable) {
			claimed, refusal = spare, err
		}
	}
	if refusal == nil {
		return r, v, nil
	}
	// The invitation may be bound to addresses of this node, which the refusal lists in claimed.From. The kernel may
	// have chosen another source address, so try each of those.
	for _, expected := range claimed.From {
		r.from, _ = netip.ParseAddr(expected) // If it is invalid, the kernel chooses again.
		if _, err := Claim.Call(ctx, inviter, v); err == nil {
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
	return fmt.Errorf("talk to %s: %w; you can run the command again", r.host, err)
}

// dialer returns a dialer with the source address from. If that is zero, the kernel chooses.
func dialer(from netip.Addr) *net.Dialer {
	// FallbackDelay -1 turns off parallel attempts for IPv6 and IPv4, which could not share the privileged port.
	return &net.Dialer{
		Timeout: greetLimit, FallbackDelay: -1, LocalAddr: net.TCPAddrFromAddrPort(netip.AddrPortFrom(from, 0)),
	}
}

// at returns the route's port at a host.
func (r route) at(host string) string { return net.JoinHostPort(host, strconv.Itoa(r.port)) }

// connect returns a connection to the host that has made the token.
func (r route) connect(ctx context.Context) (net.Conn, error) {
	raw, err := peer.DialAsRoot(ctx, *dialer(r.from), r.at(r.host))
	switch {
	case errors.As(err, new(*net.DNSError)):
		return nil, fmt.Errorf("cannot resolve %s: correct the name, or give that node's address", r.host)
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
				return errors.New("it is not the host that issued this token: copy the whole line again")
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
