package zvmsim

import (
	"math"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/haobox/haobox/applets/fence_zvm/smapi"
)

// This file takes an SMAPI request through a z/VM system (a member), in these steps:
//  1. request checks the syntax, and picks an injected fault, if one matches.
//  2. accept sends the request id, and queues the job if no worker server is free.
//  3. begin checks the user's authority, and executes the function.
//  4. finish sends the response after the worker's delay, and frees the worker.
//
// A reply has two parts: the request id, and later the response with its return and reason codes. The Effect of a
// fault can delay, cut or corrupt either. Switches choose between the ways in which a real z/VM may behave.

// job is one request on its way through a member.
type job struct {
	conn *conn
	req  smapi.Request
	fn   smapi.Function
	// rejection is the error answer to a request that is malformed or names an unknown function; no worker sees such
	// a request. effect is that of an injected Fault.
	rejection *answer
	effect    Effect
	id        uint32
	// slot is the worker server, -1 before one took the job.
	slot int
	// requester is who asks, once that is known.
	requester string
	answer    answer
	audit     Audit
}

// answer is a result in symbolic form.
type answer struct {
	ret, reason int
	data        []byte
	// arrayAt is the offset in data of an array's length, plus one; 0 means
	// that there is none.
	arrayAt int
	// keepOpen keeps the connection open without a response: a subscription.
	keepOpen bool
	// idOnly ends the reply with the request id.
	idOnly bool
}

// worker is the user id of the worker server.
func (j *job) worker() string { return "VSMWORK" + strconv.Itoa(j.slot+1) }

// cause is the worker with the user who asked.
func (j *job) cause() string { return j.worker() + " for " + j.requester }

// request takes a request from the wire.
func (c *Core) request(ev Request) {
	cn := c.conns[ev.Conn]
	if cn == nil || cn.asked {
		return
	}
	cn.asked = true
	if cn.member.state == MemberHung || cn.member.state == MemberFull { // The request is logged, but never answered.
		c.emit(Audit{
			Time: c.now, Member: cn.member.name, Peer: cn.peer, Remote: cn.remote,
			Function: ev.Request.Function, User: ev.Request.User, Target: ev.Request.Target,
		})
		return
	}
	// The id wraps before it becomes 0 or, as a signed number, negative.
	c.requestID++
	if c.requestID > math.MaxInt32 {
		c.requestID = 1
	}
	j := &job{conn: cn, req: ev.Request, id: c.requestID, slot: -1}
	j.audit = Audit{
		Time: c.now, Member: cn.member.name, Peer: cn.peer, Remote: cn.remote,
		RequestID: j.id, Function: j.req.Function, User: smapi.Upper(j.req.User), Target: smapi.Upper(j.req.Target),
	}
	if ret, reason, ok := smapi.RequestFault(ev.Err); ok {
		j.rejection = &answer{ret: ret, reason: reason}
	} else if fn, ok := smapi.LookupFunction(j.req.Function); !ok {
		j.rejection = &answer{ret: rcServer, reason: rsUnknownFunction}
	} else {
		j.fn = fn
		j.rejection = c.checkSyntax(j)
	}
	if r := c.pickFault(atRequest, j.req.Function, j.req.Target, cn.member.name, j.req.User); r != nil {
		j.effect, j.audit.Fault = r.Effect, r.ID
	}
	c.schedule(j.effect.BeforeID, timer{kind: timerAccept, job: j})
}

// accept sends the request id and looks for a worker.
func (c *Core) accept(j *job) {
	m := j.conn.member
	e := &j.effect
	if m.state.Refuses() {
		c.auditEnd(j, notAnswered)
		return
	}
	// With OneWrite the id goes out together with the response, unless the fault cuts the response off.
	separateID := e.Cut != CutBeforeID && !e.OneWrite
	if e.Cut == CutAfterID || separateID {
		c.send(j, withID, withoutBody)
	}
	if j.rejection != nil {
		j.answer = *j.rejection
		c.finish(j)
		return
	}
	if e.execution() == ExecuteNo && e.cutsResponse() {
		// Nothing is worked out, so no worker is held.
		c.finish(j)
		return
	}
	if len(m.queue) > 0 || !slices.Contains(m.busy, false) {
		if m.sys.Switches.NoQueue {
			j.answer = answer{ret: rcServer, reason: rsNoWorker}
			c.finish(j)
			return
		}
		m.queue = append(m.queue, j)
		return
	}
	c.begin(j)
}

