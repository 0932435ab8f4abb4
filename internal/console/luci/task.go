package luci

import (
	"cmp"
	"context"
	"crypto/rand"
	"errors"
	"fmt"
	"slices"
	"time"

	"github.com/haobox/haobox/internal/console/ricci"
	"github.com/haobox/haobox/internal/console/ricci/client"
	"github.com/haobox/haobox/internal/util/access"
)

// task is a batch that a node works on. It survives a restart of luci and a reboot of
// the node. One that has failed stays on the screen until somebody dismisses it, or tries again.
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
	// Note says what a long step is doing.
	Note string `json:"note,omitempty"`
	// Again is nil in a task that cannot be tried again, and in one that has a Setup.
	Again *again `json:"again,omitempty"`
	Setup *setup `json:"setup,omitempty"`
	// Transaction is nil unless the task changes the configuration.
	Transaction *transaction `json:"transaction,omitempty"`
	// private keeps the words of the node off the pages, which all users of the cluster see.
	private bool
}

// again is the request that has begun a task. To try again is to send it again, so the same permission, question and
// line in the audit log apply, and the steps fit the cluster as it is then.
type again struct {
	// Path is below the cluster's address. Query has names and values in turn.
	Path  string   `json:"path"`
	Query []string `json:"query,omitempty"`
	// Services has the service group of each step. Those before the step that has failed are left out.
	Services []string `json:"services,omitempty"`
}

const (
	// taskLimit is enough to install packages (an hour) and to reboot.
	taskLimit = 90 * time.Minute
	// firstPoll grows up to retryPause.
	firstPoll = 50 * time.Millisecond
	maxTasks  = 100
)

func (c *cluster) newTask(user, title string, steps []client.Step) task {
	t := task{ID: rand.Text(), Title: title, User: user, Began: c.s.now()}
	for _, s := range steps {
		t.Steps = append(t.Steps, s.Text)
	}
	return t
}

// startTask hands steps to a node. The new task takes the place of the failed one that the user is trying again.
func (r taskList) startTask(title string, p *peer, how again, steps ...client.Step) error {
	t := r.scope.c.newTask(r.user.Name, title, steps)
	t.Again = &how
	end, err := r.scope.c.launch(r.Context(), t, p, steps)
	if err != nil {
		return err
	}
	r.api.noteTask(t.ID, end)
	for _, old := range r.scope.state.tasks {
		if old.ID == r.FormValue("again") && old.Error != "" && old.Again != nil && old.Again.Path == how.Path &&
			r.tryAgainButton(old) != nil {
			return r.scope.c.dropTask(old.ID)
		}
	}
	return nil
}

// addTask drops the failed setup of a node if t is a new one.
func (rec *record) addTask(t task) {
	rec.Tasks = append(slices.DeleteFunc(rec.Tasks, func(old task) bool {
		return t.Setup != nil && old.unfinished() && old.Node == t.Node
	}), t)
}

// launch hands the steps of a task to a node, and follows them in the background. The channel gets the result of
// follow.
func (c *cluster) launch(ctx context.Context, t task, p *peer, steps []client.Step) (<-chan task, error) {
	if p == nil {
		return nil, errNoNode
	}
	if len(c.snapshot().tasks) >= maxTasks {
		return nil, errTooManyTasks
	}
	batch, err := p.client.Start(ctx, steps...)
	if err != nil {
		return nil, fmt.Errorf("%s: %w", t.Title, err)
	}
	t.Node, t.Batch = p.Name, batch
	end := make(chan task, 1)
	err = c.store(func(r *record) {
		r.addTask(t)
		c.s.workers.Go(func() { end <- c.follow(t) })
	})
	if err != nil {
		err = fmt.Errorf("node %s is working on it, but luci cannot note that: %w; see the node's log", p.Name, err)
	}
	return end, err
}

