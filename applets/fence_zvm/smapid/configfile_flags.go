// This file applies the command line of smapid, the simulator of z/VM's management API. A system is one simulated z/VM
// installation with its guests, and its members are the hosts that form it. A switch turns on a variant of its
// behaviour. A setup always has at least one system.

package smapid

import (
	"cmp"
	"errors"
	"fmt"
	"strings"
	"time"

	"github.com/haobox/haobox/applets/fence_zvm/zvmsim"
	"github.com/haobox/haobox/platform"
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
	// AuthorizeFencing are NAME:PASSWORD of users who may call only the functions that a fence agent needs.
	AuthorizeFencing []string
	// Faults are the faults to inject, in the form of zvmsim.ParseFault.
	Faults []string
	// Switches are NAME or NAME=VALUE, by their names in the file.
	Switches []string
	// AuthList and NameList name files with z/VM's lists of who may do what. They apply to all members.
	AuthList, NameList string
	// OnLogoff and OnLogon are commands to run when a guest is logged off or on. HookLimit bounds each run.
	OnLogoff, OnLogon string
	HookLimit         time.Duration
	// Instant makes systems answer at once, unless the file or an option names a delay.
	Instant bool
	// Logoff, LogoffSpread, Logon, Answer and Directory are delays of all systems; nil
	// leaves them.
	Logoff, LogoffSpread, Logon, Answer, Directory *time.Duration
	// Seed is that of the random numbers, and Rate the speed of the simulated clock. "" keeps the file's value.
	Seed, Rate string

	// These are the paths of the control socket and of the daemon's files. "" keeps the file's value.
	Control, State, Audit, ReadyFile string
	CertFile, KeyFile, CAFile        string
	// CertNames are added to the names of the certificate.
	CertNames []string
}

// Setup combines the configuration file and the options. readFile returns the content of a file. The error lists all
// mistakes, and not only the first.
func (f Flags) Setup(readFile func(name string) ([]byte, error)) (Setup, error) {
	read := func(name string) ([]byte, error) {
		file, err := readFile(name)
		return []byte(platform.Text(file)), err
	}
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
		// The file was validated when it was parsed, so a mistake must come from these options.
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
		// The option cannot name a system, so its guests go to the first one.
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
			// Authorize appends lines to the list, so each member needs its own copy, which ends with a newline.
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
	// The value goes through the parser of the configuration file, which collects its errors in r.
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
