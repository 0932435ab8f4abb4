// Package syslog is the slog handler of haobox: records go to the journal
// when standard error is connected to it, else to syslog. Nothing is opened
// before the first record. A log that hangs never holds up the caller: lines
// wait in a Queue until it reads again.
package syslog

import (
	"context"
	"fmt"
	"log/slog"
	"os"
	"strconv"
	"strings"
	"time"

	"github.com/haobox/haobox/platform"
)

// Handler sends records to the journal or syslog. Safe for concurrent use;
// copies made by WithAttrs share one connection.
type Handler struct {
	sink     *sink
	tag      string
	facility string // "" means daemon
	attrs    []slog.Attr
	prefix   string // the open groups, which are put before each key
	fields   bool   // the attributes are only fields of the journal, and are left out of the text
}

// NewHandler returns a handler; stderr decides between journal and syslog. Their
// sockets are looked for below the folder root, which is "" for this machine's own.
func NewHandler(stderr *os.File, root string) *Handler {
	return &Handler{sink: newSink(stderr, root), tag: "haobox"}
}

// Close ends the log of a process. It waits for up to endLimit until the queued lines are delivered.
func (h *Handler) Close() { h.sink.close() }

// Enabled reports true from slog.LevelInfo on.
func (h *Handler) Enabled(_ context.Context, l slog.Level) bool { return l >= slog.LevelInfo }

// WithAttrs returns a handler with more attributes. Three keys configure the handler instead: platform.AppletKey sets
// the tag, platform.FacilityKey sets the facility, and platform.FieldsKey keeps the attributes out of the text.
func (h *Handler) WithAttrs(attrs []slog.Attr) slog.Handler {
	n := *h
	n.attrs = append([]slog.Attr(nil), h.attrs...)
	for _, a := range attrs {
		switch a.Key {
		case platform.AppletKey:
			n.tag = a.Value.String()
		case platform.FacilityKey:
			n.facility = a.Value.String()
		case platform.FieldsKey:
			n.fields = true
		default:
			a.Key = h.prefix + a.Key
			n.attrs = append(n.attrs, a)
		}
	}
	return &n
}

// WithGroup prefixes the keys that follow with name and a full stop.
func (h *Handler) WithGroup(name string) slog.Handler {
	n := *h
	n.prefix = h.prefix + name + "."
	return &n
}

// Handle sends one record. A record that cannot be delivered is dropped:
// logging must never change the result of what is logged.
func (h *Handler) Handle(_ context.Context, r slog.Record) error {
	attrs := append([]slog.Attr(nil), h.attrs...)
	r.Attrs(func(a slog.Attr) bool {
		a.Key = h.prefix + a.Key
		attrs = append(attrs, a)
		return true
	})
	text := r.Message
	if !h.fields {
		text = Text(text, attrs)
	}
	at := r.Time
	if at.IsZero() {
		at = time.Now()
	}
	h.sink.send(record{at: at, tag: h.tag, facility: facility(h.facility), level: r.Level, text: text, attrs: attrs})
	return nil
}

// Text is the message with its attributes as key=value, as it appears in a
// syslog line; values with blanks or quotes are quoted.
func Text(msg string, attrs []slog.Attr) string {
	var b strings.Builder
	b.WriteString(msg)
	for _, a := range attrs {
		v := a.Value.Resolve().String()
		if v == "" || strings.ContainsAny(v, " \t\n\r\"=") {
			v = strconv.Quote(v)
		}
		fmt.Fprintf(&b, " %s=%s", a.Key, v)
	}
	return b.String()
}
