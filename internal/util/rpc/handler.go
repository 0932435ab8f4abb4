// This file has what a handler can do with the context of its call.

package rpc

import (
	"context"
	"crypto/sha256"
	"fmt"
	"slices"
	"strings"
	"sync"
)

// Question is what a handler asks before it changes anything.
type Question struct {
	// ID is what the client puts into "confirmed" to agree. By default it is a digest of the plan and the text, so the
	// user is asked again if the plan has changed meanwhile.
	ID string `json:"id"`
	// Plan says in sentences what will happen.
	Plan []string `json:"plan,omitempty"`
	// Text is the question itself.
	Text string `json:"text"`
	// Word is what the user must type, if it is not empty. "yes" does not answer such a question.
	Word string `json:"word,omitempty"`
}

// Answers are a user's answers to the questions of a call.
type Answers struct {
	// Yes agrees to every question that has no word to type.
	Yes bool `json:"yes,omitempty"`
	// Confirmed has the IDs of the questions that the user has agreed to.
	Confirmed []string `json:"confirmed,omitempty"`
}

// call is a request that a handler is working on.
type call struct {
	origin  Origin
	answers Answers

	mu sync.Mutex
	// progress is nil after the handler has returned.
	progress func(line string)
}

type callKey struct{}

// callOf returns the call of ctx. Outside a handler it returns one that has no user and no answers.
func callOf(ctx context.Context) *call {
	if c, ok := ctx.Value(callKey{}).(*call); ok {
		return c
	}
	return new(call)
}

func (c *call) end() {
	c.mu.Lock()
	defer c.mu.Unlock()
	c.progress = nil
}

// OriginOf returns who has sent the request that ctx belongs to.
func OriginOf(ctx context.Context) Origin { return callOf(ctx).origin }

// Progress tells the client what the handler is doing or waiting for. It is safe for concurrent use.
func Progress(ctx context.Context, line string) {
	c := callOf(ctx)
	c.mu.Lock()
	defer c.mu.Unlock()
	if c.progress != nil {
		c.progress(line)
	}
}

// WithProgress returns a context whose progress goes to a function instead of the client.
func WithProgress(ctx context.Context, progress func(line string)) context.Context {
	c := callOf(ctx)
	return context.WithValue(ctx, callKey{}, &call{origin: c.origin, answers: c.answers, progress: progress})
}

// Confirm returns nil if the user has agreed to q. Otherwise the handler must return the error, and must not have
// changed anything: it runs again after the answer. A user who has said yes in advance sees the plan as progress.
func Confirm(ctx context.Context, q Question) error {
	whole := strings.Join(append(slices.Clip(q.Plan), q.Text), " ")
	if q.ID == "" {
		q.ID = fmt.Sprintf("%.8x", sha256.Sum256([]byte(whole)))
	}
	answers := callOf(ctx).answers
	if slices.Contains(answers.Confirmed, q.ID) {
		return nil
	}
	if !answers.Yes || q.Word != "" {
		return &Error{Code: Unconfirmed, Text: "this needs confirmation: " + whole, Question: &q}
	}
	for _, line := range q.Plan {
		Progress(ctx, line)
	}
	return nil
}

// Relay returns the Dialog with which a handler passes its call on to another node.
func Relay(ctx context.Context) Dialog {
	c := callOf(ctx)
	return Dialog{
		User: c.origin.User, Call: c.origin.Call, Answers: c.answers,
		Progress: func(line string) { Progress(ctx, line) },
	}
}
