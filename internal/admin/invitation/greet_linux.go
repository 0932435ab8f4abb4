// This file has how a new node shows its token, and proves that root runs it (docs/adr/0120).

package invitation

import (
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

	"github.com/haobox/haobox/internal/admin/setup"
	"github.com/haobox/haobox/internal/cluster/rollout"
	"github.com/haobox/haobox/internal/cluster/trust"
	"github.com/haobox/haobox/internal/cluster/trust/truststore"
	"github.com/haobox/haobox/platform"
)

const (
	// claimFile has the random text from which this machine makes its claims.
	claimFile = "/var/lib/haobox/join.key"
	// lowestPort is the lowest source port to try. NFS has the same: see sunrpc.min_resvport in nfs(5).
	lowestPort = 665
)

// Claim makes the invitation this machine's, so that its token is of no use to whoever has seen it. Call it before
// anything that can fail or wait. If it fails, Join says why.
func (j Joiner) Claim(ctx context.Context, env platform.Env) {
	j.Machine = setup.Machine{Node: &rollout.Node{Env: env}, Progress: func(string) {}}
	own, _ := setup.OwnConfig(env) // With a broken one it is not a member.
	if j.hasJoined(ctx, own) {
		return
	}
	if w, _, err := j.greet(ctx, request{OnlyClaim: true}); err == nil {
		w.Close()
	}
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

// greet shows the token in a request, and returns the answer.
func (j Joiner) greet(ctx context.Context, r request) (w wire, a answer, refusal error) {
	r.Secret = j.Invitation.Secret
	r.Claim, refusal = j.claim()
	if refusal != nil {
		return w, a, refusal
	}
	w, a, refusal = j.greetFrom(ctx, netip.Addr{}, r)
	if refusal == nil {
		return w, a, nil
	}
	// The route to the host may begin at another address than the node's.
	for _, expected := range a.From {
		from, err := netip.ParseAddr(expected)
		if err != nil {
			continue
		}
		if w, a, err := j.greetFrom(ctx, from, r); err == nil {
			return w, a, nil
		}
	}
	return w, a, refusal
}

// isServed reports whether a Server answers at the host. It shows no token.
func (j Joiner) isServed(ctx context.Context) bool {
	_, a, _ := j.greetFrom(ctx, netip.Addr{}, request{})
	return a.Error != ""
}

// dial connects to a host. The address or the port of from may be zero.
func (j Joiner) dial(ctx context.Context, to string, from netip.AddrPort) (net.Conn, error) {
	// Two attempts at a time, for IPv6 and IPv4, could not share the port.
	dialer := net.Dialer{Timeout: greetLimit, FallbackDelay: -1, LocalAddr: net.TCPAddrFromAddrPort(from)}
	return dialer.DialContext(ctx, "tcp", net.JoinHostPort(to, strconv.Itoa(j.Port)))
}

// dialAsRoot connects to the host from a privileged port, or from another if it cannot have one.
func (j Joiner) dialAsRoot(ctx context.Context, from netip.Addr) (net.Conn, error) {
	for _, i := range mathrand.Perm(truststore.FirstUserPort - lowestPort) { // A firewall may still know the last one.
		conn, err := j.dial(ctx, j.Host, netip.AddrPortFrom(from, uint16(lowestPort+i)))
		if errors.Is(err, syscall.EACCES) {
			break
		}
		if !errors.Is(err, syscall.EADDRINUSE) {
			return conn, err
		}
	}
	return j.dial(ctx, j.Host, netip.AddrPortFrom(from, 0))
}

func (j Joiner) greetFrom(ctx context.Context, from netip.Addr, r request) (w wire, a answer, err error) {
	raw, err := j.dialAsRoot(ctx, from)
	switch {
	case errors.As(err, new(*net.DNSError)):
		return w, a, fmt.Errorf("found no address of %s: correct the name, or give that node's address", j.Host)
	case errors.Is(err, syscall.ECONNREFUSED):
		return w, a, fmt.Errorf(`%s has no open invitation: check the name, or run "haobox invite" there`, j.Host)
	case err != nil:
		return w, a, fmt.Errorf("connect to %s: %w; check the name, and that its firewall lets TCP port %d through",
			j.Host, err, j.Port)
	}
	conn := tls.Client(raw, &tls.Config{
		MinVersion: tls.VersionTLS13,
		// VerifyConnection takes the place of the check that this turns off.
		InsecureSkipVerify: true,
		VerifyConnection: func(s tls.ConnectionState) error {
			if !j.Invitation.From(s.PeerCertificates[0].Raw) {
				return errors.New("it is not the host that gave this token: copy the whole line again")
			}
			return nil
		},
	})
	greeting, cancel := context.WithTimeout(ctx, greetLimit)
	defer cancel()
	err = conn.HandshakeContext(greeting)
	if err != nil {
		raw.Close()
		return w, a, fmt.Errorf("connect to %s: %w", j.Host, err)
	}
	w = newWire(conn, maxAnswer)
	defer context.AfterFunc(ctx, func() { raw.Close() })()
	a, err = j.ask(w, r)
	if err != nil {
		w.Close()
	}
	return w, a, err
}