// follow returns when the task has ended, or luci no longer follows it. The result has an Error unless it has worked.
func (c *cluster) follow(t task) task {
	if t.isRunningSetup() {
		return c.runSetup(t)
	}
	if t.Batch == 0 && t.Error == "" {
		c.abandon(t)
		return t
	}
	for pause := firstPoll; t.Error == ""; pause = min(pause*5/4, retryPause) {
		if !c.s.await(c.ctx, nil, pause) {
			t.Error = "The result is unknown: luci no longer follows the task."
			return t
		}
		p := c.progress(t)
		step := max(0, min(p.Step, len(t.Steps)-1))
		if p.Done {
			c.conclude(t, p)
			c.s.audit(auditEntry{User: t.User, Cluster: c.name, Action: "Finished: " + t.Title}, p.Err)
			if p.Err == nil {
				c.s.warn("forget a task", c.dropTask(t.ID))
				return t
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
	return t
}

// progress takes silence for "no news": the node may be rebooting.
func (c *cluster) progress(t task) client.Progress {
	lost := client.Progress{
		Step: t.Step, Done: true,
		Err: fmt.Errorf("the result is unknown: node %s has not reported it; see History and Logs", t.Node),
	}
	state := c.snapshot()
	node := state.peer(t.Node)
	if node == nil {
		return lost
	}
	ctx, cancel := context.WithTimeout(c.ctx, askLimit)
	defer cancel()
	p, err := node.client.Progress(ctx, t.Batch)
	switch {
	case errors.Is(err, ricci.BatchUnknown), !p.Done && c.s.now().Sub(t.Began) > taskLimit:
		return lost
	case err != nil && t.Transaction != nil && state.status.Member && !state.member(t.Node):
		return lost // The other members finish the change, and their history has the result.
	case err != nil:
		return client.Progress{Step: t.Step}
	}
	return p
}

func (c *cluster) dropTask(id string) error {
	return c.store(func(r *record) { r.Tasks = slices.DeleteFunc(r.Tasks, func(t task) bool { return t.ID == id }) })
}

// shownTask is a task with the buttons that the user may press.
type shownTask struct {
	task
	Buttons []button
}

func (r taskList) shownTasks() (all []shownTask) {
	for _, t := range r.scope.state.tasks {
		shown := shownTask{task: t}
		if t.unfinished() {
			shown.Buttons = r.buttons.setupButtons(t)
		} else if t.Error != "" {
			shown.Buttons = r.tryAgainButton(t)
			if r.mayDismiss(t) {
				shown.Buttons = append(shown.Buttons, r.buttons.offer("Dismiss", "dismiss", "task", t.ID)...)
			}
		} else if t.isDrill() {
			shown.Buttons = r.buttons.offer("Stop the Drill", "stop-drill")
		}
		all = append(all, shown)
	}
	return all
}

func (r taskList) tryAgainButton(t task) []button {
	if t.Again == nil || t.isDrill() && !r.may(access.RunServices) {
		return nil
	}
	query := append(slices.Clone(t.Again.Query), "again", t.ID)
	for _, name := range t.Again.Services[min(t.Step, len(t.Again.Services)):] {
		if !r.scope.mayRunService(name) {
			return nil
		}
		query = append(query, "name", name)
	}
	return of(t.Title, r.buttons.offer("Try Again", t.Again.Path, query...))
}

func (r taskList) mayDismiss(t task) bool { return t.User == r.user.Name || r.may(access.RunNodes) }

func (r taskList) dismissTask() error {
	for _, t := range r.scope.state.tasks {
		if t.ID != r.FormValue("task") || t.Error == "" {
			continue
		}
		r.action = "Dismiss: " + t.Title
		if t.Setup != nil {
			return r.scope.abandon(t)
		}
		if !r.mayDismiss(t) {
			return errForbidden
		}
		if err := r.record(); err != nil {
			return err
		}
		if err := r.scope.c.dropTask(t.ID); err != nil {
			return err
		}
	}
	return r.redirect(r.scope.back(""))
}

// back is the page that the request wants to return to, or else a tab.
func (r *clusterScope) back(tab string) string {
	return localPath(cmp.Or(r.FormValue("back"), r.url(tab)))
}

// selected returns the name in the address, or else the ticked rows. All must exist.
func (r *clusterScope) selected(exists func(name string) bool) ([]string, error) {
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
