package state

// maxCached bounds a DecodeCache. Our choice: more than the messages that are on their way at one time in a cluster
// with a thousand services.
const maxCached = 4096

// DecodeCache lets the members of a simulated group decode each of the frequent messages only once. The zero value is
// empty, and nil caches nothing. It is not safe for concurrent use.
type DecodeCache struct {
	envelopes map[string]envelope // by the bytes of the message
}

func (c *DecodeCache) get(b []byte) (e envelope, found bool) {
	if c != nil {
		e, found = c.envelopes[string(b)]
	}
	return e, found
}

func (c *DecodeCache) put(b []byte, e envelope) {
	if c == nil || !isOnlyRead(e.Message) {
		return
	}
	if c.envelopes == nil || len(c.envelopes) >= maxCached {
		c.envelopes = map[string]envelope{}
	}
	c.envelopes[string(b)] = e
}

// isOnlyRead reports whether no member changes or keeps a list of a message, so that several can use the same one.
func isOnlyRead(m Message) bool {
	switch m.(type) {
	case HeartbeatMsg, ClockMsg, ViewMsg, SafeMsg, ReportMsg, SuccessorMsg, ValidateMsg, ValidatedMsg:
		return true
	}
	return false
}
