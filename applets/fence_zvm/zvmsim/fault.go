// This file has the rules that make the simulated SMAPI server misbehave, and their text form. SMAPI replies in two
// parts: a request id at once, and then the response, which has a return code (rc) and a reason code (rs).

package zvmsim

import (
	"errors"
	"fmt"
	"slices"
	"strconv"
	"strings"
	"time"
)

// Fault is a rule that makes requests go wrong. Only the first matching rule that
// is not used up applies.
type Fault struct {
	// ID is given by the core when the rule is added.
	ID int
	// Text is what ParseFault read it from, for listings.
	Text string
	// Function, Target, Member and User must all match the request; the case
	// does not matter, and an empty one matches everything. Rules that refuse
	// connections see only Member.
	Function, Target, Member, User string
	// Skip is how many matching requests pass unharmed first.
	Skip int
	// Count is how often the rule applies; 0 means without end.
	Count int
	// Probability, above 0 and below 1, is the chance that the rule applies to a matching request. 0 and 1 mean
	// always. Skip and Count see only the requests that chance has selected.
	Probability float64
	// Effect is what happens.
	Effect
}

// Execution selects whether and when a request is executed.
type Execution int

const (
	// ExecuteDefault executes the request, unless the effect replaces the response with a code, or cuts the connection
	// before it.
	ExecuteDefault Execution = iota
	// ExecuteYes executes the request.
	ExecuteYes
	// ExecuteNo does not, and answers as if it had.
	ExecuteNo
	// ExecuteLate answers as if it had and executes it Late afterwards, even
	// if the client has gone.
	ExecuteLate
)

// Cut is where the connection stops carrying the reply.
type Cut int

const (
	// CutNowhere sends the whole reply.
	CutNowhere Cut = iota
	// CutBeforeID stops before the request id.
	CutBeforeID
	// CutAfterID stops after the request id and before the response.
	CutAfterID
	// CutInside stops after Effect.CutAt bytes of the response.
	CutInside
)

// End is how a connection is ended by a Cut.
type End int

const (
	// EndClose closes it in order.
	EndClose End = iota
	// EndReset resets it where the transport can.
	EndReset
	// EndSilence leaves it open and never sends another byte.
	EndSilence
)

// Effect is what a Fault does. The parts combine: a response can be late, have
// a wrong length and arrive byte by byte.
type Effect struct {
	// Refuse turns connections away before a request.
	Refuse bool

	Execute Execution
	// Late is the delay of ExecuteLate.
	Late time.Duration

	// BeforeID and BeforeResponse delay the two parts of the reply;
	// BetweenBytes is a pause after every byte.
	BeforeID, BeforeResponse, BetweenBytes time.Duration

	Cut   Cut
	CutAt int
	End   End

	// OneByte sends every byte in a write of its own, OneWrite both parts of
	// the reply in one.
	OneByte, OneWrite bool

	// Length changes the output length of the response.
	Length LengthChange
	// Array changes the length of the array in the output: the last one if
	// the function has several. Output without an array is not changed.
	Array LengthChange
	// WrongID gives the response another request id.
	WrongID bool
	// Garbage replaces the response by as many random bytes.
	Garbage bool

	// Code answers with Return and Reason instead, without executing the
	// request unless Execute says so.
	Code           bool
	Return, Reason int

	// Async answers with the return code 592 (asynchronous operation started), and executes the request after
	// AsyncTime.
	Async     bool
	AsyncTime time.Duration
}

// LengthChange is a change of a length.
type LengthChange struct {
	Kind LengthChangeKind
	// Value is added (LengthAdd) or put in its place (LengthSet).
	Value int64
}

// LengthChangeKind says how a LengthChange changes a length.
type LengthChangeKind int

// The kinds of a LengthChange.
const (
	LengthUnchanged LengthChangeKind = iota
	LengthAdd
	LengthSet
)

// apply returns the changed length, modulo 2^32.
func (l LengthChange) apply(n uint32) uint32 {
	switch l.Kind {
	case LengthAdd:
		return n + uint32(l.Value)
	case LengthSet:
		return uint32(l.Value)
	}
	return n
}

// cutsResponse reports whether the connection ends before any part of the response.
func (e *Effect) cutsResponse() bool { return e.Cut == CutBeforeID || e.Cut == CutAfterID }

