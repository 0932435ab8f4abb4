package state

import (
	"github.com/haobox/haobox/internal/api"
	"github.com/haobox/haobox/internal/cluster"
	"github.com/haobox/haobox/internal/util/severity"
)

// Encode implements Message.
func (m ViewMsg) Encode(s Stamp) []byte {
	w := newWriter(cmdView, s)
	w.U64(m.Ring)
	w.Bool(m.Quorate)
	w.Count(len(m.Members))
	for _, x := range m.Members {
		w.member(x)
	}
	w.Count(len(m.Gone))
	for _, x := range m.Gone {
		w.member(x.Member)
		w.U8(uint8(x.Reason))
	}
	return w.Bytes()
}

func (r *reader) viewMsg() ViewMsg {
	m := ViewMsg{Ring: r.U64(), Quorate: r.Bool()}
	for range r.Count(maxNodes, 8) {
		m.Members = append(m.Members, r.member())
	}
	for range r.Count(maxNodes, 9) {
		m.Gone = append(m.Gone, cluster.Change{Member: r.member(), Reason: cluster.Reason(r.U8())})
	}
	return m
}

// Encode implements Message.
func (m JoinMsg) Encode(s Stamp) []byte {
	w := newWriter(cmdJoin, s)
	w.U32(m.Serial)
	w.Bool(m.Leaving)
	w.U64(m.ConfigVersion)
	w.U64(m.ConfigSum)
	w.texts(m.Running)
	w.texts(m.Failed)
	w.texts(m.Partial)
	w.settings(m.Settings)
	if w.Version >= RolesVersion {
		w.U64(m.Boot)
	}
	return w.Bytes()
}

// Encode implements Message.
func (m ConfigMsg) Encode(s Stamp) []byte {
	w := newWriter(cmdConfig, s)
	w.policy(m.Policy)
	return w.Bytes()
}

// Encode implements Message.
func (m ConfigLoadedMsg) Encode(s Stamp) []byte {
	w := newWriter(cmdConfigLoaded, s)
	w.U64(m.Version)
	w.U64(m.Sum)
	return w.Bytes()
}

// Encode implements Message.
func (m SafeMsg) Encode(s Stamp) []byte {
	w := newWriter(cmdSafe, s)
	w.Node(m.Node)
	w.U64(m.Ring)
	w.Bool(m.Left)
	return w.Bytes()
}

// Encode implements Message.
func (m AssumeIdleMsg) Encode(s Stamp) []byte {
	w := newWriter(cmdAssumeIdle, s)
	w.Node(m.Node)
	return w.Bytes()
}

// Encode implements Message.
func (m ReportMsg) Encode(s Stamp) []byte {
	w := newWriter(cmdReport, s)
	w.U8(uint8(m.Kind))
	w.Text(m.Service)
	w.U64(m.Epoch)
	w.Bool(m.OK)
	w.U32(uint32(m.Code))
	w.Text(m.Reason)
	if w.Version >= RolesVersion {
		w.lack(m.Lack)
		w.Text(m.Resource)
		w.Text(m.Recovery)
	}
	return w.Bytes()
}

func (r *reader) reportMsg() ReportMsg {
	m := ReportMsg{
		Kind: ReportKind(r.U8()), Service: r.Text(), Epoch: r.U64(), OK: r.Bool(), Code: int32(r.U32()),
		Reason: r.Text(),
	}
	if r.Version >= RolesVersion {
		m.Lack, m.Resource, m.Recovery = r.lack(), r.Text(), r.Text()
	}
	if m.Kind == NoReport || m.Kind >= reportCount {
		r.Fail("report %d", m.Kind)
	}
	return m
}

// Encode implements Message.
func (m RequestMsg) Encode(s Stamp) []byte {
	w := newWriter(cmdRequest, s)
	w.U64(m.ID)
	m.Request.write(w)
	return w.Bytes()
}

// Encode implements Message.
func (LeavingMsg) Encode(s Stamp) []byte { return newWriter(cmdLeaving, s).Bytes() }

// Encode implements Message.
func (m ReleaseMsg) Encode(s Stamp) []byte {
	w := newWriter(cmdRelease, s)
	w.texts(m)
	return w.Bytes()
}

// Encode implements Message.
func (RetryMsg) Encode(s Stamp) []byte { return newWriter(cmdRetry, s).Bytes() }

// Encode implements Message.
func (m PingMsg) Encode(s Stamp) []byte {
	w := newWriter(cmdPing, s)
	w.U64(m.Serial)
	return w.Bytes()
}

