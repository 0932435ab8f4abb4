package client

import (
	"context"
	"errors"
	"reflect"
	"strconv"
	"strings"
	"time"

	"github.com/haobox/haobox/internal/admin/observe"
	"github.com/haobox/haobox/internal/admin/status"
	"github.com/haobox/haobox/internal/api"
	"github.com/haobox/haobox/internal/cluster"
	"github.com/haobox/haobox/internal/config/sensitive"
	"github.com/haobox/haobox/internal/console/modclusterd"
	"github.com/haobox/haobox/internal/console/ricci"
	"github.com/haobox/haobox/internal/daemon/health"
)

// These times of Watch are ours.
const (
	// watchLimit is when a node counts as silent.
	watchLimit = observe.WatchWait + 5*time.Second
	// watchPause keeps a node that always has news from using up the console.
	watchPause = 50 * time.Millisecond
	// pollPause is the time between two questions to the ricci of RHEL 6.
	pollPause = 2 * time.Second
)

// Status asks once.
func (c *Client) Status(ctx context.Context) (s *status.Status, err error) {
	ctx, done := context.WithCancel(ctx)
	defer done()
	err = c.Watch(ctx, func(first *status.Status) { s = first; done() })
	if s != nil {
		return s, nil
	}
	return nil, err
}

// Watch calls each with the present status and then with every change, until ctx
// ends or the connection fails. It never returns nil. A node that says nothing for
// 15 s has failed.
func (c *Client) Watch(ctx context.Context, each func(*status.Status)) error {
	w := watcher{client: c}
	defer w.close()
	next, pause := w.awaitChange, watchPause
	for first := true; ; first = false {
		s, err := next(ctx)
		if first && errors.Is(err, ErrUnsupported) {
			next, pause = w.poll, pollPause
			continue
		}
		if s != nil {
			err = c.withAddress(c.checkCluster(s.Cluster, len(s.Nodes)))
		}
		if err != nil {
			return err
		}
		if s != nil {
			each(s)
		}
		if err := c.Clock.Sleep(ctx, pause); err != nil {
			return err
		}
	}
}

// watcher has two ways to get the next status. Both return nil if nothing changed.
type watcher struct {
	// conn is nil unless poll has been called.
	conn   *connection
	client *Client
	tag    string
	last   *modclusterd.Cluster
}

func (w *watcher) close() {
	if w.conn != nil {
		w.conn.close()
	}
}

func (w *watcher) call(ctx context.Context, r *ricci.Request) (_ ricci.Vars, err error) {
	if w.conn == nil {
		if w.conn, err = w.client.open(ctx, true); err != nil {
			return nil, err
		}
	}
	a, err := w.client.exchange(ctx, w.conn, watchLimit, *r)
	if err != nil {
		return nil, err
	}
	return results(a.Batch)
}

func (w *watcher) awaitChange(ctx context.Context) (*status.Status, error) {
	ctx, cancel := context.WithTimeout(ctx, watchLimit)
	defer cancel()
	news, err := observe.Watch.Call(ctx, w.client, observe.WatchQuery{Known: w.tag})
	if err != nil || news.Status == nil {
		return nil, shortenError(err)
	}
	sensitive.Learn(news.Sensitive)
	w.tag = news.Tag
	return news.Status, nil
}

func (w *watcher) poll(ctx context.Context) (_ *status.Status, err error) {
	defer func() { err = w.client.withAddress(err) }()
	vars, err := w.call(ctx, ricci.Run("cluster", "status"))
	if err != nil {
		return nil, err
	}
	e := vars.XML("status")
	if e == nil {
		return nil, errors.New("its answer has no status")
	}
	b := w.client.budget(observe.Watch.Name)
	b.perNode /= 2 // the document is kept beside the status
	if err := b.fit(append(e.Elements(), e)); err != nil {
		return nil, err
	}
	if err := w.client.checkCluster("", len(e.ChildrenNamed("node"))); err != nil {
		return nil, err
	}
	c := modclusterd.Parse(e)
	for i := range c.Nodes { // time that passes is not news
		c.Nodes[i].Uptime = 0
	}
	for i := range c.Services {
		c.Services[i].Since = 0
	}
	if reflect.DeepEqual(c, w.last) {
		return nil, nil
	}
	w.last = c
	return limitedStatus(c), nil
}

// limitedStatus makes a Status of the document that every ricci has.
func limitedStatus(c *modclusterd.Cluster) *status.Status {
	s := &status.Status{
		Limited: true, Votes: c.Votes, Quorum: c.Quorum, ConfigVersion: c.Version, ConfigSum: strconv.Itoa(c.Version),
	}
	st := &api.Status{Cluster: c.Name, Quorate: c.Quorate}
	for i, n := range c.Nodes {
		st.Nodes = append(st.Nodes, api.Node{ID: cluster.NodeID(i + 1), Name: n.Name, Online: n.Member})
		s.Member, s.Expected = s.Member || n.Member, s.Expected+n.Votes
	}
	s.Expected = max(s.Expected, s.Votes) // a quorum disk is not listed
	for _, g := range c.Services {
		x := api.Service{Name: g.Name, State: api.ServiceStopped}
		if g.VM {
			x.Name = "vm:" + strings.TrimPrefix(g.Name, "vm:")
		}
		switch n := st.Node(g.Node); {
		case g.Failed:
			x.State = api.ServiceFailed
		case g.Running && n != nil:
			x.State, x.Owner = api.ServiceStarted, n.ID
		}
		st.Services = append(st.Services, x)
	}
	s.Page = *health.Sketch(st)
	return s
}
