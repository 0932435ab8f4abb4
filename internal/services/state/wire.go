package state

import (
	"encoding/binary"
	"errors"
	"fmt"

	"github.com/haobox/haobox/internal/api"
	"github.com/haobox/haobox/internal/cluster"
	"github.com/haobox/haobox/internal/cluster/wire"
)

// Versions of the messages and of what is decided on them. The members of a group
// use the newest one that all of them know: decisions must be the same
// everywhere. CONTRIBUTING.md says when there is a new one.
const (
	// Version is the newest, and that of this release.
	Version = 4
	// Oldest is the oldest that this release works with.
	Oldest = 1
)

var (
	// ErrVersion: a message or a state of another version.
	ErrVersion = errors.New("another version of rgmanager")
	// ErrMessage: a message that no rgmanager sends.
	ErrMessage = errors.New("not a message of rgmanager")
)

// Command is a kind of message.
type Command uint8

const (
	CmdView         Command = iota + 1 // what a member sees of the group
	CmdJoin                            // a member is ready, and what it runs
	CmdConfig                          // a newer configuration
	CmdConfigLoaded                    // a member has loaded it
	CmdSafe                            // a node is off
	CmdAssumeIdle                      // a node without rgmanager runs nothing
	CmdDone                            // a task came to its end
	CmdFail                            // a status check failed
	CmdPartial                         // non-critical parts were left stopped
	CmdChanged                         // a service has to restart for its new configuration
	CmdRequest                         // of a person
	CmdLeaving                         // a member wants to go
	CmdRetry                           // services that could not start are to be tried again
	CmdPing                            // proves that a member belongs to the cluster
	CmdProbed                          // whether a guest runs on a member
	CmdValidate                        // asks a member whether it can run a service; since version 2
	CmdValidated                       // what it says
	CmdHeir                            // who may take a service over, and who did; since version 3
	CmdInspect                         // asks a member whether the resource in checkMsg.reason is stopped; since version 3
	CmdInspected                       // what it says
	cmdSurvey                          // asks what the members find on their machines, or answers; since version 3
	CmdHeartbeat                       // renews the leases of heirs; since version 4
	cmdRelease                         // the services that a leaving member does not run; since version 4
	CmdCount
)

// Limits of what is decoded. A service's name is at most resource.RGNameMax
// long in a configuration; longer ones are cut nowhere, only refused here.
const (
	maxName     = 4096
	maxServices = 1 << 16
	maxNodes    = 1 << 10
	maxQueue    = 16
	MaxHistory  = 2000
)

// A message: 'R' @0, 'G' @1, uint8 version @2, uint8 command @3, int64 time in
// Unix seconds @4, then the body. A snapshot: 'R' @0, 'S' @1, uint8 version @2,
// then the state. Numbers, texts and lists are as in package wire.
const headerSize = 12

// writer builds a message.
type writer struct{ wire.Writer }

func NewWriter(cmd Command, s Stamp) *writer {
	w := &writer{wire.NewWriter([]byte{'R', 'G', s.Version, byte(cmd)}, maxName)}
	w.Version = s.Version
	w.I64(s.At)
	return w
}

// Stamp is what a message begins with: the version of the group and the time of
// the sender in Unix seconds.
type Stamp struct {
	Version uint8
	At      int64
}

func (w *writer) nodes(ids []cluster.NodeID) {
	w.Count(len(ids))
	for _, id := range ids {
		w.Node(id)
	}
}

// Reader takes a body apart.
type Reader struct{ wire.Reader }

func newReader(version uint8, b []byte) *Reader {
	r := &Reader{wire.NewReader(b, maxName, ErrMessage)}
	r.Version = version
	return r
}