// begin gives the job to a worker that is free.
func (c *Core) begin(j *job) {
	m := j.conn.member
	j.slot = slices.Index(m.busy, false)
	m.busy[j.slot] = true
	j.audit.Worker = j.worker()
	j.answer = c.work(j)
	d := &m.sys.Delays
	takes := c.spread(d.Answer, d.AnswerSpread) + j.effect.BeforeResponse
	if j.fn.Directory && j.audit.Executed {
		takes += d.Directory
	}
	c.schedule(takes, timer{kind: timerFinish, job: j})
}

// work makes the answer and, as far as the job's fault lets it, does what was
// asked.
func (c *Core) work(j *job) answer {
	e := &j.effect
	how := e.execution()
	a, granted := c.admit(j)
	if e.Async { // The answer only says that the operation has begun. c.ops keeps its state for later queries.
		if !granted {
			return a
		}
		c.ops = append(c.ops, operation{id: j.id})
		if len(c.ops) > maxSavedResponses {
			c.ops = slices.Delete(c.ops, 0, len(c.ops)-maxSavedResponses)
		}
		c.schedule(e.AsyncTime, timer{kind: timerLate, job: j})
		return answer{ret: rcAsync, data: smapi.AppendInt4(nil, j.id)}
	}
	if granted {
		pretend := how != ExecuteYes
		a = c.execute(j, pretend)
		j.audit.Executed = !pretend
		if how == ExecuteLate {
			c.schedule(e.Late, timer{kind: timerLate, job: j})
		}
	}
	if e.Code { // The fault dictates the codes.
		a = c.withError(j, answer{ret: e.Return, reason: e.Reason})
	}
	return a
}

// executeLate does the work of a job whose answer has gone out already.
func (c *Core) executeLate(j *job) {
	if m := j.conn.member; m.state.Gone() {
		return
	}
	const pretend = false
	a := c.execute(j, pretend)
	for i := range c.ops {
		if j.effect.Async && c.ops[i].id == j.id {
			c.ops[i].done, c.ops[i].failed = true, a.ret != 0
		}
	}
}

// finish sends the response, or what the fault leaves of it, and frees the
// worker.
func (c *Core) finish(j *job) {
	m := j.conn.member
	e := &j.effect
	switch {
	case e.cutsResponse():
		c.auditEnd(j, notAnswered)
		c.closeConn(j.conn.id, e.End)
	case j.answer.idOnly:
		c.auditEnd(j, wasAnswered)
		c.closeConn(j.conn.id, EndClose)
	case j.answer.keepOpen && c.conns[j.conn.id] != nil:
		c.auditEnd(j, wasAnswered)
		if m.sys.Switches.OneSubscription {
			c.unsubscribe(m, j.requester)
		}
		j.conn.subscribed = true
		c.subscribers = append(c.subscribers, j.conn)
	default:
		c.saveResponse(j)
		clientIsThere := c.conns[j.conn.id] != nil
		c.auditEnd(j, clientIsThere)
		c.send(j, e.OneWrite, withBody) // With OneWrite, accept has not sent the id.
		if e.Cut == CutInside {
			c.closeConn(j.conn.id, e.End)
		} else {
			c.closeConn(j.conn.id, EndClose)
		}
	}
	if j.slot < 0 {
		return // No worker has taken the job.
	}
	m.busy[j.slot] = false
	for len(m.queue) > 0 && slices.Contains(m.busy, false) {
		next := m.queue[0]
		m.queue = slices.Delete(m.queue, 0, 1)
		c.begin(next)
	}
}

// saveResponse remembers the response for Response_Recovery.
func (c *Core) saveResponse(j *job) {
	if len(c.saved) >= maxSavedResponses {
		c.saved = slices.Delete(c.saved, 0, 1)
	}
	c.saved = append(c.saved, j.response())
}

func (j *job) response() smapi.Response {
	return smapi.Response{RequestID: j.id, Return: j.answer.ret, Reason: j.answer.reason, Data: j.answer.data}
}

// These name the arguments of send and auditEnd.
const (
	withID                   = true
	withBody, withoutBody    = true, false
	wasAnswered, notAnswered = true, false
)