// Encode implements Message.
func (m HeirMsg) Encode(s Stamp) []byte {
	w := newWriter(cmdHeir, s)
	w.Count(len(m))
	for _, x := range m {
		w.U8(uint8(x.Op))
		w.Text(x.Service)
		w.Node(x.Heir)
	}
	return w.Bytes()
}

func (r *reader) heirMsg() (m HeirMsg) {
	for range r.Count(maxServices, 7) {
		x := HeirItem{HeirOp(r.U8()), r.Text(), r.Node()}
		if x.Op >= opCount {
			r.Fail("operation %d of an heir", x.Op)
		}
		m = append(m, x)
	}
	return m
}

// Encode implements Message.
func (m HeartbeatMsg) Encode(s Stamp) []byte {
	w := newWriter(cmdHeartbeat, s)
	w.I64(m.Mark)
	w.Count(len(m.Echoes))
	for _, e := range m.Echoes {
		w.Node(e.Node)
		w.I64(e.Mark)
	}
	return w.Bytes()
}

func (r *reader) heartbeatMsg() HeartbeatMsg {
	m := HeartbeatMsg{Mark: r.I64()}
	for range r.Count(maxNodes, 12) {
		m.Echoes = append(m.Echoes, Echo{r.Node(), r.I64()})
	}
	return m
}

// Encode implements Message.
func (m ValidateMsg) Encode(s Stamp) []byte {
	w := newWriter(cmdValidate, s)
	w.U64(m.ID)
	w.member(m.To)
	w.Text(m.Service)
	return w.Bytes()
}

// Encode implements Message.
func (m ValidatedMsg) Encode(s Stamp) []byte {
	w := newWriter(cmdValidated, s)
	w.U64(m.ID)
	w.member(m.To)
	w.Text(m.Service)
	w.Bool(m.OK)
	w.Text(m.Reason)
	return w.Bytes()
}

// Encode implements Message.
func (m ConfirmInactiveMsg) Encode(s Stamp) []byte {
	w := newWriter(cmdInspect, s)
	w.U64(m.ID)
	w.member(m.To)
	w.Text(m.Service)
	w.Text(m.Resource)
	return w.Bytes()
}

// Encode implements Message.
func (m ConfirmInactiveReplyMsg) Encode(s Stamp) []byte {
	w := newWriter(cmdInspected, s)
	w.U64(m.ID)
	w.member(m.To)
	w.Bool(m.Inactive)
	w.Text(m.Reason)
	return w.Bytes()
}

// maxFindings is how many findings an answer carries. Our choice: more than fit on a screen.
const maxFindings = 100

const (
	// MaxPreflight is the longest QueryMsg.Preflight, in bytes. Our choice: a quarter of a message of corosync.
	MaxPreflight = 256 << 10
	// preflightPiece is how much of it goes into one text.
	preflightPiece = 256
)

// Encode implements Message.
func (m QueryMsg) Encode(s Stamp) []byte {
	w := newWriter(cmdQuery, s)
	w.member(m.Asker)
	w.U64(m.ID)
	w.Node(m.From)
	findings := m.Findings[:min(len(m.Findings), maxFindings)]
	w.Count(len(findings))
	for _, f := range findings {
		w.finding(f)
	}
	w.Count((len(m.Preflight) + preflightPiece - 1) / preflightPiece)
	for at := 0; at < len(m.Preflight); at += preflightPiece {
		w.Text(m.Preflight[at:min(at+preflightPiece, len(m.Preflight))])
	}
	return w.Bytes()
}

func (r *reader) queryMsg() QueryMsg {
	m := QueryMsg{Asker: r.member(), ID: r.U64(), From: r.Node()}
	for range r.Count(maxFindings, 6) {
		m.Findings = append(m.Findings, r.finding())
	}
	var question []byte
	for range r.Count(MaxPreflight/preflightPiece, 2) {
		question = append(question, r.Text()...)
	}
	m.Preflight = string(question)
	return m
}

// finding writes three texts. The verdict says what the last one is.
func (w *writer) finding(f api.Finding) {
	w.Text(string(f.Verdict))
	w.Text(f.Text)
	if f.Verdict == api.VerdictFileSystem {
		w.Text(f.UUID)
	} else {
		w.Text(f.Fix)
	}
}

func (r *reader) finding() (f api.Finding) {
	f.Verdict = severity.Level(r.Text())
	f.Text = r.Text()
	if f.Verdict == api.VerdictFileSystem {
		f.UUID = r.Text()
	} else {
		f.Fix = r.Text()
	}
	return f
}
