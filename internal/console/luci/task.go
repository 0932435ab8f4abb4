package luci

import (
	"cmp"
	"context"
	"crypto/rand"
	"errors"
	"fmt"
	"slices"
	"time"

	"github.com/haobox/haobox/internal/console/luci/access"
	"github.com/haobox/haobox/internal/console/ricci"
	"github.com/haobox/haobox/internal/console/ricci/client"
)

// task is a batch that a node works on. It survives a restart of luci and a reboot of
// the node. One that has failed stays on the screen until somebody dismisses it.
type task struct {
	ID    string    `json:"id"`
	Title string    `json:"title"`
	User  string    `json:"user"`
	Node  string    `json:"node"`
	Batch int       `json:"batch"`
	Began time.Time `json:"began"`
	Steps []string  `json:"steps"`
	Step  int       `json:"step"`
	Error string    `json:"error,omitempty"`
}

const (
	// taskLimit is enough to install packages (an hour) and to reboot.
	taskLimit = 90 * time.Minute
	// firstPoll grows up to retryPause.
	firstPoll = 50 * time.Millisecond
	maxTasks  = 100
)

// start hands steps to a node and follows them in the background.
func (c *cluster) start(ctx context.Context, user, title string, p *peer, steps ...client.Step) (err error) {
	if p == nil {
		return errNoNode
	}
	if len(c.snapshot().tasks) >= maxTasks {
		return errors.New("this cluster has too many tasks; wait for them, and dismiss those that have failed")
	}
	t := task{ID: rand.Text(), Title: title, User: user, Node: p.Name, Began: c.s.now()}
	for _, s := range steps {
		t.Steps = append(t.Steps, s.Text)
	}
	if t.Batch, err = p.client.Start(ctx, steps...); err != nil {
		return fmt.Errorf("%s: %w", title, err)
	}
	return c.store(func(r *record) {
		r.Tasks = append(r.Tasks, t)
		c.s.workers.Go(func() { c.follow(t) })
	})
}

func (c *cluster) follow(t task) {
	for pause := firstPoll; t.Error == ""; pause = min(pause*3/2, retryPause) {
		if !c.s.await(c.ctx, nil, pause) {
			return
		}
		p := c.progress(t)
		step := max(0, min(p.Step, len(t.Steps)-1))
		if p.Done {
			c.s.audit(auditEntry{User: t.User, Cluster: c.name, Action: "Finished: " + t.Title}, p.Err)
			if p.Err == nil {
				c.s.warn("forget a task", c.dropTask(t.ID))
				return
			}
			t.Error = c.snapshot().conf.Redactor().Text(sentence(p.Err))
		} else if step == t.Step {
			continue
		}
		t.Step = step
		c.s.warn("keep a task", c.store(func(r *record) {
			if i := slices.IndexFunc(r.Tasks, func(o task) bool { return o.ID == t.ID }); i >= 0 {
				r.Tasks[i] = t
			}
		}))
	}
}

// progress takes silence for "no news": the node may be rebooting.
func (c *cluster) progress(t task) client.Progress {
	lost := client.Progress{
		Step: t.Step, Done: true,
		Err: fmt.Errorf("the result is unknown: node %s has not reported it; see the node's log", t.Node),
	}
	node := c.snapshot().peer(t.Node)
	if node == nil {
		return lost
	}
	ctx, cancel := context.WithTimeout(c.ctx, askLimit)
	defer cancel()
	p, err := node.client.Progress(ctx, t.Batch)
	switch {
	case errors.Is(err, ricci.BatchUnknown), !p.Done && c.s.now().Sub(t.Began) > taskLimit:
		return lost
	case err != nil:
		return client.Progress{Step: t.Step}
	}
	return p
}

func (c *cluster) dropTask(id string) error {
	return c.store(func(r *record) { r.Tasks = slices.DeleteFunc(r.Tasks, func(t task) bool { return t.ID == id }) })
}

func (r *request) dismissTask() error {
	for _, t := range r.state.tasks {
		if t.ID != r.FormValue("task") || t.Error == "" {
			continue
		}
		r.action = "Dismiss: " + t.Title
		if t.User != r.user.Name && !r.may(access.RunNodes) {
			return errForbidden
		}
		if err := r.record(); err != nil {
			return err
		}
		if err := r.c.dropTask(t.ID); err != nil {
			return err
		}
	}
	return r.redirect(r.back(""))
}

// back is the page that the request wants to return to, or else a tab.
func (r *request) back(tab string) string { return localPath(cmp.Or(r.FormValue("back"), r.url(tab))) }

// selected returns the name in the address, or else the ticked rows. All must exist.
func (r *request) selected(exists func(name string) bool) ([]string, error) {
	names := r.URL.Query()["name"]
	if names == nil {
		names = r.PostForm["name"]
	}
	if len(names) == 0 {
		return nil, errors.New("nothing is selected; tick one or more rows first")
	}
	for _, name := range names {
		if !exists(name) {
			return nil, fmt.Errorf("the cluster does not have %q; if it is new, apply your changes first", name)
		}
	}
	return slices.Compact(slices.Sorted(slices.Values(names))), nil
}
