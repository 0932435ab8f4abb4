// This file has the handlers of those operations of the API that do not post the form of a page.

package luci

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"maps"
	"slices"
	"strings"
	"time"

	"github.com/haobox/haobox/internal/admin/operate"
	"github.com/haobox/haobox/internal/admin/status"
	"github.com/haobox/haobox/internal/admin/why"
	"github.com/haobox/haobox/internal/api"
	"github.com/haobox/haobox/internal/config"
	"github.com/haobox/haobox/internal/config/edit"
	"github.com/haobox/haobox/internal/console/ricci/client"
	"github.com/haobox/haobox/internal/console/webapi"
	"github.com/haobox/haobox/internal/daemon/health"
	"github.com/haobox/haobox/internal/util/access"
	"github.com/haobox/haobox/internal/util/parallel"
	release "github.com/haobox/haobox/internal/util/version"
	"github.com/haobox/haobox/internal/util/xmldoc"
)

func (r accountPages) getAbout(none) (webapi.About, error) {
	return webapi.About{Release: release.String(), Token: r.api.token.Token}, nil
}

func (r accountPages) listUsers(none) (all []webapi.User, err error) {
	for _, name := range slices.Compact(slices.Sorted(slices.Values(append(r.s.stored("users"), root)))) {
		u, err := r.s.user(name)
		if err != nil {
			return nil, err
		}
		out := webapi.User{Name: name, Login: r.s.loginMethod(u).Text, Locked: u.Locked}
		for _, p := range u.Global {
			word := strings.Replace(string(p), string(access.Administer), "admin", 1)
			out.Permissions = append(out.Permissions, word)
		}
		out.Permissions = append(out.Permissions, strings.Fields(u.Role)...)
		for _, cluster := range slices.Sorted(maps.Keys(u.Clusters)) {
			for _, p := range u.Clusters[cluster] {
				out.Permissions = append(out.Permissions, cluster+"."+string(p))
			}
		}
		all = append(all, out)
	}
	return all, nil
}

func changePermissions(give bool) func(accountPages, webapi.Permissions) (webapi.Outcome, error) {
	return func(r accountPages, in webapi.Permissions) (out webapi.Outcome, err error) {
		name := r.PathValue("name")
		administers := func(word string) bool { _, p := readWord(word); return p == string(access.Administer) }
		if !give && r.user.administersBy(name) && slices.ContainsFunc(in.Permissions, administers) {
			return out, errors.New("you cannot take admin from yourself, or from a group that gives it to you")
		}
		r.action = grantAction(name, in.Permissions, give)
		if err := r.record(); err != nil {
			return out, err
		}
		return out, r.s.grant(name, in.Permissions, give)
	}
}

func (r accountPages) listLogins(none) (all []webapi.Login, err error) {
	for _, l := range r.s.openLogins() {
		all = append(all, webapi.Login{ID: l.id, User: l.user, From: l.from, By: l.by, Since: l.beganAt})
	}
	slices.SortFunc(all, func(a, b webapi.Login) int { return b.Since.Compare(a.Since) })
	return all, nil
}

func (r accountPages) listAudit(in webapi.AuditQuery) (all []auditEntry, err error) {
	const most = 1000
	r.s.countRefusals(true)
	found := 0
	err = r.s.searchAudit(r.Context(), in.Words, func(e auditEntry) (more bool) {
		found++
		if found > in.Skip {
			all = append(all, e)
		}
		return len(all) < most
	})
	return all, err
}

func (r clusterAnswers) listClusters(in webapi.Search) (all []webapi.ClusterSummary, err error) {
	for _, s := range r.visible() {
		if !matches(in.Words, s.words...) {
			continue
		}
		out := webapi.ClusterSummary{Name: s.Name, Level: string(s.Level), Status: s.Status,
			Nodes: len(s.Nodes), NodesJoined: s.Joined, Services: s.Services, ServicesRunning: s.Running}
		for _, p := range s.Problems[:min(len(s.Problems), maxProblems)] {
			out.Problems = append(out.Problems, webapi.Notice{Level: string(p.Level), Text: p.Text})
		}
		all = append(all, out)
	}
	return all, nil
}

// callContact has the node with the best view carry out a call. It does not use what luci has seen earlier: a
// program asks right after its change.
func callContact[In, Out any](r *clusterScope, call client.Call[In, Out], in In) (out Out, err error) {
	if err := r.state.contact.reachable(); err != nil {
		return out, err
	}
	out, err = call.On(r.Context(), r.state.contact.client, in)
	r.withhold(out)
	return out, err
}

// changeContact is callContact for a call that changes something. It records the action first.
func changeContact[In, Out any](
	r *clusterScope, action string, call client.Call[In, Out], in In,
) (out Out, err error) {
	r.action = action
	if err := r.record(); err != nil {
		return out, err
	}
	out, err = callContact(r, call, in)
	if err != nil && r.redact(err.Error()) != err.Error() { // It may quote an agent.
		err = errors.New(r.redact(err.Error()))
	}
	return out, err
}

