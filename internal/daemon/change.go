//go:build linux

// This file is a daemon's part in the activation of a new configuration; see docs/adr/0062 and docs/adr/0081.

package daemon

import (
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"net/http"
	"runtime/debug"
	"slices"
	"strings"
	"time"

	"github.com/haobox/haobox/internal/api"
	"github.com/haobox/haobox/internal/cluster"
	"github.com/haobox/haobox/internal/cluster/channel"
	"github.com/haobox/haobox/internal/cluster/localnode"
	"github.com/haobox/haobox/internal/cluster/rollout"
	"github.com/haobox/haobox/internal/config"
	"github.com/haobox/haobox/internal/config/confchange"
	"github.com/haobox/haobox/internal/util/unixhttp"
	"github.com/haobox/haobox/platform"
	"github.com/haobox/haobox/platform/corosync"
)

// RolloutClient asks the daemons of this node what package rollout needs to know.
type RolloutClient struct {
	client  api.Client
	environ func() []string
}

// NewRolloutClient returns the rollout.Daemons of this node.
func NewRolloutClient(env platform.Env) RolloutClient {
	return RolloutClient{api.NewClient(env.FS).WithLimit(rollout.AskLimit), env.Environ}
}

// Lead has "haobox agents" carry out a change, or else a fenced that has no sandbox.
func (c RolloutClient) Lead(
	ctx context.Context, r confchange.Request, progress func(rollout.NoticeKind, string),
) (outcome confchange.Outcome, err error) {
	for _, d := range []api.Daemon{api.Agents, api.Fenced} {
		ended := false
		err = c.client.LeadChange(ctx, d, api.LeadRequest{Env: c.environ(), Request: r}, func(news api.LeadNews) {
			if news.Outcome != nil {
				outcome, ended = *news.Outcome, true
			} else {
				progress(rollout.NoticeKind(news.Kind), news.Text)
			}
		})
		// A daemon that lacks the route, or is still starting, has not begun the change.
		refusal, refused := errors.AsType[*unixhttp.Error](err)
		declined := refused && refusal.Status == http.StatusNotFound || unixhttp.IsStarting(err)
		switch {
		case ended:
			return outcome, nil
		case !api.IsNotRunning(err) && !declined:
			return outcome, fmt.Errorf("wait for the result from %s: %w", d, cmp.Or(err, io.ErrUnexpectedEOF))
		}
	}
	return outcome, rollout.ErrDaemonNotRunning
}

// serveLead is the other end of RolloutClient.Lead.
func serveLead(env platform.Env, newNode func(platform.Env) *rollout.Node) http.HandlerFunc {
	return func(w http.ResponseWriter, r *http.Request) {
		var q api.LeadRequest
		body, err := io.ReadAll(r.Body) // The server notices that a client has gone only after that.
		if err == nil {
			err = json.Unmarshal(body, &q)
		}
		if err != nil {
			unixhttp.Fail(w, http.StatusBadRequest, fmt.Errorf("read the request's JSON: %w", err))
			return
		}
		// A client that has stopped reading must not hold up the change.
		news, told := make(chan api.LeadNews, maxNews+1), make(chan struct{})
		go func() {
			defer close(told)
			write := unixhttp.Stream(w)
			for line := range news {
				_ = write(line) // The client has gone.
			}
		}()
		outcome := newNode(withEnviron(env, q.Env)).Lead(r.Context(), q.Request, func(n rollout.Notice) {
			if len(news) < maxNews {
				news <- api.LeadNews{Kind: int(n.Kind), Text: n.Text}
			}
		})
		news <- api.LeadNews{Outcome: &outcome}
		close(news)
		<-told
		if !q.Request.Resume {
			go debug.FreeOSMemory()
		}
	}
}

// maxNews is how many lines wait for a client of serveLead. Later ones are dropped. Our choice.
const maxNews = 4096

// ServeChanges lets this daemon lead changes of the configuration, unless it has a sandbox.
func (d *Daemon) ServeChanges() {
	if d.Env.Getenv(confinedVariable) == "" {
		d.HandleFunc("POST /v1/rollout/lead", serveLead(d.Env, d.rolloutIn))
	}
}

