// This file reads the configuration file of smapid: YAML, in which a
// system of one member needs no more than
//
//	listen: tcp:127.0.0.1:44444
//	guests: [CNODE1, CNODE2]
//	authorize: CMANAGER:SECRET
//
// and an SSI cluster has members with listeners of their own:
//
//	name: HAOSSI
//	members:
//	  - {name: ZVM1, listen: "tcp:127.0.0.1:44444"}
//	  - {name: ZVM2, listen: "tcp:127.0.0.1:44445", authlist_file: zvm2.authlist}
//	guests: [{name: CNODE1, member: ZVM1}, {name: CNODE2, member: ZVM2}]
//
// The manual page smapid(8) has all keys. Every fault of a file is reported
// with its line and the path of the key, and nothing of a file with a fault is
// used.
//
// The grammar is built from setters (configfile_yaml.go). A setter is a function that reads one YAML node, and stores
// its value or records a fault. A field binds a key to a setter. Most methods here return a setter, so
// r.boolean(&x)(n, path) builds one and runs it at once. AUTHLIST and NAMELIST are the files in which z/VM says who
// may call which function of SMAPI.

package smapid

import (
	"errors"
	"fmt"
	"path"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/goccy/go-yaml/ast"

	"github.com/haobox/haobox/applets/fence_zvm/smapi"
	"github.com/haobox/haobox/applets/fence_zvm/zvmsim"
	"github.com/haobox/haobox/platform"
)

// parseConfig reads the text of a configuration file called name. read opens the
// files that it names; their names are taken relative to its folder. All
// faults are in the error, which is an ErrConfigFile. delays are the defaults for each system.
func parseConfig(name string, text []byte, read func(string) ([]byte, error), delays zvmsim.Delays) (Setup, error) {
	var setup Setup
	r := &reader{name: name, readFile: read, delays: delays}
	root := r.parse(text)
	if len(r.errs) > 0 {
		return Setup{}, errors.Join(r.errs...)
	}
	var waitForHooks *bool
	globals := r.globals(&setup, &waitForHooks)
	// A file either lists its systems under "systems", or has the keys of its only system beside the global ones.
	pairs, _ := pairsOf(root) // If root is not a mapping, r.system reports that.
	if slices.ContainsFunc(pairs, func(p *ast.MappingValueNode) bool { return scalarText(p.Key) == "systems" }) {
		r.mapping(root, "", append(globals, field{"systems", r.list(r.system(&setup, nil))}))
	} else {
		r.system(&setup, globals)(root, "")
	}
	if len(r.errs) > 0 {
		return Setup{}, errors.Join(r.errs...)
	}
	if waitForHooks != nil { // hooks.wait overrides the switch ignore_hooks of every system.
		for i := range setup.Sim.Systems {
			setup.Sim.Systems[i].Switches.IgnoreHooks = !*waitForHooks
		}
	}
	if err := setup.Sim.Validate(); err != nil {
		return Setup{}, fmt.Errorf("%s: %w", name, err)
	}
	return setup, nil
}

// relative is a file name as seen from the configuration file.
func (r *reader) relative(name string) string {
	if path.IsAbs(name) {
		return name
	}
	return path.Join(path.Dir(r.name), name)
}

// globals returns the keys for the whole simulator. *wait stays nil unless the file has the key hooks.wait.
func (r *reader) globals(s *Setup, wait **bool) []field {
	file := func(to *string) setter {
		return value(r, to, func(name string) (string, error) { return r.relative(name), nil })
	}
	return []field{
		{"seed", value(r, &s.Sim.Seed, parseSeed)},
		{"clock_rate", value(r, &s.ClockRate, parseRate)},
		{"control", file(&s.Control)},
		{"state", file(&s.StateFile)},
		{"audit", file(&s.AuditFile)},
		{"ready_file", file(&s.ReadyFile)},
		{"tls", func(n ast.Node, path string) {
			r.mapping(n, path, []field{
				{"cert", file(&s.Certificate.CertFile)},
				{"key", file(&s.Certificate.KeyFile)},
				{"names", r.strings(&s.Certificate.Names)},
				{"ca_out", file(&s.CAFile)},
			})
			if (s.Certificate.CertFile == "") != (s.Certificate.KeyFile == "") {
				r.addError(n, path, "cert and key go together")
			}
		}},
		{"hmc", r.hmc(&s.HMC)},
		{"hooks", r.keys([]field{
			{"on_logoff", r.command(&s.OnLogoff)},
			{"on_logon", r.command(&s.OnLogon)},
			{"limit", r.duration(&s.HookLimit)},
			{"wait", func(n ast.Node, path string) { *wait = new(bool); r.boolean(*wait)(n, path) }},
		})},
		{"faults", r.list(r.scalar(func(text string) error {
			f, err := zvmsim.ParseFault(text)
			s.Sim.Faults = append(s.Sim.Faults, f)
			return err
		}))},
	}
}