func (r clusterAnswers) getHealth(none) (*health.Page, error) {
	return callContact(r.scope, client.CallPage, none{})
}

func (r clusterAnswers) getStatus(none) (*api.Status, error) {
	return callContact(r.scope, client.CallStatus, none{})
}

func (r clusterAnswers) getWhy(in webapi.Subject) (why.Explanation, error) {
	return callContact(r.scope, client.CallWhy, in.Subject)
}

func (r clusterAnswers) getPlan(in api.PlanRequest) (api.Plan, error) {
	return callContact(r.scope, client.CallPlan, in.Event)
}

func (r clusterAnswers) getTimeline(none) ([]status.Mark, error) { return r.scope.marks() }

func (r clusterAnswers) getLogs(in webapi.LogQuery) (out webapi.Logs, err error) {
	if in.Minutes < 0 || in.Minutes > 24*60 {
		return out, invalid(errors.New("minutes must be from 1 to 1440"))
	}
	lines, missing := r.scope.logLines(time.Duration(cmp.Or(in.Minutes, 60))*time.Minute, in.Words, in.Node)
	for _, l := range slices.Backward(lines) {
		out.Lines = append(out.Lines, webapi.LogLine{Time: l.Time, Node: l.Node, Program: l.Program, Text: l.Text})
	}
	out.Notices = apiNotices(missing)
	return out, nil
}

func (r clusterAnswers) getDoctor(none) ([]webapi.Examination, error) {
	ctx, cancel := context.WithTimeout(r.Context(), doctorLimit)
	defer cancel()
	all := make([]webapi.Examination, len(r.scope.state.peers))
	parallel.Run(len(all), func(i int) error {
		p := r.scope.state.peers[i]
		err := p.reachable()
		if err == nil {
			all[i].Findings, err = p.client.Doctor(ctx)
		}
		all[i].Node = p.Name
		if err != nil {
			all[i].Error = sentence(err)
		}
		return nil
	})
	return all, nil
}

func (r clusterAnswers) listTasks(none) (all []webapi.Task, err error) {
	for _, t := range r.scope.state.tasks {
		all = append(all, webapi.Task{
			ID: t.ID, Title: t.Title, User: t.User, Node: t.Node, Began: t.Began,
			Step: t.Steps[t.Step], Error: t.Error,
		})
	}
	return all, nil
}

func (r clusterAnswers) serviceRequest(in api.Request) (api.Answer, error) {
	exists := func(name string) bool {
		return findService(r.scope.state.conf.Doc, groupOf(r.scope.state.conf, status.Short(name))) != nil
	}
	in.Service = config.FullName(in.Service, exists)
	action := quoted(capital(in.Action)+" "+status.Short(in.Service), maxQuoted)
	if in.Target != 0 {
		action += fmt.Sprint(" → node ", in.Target)
	}
	// "service:vm:guest" is not the virtual machine, and no permission for a single service can name it.
	_, name, _ := strings.Cut(in.Service, ":")
	if !r.may(access.RunServices) && (strings.Contains(name, ":") ||
		!r.scope.mayRunService(status.Short(in.Service))) {
		r.action = action
		return api.Answer{}, errForbidden
	}
	a, err := changeContact(r.scope, action, client.CallRequest, in)
	if err == nil && a.Code != api.ResultOK {
		r.action += ": " + a.Text
	}
	return a, err
}

func (r clusterAnswers) listContacts(none) (all []webapi.Contact, err error) {
	for _, p := range r.scope.state.peers {
		c := webapi.Contact{Name: p.Name, Host: p.Host, Port: p.Port, Fingerprint: p.Fingerprint}
		if s := p.status; s != nil {
			c.Release, c.Booted = s.Release, s.Booted
			c.ConfigVersion, c.RunningVersion = s.ConfigVersion, s.RunningVersion
		} else {
			c.Error = sentence(cmp.Or(p.err, errors.New("luci has not had an answer yet")))
		}
		all = append(all, c)
	}
	return all, nil
}

func (r clusterAnswers) listDaemons(none) (all []webapi.Daemon, err error) {
	p := r.scope.state.peer(r.PathValue("name"))
	if p == nil {
		return nil, errNotFound
	}
	daemons, err := ask(r, p, (*client.Client).Daemons)
	for _, d := range daemons {
		all = append(all, webapi.Daemon(d))
	}
	return all, err
}

func (r clusterAnswers) listFenceHistory(none) ([]api.FenceOp, error) {
	return ask(r, r.scope.state.contact, (*client.Client).FenceHistory)
}

// parseAnswer reads a cluster.conf that a node has sent.
func parseAnswer(text []byte, err error) (*xmldoc.Document, error) {
	if err != nil {
		return nil, err
	}
	doc, err := config.Parse("cluster.conf", text)
	if err != nil {
		return nil, err
	}
	return doc, checkSize(doc)
}