// rolloutIn returns this node's part in a rollout, with other surroundings.
func (d *Daemon) rolloutIn(env platform.Env) *rollout.Node {
	node := *d.cfg.Rollout
	node.Env = env
	return &node
}

// superviseChange sees to it that a change that is pending on this node gets finished. It does not wait.
func (d *Daemon) superviseChange() {
	select {
	case d.changeDue <- struct{}{}:
	default: // One look is due already.
	}
}

// superviseChanges serves superviseChange until ctx ends.
func (d *Daemon) superviseChanges(ctx context.Context) {
	for {
		d.cfg.Rollout.Supervise(ctx, func(line string) { d.Log.Warnf("%s", line) })
		select {
		case <-d.changeDue:
		case <-ctx.Done():
			return
		}
	}
}

// Refresh makes a daemon look for a new running configuration, and returns the version that it uses then.
func (c RolloutClient) Refresh(ctx context.Context, daemon string) (version int, err error) {
	version, err = c.client.Refresh(ctx, api.Daemon(daemon))
	return version, rolloutError(err)
}

// Changeover returns the version that rgmanager uses, and the services that have not changed over to it.
func (c RolloutClient) Changeover(ctx context.Context) (version int, pending []string, err error) {
	changeover, err := c.client.Changeover(ctx)
	return changeover.Version, changeover.Services, rolloutError(err)
}

// ServiceOwners returns the nodes that own a service.
func (c RolloutClient) ServiceOwners(ctx context.Context) ([]cluster.NodeID, error) {
	status, err := c.client.Status(ctx)
	if err != nil {
		return nil, rolloutError(err)
	}
	return owners(status.Services), nil
}

// owners does not look at the state: a service whose owner is gone is shown as recovering (docs/adr/0063).
func owners(services []api.Service) (ids []cluster.NodeID) {
	for _, s := range services {
		if s.Owner != 0 {
			ids = append(ids, cluster.NodeID(s.Owner))
		}
	}
	return ids
}

// ActiveServices returns the services that may be active on some node, and the version that rgmanager goes by.
func (c RolloutClient) ActiveServices(ctx context.Context) (version int, active []confchange.Service, err error) {
	st, err := c.client.Status(ctx)
	if unixhttp.IsStarting(err) || err == nil && (!st.Quorate || st.Error != "") {
		return 0, nil, nil
	}
	if err != nil {
		return 0, nil, rolloutError(err)
	}
	changeover, err := c.client.Changeover(ctx)
	return st.ConfigVersion, activeServices(st, changeover.StaleDisks), rolloutError(err)
}

func activeServices(st *api.Status, staleDisks []string) (active []confchange.Service) {
	unseen := []api.Obstacle{
		api.WaitForOwner, api.WaitForNode, api.WaitForLease, api.WaitForRefresh, api.WaitForCleanup,
	}
	byHand := []api.Obstacle{api.WaitForThaw, api.WaitForArming} // A person may have started it.
	for _, s := range st.Services {
		if s.Owner == 0 && !s.StopFailed() && !slices.Contains(unseen, s.Wait.For) &&
			!slices.Contains(byHand, s.Wait.For) {
			continue
		}
		a := confchange.Service{
			ID: s.ConfiguredName(), Running: s.Owner != 0, StaleDisk: slices.Contains(staleDisks, s.Name),
		}
		name := strings.TrimPrefix(a.ID, "service:")
		switch {
		case !st.DisarmedUntil.IsZero():
			a.Hold = `the cluster is in maintenance mode; run "haobox arm" first`
		case s.Flags&api.FlagFrozen != 0, s.Wait.For == api.WaitForThaw:
			a.Hold = fmt.Sprintf(`it is frozen; run "haobox service thaw %s" first`, name)
		case s.StopFailed():
			a.Hold = fmt.Sprintf(`its stop has failed; run "haobox service stop %s" first`, name)
		case st.Locked:
			a.Hold = `services are locked; run "clusvcadm -u" first`
		case slices.Contains(unseen, s.Wait.For):
			a.Hold = fmt.Sprintf(`its state is unknown (%s); resolve that first`, s.Wait.Text)
			if owner := st.Node(s.OwnerName); owner != nil && owner.Joining {
				a.Running = false // The preflight waits for an rgmanager that is starting.
			}
		}
		active = append(active, a)
	}
	return active
}