func parseSeed(s string) (uint64, error) {
	v, err := strconv.ParseUint(s, 10, 64)
	if err != nil {
		return 0, fmt.Errorf("%q is not a number of at most 64 bits", s)
	}
	return v, nil
}

// parseRate reads how much faster than the machine's a clock runs.
func parseRate(s string) (float64, error) {
	v, err := strconv.ParseFloat(s, 64)
	if err != nil || !validRate(v) {
		return 0, fmt.Errorf("%q is not a number above 0 and at most %d", s, MaxRate)
	}
	return v, nil
}

// command reads a hook: text, or a list of a program and its arguments.
func (r *reader) command(to *Command) setter {
	return func(n ast.Node, path string) {
		if _, ok := r.resolve(n, path).(*ast.SequenceNode); ok {
			r.strings(&to.Args)(n, path)
			return
		}
		value(r, to, func(s string) (Command, error) { return ParseCommand(s), nil })(n, path)
	}
}

// system is a system while it is read.
type system struct {
	zvmsim.System
	setup *Setup
	// authorize are users who may do everything.
	authorize []zvmsim.User
	// auth is the default for members without lists of their own.
	auth authority
	// listen are the endpoints that were given outside any member.
	listen []Endpoint
	// guestHooks has an entry for each guest with hooks of its own.
	guestHooks []GuestHooks
	// members has what was read of each member beside its zvmsim.Member.
	members []*member
}

// authority has the text of an AUTHLIST and a NAMELIST. given says that the file has named an AUTHLIST, and missing
// that it has the key no_authlist.
type authority struct {
	authList, nameList []byte
	given, missing     bool
}

type member struct {
	zvmsim.Member
	auth   authority
	listen []Endpoint
}

// system reads one system into setup. Its mapping may have other keys as well.
func (r *reader) system(setup *Setup, other []field) setter {
	return func(n ast.Node, path string) {
		s := &system{setup: setup}
		s.Name = "ZVM1"
		s.OtherUsers, s.Level, s.Delays = zvmsim.DefaultOtherUsers, zvmsim.DefaultLevel, r.delays
		r.mapping(n, path, append(other, s.fields(r)...))
		s.finish(r, n, path)
	}
}

// fields are the keys of a system.
func (s *system) fields(r *reader) []field {
	fields := []field{
		{"name", r.str(&s.Name)},
		{"ssi", r.boolean(&s.SSI)},
		{"other_users", r.integer(&s.OtherUsers, 0, 1_000_000)},
		{"level", r.integer(&s.Level, 0, 9999)},
		{"delays", r.keys(delayFields(r, &s.Delays))},
		{"switches", r.keys(switchFields(r, &s.Switches))},
		{"directory_manager",
			r.keys([]field{{"down", r.boolean(&s.DirectoryDown)}, {"deny", r.strings(&s.DirectoryDenies)}})},
		{"security_manager", r.keys([]field{{"deny", r.strings(&s.SecurityDenies)}})},
		{"users", r.list(s.user(r))},
		{"authorize", r.list(r.scalar(func(text string) error {
			u, err := ParseUser(text)
			s.authorize = append(s.authorize, u)
			return err
		}))},
		{"guests", r.list(s.guest(r))},
		{"members", r.list(s.member(r))},
		{"listen", r.list(r.endpoint(&s.listen))},
	}
	return append(fields, s.auth.fields(r)...)
}

// ParseUser reads NAME:PASSWORD.
func ParseUser(text string) (zvmsim.User, error) {
	name, password, ok := strings.Cut(text, ":")
	if !ok || name == "" {
		return zvmsim.User{}, errors.New("a user is NAME:PASSWORD")
	}
	return zvmsim.User{Name: name, Password: smapi.Secret(password)}, nil
}

