//go:build linux

// This file makes the routine questions about units cheap. A full description makes systemd send several hundred
// properties, which is too much for every status check. So a Cache keeps the descriptions, and only asks whether a
// unit has changed. A "run" is one activation of a unit, which systemd identifies by an invocation ID. A "marker" is a
// companion unit that shows whether somebody has asked systemd to stop or restart the unit.

package systemd

import (
	"context"
	"fmt"
	"maps"
	"path"
	"slices"
	"sync/atomic"
	"time"

	"github.com/haobox/haobox/platform"
)

// keepDescriptions is how long a Cache remembers anything. It bounds the effect of a change that shows nowhere, such
// as a mount over a folder of units. Our choice, as for the other rare checks of readiness.
const keepDescriptions = 10 * time.Minute

// Cache is a Manager for a process that keeps asking about the same units. It is safe for concurrent use.
//
// It remembers what units are made of, but never answers for their state: it uses a description only after systemd
// has confirmed the state in it, and it always asks the kernel for the processes. So it depends on no signal.
// Describe and the jobs use neither its memory nor its connection.
type Cache struct {
	Manager
	// turn is the lock for the fields below. It is a channel, so that a caller can stop waiting when its context ends.
	turn chan struct{}

	// queries is the connection, which hangUp closes. Both are zero without one.
	queries queries
	hangUp  context.CancelFunc
	// files watches the folders of the unit files for changes.
	files unitFiles
	// known has the descriptions that are newer than forgotAt, by the name that was asked for.
	known    map[string]remembered
	forgotAt time.Time
	// loaded has the sorted names in the last list of a Survey.
	loaded []string
}

// remembered is a description in a Cache.
type remembered struct {
	description
	// watched says that a change of the unit's files would be seen.
	watched bool
}

// NewCache returns an empty cache. It opens nothing before the first question.
func NewCache() *Cache { return &Cache{turn: make(chan struct{}, 1), known: map[string]remembered{}} }

// Close releases the descriptors, unless a question is still under way.
func (c *Cache) Close() {
	select {
	case c.turn <- struct{}{}:
		c.disconnect()
		c.files.close()
		<-c.turn
	default:
	}
}

// Check is Describe for a status check. It uses the earlier description of a unit that is still in the same run.
func (c *Cache) Check(ctx context.Context, names ...string) ([]platform.Unit, error) {
	return describeEach(names, func(name string) (description, error) {
		return c.describe(ctx, name, func(r *remembered) bool { return c.sameRun(ctx, &r.Unit) })
	})
}

// sameRun asks systemd whether a unit that was working has kept its state, its run and its marker.
func (c *Cache) sameRun(ctx context.Context, u *platform.Unit) bool {
	if !stateOf(u).steady() {
		return false
	}
	marker, marked := markerName(u.Name), u.Marker != ""
	units, want := []string{u.Name}, []string{u.Invocation}
	if marked {
		units, want = append(units, marker), append(want, u.Marker)
	}
	states, runs, err := c.queries.listWithRuns(ctx, []string{u.Name, marker}, units...)
	// A marker that was active must still be so, and none may have become active since.
	sameStates := states[u.Name] == stateOf(u) && states[marker].steady() == marked
	return err == nil && sameStates && slices.Equal(runs, want)
}

// describe returns the remembered description of a unit if holds confirms it, and otherwise a new one. holds runs
// during the caller's turn.
func (c *Cache) describe(ctx context.Context, name string, holds func(*remembered) bool) (d description, err error) {
	err = c.withTurn(ctx, func() error {
		r, known := c.known[name]
		if known && holds(&r) {
			d = r.description
			return nil
		}
		delete(c.known, name)
		d, err = c.queries.describe(ctx, name)
		if err == nil {
			c.known[name] = remembered{d, c.files.covers(d.Setup)}
		}
		return err
	})
	return d, err
}

// withTurn calls ask with a connection, and without the descriptions that a file or a reload may have changed.
func (c *Cache) withTurn(ctx context.Context, ask func() error) error {
	select {
	case c.turn <- struct{}{}:
		defer func() { <-c.turn }()
	case <-ctx.Done():
		return platform.NoAnswer(ctx.Err())
	}
	err := c.connect(ctx)
	if err != nil {
		return err
	}
	err = c.forgetOutdated(ctx)
	if err == nil {
		err = ask()
	}
	// Unknown means that no answer came, or that this process ran short of resources. Unanswered calls must not pile
	// up, and another way to systemd may work, so the next caller connects again.
	if platform.Unknown(err) {
		c.disconnect()
	}
	return err
}

