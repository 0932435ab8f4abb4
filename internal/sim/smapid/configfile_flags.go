package smapid

import (
	"cmp"
	"errors"
	"fmt"
	"strings"
	"time"

	"github.com/haobox/haobox/internal/sim/zvmsim"
)

// Flags holds the command-line options, which override the file.
type Flags struct {
	// Config is the configuration file, "" for none.
	Config string
	// Listen are endpoints with their options.
	Listen []string
	// Guests are names with commas between them; NAME=off is not logged on.
	Guests string
	// Authorize are NAME:PASSWORD of users who may do everything.
	Authorize []string
	// AuthorizeFencing are the same of users who have only the five functions of a fence agent.
	AuthorizeFencing []string
	Faults           []string
	// Switches are NAME or NAME=VALUE, by their names in the file.
	Switches []string
	// AuthList and NameList are files for all members.
	AuthList, NameList string
	OnLogoff, OnLogon  string
	HookLimit          time.Duration
	// Instant makes systems answer at once, unless the file or an option names a delay.
	Instant bool
	// Logoff, LogoffSpread, Logon, Answer and Directory are delays of all systems; nil
	// leaves them.
	Logoff, LogoffSpread, Logon, Answer, Directory *time.Duration
	// Seed and Rate are text; "" leaves them.
	Seed, Rate string

	Control, State, Audit, ReadyFile string
	CertFile, KeyFile, CAFile        string
	CertNames                        []string
}

// Setup makes the setup of a simulator. All faults are in the error.
func (f Flags) Setup(read func(name string) ([]byte, error)) (Setup, error) {
	setup := Setup{Sim: zvmsim.Default()}
	if f.Instant {
		setup.Sim.Systems[0].Delays = zvmsim.InstantDelays()
	}
	if f.Config != "" {
		text, err := read(f.Config)
		if err != nil {
			return Setup{}, fmt.Errorf("read the configuration: %w", err)
		}
		if setup, err = parseConfig(f.Config, text, read, setup.Sim.Systems[0].Delays); err != nil {
			return Setup{}, err
		}
	}
	var errs []error
	note := func(flag string, err error) bool {
		if err != nil {
			errs = append(errs, fmt.Errorf("--%s: %w", flag, err))
		}
		return err == nil
	}
	f.apply(&setup, read, note)
	if len(errs) == 0 {
		note("guests, --authorize", setup.Sim.Validate())
	}
	listens := len(setup.Endpoints) > 0 || setup.Control != "" || setup.HMC != nil
	if !listens {
		errs = append(errs, errors.New("nothing to listen at: give --listen tcp:HOST:PORT or another endpoint"))
	}
	if len(errs) > 0 {
		return Setup{}, errors.Join(errs...)
	}
	return setup, nil
}

// apply puts the options on top of setup. note records the error of an option, and returns true if there is none.
func (f Flags) apply(setup *Setup, read func(name string) ([]byte, error), note func(string, error) bool) {
	for _, text := range f.Listen {
		if e, err := ParseEndpoint(text); note("listen", err) {
			setup.Endpoints = append(setup.Endpoints, e)
		}
	}
	systems := setup.Sim.Systems
	for _, name := range strings.FieldsFunc(f.Guests, func(r rune) bool { return r == ',' || r == ' ' }) {
		name, state, given := strings.Cut(name, "=")
		valid := state == "off" || state == "on"
		if given && !valid {
			note("guests", fmt.Errorf("guest %s is %q; a guest is NAME, NAME=on or NAME=off", name, state))
		}
		systems[0].Guests = append(systems[0].Guests, zvmsim.Guest{Name: name, On: state != "off"})
	}
	for i := range systems {
		f.applySystem(&systems[i], read, note)
	}
	for _, text := range f.Authorize {
		if u, err := ParseUser(text); note("authorize", err) {
			setup.Sim.Authorize(u.Name, u.Password)
		}
	}
	for _, text := range f.AuthorizeFencing {
		u, err := ParseUser(text)
		if note("authorize-fencing", err) {
			setup.Sim.AuthorizeFencing(u.Name, u.Password)
		}
	}
	for _, text := range f.Faults {
		if fault, err := zvmsim.ParseFault(text); note("fault", err) {
			setup.Sim.Faults = append(setup.Sim.Faults, fault)
		}
	}
	f.applyDaemon(setup, note)
}

