package history

import (
	"bytes"
	"context"
	"encoding/json"
	"errors"
	"net/http"
	"net/url"

	"github.com/haobox/haobox/internal/api"
	"github.com/haobox/haobox/internal/config"
	"github.com/haobox/haobox/internal/util/unixhttp"
	"github.com/haobox/haobox/platform"
)

// Path is where the control socket of a daemon answers a Query with events.
const Path = "/v1/past"

// ParseQuery returns the query of a request for Path.
func ParseQuery(v url.Values) api.EventQuery {
	return api.EventQuery{Kind: api.EventKind(v.Get("kind")), Node: v.Get("node"), Service: v.Get("service")}
}

// Source is the history of one daemon of this node, whether that runs or not.
type Source struct {
	// Daemon is "fenced" or "rgmanager", and Client talks to it.
	Daemon string
	Client *unixhttp.Client
	Files  platform.FS
	// Conf names the cluster. If it is nil, no file is read.
	Conf *config.Config
}

// Events returns the events that q selects, oldest first. An error says why the daemon did
// not answer. The events are then those of its file, and nil if that cannot be read either.
func (s Source) Events(ctx context.Context, q api.EventQuery) ([]api.Event, error) {
	var events []api.Event
	query := url.Values{"kind": {string(q.Kind)}, "node": {q.Node}, "service": {q.Service}}
	err := s.Client.Do(ctx, "GET", Path+"?"+query.Encode(), nil, &events)
	if err == nil || s.Conf == nil {
		return events, err
	}
	text, _ := ReadFile(s.Files, File(s.Daemon, s.Conf.Name))
	if len(text) == 0 {
		return nil, err
	}
	// "haobox report" asks for each service, so the lines of the others are not decoded.
	name, _ := json.Marshal(q.Service) // a string cannot fail
	var lines []byte
	for line := range bytes.Lines(text) {
		if q.Service == "" || bytes.Contains(line, name) {
			lines = append(lines, line...)
		}
	}
	var l Log
	l.Load(lines)
	return l.Events(q), err
}

// Fencing is Events for all of fenced's history. A fenced of an older release gives the
// operations that it has in memory.
func (s Source) Fencing(ctx context.Context) ([]api.Event, error) {
	events, err := s.Events(ctx, api.EventQuery{})
	var refused *unixhttp.Error
	var ops []api.FenceOp
	if !errors.As(err, &refused) || refused.Status != http.StatusNotFound ||
		s.Client.Do(ctx, "GET", "/v1/history", nil, &ops) != nil {
		return events, err
	}
	conf := s.Conf
	if conf == nil {
		conf = &config.Config{}
	}
	events = []api.Event{}
	for _, op := range ops {
		events = append(events, OfOp(op, conf))
	}
	return events, nil
}
