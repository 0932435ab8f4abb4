package agentproto

import (
	"time"

	"github.com/haobox/haobox/platform"
	"github.com/haobox/haobox/platform/transport"
)

const (
	// LimitFactor is the option by which fenced gives a device that was too slow more time. It multiplies the limits
	// that [Values.Limit] returns, and those of the password script and the name service.
	LimitFactor = "limit_factor"
	// maxLimitFactor keeps a limit from overflowing. Ours.
	maxLimitFactor = 100
	// lookupLimit bounds the look-up of a device's name. Ours: with three silent name servers, the resolver gives up
	// after 30 s.
	lookupLimit = 30 * time.Second
	// addressDir has the last address at which each device was reached.
	addressDir = "/var/lib/haobox/fence_addresses"
)

// SingleLogin is the option by which fenced has an agent send only one request until the device has accepted the
// password. So a wrong password uses up only one of the tries that the device allows.
const SingleLogin = "single_login"

// CallerOptions are the options that only fenced sets.
var CallerOptions = []Option{
	{Name: LimitFactor, Kind: Integer, Internal: true}, {Name: SingleLogin, Kind: Boolean, Internal: true},
	{Name: DeferOn, Kind: Boolean, Internal: true}, {Name: OpenOff, Kind: Seconds, Internal: true},
	{Name: RaceGuest, Internal: true}, {Name: RaceFlags, Kind: Boolean, Internal: true},
	{Name: RaceYields, Kind: Boolean, Internal: true}, {Name: TestFlag, Kind: Boolean, Internal: true},
}

// Limit returns the value of an option of the kind Seconds that bounds a wait for the device, times the LimitFactor.
func (v *Values) Limit(name string) time.Duration { return v.scale(v.Duration(name)) }

func (v *Values) scale(d time.Duration) time.Duration {
	return d * time.Duration(min(max(v.Int(LimitFactor), 1), maxLimitFactor))
}

// LookupLimit returns how long the name service gets.
func LookupLimit(v *Values) time.Duration { return v.scale(lookupLimit) }

// AddressBook returns the way in which an agent finds its device, also without a name server. limit is the result of
// [LookupLimit], and warn may be nil.
func AddressBook(env platform.Env, limit time.Duration, warn func(text string)) transport.AddressBook {
	return transport.AddressBook{FS: env.FS, Clock: env.Clock, Dir: addressDir, Limit: limit, Warn: warn}
}
