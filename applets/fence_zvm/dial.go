package zvm

import (
	"context"

	"github.com/haobox/haobox/applets/fence_zvm/smapi"
	"github.com/haobox/haobox/internal/agentproto"
	"github.com/haobox/haobox/internal/util/parallel"
	"github.com/haobox/haobox/platform"
	"github.com/haobox/haobox/platform/transport"
)

// Dial is the [Agent.Dial] of a real machine. It speaks TCP, TLS, IUCV, vsock and unix sockets.
func Dial(e Endpoint) (smapi.Dialer, error) {
	d, err := transport.NewDialer(e.Text, transport.Defaults{Port: smapi.Port, Program: smapi.Program},
		transport.ClientTLS{CAFile: e.CAFile, Pinned: e.Pinned, Insecure: e.Insecure, Warn: e.Warn})
	if err != nil {
		return nil, err
	}
	return machineDialer{smapi.DialFunc(d.Dial), d}, nil
}

// machineDialer is the result of Dial. It keeps the transport, so that lookUp can resolve its host name in advance.
type machineDialer struct {
	smapi.Dialer
	transport *transport.Dialer
}

// lookUp resolves the host names of all z/VM systems of the request in parallel. It is called before the first
// connection, so that a slow name server does not use up the time limit of that. A failed lookup is reported by the
// dial that follows.
func (r *request) lookUp(ctx context.Context, env platform.Env) {
	parallel.Run(len(r.dialers), func(i int) error {
		if d, ok := r.dialers[i].(machineDialer); ok { // Other dialers, such as a simulator's, have no host name.
			d.transport.LookUp(ctx, agentproto.AddressBook(env, agentproto.LookupLimit(r.values), r.warn))
		}
		return nil
	})
}
