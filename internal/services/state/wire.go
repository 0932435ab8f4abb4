package state

import (
	"errors"
	"fmt"

	"github.com/haobox/haobox/internal/cluster"
	"github.com/haobox/haobox/internal/cluster/wire"
)

// ErrMessage means that some bytes are not a message or a snapshot of any rgmanager.
var ErrMessage = errors.New("not a message of rgmanager")

// Limits of what is decoded. A service's name is at most resource.RGNameMax
// long in a configuration; longer ones are cut nowhere, only refused here.
const (
	maxName     = 4096
	maxServices = 1 << 16
	maxNodes    = 1 << 10
	maxQueue    = 16
)

// command is the type of a message on the wire. New ones go to the end.
type command uint8

const (
	cmdView command = iota + 1
	cmdJoin
	cmdConfig
	cmdConfigLoaded
	cmdSafe
	cmdAssumeIdle
	cmdReport
	cmdRequest
	cmdLeaving
	cmdRelease
	cmdRetry
	cmdPing
	cmdHeir
	cmdHeartbeat
	cmdValidate
	cmdValidated
	cmdInspect
	cmdInspected
	cmdQuery
	cmdPair
	cmdNotified
	cmdPosition
	cmdHealth
	cmdReadiness
)

// Stamp is what every message begins with.
type Stamp struct {
	// Version is the version of the protocol that the members have agreed on.
	Version uint8
	// At is the sender's time in Unix seconds. It is the only time that decisions see.
	At int64
}

// writer builds a message or a snapshot.
type writer struct{ wire.Writer }

// newWriter writes the header of a message: 'R' @0, 'G' @1, uint8 version @2, uint8 command @3, int64 time @4.
// Numbers, texts and lists are as in package wire.
func newWriter(cmd command, s Stamp) *writer {
	w := &writer{wire.NewWriter([]byte{'R', 'G', s.Version, byte(cmd)}, maxName)}
	w.Version = s.Version
	w.I64(s.At)
	return w
}

// reader takes a message or a snapshot apart.
type reader struct{ wire.Reader }

// newReader checks the two letters and the version that b begins with, and returns a reader for the rest.
func newReader(b []byte, letters string, newest uint8) (*reader, error) {
	if len(b) < 3 || string(b[:2]) != letters {
		return nil, fmt.Errorf("%d bytes: %w", len(b), ErrMessage)
	}
	if b[2] < Oldest || b[2] > newest {
		text := "%w: it speaks version %d, this one %d to %d"
		if letters == "RS" {
			text = "%w: it is of version %d, this one speaks %d to %d"
		}
		return nil, fmt.Errorf(text, ErrVersion, b[2], Oldest, newest)
	}
	r := &reader{wire.NewReader(b[3:], maxName, ErrMessage)}
	r.Version = b[2]
	return r, nil
}

// Decode reads a message without applying it. Errors wrap ErrVersion or ErrMessage.
func (s *State) Decode(b []byte) (Message, Stamp, error) {
	r, err := newReader(b, "RG", s.newest)
	if err != nil {
		return nil, Stamp{}, err
	}
	cmd := command(r.U8())
	stamp := Stamp{r.Version, r.I64()}
	m := r.message(cmd)
	if err := r.End(); err != nil {
		return nil, Stamp{}, err
	}
	return m, stamp, nil
}

// message reads the body of a message.
func (r *reader) message(cmd command) Message {
	switch cmd {
	case cmdView:
		return r.viewMsg()
	case cmdJoin:
		m := JoinMsg{r.U32(), r.Bool(), r.U64(), r.U64(), r.texts(), r.texts(), r.texts(), r.settings(), 0}
		if r.Version >= RolesVersion {
			m.Boot = r.U64()
		}
		return m
	case cmdConfig:
		return ConfigMsg{r.policy()}
	case cmdConfigLoaded:
		return ConfigLoadedMsg{r.U64(), r.U64()}
	case cmdSafe:
		return SafeMsg{r.Node(), r.U64(), r.Bool()}
	case cmdAssumeIdle:
		return AssumeIdleMsg{r.Node()}
	case cmdReport:
		return r.reportMsg()
	case cmdRequest:
		return RequestMsg{r.U64(), readRequest[Request](r)}
	case cmdLeaving:
		return LeavingMsg{}
	case cmdRelease:
		return ReleaseMsg(r.texts())
	case cmdRetry:
		return RetryMsg{}
	case cmdPing:
		return PingMsg{r.U64()}
	case cmdHeir:
		return r.heirMsg()
	case cmdHeartbeat:
		return r.heartbeatMsg()
	case cmdValidate:
		return ValidateMsg{r.U64(), r.member(), r.Text()}
	case cmdValidated:
		return ValidatedMsg{r.U64(), r.member(), r.Text(), r.Bool(), r.Text()}
	case cmdInspect:
		return ConfirmInactiveMsg{r.U64(), r.member(), r.Text(), r.Text()}
	case cmdInspected:
		return ConfirmInactiveReplyMsg{r.U64(), r.member(), r.Bool(), r.Text()}
	case cmdQuery:
		return r.queryMsg()
	}
	switch {
	case cmd == cmdPair && r.Version >= RolesVersion:
		return r.pairMsg()
	case cmd == cmdNotified && r.Version >= RolesVersion:
		return NotifiedMsg{r.Text(), r.Text(), r.U64()}
	case cmd == cmdPosition && r.Version >= RolesVersion:
		return PositionMsg{r.Text(), r.positionReport()}
	case cmd == cmdHealth && r.Version >= RolesVersion:
		return HealthMsg{r.Text(), r.health(), r.U64()}
	case cmd == cmdReadiness && r.Version >= RolesVersion:
		return r.readiness()
	}
	r.Fail("an unknown type")
	return nil
}

func (w *writer) nodes(ids []cluster.NodeID) {
	w.Count(len(ids))
	for _, id := range ids {
		w.Node(id)
	}
}

func (r *reader) nodes() []cluster.NodeID {
	n := r.Count(maxNodes, 4)
	if n == 0 {
		return nil
	}
	out := make([]cluster.NodeID, n)
	for i := range out {
		out[i] = r.Node()
	}
	return out
}

func (w *writer) texts(s []string) {
	w.Count(len(s))
	for _, x := range s {
		w.Text(x)
	}
}

func (r *reader) texts() (out []string) {
	for range r.Count(maxServices, 2) {
		out = append(out, r.Text())
	}
	return out
}

func (w *writer) member(m cluster.Member) {
	w.Node(m.Node)
	w.U32(m.Instance)
}

func (r *reader) member() cluster.Member { return cluster.Member{Node: r.Node(), Instance: r.U32()} }

// bits writes up to eight truths as one byte, the first in the lowest bit.
func (w *writer) bits(all ...bool) {
	var bits uint8
	for i, b := range all {
		if b {
			bits |= 1 << i
		}
	}
	w.U8(bits)
}

func (r *reader) bits(all ...*bool) {
	bits := r.U8()
	for i, b := range all {
		*b = bits&(1<<i) != 0
	}
}