// send emits a part of the reply if the client is still there.
func (c *Core) send(j *job, id, body bool) {
	if c.conns[j.conn.id] == nil {
		return
	}
	e := &j.effect
	s := Send{Conn: j.conn.id, ID: id, Body: body, Response: smapi.Response{RequestID: j.id}}
	s.Wire = Wire{OneByte: e.OneByte, Pause: e.BetweenBytes, ArrayAt: -1}
	if body {
		s.Response = j.response()
		s.Wire.Length, s.Wire.Array, s.Wire.ArrayAt = e.Length, e.Array, j.answer.arrayAt-1
		s.Wire.Cut, s.Wire.CutAt = e.Cut == CutInside, e.CutAt
		if e.WrongID {
			s.Response.ResponseID = j.id ^ 0x5a5a // Any other id would do.
		}
		if e.Garbage {
			const headerSize = 16 // length, request id, return code and reason code
			s.Wire.Garbage = make([]byte, headerSize+len(j.answer.data))
			for i := range s.Wire.Garbage {
				s.Wire.Garbage[i] = byte(c.rng.Uint32())
			}
		}
	}
	c.emit(s)
}

func (c *Core) auditEnd(j *job, answered bool) {
	a := j.audit
	a.LatencyMS = float64(c.now.Sub(a.Time)) / float64(time.Millisecond)
	a.Return, a.Reason = j.answer.ret, j.answer.reason
	a.Answered = answered
	c.emit(a)
}

// syntaxMissing is the kind of a parameter that is required and not there.
const syntaxMissing smapi.SyntaxKind = 24

// checkSyntax looks at the parameters in their order and returns the answer
// to the first that is wrong, or nil.
func (c *Core) checkSyntax(j *job) *answer {
	req := j.req
	if !j.conn.member.sys.Switches.StrictCase {
		req.User, req.Target = smapi.Upper(req.User), smapi.Upper(req.Target)
	}
	if e := req.Check(); e != nil {
		return &answer{ret: e.Return, reason: e.Reason}
	}
	p := paramChecker{rest: req.Params, field: smapi.FieldTarget + 1}
	p.check(j.fn.Name)
	if len(p.rest) > 0 {
		p.fail(p.field, smapi.SyntaxExtra)
	}
	return p.first
}

// paramChecker reads the parameters of a request and keeps the first syntax error.
type paramChecker struct {
	rest  []byte
	field int // the number of the next field
	first *answer
}

func (p *paramChecker) fail(field int, kind smapi.SyntaxKind) {
	if p.first == nil {
		p.first = &answer{ret: rcSyntax, reason: smapi.SyntaxReason(field, kind)}
	}
}

// text takes a string, which is two fields: its length and its bytes.
func (p *paramChecker) text(least, most int) string {
	s, rest, err := smapi.CutString(p.rest)
	switch {
	case len(p.rest) == 0:
		p.fail(p.field+1, syntaxMissing)
	case err != nil:
		p.fail(p.field+1, smapi.SyntaxEnd)
	case len(s) < least:
		p.fail(p.field+1, smapi.SyntaxTooShort)
	case len(s) > most:
		p.fail(p.field+1, smapi.SyntaxTooLong)
	}
	p.rest, p.field = rest, p.field+2
	return s
}

// number takes an integer of n bytes, and reports whether it was there.
func (p *paramChecker) number(n int) bool {
	switch {
	case len(p.rest) == 0:
		p.fail(p.field, syntaxMissing)
	case len(p.rest) < n:
		p.fail(p.field, smapi.SyntaxEnd)
	default:
		p.rest, p.field = p.rest[n:], p.field+1
		return true
	}
	return false
}

// check takes the parameters of a function. After a parameter has been taken, p.field-1 is the number of its value.
func (p *paramChecker) check(function string) {
	switch function {
	case smapi.ImageDeactivate:
		if _, err := smapi.ParseForceTime(p.text(0, smapi.MaxForceLength)); err != nil {
			p.fail(p.field-1, smapi.SyntaxValue)
		}
	case smapi.ImageQueryActivateTime:
		format := p.rest
		if !p.number(1) {
			return
		}
		const dateFormats = 5 // The parameter selects one of them, counting from 1.
		if format[0] < 1 || format[0] > dateFormats {
			p.fail(p.field-1, smapi.SyntaxValue)
		}
	case smapi.QueryAsynchronousOperationDM, smapi.ResponseRecovery:
		p.number(4)
	case smapi.AuthorizationListAdd, smapi.AuthorizationListRemove, smapi.AuthorizationListQuery:
		p.text(1, smapi.MaxListLength)
		p.text(1, smapi.MaxListLength)
	case smapi.EventSubscribe:
		p.text(0, 16<<20)
	case smapi.EventStreamAdd:
		p.number(4)
		p.rest = nil
	case smapi.ImageMDISKLinkQuery, smapi.VMRelocateStatus, smapi.SystemInformationQuery:
		// KEY=VALUE, each ended by a zero byte.
		if function == smapi.ImageMDISKLinkQuery && keyword(p.rest, "vdev") == "" {
			p.fail(p.field, syntaxMissing)
		}
		p.rest = nil
	}
}