// execution says what becomes of the request's work.
func (e *Effect) execution() Execution {
	if e.Execute != ExecuteDefault {
		return e.Execute
	}
	if e.Code || e.cutsResponse() {
		return ExecuteNo
	}
	return ExecuteYes
}

// ErrFault is the cause of every error about the text of a fault.
var ErrFault = errors.New("bad fault")

// DefaultLate is the delay of a late execution and the time of an
// asynchronous one for a fault whose text has no delay: our choice, longer than a
// guest takes to log off by default.
const DefaultLate = 3 * time.Second

// Verb is a word of do= in the text of a fault.
type Verb struct {
	Name, Meaning string
	// needs are the parameters without which it makes no sense.
	needs []string
	set   func(e *Effect, p *faultParams)
}

var verbs = []Verb{
	{"drop", "close before the request id; not executed", nil,
		func(e *Effect, _ *faultParams) { e.Cut = CutBeforeID }},
	{"close-after-id", "close after the request id; not executed", nil,
		func(e *Effect, _ *faultParams) { e.Cut = CutAfterID }},
	{"lost-answer", "execute, then close without a response", nil,
		func(e *Effect, _ *faultParams) { e.Cut, e.Execute = CutAfterID, ExecuteYes }},
	{"not-executed", "answer success without executing", nil,
		func(e *Effect, _ *faultParams) { e.Execute = ExecuteNo }},
	{"late", "close without a response and execute delay= later (3s)", nil,
		func(e *Effect, p *faultParams) {
			e.Cut, e.Execute, e.Late = CutAfterID, ExecuteLate, p.delayOr(DefaultLate)
		}},
	{"truncate", "close after at= bytes of the response", []string{"at"},
		func(e *Effect, p *faultParams) { e.Cut, e.CutAt = CutInside, p.at }},
	{"silence", "accept and never answer; not executed", nil,
		func(e *Effect, _ *faultParams) { e.Cut, e.End = CutBeforeID, EndSilence }},
	{"silence-after-id", "send the request id and nothing more; not executed", nil,
		func(e *Effect, _ *faultParams) { e.Cut, e.End = CutAfterID, EndSilence }},
	{"silence-after-work", "execute, send the request id and nothing more", nil,
		func(e *Effect, _ *faultParams) { e.Cut, e.End, e.Execute = CutAfterID, EndSilence, ExecuteYes }},
	{"reset", "reset the connection before the request id; not executed", nil,
		func(e *Effect, _ *faultParams) { e.Cut, e.End = CutBeforeID, EndReset }},
	{"refuse", "turn connections away", nil,
		func(e *Effect, _ *faultParams) { e.Refuse = true }},
	{"stall-id", "wait delay= before the request id", []string{"delay"},
		func(e *Effect, p *faultParams) { e.BeforeID = p.delay }},
	{"stall-response", "wait delay= before the response", []string{"delay"},
		func(e *Effect, p *faultParams) { e.BeforeResponse = p.delay }},
	{"stall-bytes", "wait delay= after every byte", []string{"delay"},
		func(e *Effect, p *faultParams) { e.BetweenBytes, e.OneByte = p.delay, true }},
	{"one-byte", "send every byte in a write of its own", nil,
		func(e *Effect, _ *faultParams) { e.OneByte = true }},
	{"one-write", "send request id and response in one write", nil,
		func(e *Effect, _ *faultParams) { e.OneWrite = true }},
	{"length", "set the output length to value=, or change it by value=+N or -N", []string{"value"},
		func(e *Effect, p *faultParams) { e.Length = p.value }},
	{"array", "the same with the length of the array in the output", []string{"value"},
		func(e *Effect, p *faultParams) { e.Array = p.value }},
	{"wrong-id", "send another request id in the response", nil,
		func(e *Effect, _ *faultParams) { e.WrongID = true }},
	{"garbage", "send random bytes as the response", nil,
		func(e *Effect, _ *faultParams) { e.Garbage = true }},
	{"code", "answer rc= and rs=; not executed", []string{"rc"},
		func(e *Effect, p *faultParams) { e.Code, e.Return, e.Reason = true, p.rc, p.rs }},
	{"auth", "answer 120/0, wrong user or password", nil,
		func(e *Effect, _ *faultParams) { e.Code, e.Return = true, rcBadPassword }},
	{"async", "answer 592 and execute delay= later (3s)", nil,
		func(e *Effect, p *faultParams) { e.Async, e.AsyncTime = true, p.delayOr(DefaultLate) }},
}