func (r clusterAnswers) getConfig(none) (webapi.Config, error) {
	b, err := r.scope.c.basis(r.Context())
	if err != nil {
		return webapi.Config{}, err
	}
	return webapi.Config{Version: config.VersionOf(b.doc), XML: r.masks.maskedText(b.doc)}, nil
}

func (r clusterAnswers) listRevisions(none) ([]api.Revision, error) { return r.scope.history() }

func (r clusterAnswers) getRevision(none) (webapi.Config, error) {
	n, doc, err := r.scope.namedRevision()
	if _, missing := errors.AsType[client.Refusal](err); missing {
		err = &webapi.Error{Kind: webapi.NotFound, Text: r.scope.redact(err.Error())}
	}
	if err != nil {
		return webapi.Config{}, err
	}
	return webapi.Config{Version: n, XML: r.masks.maskedText(doc)}, nil
}

// applyConfig has a member do what "haobox apply" does there.
func (r clusterAnswers) applyConfig(in webapi.Application) (api.Change, error) {
	b, err := r.scope.c.basis(r.Context())
	if err != nil {
		return api.Change{}, err
	}
	if b.stopped {
		return api.Change{}, errors.New("the cluster is not running on any node that luci reaches; " +
			"start it, or change its file in luci with Review and Apply")
	}
	base := b.doc
	if in.Base != 0 && in.Base != config.VersionOf(base) {
		return api.Change{}, operate.ErrOutdated
	}
	doc, err := r.masks.unmask(base, in.XML)
	if err != nil {
		return api.Change{}, invalid(err)
	}
	if !slices.Equal(nodeNames(base), nodeNames(doc)) && !r.may(access.ChangeNodes) {
		return api.Change{}, fmt.Errorf("change the list of nodes: %w", errForbidden)
	}
	in.By, in.Reason = r.user.Name, quoted(cmp.Or(in.Reason, "luci's API"), maxQuoted)
	r.action = "Check a configuration: " + in.Reason
	var details []string
	if !in.Check {
		r.action, details = "Apply a configuration"+withForce(in.Force)+": "+in.Reason, diffLines(base, doc)
	}
	if err := r.record(details...); err != nil {
		return api.Change{}, err
	}
	var change api.Change
	if in.Check {
		change, err = b.check(r.Context(), doc, in.ApplyOptions)
		err = withoutSecretsOf(err, base, doc)
	} else {
		change, err = r.changes.submit(submission{basis: b, next: doc, options: in.ApplyOptions})
	}
	if err != nil && change.Changed {
		shown, _ := r.forAPI().withoutSecrets(change) // If that fails, the error goes without the change.
		refused, _ := shown.(*api.Change)
		return change, &webapi.Error{Kind: kindOf(err), Text: r.scope.redact(err.Error()), Change: refused}
	}
	return change, err
}

func diffLines(base, doc *xmldoc.Document) (lines []string) {
	for _, l := range difference(base, doc) {
		if l.Mark != "" {
			lines = append(lines, l.Mark+strings.TrimSpace(l.Text))
		}
	}
	return lines
}

func (r clusterAnswers) listResourceTypes(none) ([]edit.Agent, error) {
	return edit.Resources(r.scope.rules()), nil
}

func (r clusterAnswers) listFenceAgents(none) ([]string, error) {
	return ask(r, r.scope.state.contact, (*client.Client).FenceAgentNames)
}

func (r clusterAnswers) getFenceAgent(none) (*edit.Agent, error) {
	return ask(r, r.scope.state.contact, func(c *client.Client, ctx context.Context) (*edit.Agent, error) {
		return c.FenceAgent(ctx, r.PathValue("name"))
	})
}

func (r clusterAnswers) reviewPending(none) (out webapi.Review, err error) {
	changes := r.changes.pending()
	if len(changes) == 0 {
		return out, nil
	}
	for _, c := range changes {
		out.Changes = append(out.Changes, webapi.PendingChange{ID: c.ID, Title: c.Title})
	}
	v := r.changes.review(changes)
	out.Notices, out.Diff = apiNotices(slices.Concat(v.findings, v.verdict, v.effects)), diffLines(v.base, v.doc)
	if !v.refused() {
		out.Reviewed = r.s.seal("review", v.digest)
	} else if v.forcible {
		out.Refused = r.s.seal("review", v.digest)
	}
	return out, nil
}

func (r clusterAnswers) proposeFile(in webapi.Proposal) (webapi.Review, error) {
	if err := r.changes.queueFile("a file through the API", in.XML); err != nil {
		return webapi.Review{}, err
	}
	return r.reviewPending(none{})
}

func (r clusterAnswers) listTrusts(none) (webapi.Trusts, error) {
	all, silent := r.enrollment.trusts()
	return webapi.Trusts{Trusts: all, Notices: apiNotices(silent)}, nil
}