// keyword returns the value of a key in parameters of the form KEY=VALUE that
// each end with a zero byte, "" if it is not there.
func keyword(params []byte, key string) string {
	for text := range strings.SplitSeq(string(params), "\x00") {
		if k, v, ok := strings.Cut(text, "="); ok && strings.EqualFold(k, key) {
			return smapi.Upper(v)
		}
	}
	return ""
}

// admit finds out who asks and whether they may: authentication, external
// security manager, AUTHLIST, directory manager. granted is false if the
// answer is final.
func (c *Core) admit(j *job) (a answer, granted bool) {
	m := j.conn.member
	s := m.sys
	deny := func(ret, reason int) (answer, bool) {
		return c.withError(j, answer{ret: ret, reason: reason}), false
	}
	user := smapi.Upper(j.req.User)
	anonymous := user == "" && j.req.Password == ""
	// peer is the guest that has connected, if the transport vouches for it. It can take the place of a login.
	peerCounts := s.Switches.PeerWins || anonymous
	if j.conn.peer != "" && peerCounts {
		j.requester = j.conn.peer
	} else {
		u := s.users[user]
		if u == nil || !samePassword(u.Password, j.req.Password, s.Switches.PasswordAnyCase) {
			return deny(rcBadPassword, 0)
		}
		if u.Expired {
			return deny(rcPasswordExpired, 0)
		}
		j.requester = user
	}
	j.audit.User = j.requester
	if containsFold(s.SecurityDenies, j.requester) {
		return deny(rcNotAuthorized, rsBySecurityManager)
	}
	harmless := j.fn.Name == smapi.CheckAuthentication || j.fn.Name == smapi.QueryAPIFunctionalLevel
	lenient := s.Switches.LenientCheck && harmless
	if !lenient {
		if m.auth.missing {
			return deny(rcNoAuthList, 0)
		}
		if !c.authorized(j) {
			return deny(rcNotAuthorized, rsByAuthList)
		}
	}
	if j.fn.Directory {
		if containsFold(s.DirectoryDenies, j.requester) {
			return deny(rcNotAuthorized, rsByDirectoryManager)
		}
		if s.DirectoryDown {
			return deny(rcDirectoryManager, rsUnavailable)
		}
	}
	return answer{}, true
}

func samePassword(want, got smapi.Secret, anyCase bool) bool {
	if anyCase {
		return smapi.Upper(want.Reveal()) == smapi.Upper(got.Reveal())
	}
	return want == got
}

// authorized asks the AUTHLIST. For a list of images it must allow each of
// them; the check stops at the first that it does not.
func (c *Core) authorized(j *job) bool {
	m := j.conn.member
	fn, target := j.fn.Name, smapi.Upper(j.req.Target)
	listsAll := fn == smapi.ImageStatusQuery && target == "*"
	if listsAll && m.sys.Switches.StatusStarFilters {
		return true
	}
	if j.fn.Target == smapi.NoTarget {
		// Without a target the requester's own id stands for it.
		target = j.requester
	}
	for _, name := range c.images(j) {
		if !m.auth.allows(j.requester, fn, name) {
			return false
		}
	}
	return len(c.images(j)) > 0 || m.auth.allows(j.requester, fn, target)
}

// images returns the images that the target names if it is the name of a
// list, else nil. A guest of the same name goes before a list.
func (c *Core) images(j *job) []string {
	if j.fn.Target != smapi.ListTarget && j.fn.Target != smapi.StatusTarget {
		return nil
	}
	name := smapi.Upper(j.req.Target)
	if j.conn.member.sys.byName[name] != nil {
		return nil
	}
	items, _ := j.conn.member.auth.list(name)
	return items
}

// withError sets the output that comes with an error, as Switches.Errors says. A success is returned unchanged.
func (c *Core) withError(j *job, a answer) answer {
	if a.ret == 0 {
		return a
	}
	switch j.conn.member.sys.Switches.Errors {
	case ErrorsBare:
		if c.images(j) == nil {
			a.data, a.arrayAt = nil, 0
		}
	case ErrorsText:
		_, meaning := smapi.Describe(j.req.Function, a.ret, a.reason)
		a.data, a.arrayAt = smapi.AppendString(nil, meaning), 0
	}
	return a
}