func (r *Reader) nodes() []cluster.NodeID {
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

// Open takes the header of a message off.
func Open(b []byte) (cmd Command, at int64, r *Reader, err error) {
	if len(b) < 3 || b[0] != 'R' || b[1] != 'G' {
		return 0, 0, nil, fmt.Errorf("%d bytes: %w", len(b), ErrMessage)
	}
	if b[2] < Oldest || b[2] > Version { // whose header may be another one
		return 0, 0, nil, fmt.Errorf("%w: it speaks version %d, this one %d to %d", ErrVersion, b[2], Oldest, Version)
	}
	if len(b) < headerSize {
		return 0, 0, nil, fmt.Errorf("%d bytes: %w", len(b), ErrMessage)
	}
	cmd = Command(b[3])
	if cmd == 0 || cmd >= CmdCount {
		return 0, 0, nil, fmt.Errorf("command %d: %w", cmd, ErrMessage)
	}
	return cmd, int64(binary.BigEndian.Uint64(b[4:])), newReader(b[2], b[headerSize:]), nil
}

// The bodies. Each has encode and decode as a pair.

type ViewMsg struct {
	Ring    uint64
	Quorate bool
	Members []cluster.Member
	// Gone says why former members are not in it.
	Gone []cluster.Change
}

func (m ViewMsg) Encode(s Stamp) []byte {
	w := NewWriter(CmdView, s)
	w.U64(m.Ring)
	w.Bool(m.Quorate)
	w.Count(len(m.Members))
	for _, x := range m.Members {
		w.Node(x.Node)
		w.U32(x.Instance)
	}
	w.Count(len(m.Gone))
	for _, x := range m.Gone {
		w.Node(x.Node)
		w.U32(x.Instance)
		w.U8(uint8(x.Reason))
	}
	return w.Bytes()
}

func decodeView(r *Reader) (m ViewMsg, err error) {
	m.Ring, m.Quorate = r.U64(), r.Bool()
	for range r.Count(maxNodes, 8) {
		m.Members = append(m.Members, cluster.Member{Node: r.Node(), Instance: r.U32()})
	}
	for range r.Count(maxNodes, 9) {
		m.Gone = append(m.Gone,
			cluster.Change{Member: cluster.Member{Node: r.Node(), Instance: r.U32()}, Reason: cluster.Reason(r.U8())})
	}
	return m, r.End()
}

type JoinMsg struct {
	// Serial tells the joins of one process apart.
	Serial uint32
	// Leaving: it only comes to say that it no longer runs anything.
	Leaving       bool
	ConfigVersion uint64
	ConfigSum     uint64
	Running       []string // started, checked
	Failed        []string // could not be stopped
	Partial       []string // of those that run, without some optional parts
	Settings      Settings // that it has saved
}

func (m JoinMsg) Encode(s Stamp) []byte {
	w := NewWriter(CmdJoin, s)
	w.U32(m.Serial)
	w.Bool(m.Leaving)
	w.U64(m.ConfigVersion)
	w.U64(m.ConfigSum)
	w.texts(m.Running)
	w.texts(m.Failed)
	w.texts(m.Partial)
	if w.Version >= ChoiceVersion {
		w.settings(m.Settings)
	}
	return w.Bytes()
}

func (w *writer) texts(s []string) {
	w.Count(len(s))
	for _, x := range s {
		w.Text(x)
	}
}

func (r *Reader) texts() (out []string) {
	for range r.Count(maxServices, 2) {
		out = append(out, r.Text())
	}
	return out
}

func DecodeJoin(r *Reader) (m JoinMsg, err error) {
	m = JoinMsg{r.U32(), r.Bool(), r.U64(), r.U64(), r.texts(), r.texts(), r.texts(), nil}
	if r.Version >= ChoiceVersion {
		m.Settings = r.settings()
	}
	return m, r.End()
}

type ConfigLoadedMsg struct{ Version, Sum uint64 }

func (m ConfigLoadedMsg) Encode(s Stamp) []byte {
	w := NewWriter(CmdConfigLoaded, s)
	w.U64(m.Version)
	w.U64(m.Sum)
	return w.Bytes()
}

func decodeConfigLoaded(r *Reader) (m ConfigLoadedMsg, err error) {
	m = ConfigLoadedMsg{r.U64(), r.U64()}
	return m, r.End()
}

type SafeMsg struct {
	Node cluster.NodeID
	Ring uint64
	Left bool
}

func (m SafeMsg) Encode(s Stamp) []byte {
	w := NewWriter(CmdSafe, s)
	w.Node(m.Node)
	w.U64(m.Ring)
	w.Bool(m.Left)
	return w.Bytes()
}

func decodeSafe(r *Reader) (m SafeMsg, err error) {
	m = SafeMsg{r.Node(), r.U64(), r.Bool()}
	return m, r.End()
}

func AssumeMsg(s Stamp, id cluster.NodeID) []byte {
	w := NewWriter(CmdAssumeIdle, s)
	w.Node(id)
	return w.Bytes()
}

// ReportMsg is the end of a task, and with other commands something else about a
// service at an epoch.
type ReportMsg struct {
	Service string
	Epoch   uint64
	OK      bool
	// Code is the agent's status for a migration, or codeFence after a stop.
	Code int32
	// Reason is the last error line of the agent that failed.
	Reason string
}

func (m ReportMsg) Encode(cmd Command, s Stamp) []byte {
	w := NewWriter(cmd, s)
	w.Text(m.Service)
	w.U64(m.Epoch)
	w.Bool(m.OK)
	w.U32(uint32(m.Code))
	if w.Version >= 2 {
		w.Text(m.Reason)
	}
	return w.Bytes()
}

func DecodeReport(r *Reader) (m ReportMsg, err error) {
	m = ReportMsg{Service: r.Text(), Epoch: r.U64(), OK: r.Bool(), Code: int32(r.U32())}
	if r.Version >= 2 {
		m.Reason = r.Text()
	}
	return m, r.End()
}

type RequestMsg struct {
	ID uint64
	Request
}

func (m RequestMsg) Encode(s Stamp) []byte {
	w := NewWriter(CmdRequest, s)
	w.request(m)
	return w.Bytes()
}

func (w *writer) request(m RequestMsg) {
	w.U64(m.ID)
	w.U16(uint16(m.Kind))
	w.Text(m.Service)
	w.Node(m.Target)
	w.Bool(m.Best)
	if w.Version >= 2 {
		w.I64(m.Until)
	}
}

func (r *Reader) request() RequestMsg {
	m := RequestMsg{r.U64(), Request{Kind: Kind(r.U16()), Service: r.Text(), Target: r.Node(), Best: r.Bool()}}
	if r.Version >= 2 {
		m.Until = r.I64()
	}
	return m
}

func DecodeRequest(r *Reader) (m RequestMsg, err error) {
	m = r.request()
	return m, r.End()
}

// CheckMsg asks a member to validate a service, or is its answer. It concerns nobody
// else.
type CheckMsg struct {
	ID uint64 // of the client's request
	// To is the member that is asked, or that asked.
	To      cluster.Member
	Service string
	// OK and reason are the answer.
	OK     bool
	Reason string
}

func (m CheckMsg) Encode(cmd Command, s Stamp) []byte {
	w := NewWriter(cmd, s)
	w.U64(m.ID)
	w.member(m.To)
	w.Text(m.Service)
	w.Bool(m.OK)
	w.Text(m.Reason)
	return w.Bytes()
}

func decodeCheck(r *Reader) (m CheckMsg, err error) {
	m = CheckMsg{r.U64(), r.member(), r.Text(), r.Bool(), r.Text()}
	return m, r.End()
}

func PingMsg(s Stamp, n uint64) []byte {
	w := NewWriter(CmdPing, s)
	w.U64(n)
	return w.Bytes()
}

func decodeAssume(r *Reader) (cluster.NodeID, error) { return r.Node(), r.End() }

// FarewellVersion is the first version of the protocol with that message.
const FarewellVersion = 4

// ReleaseMsg is the body of cmdFarewell: the names of services.
type ReleaseMsg []string

func (m ReleaseMsg) Encode(s Stamp) []byte {
	w := NewWriter(cmdRelease, s)
	w.texts(m)
	return w.Bytes()
}

func decodeRelease(r *Reader) (ReleaseMsg, error) { return r.texts(), r.End() }

// HeartbeatMsg is the body of cmdBeat. A mark names a beat, and has a meaning only for its sender.
type HeartbeatMsg struct {
	Mark   int64
	Echoes []Echo
}

// Echo repeats the last beat of a node.
type Echo struct {
	Node cluster.NodeID
	Mark int64
}

func (m HeartbeatMsg) Encode(s Stamp) []byte {
	w := NewWriter(CmdHeartbeat, s)
	w.I64(m.Mark)
	w.Count(len(m.Echoes))
	for _, e := range m.Echoes {
		w.Node(e.Node)
		w.I64(e.Mark)
	}
	return w.Bytes()
}

func decodeHeartbeat(r *Reader) (m HeartbeatMsg, err error) {
	m.Mark = r.I64()
	for range r.Count(maxNodes, 12) {
		m.Echoes = append(m.Echoes, Echo{r.Node(), r.I64()})
	}
	return m, r.End()
}

const (
	// SurveyVersion is the first version of the protocol with surveys.
	SurveyVersion = 3
	// LeaseVersion is the first version with beats.
	LeaseVersion = 4
	// maxFindings is how many findings an answer carries. Our choice: more than fit on a screen.
	maxFindings = 100
)

// SurveyMsg asks all members what they find on their machines, or is the answer of one. It changes no state.
type SurveyMsg struct {
	// Asker and ID identify the question.
	Asker cluster.Member
	ID    uint64
	// From is the node that answers. It is 0 in a question.
	From     cluster.NodeID
	Findings []api.Finding
}

func (m SurveyMsg) Encode(s Stamp) []byte {
	w := NewWriter(cmdSurvey, s)
	w.member(m.Asker)
	w.U64(m.ID)
	w.Node(m.From)
	findings := m.Findings[:min(len(m.Findings), maxFindings)]
	w.Count(len(findings))
	for _, f := range findings {
		w.Text(string(f.Verdict))
		w.Text(f.Text)
		w.Text(f.Fix)
	}
	return w.Bytes()
}

func decodeSurvey(r *Reader) (m SurveyMsg, err error) {
	m = SurveyMsg{Asker: r.member(), ID: r.U64(), From: r.Node()}
	for range r.Count(maxFindings, 6) {
		m.Findings = append(m.Findings, api.Finding{Verdict: api.Severity(r.Text()), Text: r.Text(), Fix: r.Text()})
	}
	return m, r.End()
}