// Victims returns the nodes that fenced has to fence, and whether this node has ever worked in the domain.
func (c RolloutClient) Victims(ctx context.Context) (victims []cluster.NodeID, joined bool, err error) {
	domain, err := c.client.FenceDomain(ctx)
	return domain.Victims, domain.Established, rolloutError(err)
}

// Disarm suspends fencing and recovery, unless a person has done that. arm ends it, unless a person has taken over.
func (c RolloutClient) Disarm(ctx context.Context, length time.Duration, reason string) (arm func() error, err error) {
	client, by := c.client.WithLimit(channel.Limit), "haobox: "+reason
	domain, err := client.FenceDomain(ctx)
	foreign := !domain.DisarmedUntil.IsZero() && domain.DisarmedBy != by
	if api.IsNotRunning(err) || err == nil && (foreign || !domain.Established) {
		return func() error { return nil }, nil
	}
	if err != nil {
		return nil, err
	}
	st, err := client.Status(ctx)
	withServices := err == nil && st.Quorate && st.Error == ""
	set := func(d api.Disarm) (err error) {
		if withServices {
			_, err = client.Disarm(ctx, d)
		} else {
			_, err = client.DisarmFencing(ctx, d)
		}
		return err
	}
	arm = func() error {
		domain, err := client.FenceDomain(ctx)
		if err == nil && domain.DisarmedBy == by {
			err = set(api.Disarm{By: by})
		}
		if err != nil {
			return fmt.Errorf(`the cluster stays disarmed for up to %v, or until "haobox arm": %w`, length, err)
		}
		return nil
	}
	return arm, set(api.Disarm{Seconds: int(length / time.Second), By: by})
}

// Disk returns what qdiskd sees.
func (c RolloutClient) Disk(ctx context.Context) (rollout.DiskStatus, error) {
	disk, err := c.client.DiskStatus(ctx)
	return rollout.DiskStatus{Master: disk.Master, Voting: disk.Vote, Visible: disk.Visible}, rolloutError(err)
}

func rolloutError(err error) error {
	if api.IsNotRunning(err) {
		return rollout.ErrDaemonNotRunning
	}
	return err
}

// serveOrders lets the member that leads an activation take this node through its steps. If that fails,
// the leader names this node, and nothing else is lost.
func (d *Daemon) serveOrders(e cluster.Engine) {
	ctx, cancel := context.WithCancel(context.Background())
	stop, err := rollout.ServeOrders(e, func(order confchange.Order) confchange.Answer {
		answer, err := withFullRights(ctx, d, order.Limit+rollout.AnswerMargin,
			func(ctx context.Context) confchange.Answer { return d.cfg.Rollout.Step(ctx, order) },
			func(ctx context.Context, c api.Client) (confchange.Answer, error) {
				return c.RolloutStep(ctx, api.StepRequest{Env: d.Env.Environ(), Order: order})
			})
		d.superviseChange()
		if err != nil {
			answer.Error = "the step has failed there: " + err.Error()
		}
		return answer
	})
	if err != nil {
		cancel()
		d.Log.Warnf("cannot receive new configurations from other members: %v", err)
		return
	}
	d.OnStop(func() { cancel(); stop() })
}

// FileHandler answers a topic of rollout.Node.Receive on the members' channel.
func (d *Daemon) FileHandler(topic string) channel.Handler {
	return func(ctx context.Context, from string, file []byte) ([]byte, error) {
		if topic == rollout.StoreTopic {
			d.Log.Infof("node %s sends a cluster.conf", from)
		}
		receipt, err := withFullRights(ctx, d, channel.Limit,
			func(ctx context.Context) confchange.Receipt { return d.cfg.Rollout.Receive(ctx, topic, file) },
			func(ctx context.Context, c api.Client) (confchange.Receipt, error) {
				return c.RolloutFile(ctx, api.FileRequest{Env: d.Env.Environ(), Topic: topic, File: file})
			})
		d.superviseChange()
		if err != nil {
			return nil, fmt.Errorf("the check of the file has failed there: %w", err)
		}
		return json.Marshal(receipt)
	}
}

