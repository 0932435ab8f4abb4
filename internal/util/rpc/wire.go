// This file is the wire format. A client posts a Request as JSON, and reads one JSON object per line: any number with
// "progress", and then one with "reply".

package rpc

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"net"
	"net/http"

	"github.com/haobox/haobox/internal/util/unixhttp"
	"github.com/haobox/haobox/platform/sizelimit"
)

const (
	// Path is the one address of the API.
	Path = "/v1/call"
	// maxBacklog is how many lines of progress wait for a client that does not read. Later ones are dropped, so that
	// such a client cannot hold up the handler. Our choice.
	maxBacklog = 4096
)

// Line is a line of a response. It has one of its fields.
type Line struct {
	Progress string `json:"progress,omitempty"`
	Reply    *Reply `json:"reply,omitempty"`
	// Lost is set by a server that has passed the request on to another one, and got no reply. It says why.
	Lost string `json:"lost,omitempty"`
	// Unreachable says why that server could not pass the request on.
	Unreachable string `json:"unreachable,omitempty"`
}

// Handler serves an Endpoint at Path. The caller must have authenticated the client.
func Handler(e Endpoint) http.Handler { return HandlerAtMost(e, sizelimit.NodeCall) }

// HandlerAtMost is Handler with another limit for a request.
func HandlerAtMost(e Endpoint, limit sizelimit.Limit) http.Handler {
	mux := http.NewServeMux()
	mux.HandleFunc("POST "+Path, func(w http.ResponseWriter, req *http.Request) {
		var r Request
		// The server notices that a client has gone only after the whole body has been read.
		body, err := limit.Read(req.Body)
		if err == nil {
			err = json.Unmarshal(body, &r)
		}
		if err != nil {
			unixhttp.Fail(w, http.StatusBadRequest, fmt.Errorf("read the request's JSON: %w", err))
			return
		}
		Respond(req.Context(), w, e, r)
	})
	return mux
}

// Respond carries out a request, and writes its lines to w.
func Respond(ctx context.Context, w http.ResponseWriter, e Endpoint, r Request) {
	write := unixhttp.Stream(w)
	backlog, written := make(chan string, maxBacklog), make(chan struct{})
	go func() {
		defer close(written)
		for text := range backlog {
			_ = write(Line{Progress: text}) // It fails if the client has gone, which also ends ctx.
		}
	}()
	reply, err := func() (Reply, error) {
		defer func() { close(backlog); <-written }() // Nothing may write after a panic either.
		return e.Call(ctx, r, func(text string) {
			// An Endpoint passes on one line at a time, and none after Call has returned. So this send neither blocks
			// nor meets a closed channel.
			if len(backlog) < maxBacklog {
				backlog <- text
			}
		})
	}()
	switch { // If the last write fails, the client has gone, and nobody is left to tell.
	case err == nil:
		_ = write(Line{Reply: &reply})
	case errors.Is(err, ErrUnreachable):
		_ = write(Line{Unreachable: err.Error()})
	default:
		_ = write(Line{Lost: err.Error()})
	}
}

// Dialer is the Endpoint at the other end of the connections that it opens, one for each call.
type Dialer func(ctx context.Context) (net.Conn, error)

// Call implements Endpoint.
func (dial Dialer) Call(ctx context.Context, r Request, progress func(string)) (Reply, error) {
	client := unixhttp.Client{Dial: func(ctx context.Context) (net.Conn, error) {
		conn, err := dial(ctx)
		return conn, Unreachable(err)
	}}
	return ReadReply(progress, func(each func([]byte) error) error {
		return client.Exchange(ctx, http.MethodPost, Path, r, each)
	})
}

// ReadReply reads a response. lines must pass each of its lines to each, until that returns an error.
func ReadReply(progress func(string), lines func(each func([]byte) error) error) (Reply, error) {
	var reply *Reply
	err := lines(func(text []byte) error {
		var line Line
		if err := json.Unmarshal(text, &line); err != nil {
			return fmt.Errorf("read the reply: %w", err)
		}
		switch {
		case line.Reply != nil:
			reply = line.Reply
			return io.EOF // This only ends the reading. The error is ignored below, because there is a reply.
		case line.Unreachable != "":
			return Unreachable(errors.New(line.Unreachable))
		case line.Lost != "":
			return errors.New(line.Lost)
		}
		progress(line.Progress)
		return nil
	})
	switch {
	case reply != nil:
		return *reply, nil
	case err == nil || errors.Is(err, io.ErrUnexpectedEOF):
		return Reply{}, errors.New(`the connection was lost, so the outcome is unknown; see "haobox status"`)
	}
	return Reply{}, err
}

// Unreachable makes err match ErrUnreachable, and keeps its text. nil stays nil.
func Unreachable(err error) error {
	if err == nil {
		return nil
	}
	return unreachable{err}
}

type unreachable struct{ error }

func (u unreachable) Unwrap() []error { return []error{u.error, ErrUnreachable} }
