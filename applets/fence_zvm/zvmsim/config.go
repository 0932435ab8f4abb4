// This file describes the z/VM installation that is simulated. SMAPI is z/VM's management API, in which a guest is
// called an "image". A pair such as 200/8 is the return code and the reason code of one of its answers. The file
// AUTHLIST says who may call which function on which guests, and NAMELIST defines lists of names for it. An SSI
// cluster consists of several z/VM systems, its "members", between which a guest can move. To "force" a guest is to
// log it off without its cooperation.

package zvmsim

import (
	"errors"
	"fmt"
	"slices"
	"time"

	"github.com/haobox/haobox/applets/fence_zvm/smapi"
)

// Config describes the simulated installation. A zero delay means no delay, so that a test can have guests that log
// off at once. Default returns realistic values.
type Config struct {
	// Systems are z/VM systems that know nothing of each other.
	Systems []System
	// Faults are in force from the start.
	Faults []Fault
	// Seed makes every random decision; the same events with the same seed
	// give the same actions.
	Seed uint64
}

// System is one z/VM system, or the members of an SSI cluster with their
// common directory.
type System struct {
	// Name is the name of the SSI cluster, and only a label for a system of one member. It must be unique.
	Name string
	// SSI makes a system of one member a cluster as well; with several members
	// it is one in any case.
	SSI     bool
	Members []Member
	Guests  []Guest
	Users   []User
	// OtherUsers is how many users beside Guests are logged on to each member:
	// it only shows in "USERS = n" of the operator's log.
	OtherUsers int
	// Level is the reason code of Query_API_Functional_Level.
	Level    int
	Delays   Delays
	Switches Switches
	// DirectoryDown makes functions of the directory manager answer 500/8.
	DirectoryDown bool
	// DirectoryDenies are requesters whom the directory manager refuses:
	// 100/12.
	DirectoryDenies []string
	// SecurityDenies are requesters whom an external security manager refuses
	// before the AUTHLIST is looked at: 100/8.
	SecurityDenies []string
}

// Member is one z/VM system with SMAPI servers of its own.
type Member struct {
	// Name is the system identifier, 1 to 8 characters, unique over all
	// systems.
	Name string
	// AuthList is the text of VSMWORK1 AUTHLIST; nil means that the file does
	// not exist.
	AuthList []byte
	// NameList is the text of VSMWORK1 NAMELIST.
	NameList []byte
	// Workers is how many requests are worked on at a time; 0 means
	// DefaultWorkers. Their names are VSMWORK1 and so on.
	Workers int
	State   MemberState
}

// DefaultWorkers is how many worker servers a member has: z/VM's default
// configuration has VSMWORK1 to VSMWORK3.
const DefaultWorkers = 3

// Guest is a virtual machine.
type Guest struct {
	Name string
	// Member is where it is logged on when On is set; "" means the first.
	Member string
	On     bool
	// Undefined says that the directory does not know it: it can be logged
	// off, but not on.
	Undefined bool
	// Directory are its directory statements; nil means a plausible few.
	Directory []string
	// Logoff and Logon override the system's delays if they are not nil.
	Logoff, Logon *time.Duration
	// LogoffHook and LogonHook ask for a Hook action when it goes off or on.
	LogoffHook, LogonHook bool
}

// User is an account that may send requests.
type User struct {
	Name     string
	Password smapi.Secret
	// Expired says that the password has expired, so that every request of the user is answered with 128/0.
	Expired bool
}

// Delays are the times things take in the simulated system.
type Delays struct {
	// Logoff is the time from a force to the end of the guest; a random part
	// of up to LogoffSpread is added.
	Logoff, LogoffSpread time.Duration
	// Logon is the time from Image_Activate until the guest is on.
	Logon, LogonSpread time.Duration
	// Answer is the time a worker takes for a request.
	Answer, AnswerSpread time.Duration
	// Directory is how much longer a request takes that the directory manager answers. It holds its worker.
	Directory time.Duration
	// Relocation is the time until a guest has moved to another member.
	Relocation time.Duration
	// Signal is the system's own time between a shutdown signal and the force
	// when Image_Deactivate names none.
	Signal time.Duration
	// MaxForce is the longest interval Image_Deactivate may name; 0 means
	// that there is no limit but the 65535 s of the function.
	MaxForce time.Duration
}

