package history

import (
	"bytes"
	"context"
	"encoding/json"

	"github.com/haobox/haobox/conf/config"
	"github.com/haobox/haobox/internal/api"
	"github.com/haobox/haobox/platform"
)

// Source is the history of one daemon of this node, whether that runs or not.
type Source struct {
	// Daemon is api.Fenced or api.RGManager.
	Daemon api.Daemon
	Client api.Client
	Files  platform.FS
	// Conf names the cluster. If it is nil, no file is read.
	Conf *config.Config
}

// Events returns the events that q selects, oldest first. An error says why the daemon did
// not answer. The events are then those of its file, and nil if that cannot be read either.
func (s Source) Events(ctx context.Context, q api.EventQuery) ([]api.Event, error) {
	events, err := api.GetEvents(s.Daemon).Call(ctx, s.Client, q)
	if err == nil || s.Conf == nil {
		return events, err
	}
	text, _ := File(string(s.Daemon), s.Conf.Name).Read(s.Files) // After an error, use what was read before it.
	if len(text) == 0 {
		return nil, err
	}
	// This filter only saves time: "haobox cluster report" asks once for each service, and need not decode the lines
	// of the others each time. l.Events makes the exact selection.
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
