// Package agentx is a subagent of an SNMP agent such as net-snmp's snmpd, which is called the master (RFC 2741). It
// serves objects that can only be read, in the default context, and sends notifications.
package agentx

import (
	"context"
	"errors"
	"fmt"
	"net"
	"slices"
	"time"
)

const (
	// callLimit bounds the wait for the master to take a message or to answer. Our choice.
	callLimit = 10 * time.Second
	// maxBulk bounds the variables of an answer to GetBulk. Our choice: more do not fit into a UDP packet.
	maxBulk = 2048
	// defaultPriority is that of a registration (RFC 2741, 6.2.3).
	defaultPriority = 127
)

// The errors of a response (RFC 2741, 6.2.16, and RFC 3416, 3).
const (
	notWritable           = 17
	unsupportedContext    = 262
	duplicateRegistration = 263
	processingError       = 268
)

// Session is a connection to the master. It is not safe for concurrent use.
type Session struct {
	conn net.Conn
	// release keeps the end of Open's context from closing conn.
	release func() bool
	// id is the session's ID, and packet is the ID of the last request that was sent.
	id, packet uint32
	// view returns what Serve answers from.
	view func() []Variable
}

// Open starts a session at the master's unix socket. The master waits for each answer for patience, which is 1 to 255
// seconds. The session ends with ctx.
func Open(ctx context.Context, socket, description string, patience time.Duration) (*Session, error) {
	conn, err := (&net.Dialer{Timeout: callLimit}).DialContext(ctx, "unix", socket)
	if err != nil {
		return nil, err
	}
	s := &Session{conn: conn, view: func() []Variable { return nil }}
	s.release = context.AfterFunc(ctx, func() { _ = conn.Close() })
	// An Open PDU has the timeout, three reserved bytes, an optional OID and a description (RFC 2741, 6.2.1).
	e := encoder{byte(patience / time.Second), 0, 0, 0}
	e.oid(nil)
	e.text(description)
	if s.id, err = s.call(pduOpen, e); err != nil {
		s.Close()
		return nil, fmt.Errorf("open a session: %w", err)
	}
	return s, nil
}

// Close ends the session. The master then forgets its registrations.
func (s *Session) Close() {
	s.release()
	_ = s.conn.Close() // nothing is buffered
}

// Notify has the master send a notification to its receivers. It returns when the master has accepted it.
func (s *Session) Notify(kind OID, variables []Variable) error {
	snmpTrapOID := OID{1, 3, 6, 1, 6, 3, 1, 1, 4, 1, 0}
	var e encoder
	e.variables(append([]Variable{{snmpTrapOID, kind}}, variables...))
	_, err := s.call(pduNotify, e)
	return err
}

// Serve registers the subtrees, calls ready, and answers the master until the session ends. It always returns an
// error. view returns all variables, sorted by name.
func (s *Session) Serve(subtrees []OID, view func() []Variable, ready func()) error {
	s.view = view
	for _, subtree := range subtrees {
		// A Register PDU begins with the timeout (0 for the session's), the priority, range_subid and a reserved byte.
		e := encoder{0, defaultPriority, 0, 0}
		e.oid(subtree)
		if _, err := s.call(pduRegister, e); err != nil {
			return fmt.Errorf("register the subtree %v: %w", subtree, err)
		}
	}
	ready()
	for {
		_ = s.conn.SetReadDeadline(time.Time{}) // the master is silent while nobody asks
		h, d, err := receive(s.conn)
		if err == nil {
			err = s.answer(h, d)
		}
		if err != nil {
			return err
		}
	}
}

func (s *Session) send(h header, payload []byte) error {
	_ = s.conn.SetWriteDeadline(time.Now().Add(callLimit)) // fails only if Write does
	_, err := s.conn.Write(h.message(payload))
	return err
}