// fields are the keys of AUTHLIST and NAMELIST.
func (a *authority) fields(r *reader) []field {
	text := func(to *[]byte, given *bool) setter {
		return value(r, to, func(s string) ([]byte, error) { *given = true; return []byte(s), nil })
	}
	file := func(to *[]byte, given *bool) setter {
		return value(r, to, func(name string) ([]byte, error) {
			*given = true
			b, err := r.readFile(r.relative(name))
			return append([]byte{}, b...), err // an empty file is not a missing one
		})
	}
	var ignored bool // Only for the AUTHLIST does it matter whether the key was given.
	return []field{
		{"authlist", text(&a.authList, &a.given)},
		{"authlist_file", file(&a.authList, &a.given)},
		{"no_authlist", r.boolean(&a.missing)},
		{"namelist", text(&a.nameList, &ignored)},
		{"namelist_file", file(&a.nameList, &ignored)},
	}
}

func delayFields(r *reader, d *zvmsim.Delays) []field {
	return []field{
		{"logoff", r.duration(&d.Logoff)},
		{"logoff_spread", r.duration(&d.LogoffSpread)},
		{"logon", r.duration(&d.Logon)},
		{"logon_spread", r.duration(&d.LogonSpread)},
		{"answer", r.duration(&d.Answer)},
		{"answer_spread", r.duration(&d.AnswerSpread)},
		{"directory", r.duration(&d.Directory)},
		{"relocation", r.duration(&d.Relocation)},
		{"signal", r.duration(&d.Signal)},
		{"max_force", r.duration(&d.MaxForce)},
	}
}

func switchFields(r *reader, s *zvmsim.Switches) []field {
	return []field{
		{"password_any_case", r.boolean(&s.PasswordAnyCase)},
		{"strict_case", r.boolean(&s.StrictCase)},
		{"strict_check", func(n ast.Node, path string) {
			strict := true
			r.boolean(&strict)(n, path)
			s.LenientCheck = !strict
		}},
		{"one_subscription", r.boolean(&s.OneSubscription)},
		{"no_comments", r.boolean(&s.NoComments)},
		{"no_builtin_lists", r.boolean(&s.NoBuiltinLists)},
		{"status_star_filters", r.boolean(&s.StatusStarFilters)},
		{"peer_wins", r.boolean(&s.PeerWins)},
		{"stopping_is_active", r.boolean(&s.StoppingIsActive)},
		{"starting_is_active", r.boolean(&s.StartingIsActive)},
		{"immediate_overrides", r.boolean(&s.ImmediateOverrides)},
		{"elsewhere_visible", r.boolean(&s.ElsewhereVisible)},
		{"elsewhere_activate", r.integer(&s.ElsewhereActivate, 0, 1<<31-1)},
		{"isolated_loses_guests", r.boolean(&s.IsolatedLosesGuests)},
		{"relocation_logoff", r.boolean(&s.RelocationLogoff)},
		{"no_queue", r.boolean(&s.NoQueue)},
		{"half_close_aborts", r.boolean(&s.HalfCloseAborts)},
		{"errors", value(r, &s.Errors, func(t string) (zvmsim.ErrorOutput, error) {
			switch t {
			case "counted":
				return zvmsim.ErrorsCounted, nil
			case "bare":
				return zvmsim.ErrorsBare, nil
			case "text":
				return zvmsim.ErrorsText, nil
			}
			return 0, fmt.Errorf("%q is not counted, bare or text", t)
		})},
		{"inactive_array", r.boolean(&s.InactiveArray)},
		{"ignore_hooks", r.boolean(&s.IgnoreHooks)},
	}
}

func (s *system) user(r *reader) setter {
	return func(n ast.Node, path string) {
		var u zvmsim.User
		var password string
		r.mapping(n, path, []field{
			{"name", r.str(&u.Name)},
			{"password", r.str(&password)},
			{"password_file", value(r, &password, func(name string) (string, error) {
				b, err := r.readFile(r.relative(name))
				return platform.FirstLine(b), err
			})},
			{"expired", r.boolean(&u.Expired)},
		})
		if u.Name == "" {
			r.addError(n, path, "a user has a name")
		}
		u.Password = smapi.Secret(password)
		s.Users = append(s.Users, u)
	}
}