// Verbs returns what a fault can do, for a help text.
func Verbs() []Verb { return verbs }

// faultParams are the parameters of verbs.
type faultParams struct {
	given  []string
	at     int
	delay  time.Duration
	value  LengthChange
	rc, rs int
}

func (p *faultParams) delayOr(d time.Duration) time.Duration {
	if slices.Contains(p.given, "delay") {
		return p.delay
	}
	return d
}

// ParseFault reads a fault from text: key=value pairs with commas between
// them, such as
//
//	function=Image_Deactivate,target=CNODE1,count=2,do=lost-answer
//	do=one-byte+length,value=-1
//
// The keys are function, target, member, user, skip, count, probability, do,
// execute (yes, no, late) and what do needs: at, delay, value, rc, rs. The
// error names every part that is wrong and is an ErrFault.
func ParseFault(text string) (Fault, error) {
	p := faultParser{f: Fault{Text: text}}
	for _, part := range strings.Split(text, ",") {
		key, value, ok := strings.Cut(strings.TrimSpace(part), "=")
		key, value = strings.TrimSpace(key), strings.TrimSpace(value)
		switch {
		case !ok || value == "":
			p.addError("%q is not key=value", part)
		case slices.Contains(p.given, key):
			p.addError("%s is given twice", key)
		default:
			p.given = append(p.given, key)
			if err := p.set(key, value); err != nil {
				p.addError("%s=%s: %v", key, value, err)
			}
		}
	}
	p.applyDo()
	p.applyExecute()
	p.check()
	return p.f, errors.Join(p.errs...)
}

// faultParser collects the parts of a fault, and everything that is wrong with them.
type faultParser struct {
	faultParams
	f           Fault
	do, execute string
	used        []string // the parameters that do and execute take
	errs        []error
}

func (p *faultParser) addError(format string, args ...any) {
	p.errs = append(p.errs, fmt.Errorf("%w %q: %s", ErrFault, p.f.Text, fmt.Sprintf(format, args...)))
}

func (p *faultParser) set(key, value string) (err error) {
	switch key {
	case "function":
		p.f.Function = value
	case "target":
		p.f.Target = value
	case "member":
		p.f.Member = value
	case "user":
		p.f.User = value
	case "skip":
		p.f.Skip, err = parseCount(value)
	case "count":
		p.f.Count, err = parseCount(value)
	case "probability":
		p.f.Probability, err = strconv.ParseFloat(value, 64)
		inRange := p.f.Probability > 0 && p.f.Probability <= 1
		if err == nil && !inRange {
			err = errors.New("it must be above 0 and at most 1")
		}
	case "do":
		p.do = value
	case "execute":
		p.execute = value
	default:
		return p.setParam(key, value)
	}
	return err
}

// setParam takes a parameter of do or execute.
func (p *faultParser) setParam(key, value string) (err error) {
	switch key {
	case "at":
		p.at, err = parseCount(value)
	case "delay":
		p.delay, err = time.ParseDuration(value)
		if err == nil && p.delay < 0 {
			err = errors.New("it must not be negative")
		}
	case "value":
		p.value, err = parseLengthChange(value)
	case "rc":
		p.rc, err = parseCode(value)
	case "rs":
		p.rs, err = parseCode(value)
	default:
		p.addError("unknown key %q; known are function, target, member, user, skip, count, probability, do, "+
			"execute, at, "+
			"delay, value, rc and rs", key)
	}
	return err
}