// withFullRights does work that looks at disks and runs resource agents, which a sandbox forbids. A daemon that
// has one asks "haobox agents" with remote. Without a sandbox, or if nobody answers there, it calls local.
// It returns within limit, also if the work hangs in a system call.
func withFullRights[T any](
	ctx context.Context, d *Daemon, limit time.Duration,
	local func(context.Context) T, remote func(context.Context, api.Client) (T, error),
) (result T, err error) {
	ctx, cancel := context.WithTimeout(ctx, limit)
	defer cancel()
	if d.Env.Getenv(confinedVariable) != "" {
		client := api.NewClient(d.Env.FS)
		err = client.WithLimit(readyLimit).Ping(ctx, api.Agents)
		if err == nil {
			result, err = remote(ctx, client.WithLimit(limit))
			refusal, refused := errors.AsType[*unixhttp.Error](err)
			if !refused || refusal.Status >= http.StatusInternalServerError { // The work may have begun.
				return result, err
			}
		}
		if ctx.Err() != nil {
			return result, err
		}
		d.Log.Warnf("programs run with the few rights of this daemon: %v", err)
	}
	done := make(chan T, 1)
	go func() { done <- local(ctx) }()
	select {
	case result = <-done:
		return result, nil
	case <-ctx.Done():
		return result, ctx.Err()
	}
}

// handleRollout adds the other end of withFullRights to the routes of "haobox agents".
func handleRollout(mux *http.ServeMux, env platform.Env, newNode func(platform.Env) *rollout.Node) {
	mux.HandleFunc("POST /v1/rollout/lead", serveLead(env, newNode))
	mux.HandleFunc("POST /v1/rollout/step", takeLarge(func(ctx context.Context, q api.StepRequest) any {
		return newNode(withEnviron(env, q.Env)).Step(ctx, q.Order)
	}))
	mux.HandleFunc("POST /v1/rollout/file", takeLarge(func(ctx context.Context, q api.FileRequest) any {
		return newNode(withEnviron(env, q.Env)).Receive(ctx, q.Topic, q.File)
	}))
}

// takeLarge answers a request that may be as large as a cluster.conf, and gives the memory back afterwards.
func takeLarge[T any](answer func(context.Context, T) any) http.HandlerFunc {
	return func(w http.ResponseWriter, r *http.Request) {
		var request T
		err := json.NewDecoder(r.Body).Decode(&request)
		if err != nil {
			unixhttp.Fail(w, http.StatusBadRequest, fmt.Errorf("read the request's JSON: %w", err))
			return
		}
		unixhttp.Reply(w, answer(r.Context(), request))
		debug.FreeOSMemory()
	}
}

// withEnviron returns env with the variables of the daemon that asks: they say where its cluster.conf is.
func withEnviron(env platform.Env, environ []string) platform.Env {
	env.Environ = func() []string { return environ }
	env.Getenv = func(key string) string {
		for _, variable := range environ {
			value, found := strings.CutPrefix(variable, key+"=")
			if found {
				return value
			}
		}
		return ""
	}
	return env
}

// checkReload returns why this daemon must not take next by itself, or nil.
func (d *Daemon) checkReload(old, next *config.Config) error {
	if old == nil {
		return localnode.CheckIdentity(context.Background(), d.Env, next, corosync.Config{})
	}
	plan, err := d.cfg.Rollout.PlanAlone(context.Background(), old, next)
	if err != nil {
		return err
	}
	err = plan.Err()
	if err != nil {
		return fmt.Errorf("%s is refused: %w", localnode.File(d.Env), err)
	}
	return nil
}

// serveRefresh answers with the version of the configuration, when the loop has got that.
func (d *Daemon) serveRefresh(r *http.Request) (any, error) {
	d.Refresh()
	conf := d.Conf()
	if conf == nil {
		return 0, nil
	}
	return conf.Version, d.Loop.Do(r.Context(), func() {})
}

// TakeNext gives this daemon the file of an activation that is under way, before the others get it.
func (d *Daemon) TakeNext() {
	next, err := localnode.ReadConfig(d.Env, rollout.NextPath, localnode.Running)
	if err == nil && next.Version > d.Conf().Version {
		_ = d.take(next, false) // It writes nothing, so it cannot fail.
	}
}