// Switches choose between behaviours where no source at hand says what z/VM
// does, and between levels of strictness. The zero value is what is thought
// most likely.
type Switches struct {
	// PasswordAnyCase ignores the case of passwords, as systems without
	// mixed-case support do.
	PasswordAnyCase bool
	// StrictCase refuses names in lower case with a syntax error (24) and does
	// not fold them.
	StrictCase bool
	// LenientCheck lets Check_Authentication and Query_API_Functional_Level
	// pass without an AUTHLIST entry. A real z/VM wants one (Red Hat's article 1543363).
	LenientCheck bool
	// OneSubscription lets a user have one subscription at a member: a new one ends the old one.
	OneSubscription bool
	// NoComments takes AUTHLIST lines that start with an asterisk as records.
	NoComments bool
	// NoBuiltinLists makes IMAGE_OPERATIONS and IMAGE_CHARACTERISTICS unknown
	// unless the NAMELIST has them.
	NoBuiltinLists bool
	// StatusStarFilters makes Image_Status_Query of "*" report those images
	// that the requester may ask about; else it needs an entry for ALL.
	StatusStarFilters bool
	// PeerWins ignores the user ID in a request whose sender z/VM's control program (CP) has already identified.
	// Otherwise the user ID and password in the request count.
	PeerWins bool
	// StoppingIsActive answers Image_Activate of a guest that is being logged
	// off with 200/8; else with 200/16.
	StoppingIsActive bool
	// StartingIsActive makes Image_Status_Query show a guest that is being
	// logged on as active.
	StartingIsActive bool
	// ImmediateOverrides lets IMMED shorten a logoff that is pending for a
	// later time; else it is 200/16 as well.
	ImmediateOverrides bool
	// ElsewhereVisible shows a guest of another SSI member as active in
	// Image_Status_Query, and as 8/3006 to Image_Deactivate and Image_Recycle;
	// else it looks inactive.
	ElsewhereVisible bool
	// ElsewhereActivate is the answer to Image_Activate of a guest that is
	// logged on at another member: 0 means 200/8, any other number n means
	// 8/n.
	ElsewhereActivate int
	// IsolatedLosesGuests logs the guests of a member off when it becomes
	// isolated, as when it was restarted without joining.
	IsolatedLosesGuests bool
	// RelocationLogoff makes the member that a guest has left report its logoff.
	RelocationLogoff bool
	// NoQueue answers 900/8 when all workers are busy; else requests wait.
	NoQueue bool
	// HalfCloseAborts drops a request whose client shut its sending side down
	// before the response; else it is answered.
	HalfCloseAborts bool
	// Errors chooses the output that comes with an error.
	Errors ErrorOutput
	// InactiveArray adds an empty array to the answer that an image is
	// inactive.
	InactiveArray bool
	// IgnoreHooks reports a logoff without waiting for its hook.
	IgnoreHooks bool
}

// ErrorOutput selects the output that accompanies a nonzero return code.
type ErrorOutput int

const (
	// ErrorsBare adds no output, so that the answer has 12 bytes. Only a function on a list of images gives its
	// counts and the failing array.
	ErrorsBare ErrorOutput = iota
	// ErrorsCounted means that a function on one image gives them as well.
	ErrorsCounted
	// ErrorsText adds a string with a message, for all functions.
	ErrorsText
)

// Default returns an installation of one member, ZVM1, with the given guests
// logged on and with DefaultDelays. Nobody may do anything:
// see Authorize.
func Default(guests ...string) Config {
	s := System{
		Name: "ZVM1", Members: []Member{{Name: "ZVM1", AuthList: []byte{}}},
		OtherUsers: DefaultOtherUsers, Level: DefaultLevel, Delays: DefaultDelays(),
	}
	for _, g := range guests {
		s.Guests = append(s.Guests, Guest{Name: g, On: true})
	}
	return Config{Systems: []System{s}}
}

// DefaultOtherUsers makes the operator's log of a system with two guests say "USERS = 60", like the real log that it
// imitates (figure 21 of Sine Nomine's HAO installation guide).
const DefaultOtherUsers = 58

// DefaultLevel is the functional level of z/VM 7.2.
const DefaultLevel = 720

// DefaultDelays are the delays of a realistic system. A real logoff takes 1 to 30 s. Nobody has published the time
// of a request, so Answer and Directory are our estimates (docs/guides/hardware.md).
func DefaultDelays() Delays {
	d := InstantDelays()
	d.Answer, d.Directory = 500*time.Millisecond, 1500*time.Millisecond
	return d
}