// applySystem applies the options that concern each simulated system.
func (f Flags) applySystem(s *zvmsim.System, read func(name string) ([]byte, error), note func(string, error) bool) {
	for _, text := range f.Switches {
		note("switch", SetSwitch(&s.Switches, text))
	}
	d := &s.Delays
	d.Logoff = *cmp.Or(f.Logoff, &d.Logoff)
	d.LogoffSpread = *cmp.Or(f.LogoffSpread, &d.LogoffSpread)
	d.Logon = *cmp.Or(f.Logon, &d.Logon)
	d.Answer = *cmp.Or(f.Answer, &d.Answer)
	d.Directory = *cmp.Or(f.Directory, &d.Directory)
	for j := range s.Members {
		if f.AuthList != "" {
			text, err := read(f.AuthList)
			note("authlist", err)
			s.Members[j].AuthList = append(append([]byte{}, text...), '\n')
		}
		if f.NameList != "" {
			text, err := read(f.NameList)
			note("namelist", err)
			s.Members[j].NameList = text
		}
	}
}

// applyDaemon applies the options for hooks, the clock and the daemon's files.
func (f Flags) applyDaemon(setup *Setup, note func(string, error) bool) {
	if f.OnLogoff != "" {
		setup.OnLogoff = ParseCommand(f.OnLogoff)
	}
	if f.OnLogon != "" {
		setup.OnLogon = ParseCommand(f.OnLogon)
	}
	if f.HookLimit > 0 {
		setup.HookLimit = f.HookLimit
	}
	if f.Seed != "" {
		seed, err := parseSeed(f.Seed)
		note("seed", err)
		setup.Sim.Seed = seed
	}
	if f.Rate != "" {
		rate, err := parseRate(f.Rate)
		note("clock-rate", err)
		setup.ClockRate = rate
	}
	setup.Control = cmp.Or(f.Control, setup.Control)
	setup.StateFile = cmp.Or(f.State, setup.StateFile)
	setup.AuditFile = cmp.Or(f.Audit, setup.AuditFile)
	setup.ReadyFile = cmp.Or(f.ReadyFile, setup.ReadyFile)
	setup.CAFile = cmp.Or(f.CAFile, setup.CAFile)
	setup.Certificate.CertFile = cmp.Or(f.CertFile, setup.Certificate.CertFile)
	setup.Certificate.KeyFile = cmp.Or(f.KeyFile, setup.Certificate.KeyFile)
	if (setup.Certificate.CertFile == "") != (setup.Certificate.KeyFile == "") {
		note("tls-cert", errors.New("--tls-cert and --tls-key go together"))
	}
	setup.Certificate.Names = append(setup.Certificate.Names, f.CertNames...)
}

// SetSwitch sets one switch by its name in the file: NAME for one that is true
// or false, or NAME=VALUE.
func SetSwitch(s *zvmsim.Switches, text string) error {
	name, value, given := strings.Cut(text, "=")
	if !given {
		value = "true"
	}
	r := &reader{name: "switch"}
	for _, f := range switchFields(r, s) {
		if f.key == name {
			f.set(textNode(value), name)
			for i, err := range r.errs {
				// There is no file, so the place is left out.
				_, what, _ := strings.Cut(err.Error(), ErrConfigFile.Error()+": ")
				r.errs[i] = fmt.Errorf("%w: %s", ErrConfigFile, what)
			}
			return errors.Join(r.errs...)
		}
	}
	return fmt.Errorf("%w: unknown switch %q; see switches in smapid(8)", ErrConfigFile, name)
}
