package client

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"net"
	"net/netip"
	"strconv"
	"time"

	"github.com/haobox/haobox/internal/console/ricci"
	"github.com/haobox/haobox/platform/transport"
)

// redeemLimit bounds the whole conversation with the node that has invited. Our choice.
const redeemLimit = 30 * time.Second

// Redeem shows an invitation to the host that gave it, and returns the variables of ricci.Join. It connects from
// the address from, unless that is zero. After a refusal, the variable "from" has the addresses that the host expects.
func Redeem(ctx context.Context, host string, port int, i ricci.Invitation, from netip.Addr) (ricci.Vars, error) {
	ctx, cancel := context.WithTimeout(ctx, redeemLimit)
	defer cancel()
	var dialer net.Dialer
	if from.IsValid() {
		dialer.LocalAddr = net.TCPAddrFromAddrPort(netip.AddrPortFrom(from, 0))
	}
	own, _, err := transport.ServerTLS{}.Config(transport.Endpoint{}) // ricci wants a certificate, whichever
	if err != nil {
		return nil, err
	}
	conn, err := endpoint{
		dial: dialer.DialContext, address: net.JoinHostPort(host, strconv.Itoa(port)), own: &own.Certificates[0],
		verify: func(certificate []byte) error {
			if i.From(certificate) {
				return nil
			}
			return fmt.Errorf("%s is not the host that gave this token, or has a new certificate: invite again", host)
		},
	}.connect(ctx)
	if errors.As(err, new(dialError)) {
		return nil, fmt.Errorf("connect to ricci: %w", err)
	} else if err != nil {
		return nil, err
	}
	defer conn.close()
	a, err := conn.do(ctx, redeemLimit, maxSessionAnswer, &ricci.Request{Function: ricci.Join, Password: i.Secret})
	if errors.Is(err, ricci.AuthenticationFailed) {
		return nil, fmt.Errorf("%s does not take this token: it was used, or is too old or revoked, "+
			"or cluster.conf has changed; invite again", host)
	} else if err != nil {
		return nil, fmt.Errorf("ricci on %s: %w", host, err)
	}
	r, err := a.Batch.Response()
	if err != nil {
		return cmp.Or(r, new(ricci.Response)).Vars, fmt.Errorf("ricci on %s: %w", host, err)
	}
	return r.Vars, nil
}