// InstantDelays are those of a system that answers at once. Its guests still take their time.
func InstantDelays() Delays {
	return Delays{
		Logoff: 1500 * time.Millisecond, Logon: 500 * time.Millisecond, Relocation: 3 * time.Second,
		Signal: 30 * time.Second,
	}
}

// Authorize lets a user with that password do everything on every system.
func (c *Config) Authorize(user string, password smapi.Secret) { c.grant(user, password, allWord) }

// AuthorizeFencing gives a user the five functions that IBM and Red Hat prescribe for fence_zvmip, on every system.
// That user gets no events, and cannot ask whether a system is in an SSI cluster.
func (c *Config) AuthorizeFencing(user string, password smapi.Secret) {
	c.grant(user, password, smapi.ImageActivate, smapi.ImageDeactivate, smapi.ImageStatusQuery,
		smapi.CheckAuthentication, smapi.ImageNameQueryDM)
}

// grant adds a user to every system, who may call the functions on all guests.
func (c *Config) grant(user string, password smapi.Secret, functions ...string) {
	for i := range c.Systems {
		s := &c.Systems[i]
		s.Users = append(s.Users, User{Name: user, Password: password})
		for j := range s.Members {
			m := &s.Members[j]
			for _, f := range functions {
				line := FormatEntry(Entry{smapi.Upper(user), allWord, smapi.Upper(f)}) + "\n"
				m.AuthList = append(m.AuthList, line...)
			}
		}
	}
}

// ErrConfig is the cause of every error of Validate.
var ErrConfig = errors.New("bad configuration")

// An SSI cluster has four slots for members (IBM, "SSI Statement"), or up to eight since z/VM 7.3. The simulated
// status of a cluster lists at least usualSlots, even if some are empty.
const usualSlots, maxMembers = 4, 8

// Validate returns all faults of the configuration, joined.
func (c *Config) Validate() error {
	var errs []error
	bad := func(format string, args ...any) {
		errs = append(errs, fmt.Errorf("%w: %s", ErrConfig, fmt.Sprintf(format, args...)))
	}
	if len(c.Systems) == 0 {
		bad("there is no system")
	}
	systems, members := map[string]bool{}, map[string]bool{}
	unique := func(seen map[string]bool, what, name string) {
		upper := smapi.Upper(name)
		if !smapi.ValidUserID(upper) {
			bad("%s %q: a name has 1 to %d characters without spaces", what, name, smapi.MaxNameLength)
		}
		if seen[upper] {
			bad("%s %s is there twice", what, upper)
		}
		seen[upper] = true
	}
	for i := range c.Systems {
		s := &c.Systems[i]
		unique(systems, "system", s.Name)
		if n := len(s.Members); n == 0 || n > maxMembers {
			bad("system %s has %d members, not 1 to %d", s.Name, n, maxMembers)
		}
		var own []string
		for _, m := range s.Members {
			unique(members, "member", m.Name)
			own = append(own, m.Name)
			if m.Workers < 0 {
				bad("member %s has %d workers", m.Name, m.Workers)
			}
		}
		guests, users := map[string]bool{}, map[string]bool{}
		for _, g := range s.Guests {
			unique(guests, "guest", g.Name)
			if g.Member != "" && !containsFold(own, g.Member) {
				bad("guest %s is on %q, which is not a member of system %s", g.Name, g.Member, s.Name)
			}
		}
		for _, u := range s.Users {
			unique(users, "user", u.Name)
			if len(u.Password) > smapi.MaxPasswordLength {
				bad("the password of user %s is longer than %d bytes", u.Name, smapi.MaxPasswordLength)
			}
		}
		d := &s.Delays
		for _, v := range []time.Duration{d.Logoff, d.LogoffSpread, d.Logon, d.LogonSpread, d.Answer, d.AnswerSpread,
			d.Directory, d.Relocation, d.Signal, d.MaxForce} {
			if v < 0 {
				bad("system %s has a negative delay, %v", s.Name, v)
			}
		}
	}
	return errors.Join(errs...)
}

func containsFold(names []string, name string) bool {
	return slices.ContainsFunc(names, func(n string) bool { return smapi.Upper(n) == smapi.Upper(name) })
}