// call sends a request, and returns the session of its response. It answers requests that come before that.
func (s *Session) call(kind byte, payload []byte) (session uint32, err error) {
	s.packet++
	_ = s.conn.SetReadDeadline(time.Now().Add(callLimit)) // fails only if Read does
	err = s.send(header{kind: kind, session: s.id, packet: s.packet}, payload)
	for err == nil {
		var h header
		var d *decoder
		if h, d, err = receive(s.conn); err != nil {
			break
		}
		if h.kind == pduResponse && h.packet == s.packet {
			return h.session, refusal(d)
		}
		err = s.answer(h, d)
	}
	return 0, err
}

// refusal returns the error of a response.
func refusal(d *decoder) error {
	d.u32() // sysUpTime
	switch code := d.u16(); code {
	case 0:
		return d.err
	case duplicateRegistration:
		return errors.New("another subagent already serves it")
	default:
		return fmt.Errorf("the master refuses with error %d of RFC 2741", code)
	}
}

// answer handles a message of the master, and sends the response if it needs one.
func (s *Session) answer(h header, d *decoder) error {
	if h.kind == pduClose {
		return errors.New("the master has closed the session")
	}
	if h.kind == pduResponse || h.kind == pduCleanupSet {
		return nil // these get no answer
	}
	payload := respond(h, d, s.view)
	if d.err != nil {
		return d.err
	}
	h.kind = pduResponse
	return s.send(h, payload)
}

// respond returns the payload of the response to a request.
func respond(h header, d *decoder, view func() []Variable) []byte {
	var code, index uint16
	var found []Variable
	switch {
	case h.flags&flagContext != 0:
		code = unsupportedContext
	case h.kind == pduTestSet:
		code, index = notWritable, 1 // The error is that of the first variable.
	case h.kind == pduGet || h.kind == pduGetNext:
		all := view()
		for _, r := range ranges(d) {
			if h.kind == pduGet {
				found = append(found, r.get(all))
			} else {
				found = append(found, r.next(all))
			}
		}
	case h.kind == pduGetBulk:
		once, repetitions := int(d.u16()), int(d.u16())
		found = bulk(view(), ranges(d), once, repetitions)
	default:
		code = processingError
	}
	var e encoder
	e.u32(0) // sysUpTime counts only in responses of the master
	e.u16(code)
	e.u16(index)
	e.variables(found)
	return e
}

// searchRange is what the master asks for (RFC 2741, 5.2). An empty end is no bound.
type searchRange struct {
	start, end OID
	include    bool
}

func ranges(d *decoder) (all []searchRange) {
	for len(d.rest) > 0 {
		var r searchRange
		r.start, r.include = d.oid()
		r.end, _ = d.oid() // The flag include has no meaning for the end.
		all = append(all, r)
	}
	return all
}

func (r searchRange) find(all []Variable) (int, bool) {
	return slices.BinarySearchFunc(all, r.start, func(v Variable, o OID) int { return slices.Compare(v.Name, o) })
}

func (r searchRange) get(all []Variable) Variable {
	if i, ok := r.find(all); ok {
		return all[i]
	}
	return Variable{r.start, noSuchInstance}
}

func (r searchRange) next(all []Variable) Variable {
	i, ok := r.find(all)
	if ok && !r.include {
		i++
	}
	if i == len(all) || r.endsBefore(all[i].Name) {
		return Variable{r.start, endOfMibView}
	}
	return all[i]
}

// endsBefore reports whether a name lies beyond the end of the range.
func (r searchRange) endsBefore(name OID) bool {
	return len(r.end) > 0 && slices.Compare(name, r.end) >= 0
}

// bulk answers the first ranges once, and follows the others for some repetitions (RFC 2741, 7.2.3.3).
func bulk(all []Variable, asked []searchRange, once, repetitions int) (found []Variable) {
	once = min(once, len(asked))
	for _, r := range asked[:once] {
		found = append(found, r.next(all))
	}
	for ; repetitions > 0 && len(found) < maxBulk; repetitions-- {
		more := false
		for i := once; i < len(asked); i++ {
			v := asked[i].next(all)
			found = append(found, v)
			more = more || v.Value != Value(endOfMibView)
			asked[i].start, asked[i].include = v.Name, false
		}
		if !more {
			break
		}
	}
	return found
}
