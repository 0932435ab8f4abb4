// This file logs which client has asked for what. It keeps secrets out of the log, and strangers from filling it.

package server

import (
	"cmp"
	"context"
	"fmt"
	"slices"
	"strconv"
	"strings"
	"sync"
	"time"

	"github.com/haobox/haobox/applets/ricci"
	"github.com/haobox/haobox/conf/confchange"
	"github.com/haobox/haobox/internal/cluster/trust"
	"github.com/haobox/haobox/internal/util/fold"
	"github.com/haobox/haobox/platform"
)

// These limits are for what a client puts into the log. All are ours.
const (
	// maxName bounds a name, maxObject the arguments of a call, and maxWarning a
	// warning. All are in bytes.
	maxName    = 255
	maxObject  = 1000
	maxWarning = 300
	// Of each kind of warning, warningBurst are logged at once, and then one per
	// warningInterval: 144 a day.
	warningBurst    = 10
	warningInterval = 10 * time.Minute
)

// quote makes one word of a client's text.
func quote(text string) string { return strconv.Quote(fold.Short(text, maxName)) }

// names returns what the client calls itself and its user. certs[0] is the client's own certificate. A session without
// one ends before its first request.
func (s *session) names(r *ricci.Request) string {
	return "name " + quote(s.certs[0].Subject.CommonName) + ", user " + quote(r.User)
}

// originKey is the key of the confchange.Origin in the context of a function.
type originKey struct{}

// originOf returns who has asked for the function that runs with ctx. The client supplies these names, and ricci
// cannot verify them.
func originOf(ctx context.Context) confchange.Origin {
	origin, _ := ctx.Value(originKey{}).(confchange.Origin)
	origin.Command = cmp.Or(origin.Command, "ricci")
	return origin
}

// originOfBatch returns who has given a batch. A client's certificate may have no name.
func originOfBatch(b *ricci.Batch) confchange.Origin {
	if b.ClientName == "" {
		return confchange.Origin{By: b.User}
	}
	return confchange.Origin{By: b.User, Command: "ricci for " + b.ClientName}
}

// logRequest logs a request before it is carried out, if it changes something or fetches secrets. It also writes the
// client's identity into r.Batch, so that the worker can name the client in its own log lines.
func (s *session) logRequest(r *ricci.Request) {
	who := "certificate " + trust.ID(s.certs[0].Raw) + ", " + s.names(r)
	if r.Function == ricci.Unauthenticate && s.trusted {
		s.l.Log.Infof("%v: %s; %s", s.from, r.Function, who)
	}
	if r.Batch == nil {
		return
	}
	r.Batch.Client = fmt.Sprintf("from %v, %s", s.from, who)
	r.Batch.ClientName = fold.Short(s.certs[0].Subject.CommonName, maxName)
	r.Batch.User = fold.Short(r.User, maxName)
	for _, m := range r.Batch.Modules {
		for _, c := range m.Requests {
			f := find(m.Name, c.Function)
			// f is nil for an unknown function, which changesNode allows. get_cluster.conf returns passwords.
			returnsSecrets := f != nil && strings.HasPrefix(f.name, "get_")
			if f.changesNode() || returnsSecrets {
				s.l.Log.Infof("%v: %s/%s%s; %s", s.from, m.Name, c.Function, describeArguments(c.Vars), who)
			}
		}
	}
}

// describeArguments says what a call acts on, with a blank before it. It shows only the texts that are
// known to be names: any other may be a secret.
func describeArguments(in ricci.Vars) string {
	var list argumentList
	for _, v := range in {
		switch {
		case v.Type == "boolean", v.Type == "int":
			list.add(v.Name, fold.Short(v.Value, maxName))
		case v.Value != "" && slices.Contains([]string{"servicename", "nodename", "name", "fingerprint"}, v.Name):
			list.add(v.Name, quote(v.Value))
		}
		for _, e := range v.Elements {
			list.add(v.Name, quote(e.Get("name")))
			if e.Get("config_version") != "" {
				list.add("config_version", quote(e.Get("config_version")))
			}
		}
	}
	return list.text.String()
}

// argumentList collects the arguments of a call for the log. It ends with "..." once it exceeds maxObject.
type argumentList struct{ text strings.Builder }

func (l *argumentList) add(name, value string) {
	if l.text.Len() > maxObject {
		return
	}
	isPlainWord := name != "" && strings.Trim(name, "abcdefghijklmnopqrstuvwxyz_.") == ""
	if !isPlainWord || len(name) > maxName {
		name = quote(name)
	}
	l.text.WriteString(" " + name + "=" + value)
	if l.text.Len() > maxObject {
		l.text.WriteString(" ...")
	}
}

// folded is a Log whose warnings are folded by their format.
// To fold is to count the warnings that come too often, and to log only their number later.
type folded struct {
	Log
	clock    platform.Clock
	warnings fold.Folder[string]
	// held wakes the goroutine of count when a warning was held back.
	held chan struct{}
}

// Fold returns a log for a Listener, whose warnings any stranger can cause. It keeps each
// short, and counts those that come too often. Call end when nothing logs any longer.
func Fold(to Log, clock platform.Clock) (log Log, end func()) {
	f := &folded{Log: to, clock: clock, held: make(chan struct{}, 1),
		warnings: fold.Folder[string]{Burst: warningBurst, Every: warningInterval}}
	ctx, stop := context.WithCancel(context.Background())
	var counter sync.WaitGroup
	counter.Go(func() { f.count(ctx) })
	return f, func() {
		stop()
		counter.Wait()
		f.logCounts(f.warnings.Flush())
	}
}

func (f *folded) Warnf(format string, args ...any) {
	text := fold.Short(fmt.Sprintf(format, args...), maxWarning)
	if f.warnings.Pass(format, text, f.clock.Now()) {
		f.Log.Warnf("%s", text)
		return
	}
	select {
	case f.held <- struct{}{}:
	default:
	}
}

// count logs the counts when they are due. It has no timer while there are none.
func (f *folded) count(ctx context.Context) {
	for {
		select {
		case <-ctx.Done():
			return
		case <-f.held:
		}
		for more := true; more; {
			if f.clock.Sleep(ctx, warningInterval) != nil {
				return
			}
			var due []fold.Held[string]
			due, more = f.warnings.Due(f.clock.Now())
			f.logCounts(due)
		}
	}
}

// logCounts uses the same words as the other daemons, so that one search finds all folded lines.
func (f *folded) logCounts(all []fold.Held[string]) {
	for _, h := range all {
		f.Log.Warnf("message repeated %d times with variations: [%s]", h.N, h.Last)
	}
}
