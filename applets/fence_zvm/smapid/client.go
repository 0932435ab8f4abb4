package smapid

import (
	"context"
	"net/url"
	"strconv"
	"strings"
	"time"

	"github.com/haobox/haobox/applets/fence_zvm/hmcsim"
	"github.com/haobox/haobox/applets/fence_zvm/zvmsim"
	"github.com/haobox/haobox/internal/util/unixhttp"
)

// Client calls the control socket of a simulator. A refusal is a *unixhttp.Error.
type Client struct{ Socket unixhttp.Client }

// Status returns the members, guests, endpoints and faults.
func (c Client) Status(ctx context.Context) (out StatusReply, err error) {
	err = c.Socket.Do(ctx, "GET", "/v1/status", nil, &out)
	return out, err
}

// Guest returns a guest. system may be "" if only one system has a guest of that name.
func (c Client) Guest(ctx context.Context, name, system string) (zvmsim.GuestStatus, error) {
	return c.guest(ctx, name, url.Values{"system": {system}})
}

// AwaitGuest is Guest, but first waits up to limit for the guest to be in a state.
func (c Client) AwaitGuest(
	ctx context.Context, name, system, state string, limit time.Duration,
) (zvmsim.GuestStatus, error) {
	return c.guest(ctx, name, url.Values{"system": {system}, "state": {state}, "wait": {limit.String()}})
}

func (c Client) guest(ctx context.Context, name string, query url.Values) (out zvmsim.GuestStatus, err error) {
	err = c.Socket.Do(ctx, "GET", "/v1/guests/"+url.PathEscape(name)+"?"+query.Encode(), nil, &out)
	return out, err
}

// ChangeGuest does something to a guest, and returns the guest as it is then.
func (c Client) ChangeGuest(ctx context.Context, name string, in GuestRequest) (out zvmsim.GuestStatus, err error) {
	err = c.Socket.Do(ctx, "POST", "/v1/guests/"+url.PathEscape(name), in, &out)
	return out, err
}

// SetMemberState puts a member into one of zvmsim.MemberStates.
func (c Client) SetMemberState(ctx context.Context, member, state string) error {
	return c.Socket.Do(ctx, "POST", "/v1/members/"+url.PathEscape(member), MemberRequest{State: state}, nil)
}

// SetAuthority replaces the AUTHLIST and NAMELIST of a member.
func (c Client) SetAuthority(ctx context.Context, member string, in AuthorityRequest) (out AuthorityReply, err error) {
	err = c.Socket.Do(ctx, "PUT", "/v1/members/"+url.PathEscape(member)+"/authority", in, &out)
	return out, err
}

// Faults returns the faults that are in force.
func (c Client) Faults(ctx context.Context) (out []zvmsim.FaultStatus, err error) {
	err = c.Socket.Do(ctx, "GET", "/v1/faults", nil, &out)
	return out, err
}

// AddFault adds a fault, and returns it with its number.
func (c Client) AddFault(ctx context.Context, fault string) (out zvmsim.FaultStatus, err error) {
	err = c.Socket.Do(ctx, "POST", "/v1/faults", FaultRequest{Fault: fault}, &out)
	return out, err
}

// RemoveFault removes the fault of a number, or all faults if number is "".
func (c Client) RemoveFault(ctx context.Context, number string) error {
	return c.Socket.Do(ctx, "DELETE", strings.TrimSuffix("/v1/faults/"+url.PathEscape(number), "/"), nil, nil)
}

// SetTLSFault gives the TLS of endpoints one of TLSFaults.
func (c Client) SetTLSFault(ctx context.Context, in TLSRequest) error {
	return c.Socket.Do(ctx, "POST", "/v1/tls", in, nil)
}

// HMC does something to the HMC or a partition, and returns their state. The zero command only asks.
func (c Client) HMC(ctx context.Context, in hmcsim.Command) (out hmcsim.Status, err error) {
	err = c.Socket.Do(ctx, "POST", "/v1/hmc", in, &out)
	return out, err
}

// Clock changes the clock, and returns it. The zero request only asks.
func (c Client) Clock(ctx context.Context, in ClockRequest) (out ClockReply, err error) {
	err = c.Socket.Do(ctx, "POST", "/v1/clock", in, &out)
	return out, err
}

// Log returns the lines of the operator's log that follow the line number after. If there are
// none, it waits up to wait for one.
func (c Client) Log(ctx context.Context, after int, wait time.Duration) ([]LogLine, error) {
	query := url.Values{"after": {strconv.Itoa(after)}}
	if wait > 0 {
		query.Set("wait", wait.String())
	}
	var out LogReply
	err := c.Socket.Do(ctx, "GET", "/v1/log?"+query.Encode(), nil, &out)
	return out.Lines, err
}

// Stop ends the simulator.
func (c Client) Stop(ctx context.Context) error {
	return c.Socket.Do(ctx, "POST", "/v1/stop", nil, nil)
}
