//go:build linux

package machine

import (
	"context"
	"maps"
	"slices"
	"strings"
	"sync"

	"github.com/haobox/haobox/internal/daemon/selfcheck"
	"github.com/haobox/haobox/internal/hypervisor/zvm"
	"github.com/haobox/haobox/internal/hypervisor/zvm/smapi"
)

// zvmState is what this node knows of the z/VM fence devices of one configuration, for its
// report. Any goroutine may use it.
type zvmState struct {
	mu sync.Mutex
	// broken has the subscriptions that do not work, by device and address.
	broken map[[2]string]selfcheck.Failure
	ssi    map[string]smapi.SSI // by device
}

func newZVMState() *zvmState {
	return &zvmState{broken: map[[2]string]selfcheck.Failure{}, ssi: map[string]smapi.SSI{}}
}

// subscribed takes why the subscription at an address has ended, or nil if it works.
func (s *zvmState) subscribed(device, address string, err error, advice string) {
	s.mu.Lock()
	defer s.mu.Unlock()
	key := [2]string{device, address}
	if err == nil {
		delete(s.broken, key)
		return
	}
	if advice == zvm.RetryAdvice {
		advice = ""
	}
	s.broken[key] = selfcheck.Failure{
		Name: strings.TrimSuffix(device+" at "+address, " at "), Error: err.Error(), Advice: advice,
	}
}

// devices returns the devices of which something is known, sorted by name.
func (s *zvmState) devices() (out []selfcheck.Device) {
	s.mu.Lock()
	defer s.mu.Unlock()
	all := map[string]selfcheck.Device{}
	for name, ssi := range s.ssi {
		all[name] = selfcheck.Device{Name: name, SSI: ssi}
	}
	for _, key := range slices.SortedFunc(maps.Keys(s.broken), func(a, b [2]string) int {
		return slices.Compare(a[:], b[:])
	}) {
		name := key[0]
		all[name] = selfcheck.Device{Name: name, SSI: all[name].SSI, Broken: append(all[name].Broken, s.broken[key])}
	}
	for _, name := range slices.Sorted(maps.Keys(all)) {
		out = append(out, all[name])
	}
	return out
}

// watchMembers asks for the members of a device's SSI cluster as often as a subscription
// sends heartbeats, and whenever one begins or ends. Without an answer, the last one stands.
func (m *machine) watchMembers(ctx context.Context, dev *zvmDevice) {
	l := zvm.Listener{Agent: dev.agent, Env: m.agents, Options: dev.options, Guard: m.guard}
	m.secrets.await(ctx)
	for ctx.Err() == nil {
		if ssi, err := l.Members(ctx); err == nil {
			dev.state.mu.Lock()
			dev.state.ssi[dev.name] = ssi
			dev.state.mu.Unlock()
		} else if zvm.Forbidden(err) { // each further question would be a line in z/VM's security log
			return
		}
		due, stop := m.d.Env.Clock.After(zvm.HeartbeatEvery)
		select {
		case <-due:
		case <-dev.changed:
		case <-ctx.Done():
		}
		stop()
	}
}

// askMembers wakes watchMembers.
func (dev *zvmDevice) askMembers() {
	select {
	case dev.changed <- struct{}{}:
	default:
	}
}
