package zvm

import (
	"context"

	"github.com/haobox/haobox/internal/fencing/agentproto"
	"github.com/haobox/haobox/internal/hypervisor/zvm/smapi"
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

// machineDialer is the result of Dial.
type machineDialer struct {
	smapi.Dialer
	transport *transport.Dialer
}

// lookUp finds the addresses of all systems. It comes before the limits of the connections begin.
func (r *request) lookUp(ctx context.Context, env platform.Env) {
	parallel.Run(len(r.dialers), func(i int) error {
		if d, is := r.dialers[i].(machineDialer); is {
			d.transport.LookUp(ctx, agentproto.AddressBook(env, agentproto.LookupLimit(r.values), r.warn))
		}
		return nil
	})
}