// guest reads one guest: its name, or keys.
func (s *system) guest(r *reader) setter {
	return func(n ast.Node, path string) {
		g := zvmsim.Guest{On: true}
		if !r.isMapping(n, path) {
			r.str(&g.Name)(n, path)
			s.Guests = append(s.Guests, g)
			return
		}
		defined := true
		hooks := GuestHooks{}
		var logoff, logon time.Duration
		r.mapping(n, path, []field{
			{"name", r.str(&g.Name)},
			{"member", r.str(&g.Member)},
			{"on", r.boolean(&g.On)},
			{"defined", r.boolean(&defined)},
			{"directory", r.strings(&g.Directory)},
			{"logoff", func(n ast.Node, path string) { g.Logoff = &logoff; r.duration(&logoff)(n, path) }},
			{"logon", func(n ast.Node, path string) { g.Logon = &logon; r.duration(&logon)(n, path) }},
			{"on_logoff", r.command(&hooks.OnLogoff)},
			{"on_logon", r.command(&hooks.OnLogon)},
		})
		if g.Name == "" {
			r.addError(n, path, "a guest has a name")
		}
		g.Undefined = !defined
		s.Guests = append(s.Guests, g)
		if !hooks.OnLogoff.IsZero() || !hooks.OnLogon.IsZero() {
			hooks.Guest = g.Name
			s.guestHooks = append(s.guestHooks, hooks)
		}
	}
}

// member reads one member: its name, or keys.
func (s *system) member(r *reader) setter {
	return func(n ast.Node, path string) {
		m := &member{}
		if !r.isMapping(n, path) {
			r.str(&m.Name)(n, path)
		} else {
			r.mapping(n, path, append([]field{
				{"name", r.str(&m.Name)},
				{"listen", r.list(r.endpoint(&m.listen))},
				{"workers", r.integer(&m.Workers, 1, 100)},
				{"state", value(r, &m.State, zvmsim.ParseMemberState)},
			}, m.auth.fields(r)...))
			if m.Name == "" {
				r.addError(n, path, "a member has a name")
			}
		}
		s.members = append(s.members, m)
	}
}

// endpoint reads one endpoint: text as on the command line, or keys.
func (r *reader) endpoint(to *[]Endpoint) setter {
	return func(n ast.Node, path string) {
		var e Endpoint
		if !r.isMapping(n, path) {
			value(r, &e, ParseEndpoint)(n, path)
		} else {
			r.mapping(n, path, []field{
				{"at", r.str(&e.Text)},
				{"peer", r.str(&e.Peer)},
				{"tls", value(r, &e.TLS, ParseTLSFault)},
			})
			if e.Text == "" {
				r.addError(n, path,
					"an endpoint has at: tcp:HOST:PORT, tls:HOST:PORT, unix:PATH, vsock:PORT or iucv:PROGRAM")
			}
		}
		*to = append(*to, e)
	}
}

// finish adds the system that was read to s.setup. A system without members gets one with its own name. Members
// inherit the system's AUTHLIST and NAMELIST, and an endpoint that names no member belongs to the first one.
func (s *system) finish(r *reader, n ast.Node, path string) {
	if len(s.members) == 0 {
		s.members = []*member{{Member: zvmsim.Member{Name: s.Name}}}
	}
	for _, m := range s.members {
		if !m.auth.given && !m.auth.missing {
			m.auth.given, m.auth.missing, m.auth.authList = s.auth.given, s.auth.missing, s.auth.authList
		}
		if m.auth.nameList == nil {
			m.auth.nameList = s.auth.nameList
		}
		if m.auth.missing && m.auth.given {
			r.addError(n, path, "member %s has an AUTHLIST and no_authlist", m.Name)
		}
		m.NameList = m.auth.nameList
		if !m.auth.missing {
			// Copy the text, because members share it and Authorize appends lines to it. nil would mean no file.
			m.AuthList = append([]byte{}, m.auth.authList...)
			if len(m.AuthList) > 0 && m.AuthList[len(m.AuthList)-1] != '\n' {
				m.AuthList = append(m.AuthList, '\n')
			}
		}
		s.Members = append(s.Members, m.Member)
		for _, e := range m.listen {
			if e.Member != "" && !strings.EqualFold(e.Member, m.Name) {
				r.addError(n, path, "member %s listens for member %s", m.Name, e.Member)
			}
			e.Member = m.Name
			s.setup.Endpoints = append(s.setup.Endpoints, e)
		}
	}
	for _, e := range s.listen {
		if e.Member == "" {
			e.Member = s.Members[0].Name
		}
		s.setup.Endpoints = append(s.setup.Endpoints, e)
	}
	for _, h := range s.guestHooks {
		h.System = s.Name
		s.setup.Guests = append(s.setup.Guests, h)
	}
	// Authorize acts on all systems of a Config, so it gets one that has only this system.
	one := zvmsim.Config{Systems: []zvmsim.System{s.System}}
	for _, u := range s.authorize {
		one.Authorize(u.Name, u.Password)
	}
	s.setup.Sim.Systems = append(s.setup.Sim.Systems, one.Systems[0])
}
