package history

import (
	"context"
	"sync"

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

	// kept returns the file as it was at the first call. If it is nil, each question reads the file.
	kept func() *Log
}

// ReadingOnce returns a source for many questions at one moment, which reads the file at most once.
func (s Source) ReadingOnce() Source {
	s.kept = sync.OnceValue(s.read)
	return s
}

// Events returns the events that q selects, oldest first. An error says why the daemon did
// not answer. The events are then those of its file, and nil if that cannot be read either.
func (s Source) Events(ctx context.Context, q api.EventQuery) ([]api.Event, error) {
	events, err := api.GetEvents(s.Daemon).Call(ctx, s.Client, q)
	if err == nil || s.Conf == nil {
		return events, err
	}
	read := s.read
	if s.kept != nil {
		read = s.kept
	}
	saved := read()
	if saved == nil {
		return nil, err
	}
	return saved.Events(q), err
}

// read returns the log in the daemon's file, or nil if there is none.
func (s Source) read() *Log {
	text, _ := File(string(s.Daemon), s.Conf.Name).Read(s.Files) // After an error, use what was read before it.
	if len(text) == 0 {
		return nil
	}
	var l Log
	l.Load(text)
	return &l
}
