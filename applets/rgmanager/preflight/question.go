package preflight

import (
	"context"
	"encoding/json"
	"time"

	"github.com/haobox/haobox/internal/api"
)

// Question is what the members are asked: a Check, a TakeOver, an Undo, a Comparison or Trials.
type Question interface {
	answer(ctx context.Context, n Node) api.NodeAnswer
}

// Check asks whether the services of a new file could start, and which units would have to be stopped for them.
type Check struct {
	Services []Service
	// Replaced are the full names of the services in force that the new file changes or removes.
	Replaced []string
	// Version is the config_version of the new file.
	Version int
}

// TakeOver asks for the steps that a Check has announced.
type TakeOver Check

// Undo asks for the steps of a TakeOver to be undone.
type Undo struct{ Version int }

// Trials lists, as JSON, the health checks to try out.
type Trials []byte

// Alters reports whether a node changes its machine for a question.
func Alters(q Question) bool {
	switch q.(type) {
	case TakeOver, Undo:
		return true
	}
	return false
}

// Limit is how long a node may take for its answer.
func Limit(q Question) time.Duration {
	if Alters(q) {
		return takeOverLimit
	}
	return checkLimit
}

// message is a Question as it is sent.
type message struct {
	Services     []Service   `json:"services"`
	Comparison   *Comparison `json:"comparison,omitempty"`
	Replaced     []string    `json:"replaced,omitempty"`
	TakeOver     bool        `json:"take_over,omitempty"`
	GiveBack     bool        `json:"give_back,omitempty"`
	Version      int         `json:"version,omitempty"`
	HealthChecks []byte      `json:"health_checks,omitempty"`
}

// Encode returns the text in which a question is sent.
func Encode(q Question) []byte {
	var m message
	switch q := q.(type) {
	case Check:
		m = message{Services: q.Services, Replaced: q.Replaced, Version: q.Version}
	case TakeOver:
		m = message{Services: q.Services, Replaced: q.Replaced, Version: q.Version, TakeOver: true}
	case Undo:
		m = message{Version: q.Version, GiveBack: true}
	case Comparison:
		m.Comparison = &q
	case Trials:
		m.HealthChecks = q
	}
	text, _ := json.Marshal(m) // It has only texts, numbers and booleans.
	return text
}

// Decode is the reverse of Encode.
func Decode(text []byte) (Question, error) {
	var m message
	switch err := json.Unmarshal(text, &m); {
	case err != nil:
		return nil, err
	case m.GiveBack:
		return Undo{m.Version}, nil
	case m.HealthChecks != nil:
		return Trials(m.HealthChecks), nil
	case m.Comparison != nil:
		return *m.Comparison, nil
	case m.TakeOver:
		return TakeOver{m.Services, m.Replaced, m.Version}, nil
	}
	return Check{m.Services, m.Replaced, m.Version}, nil
}