// connect opens a connection unless there is one. ctx can interrupt the attempt, but does not end the connection once
// connect has returned.
func (c *Cache) connect(ctx context.Context) (err error) {
	if c.hangUp != nil && c.queries.Connected() {
		return nil
	}
	c.disconnect()
	life, hangUp := context.WithCancel(context.Background())
	detach := context.AfterFunc(ctx, hangUp)
	defer detach()
	c.queries, err = openQueries(life)
	if err != nil {
		hangUp()
		return err
	}
	c.hangUp = hangUp
	return nil
}

func (c *Cache) disconnect() {
	if c.hangUp != nil {
		c.hangUp()
	}
	c.queries, c.hangUp = queries{}, nil
}

// forgetOutdated forgets all descriptions if a file has changed, or if they are old. The watch begins before the new
// ones are asked for, so no change falls in between.
func (c *Cache) forgetOutdated(ctx context.Context) error {
	if !c.files.changed() && time.Since(c.forgotAt) < keepDescriptions {
		return nil
	}
	clear(c.known)
	folders, err := managerProperty[[]string](ctx, c.queries, "UnitPath")
	if platform.Unknown(err) {
		return err
	}
	c.files.watch(ctx, folders) // Without the folders, nothing is remembered.
	c.forgotAt = time.Now()
	return nil
}

// surveyedTypes are the types of the units that a Survey lists. Devices, scopes and slices are many, come and go, and
// start no others.
var surveyedTypes = []string{".service", ".socket", ".target", ".timer", ".path", ".mount", ".automount"}

// Survey describes many units for the price of one question. Their states are those of its first answer, until Renew
// is called. It is for the checks of what is installed, enabled or running, and is safe for concurrent use.
type Survey struct {
	cache *Cache
	// states has the loaded units. It is nil before the first question.
	states atomic.Pointer[map[string]unitState]
}

// NewSurvey returns a survey that has asked nothing yet.
func (c *Cache) NewSurvey() *Survey { return &Survey{cache: c} }

// Running reports whether systemd is the init system.
func (*Survey) Running() bool { return Running() }

// Renew makes the next Describe ask for the states again.
func (s *Survey) Renew() { s.states.Store(nil) }

// Describe is Manager.Describe, but leaves out the fields about a single run, which the list cannot confirm.
func (s *Survey) Describe(ctx context.Context, names ...string) ([]platform.Unit, error) {
	return describeEach(names, func(name string) (description, error) {
		states, err := s.list(ctx)
		if err != nil {
			return description{}, err
		}
		d, err := s.cache.describe(ctx, name, func(r *remembered) bool { return r.agreesWith(states) })
		d.Invocation, d.Marker, d.Restarts, d.Failure, d.Skipped = "", "", 0, "", false
		return d, err
	})
}

// list returns the states of this survey.
func (s *Survey) list(ctx context.Context) (states map[string]unitState, err error) {
	listed := s.states.Load()
	if listed != nil {
		return *listed, nil
	}
	var patterns []string
	for _, kind := range surveyedTypes {
		patterns = append(patterns, "*"+kind)
	}
	c := s.cache
	err = c.withTurn(ctx, func() error {
		states, _, err = c.queries.listWithRuns(ctx, patterns)
		if err != nil {
			return fmt.Errorf("list the units: %w", err)
		}
		// A unit that is loaded adds itself to the dependencies of others, and systemd sends no signal about those.
		loaded := slices.Sorted(maps.Keys(states))
		if !slices.Equal(loaded, c.loaded) {
			clear(c.known)
		}
		c.loaded = loaded
		s.states.Store(&states)
		return nil
	})
	return states, err
}

// agreesWith reports whether the list of a Survey confirms a description.
func (r *remembered) agreesWith(states map[string]unitState) bool {
	state, loaded := states[r.Name]
	if loaded {
		return state == stateOf(&r.Unit)
	}
	// systemd unloads a stopped unit that nothing refers to, and reads its file again for each question.
	stopped := r.Active == "inactive" && !r.Job
	return stopped && r.watched && slices.Contains(surveyedTypes, path.Ext(r.Name))
}