func (p *faultParser) applyDo() {
	if p.do == "" {
		p.addError("do= is missing; it is one or several, joined by +, of %s", verbNames())
		return
	}
	for _, word := range strings.Split(p.do, "+") {
		i := slices.IndexFunc(verbs, func(v Verb) bool { return v.Name == word })
		if i < 0 {
			p.addError("unknown do=%s; known are %s", word, verbNames())
			continue
		}
		for _, n := range verbs[i].needs {
			if !slices.Contains(p.given, n) {
				p.addError("do=%s needs %s=", word, n)
			}
		}
		verbs[i].set(&p.f.Effect, &p.faultParams)
		p.used = append(p.used, verbs[i].needs...)
		// These verbs also take an optional parameter, which needs does not list.
		switch word {
		case "late", "async":
			p.used = append(p.used, "delay")
		case "code":
			p.used = append(p.used, "rs")
		}
	}
}

func (p *faultParser) applyExecute() {
	if p.execute == "" {
		return
	}
	switch p.execute {
	case "yes":
		p.f.Execute = ExecuteYes
	case "no":
		p.f.Execute = ExecuteNo
	case "late":
		p.f.Execute, p.f.Late = ExecuteLate, p.delayOr(DefaultLate)
		p.used = append(p.used, "delay")
	default:
		p.addError("execute=%s is not yes, no or late", p.execute)
	}
}

// check finds parts that do not go together.
func (p *faultParser) check() {
	selectsRequests := p.f.Function != "" || p.f.Target != "" || p.f.User != ""
	if p.f.Refuse && selectsRequests {
		p.addError("do=refuse happens before a request is read: it can be limited to a member alone")
	}
	for _, k := range p.given {
		unused := slices.Contains([]string{"at", "delay", "value", "rc", "rs"}, k) && !slices.Contains(p.used, k)
		if p.do != "" && unused {
			p.addError("%s= has no meaning for do=%s", k, p.do)
		}
	}
	if len(p.errs) == 0 && p.f.Effect == (Effect{}) {
		p.addError("it does nothing")
	}
}

func verbNames() string {
	names := make([]string, len(verbs))
	for i, v := range verbs {
		names[i] = v.Name
	}
	return strings.Join(names, ", ")
}

// parseCount reads a number from 0 to a million, which is enough for any count
// of requests and keeps sums of them far from overflow.
func parseCount(s string) (int, error) {
	n, err := strconv.Atoi(s)
	inRange := 0 <= n && n <= 1_000_000
	if err != nil || !inRange {
		return 0, errors.New("not a number from 0 to 1000000")
	}
	return n, nil
}

func parseCode(s string) (int, error) {
	n, err := strconv.ParseInt(s, 10, 32)
	if err != nil {
		return 0, errors.New("not a 32-bit number")
	}
	return int(n), nil
}

// parseLengthChange reads "+N" and "-N" as changes, "=-N" and "N" as a value. ParseFault rejects an empty s.
func parseLengthChange(s string) (LengthChange, error) {
	kind := LengthSet
	switch {
	case strings.HasPrefix(s, "="):
		s = s[1:]
	case s[0] == '+' || s[0] == '-':
		kind = LengthAdd
	}
	n, err := strconv.ParseInt(s, 10, 64)
	inRange := -1<<31 <= n && n <= 1<<32-1
	if err != nil || !inRange {
		return LengthChange{}, errors.New("not N, +N, -N or =N (to set a negative one) within 32 bits")
	}
	return LengthChange{Kind: kind, Value: n}, nil
}

// ruleState is a rule with what it has seen.
type ruleState struct {
	Fault
	skipped int
	// hits is how often it applied.
	hits int
}

// These are the values of pickFault's argument refuse: it considers only the rules that refuse connections, or only
// the others.
const atConnect, atRequest = true, false

// pickFault returns the first rule that applies, or nil, and counts the request against the rule's Skip or Count.
func (c *Core) pickFault(refuse bool, function, target, member, user string) *ruleState {
	for _, r := range c.faults {
		usedUp := r.Count > 0 && r.hits == r.Count
		if r.Refuse != refuse || usedUp {
			continue
		}
		selected := fits(r.Function, function) && fits(r.Target, target) && fits(r.Member, member) &&
			fits(r.User, user)
		if !selected {
			continue
		}
		byChance := r.Probability > 0 && r.Probability < 1
		if byChance && c.rng.Float64() >= r.Probability {
			continue
		}
		if r.skipped < r.Skip {
			r.skipped++
			continue
		}
		r.hits++
		return r
	}
	return nil
}

func fits(pattern, value string) bool { return pattern == "" || strings.EqualFold(pattern, value) }
