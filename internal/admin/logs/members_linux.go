package logs

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io/fs"
	"slices"
	"strings"
	"time"

	"github.com/haobox/haobox/internal/cluster"
	"github.com/haobox/haobox/internal/cluster/channel"
	"github.com/haobox/haobox/internal/cluster/localnode"
	"github.com/haobox/haobox/internal/daemon"
	"github.com/haobox/haobox/platform"
)

// topic carries a Query over the members' channel. The reply is an answer.
const topic = "logs"

// answer is what one node has found.
type answer struct {
	Lines []Line    `json:"lines"`
	CutAt time.Time `json:"cut_at,omitzero"`
	// Unread is that of Log.
	Unread []string `json:"unread,omitempty"`
	// Error says why lines are missing, or is "".
	Error string `json:"error,omitempty"`
	// Now is the time on its clock.
	Now time.Time `json:"now"`
}

// Member answers the questions of other nodes for this node's lines. fenced runs it.
type Member struct{}

// Topics returns its handler.
func (Member) Topics(d *daemon.Daemon) map[string]channel.Handler {
	return map[string]channel.Handler{topic: func(ctx context.Context, _ string, text []byte) ([]byte, error) {
		var q Query
		if err := json.Unmarshal(text, &q); err != nil {
			return nil, err
		}
		return json.Marshal(answerHere(ctx, d.Env, q))
	}}
}

// Serving has nothing to do.
func (Member) Serving(*daemon.Daemon, cluster.Engine) {}

// answerHere returns the newest MaxLines lines of this node, because the answer goes through corosync.
func answerHere(ctx context.Context, env platform.Env, q Query) answer {
	log, err := Read(ctx, env, q)
	r := Report{Lines: log.Lines, CutAt: log.Complete}
	r.Trim(MaxLines)
	a := answer{Lines: r.Lines, CutAt: r.CutAt, Unread: log.Unread, Now: env.Clock.Now()}
	// A node without systemd has no journal, so its files have all that there is.
	if _, absent := env.FS.Stat("/run/systemd/system"); !errors.Is(absent, fs.ErrNotExist) {
		err = errors.Join(err, log.JournalError)
	}
	if err != nil {
		a.Error = err.Error()
	}
	return a
}

// FromMembers returns the Source on a node. It reads this node's lines itself, also while the cluster is stopped.
func FromMembers(env platform.Env) Source {
	return func(ctx context.Context, nodes []string, q Query) (r Report, err error) {
		conf, err := localnode.RunningConfig(env)
		if err != nil {
			return r, err
		}
		local, err := localnode.LocalName(ctx, env, conf)
		if err != nil {
			return r, err
		}
		began := env.Clock.Now()
		request, _ := json.Marshal(q) // It has only texts and times.
		var replies []channel.Reply
		if !slices.Equal(nodes, []string{local}) {
			replies = channel.TellIfMember(ctx, env, conf, nodes, topic, request)
		}
		for _, node := range nodes {
			var a answer
			if node == local {
				a = answerHere(ctx, env, q)
			} else {
				a = answerOf(node, replies)
			}
			r.add(a.report(node, began, env.Clock.Now()))
		}
		return r, ctx.Err()
	}
}

// answerOf returns what another node has replied.
func answerOf(node string, replies []channel.Reply) (a answer) {
	i := slices.IndexFunc(replies, func(r channel.Reply) bool { return r.Node == node })
	err := errors.New("the cluster is not running on this node")
	switch {
	case i >= 0 && errors.Is(replies[i].Err, channel.ErrNotMember):
		err = errors.New("it is not a member")
	case i >= 0 && replies[i].Err != nil:
		err = replies[i].Err
	case i >= 0:
		err = json.Unmarshal(replies[i].Data, &a)
	}
	if err != nil {
		return answer{Error: fmt.Sprintf(`%v; run "haobox logs --node %s" there`, err, node)}
	}
	return a
}

// report returns the answer of a node that was asked between two times of this node's clock.
func (a answer) report(node string, began, ended time.Time) Report {
	r := Report{Lines: a.Lines, CutAt: a.CutAt}
	for i := range r.Lines {
		r.Lines[i].Node = node
	}
	if a.Error != "" {
		r.Missing = append(r.Missing, Gap{node, a.Error})
	}
	// Older lines do not matter if the room is used up by newer ones.
	if a.Unread != nil && a.CutAt.IsZero() {
		r.Missing = append(r.Missing, Gap{node, fmt.Sprintf("the older ones of %s are too many to search; "+
			"use journalctl there, or a later --since", strings.Join(a.Unread, ", "))})
	}
	if skew := max(a.Now.Sub(ended), began.Sub(a.Now)); !a.Now.IsZero() && skew > maxSkew {
		r.Warnings = []string{fmt.Sprintf("the clock of %s differs from this node's, so the order of the lines "+
			"is not reliable; synchronize the clocks", node)}
	}
	return r
}
