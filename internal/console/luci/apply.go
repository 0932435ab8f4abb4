package luci

import (
	"cmp"
	"context"
	"crypto/rand"
	"crypto/sha256"
	"errors"
	"fmt"
	"slices"
	"strconv"
	"strings"

	"github.com/haobox/haobox/internal/admin/explain"
	"github.com/haobox/haobox/internal/cluster/rollout"
	"github.com/haobox/haobox/internal/config"
	"github.com/haobox/haobox/internal/config/confchange"
	"github.com/haobox/haobox/internal/console/ricci/client"
	"github.com/haobox/haobox/internal/util/xmldoc"
)

const (
	// maxPending bounds the changes of one user: every page replays them.
	maxPending = 100
)

// pending returns the user's changes that wait for Apply.
func (r *request) pending() []change { return r.c.pending(r.user.Name) }

func (c *cluster) pending(user string) []change {
	c.mu.Lock()
	defer c.mu.Unlock()
	return slices.Clone(c.record.Pending[user])
}

// draft is the configuration with the user's pending changes. Do not edit it.
func (r *request) draft() *xmldoc.Document {
	doc, _ := replay(r.state.conf.Doc, r.pending())
	return doc
}

// propose adds what edit does to the pending changes. It refuses values that the grammar
// forbids. Contradictions wait for the review: the next form may resolve them.
func (r *request) propose(draft *xmldoc.Document, edit func(*editor) (title string)) error {
	e := &editor{doc: draft.Clone()}
	title := edit(e)
	if e.err != nil {
		return e.err
	}
	if len(e.commands) == 0 {
		r.notify(idle, "Nothing was changed.")
		return nil
	}
	doc, err := config.Parse(draft.Name, e.doc.Bytes())
	if err == nil {
		err = checkSize(doc)
	}
	if err != nil {
		return err
	}
	for _, issue := range newIssues(draft, doc, r.rules()) {
		if issue.Class == config.Schema {
			return errors.New(issue.Message())
		}
	}
	return r.queue(change{Title: title, Commands: e.commands})
}

func (r *request) queue(c change) error {
	if len(r.pending()) >= maxPending {
		return errors.New("you have too many pending changes; apply or discard them first")
	}
	c.ID, r.action = rand.Text(), "Prepare: "+c.Title
	if err := r.record(); err != nil {
		return err
	}
	return r.c.store(func(rec *record) { rec.Pending[r.user.Name] = append(rec.Pending[r.user.Name], c) })
}

// dropPending removes these changes, but not what another tab has added meanwhile.
func (r *request) dropPending(changes []change) error {
	return r.c.store(func(rec *record) {
		for _, gone := range changes {
			rec.Pending[r.user.Name] = slices.DeleteFunc(rec.Pending[r.user.Name], func(c change) bool {
				return c.ID == gone.ID
			})
		}
	})
}

func titles(changes []change) string {
	var out []string
	for _, c := range changes {
		out = append(out, c.Title)
	}
	return strings.Join(out, "; ")
}

func (r *request) discard() error {
	id := r.FormValue("change")
	gone := slices.DeleteFunc(r.pending(), func(c change) bool { return id != "" && c.ID != id })
	if len(gone) > 1 && !r.confirmed("") {
		return r.confirm(&page{Title: "Discard " + count(len(gone), "change") + "?", Tab: "review",
			Form: &form{Intro: titles(gone) + ".", Button: "Discard All", Back: r.url("review")}}, "")
	}
	r.action = "Discard: " + titles(gone)
	if err := r.record(); err != nil {
		return err
	}
	if err := r.dropPending(gone); err != nil {
		return err
	}
	return r.redirect(r.url("review"))
}

// proposal is the cluster.conf that Apply would write.
type proposal struct {
	doc      *xmldoc.Document
	findings []notice
	// digest stands for both files. Apply writes only what the user has reviewed.
	digest string
}

func (p *proposal) blocked() bool {
	return firstBad(p.findings) != nil
}

func versionOf(doc *xmldoc.Document) int {
	n, _ := strconv.Atoi(doc.Root.Get("config_version"))
	return n
}

func nodeNames(doc *xmldoc.Document) (names []string) {
	for _, e := range element(doc.Root, "clusternodes").Elements() {
		names = append(names, e.Get("name"))
	}
	return names
}

func (r *request) proposal(base *xmldoc.Document, changes []change) *proposal {
	doc, findings := replay(base, changes)
	doc = doc.Clone()
	doc.Root.SetAttr("config_version", strconv.Itoa(max(versionOf(doc), r.c.nextVersion(base))))
	if last := r.c.nextVersion(base) - 1; last > versionOf(base) {
		findings = append(findings,
			notice{busy,
				fmt.Sprintf("luci has seen version %d, but no node that answers has it. "+
					"Your changes build on version %d and replace it.", last, versionOf(base))})
	}
	if !slices.Equal(nodeNames(base), nodeNames(doc)) {
		findings = append(findings,
			notice{bad, "This would change the list of nodes. Add and delete nodes on the Nodes tab."})
	}
	for _, issue := range newIssues(base, doc, r.rules()) {
		n := notice{bad, config.WithoutPasswords(issue.Message())}
		if issue.Class == config.Warning {
			n.Level = busy
		}
		findings = append(findings, n)
	}
	sum := sha256.Sum256(append(config.Dump(base), config.Dump(doc)...))
	return &proposal{doc, findings, string(sum[:])}
}

// script is the changes as command lines, without secrets.
func script(host string, changes []change) (lines []string) {
	ccs := "ccs -h " + shellWord(host) + " "
	for _, c := range changes {
		if c.Restore != "" {
			lines = append(lines, ccs+"-f old-cluster.conf --setconf")
		}
		for _, cmd := range c.Commands {
			lines = append(lines, ccs+cmd.String())
		}
	}
	return append(lines, ccs+"--sync --activate")
}

func (r *request) reviewPage() error {
	p, changes, base := &page{Title: "Review and Apply", Tab: "review"}, r.pending(), r.state.conf.Doc
	if len(changes) == 0 {
		p.Lead = "You have no pending changes."
		return r.show(p)
	}
	next := r.proposal(base, changes)
	p.Lead = fmt.Sprintf("Nothing has changed yet. Apply sends version %d to all nodes and activates it.",
		versionOf(next.doc))
	p.Buttons = []button{{Label: "Discard All", Post: r.url("discard")}}
	classes := r.checkOnNodes(next.doc)
	if next.blocked() || firstBad(classes) != nil {
		p.Lead = "These changes cannot be applied. Correct or discard what the checks have found."
	} else {
		p.Buttons = append(p.Buttons,
			button{
				Label: "Apply", Style: "primary", Post: r.url("apply", "reviewed", r.s.seal("review", next.digest)),
			})
	}
	steps := &card{Title: "Your Changes", Head: []string{"Change", ""}}
	for _, c := range changes {
		steps.add(cell{Text: c.Title},
			cell{Buttons: []button{{Label: "Discard", Of: c.Title, Post: r.url("discard", "change", c.ID)}}})
	}
	if len(next.findings) == 0 {
		next.findings = []notice{{good, "The validator finds nothing new."}}
	}
	commands, host := &card{Title: "The Same with ccs", Help: "Passwords are shown as " + masked + "."}, "NODE"
	if source := r.state.source(); source != nil {
		host = source.Host
	}
	for _, text := range script(host, changes) {
		commands.Lines = append(commands.Lines, line{Text: text})
	}
	p.Cards = []*card{{Title: "Checks", Notices: next.findings, Half: true},
		{Title: "What Will Happen", Notices: r.effects(base, next.doc), Half: true},
		steps, {Title: "Difference in cluster.conf", Lines: difference(base, next.doc)}, commands}
	if len(classes) > 0 {
		p.Cards = slices.Insert(p.Cards, 2, &card{Title: "In the Running Cluster", Notices: classes})
	}
	return r.show(p)
}

// effects is the plan for a new configuration.
func (r *request) effects(base, doc *xmldoc.Document) (out []notice) {
	for _, text := range explain.Change(base, doc, r.rules()) {
		out = append(out, notice{busy, sentence(errors.New(text))})
	}
	if len(out) == 0 {
		out = []notice{{good, "No running service is interrupted."}}
	}
	for _, e := range serviceGroups(doc) {
		if named(element(base.Root, "rm"), nameOf(e)) == nil && autostarts(e) {
			out = append(out, notice{good, "The new service group " + nameOf(e) + " starts automatically."})
		}
	}
	if running := r.state.status.RunningVersion; running > 0 && running != versionOf(base) {
		out = append(out,
			notice{busy,
				fmt.Sprintf("The cluster runs with version %d. This also activates the changes up to version %d; "+
					"see Configure, History.", running, versionOf(base))})
	}
	for _, name := range nodeNames(doc) {
		if r.state.peer(name).reachable() != nil {
			out = append(out, notice{busy, "Node " + name + " is out of reach. It gets the new version later."})
		}
	}
	return out
}

// checkOnNodes asks all nodes that answer what the running cluster makes of doc. A refusal is a bad notice.
func (r *request) checkOnNodes(doc *xmldoc.Document) (out []notice) {
	var hosts []string
	for _, p := range r.state.peers {
		if p.reachable() == nil {
			hosts = append(hosts, p.Name)
		}
	}
	verdict := rollout.CheckOn(r.Context(), ricciTransport{r.state}, hosts, doc)
	for i, plan := range verdict.Plans {
		if verdict.Errors[i] != nil {
			text := fmt.Sprintf("Node %s could not check the change. %s", hosts[i], sentence(verdict.Errors[i]))
			out = append(out, notice{unknown, text})
		}
		for _, d := range plan.Differences {
			n := notice{good, sentence(fmt.Errorf("%s: %v", capital(string(d.Class)), d))}
			if d.Class == confchange.Refused {
				n.Level = bad
			} else if d.Note != "" {
				n.Level = busy
			}
			if !slices.Contains(out, n) {
				out = append(out, n)
			}
		}
	}
	return out
}

// firstBad returns the first bad notice as an error, or nil.
func firstBad(all []notice) error {
	if i := slices.IndexFunc(all, func(n notice) bool { return n.Level == bad }); i >= 0 {
		return errors.New(strings.TrimSuffix(all[i].Text, "."))
	}
	return nil
}

// withConfig calls f with the newest cluster.conf and the node that has it. Nobody else
// in this luci writes the file meanwhile.
func (r *request) withConfig(f func(source *peer, base *xmldoc.Document) error) error {
	if err := r.c.writing.take(r.Context()); err != nil {
		return err
	}
	defer r.c.writing.release()
	source, base, err := r.c.fetch(r.Context())
	if err != nil {
		return err
	}
	return f(source, base)
}

func (r *request) apply() error {
	r.action = "Apply"
	r.failure = r.withConfig(func(source *peer, base *xmldoc.Document) error {
		changes := r.pending()
		next := r.proposal(base, changes)
		if reviewed, _ := r.s.unseal("review", r.FormValue("reviewed")); reviewed != next.digest || next.blocked() {
			return errors.New("the configuration has changed since you opened the review; look at it again")
		}
		r.action = fmt.Sprintf("Apply version %d: %s",
			versionOf(next.doc), strings.Join(script(source.Host, changes), "; "))
		if err := r.record(restoredLines(base, next.doc, changes)...); err != nil {
			return err
		}
		if err := r.publish(source, base, next.doc, titles(changes)); err != nil {
			return err
		}
		r.s.warn("forget applied changes", r.dropPending(changes))
		return nil
	})
	if r.failure != nil {
		r.notify(bad, "%s Your changes are kept.", sentence(r.failure))
		return r.redirect(r.url("review"))
	}
	return r.redirect(r.url(""))
}

// restoredLines returns the changed lines if an old version comes back, which no command describes.
func restoredLines(base, doc *xmldoc.Document, changes []change) (lines []string) {
	if slices.ContainsFunc(changes, func(c change) bool { return c.Restore != "" }) {
		for _, l := range difference(base, doc) {
			lines = append(lines, l.Mark+strings.TrimSpace(l.Text))
		}
	}
	return lines
}

// publish replaces base by doc, unless a node refuses it. The source goes first, and refuses if
// somebody else was faster. After that the change counts, and the user is told which nodes lack it.
func (r *request) publish(source *peer, base, doc *xmldoc.Document, title string) error {
	if err := firstBad(r.checkOnNodes(doc)); err != nil {
		return err
	}
	if err := source.client.Run(r.Context(), client.SetConfig(doc, versionOf(base))); err != nil {
		return err
	}
	r.c.setConfig(doc, "", version{User: r.user.Name, Title: title})
	r.distribute(doc,
		slices.DeleteFunc(nodeNames(doc), func(name string) bool {
			return name == source.Name || !slices.Contains(nodeNames(base), name)
		}))
	return nil
}

// distribute sends doc to nodes and activates it.
func (r *request) distribute(doc *xmldoc.Document, names []string) {
	state, n := r.c.snapshot(), versionOf(doc)
	_, errs := rollout.StoreOn(r.Context(), ricciTransport{state}, names, doc)
	owed := map[string]int{}
	for i, err := range errs {
		if err != nil {
			owed[names[i]] = n
			r.action += "; missed by " + names[i]
			r.notify(busy, "Node %s does not have version %d yet; luci keeps trying. %s", names[i], n, sentence(err))
		}
	}
	r.s.warn("note the nodes that missed a version", r.c.store(func(rec *record) { rec.MissedVersions = owed }))
	if err := r.c.activate(r.Context(), n); err != nil {
		r.action += "; not activated"
		r.notify(bad, "Version %d is saved, but it is not in force on all members. %s", n, sentence(err))
		return
	}
	r.notify(good, "Version %d is applied.", n)
}

// activate asks each member that has the version to use it, until one does it for all.
func (c *cluster) activate(ctx context.Context, version int) error {
	state := c.snapshot()
	var hosts []string
	for _, p := range state.peers {
		if p.status != nil && state.member(p.Name) && state.missedVersions[p.Name] == 0 {
			hosts = append(hosts, p.Name)
		}
	}
	_, err := rollout.ActivateOn(ctx, ricciTransport{state}, hosts, version)
	return err
}

// catchUp delivers the version that a node has missed. It never spreads one that
// somebody else has written: they may not be done with it.
func (c *cluster) catchUp() {
	state := c.snapshot()
	for name, n := range state.missedVersions {
		p := state.peer(name)
		if p == nil || p.status == nil {
			continue
		}
		v, doc, err := c.version(n)
		ctx := client.WithUser(c.ctx, v.User)
		if err == nil && p.status.ConfigVersion <= n {
			unsent := ricciTransport{state}.Store(ctx, name, doc)
			if unsent != nil {
				continue
			}
		}
		c.s.warn("note that a node has caught up", c.store(func(r *record) { delete(r.MissedVersions, name) }))
		if err == nil && n >= state.conf.Version { // conf is older if only this node has answered so far
			err = c.activate(ctx, n)
		}
		c.s.audit(auditEntry{User: v.User, Cluster: c.name,
			Action: fmt.Sprintf("Bring node %s up to version %d", name, n)}, err)
	}
}

// syncNodes is "ccs --sync --activate".
func (r *request) syncNodes() error {
	err := r.withConfig(func(_ *peer, doc *xmldoc.Document) error {
		r.action = fmt.Sprintf("Send version %d to all nodes", versionOf(doc))
		if r.FormValue("version") != strconv.Itoa(versionOf(doc)) {
			return errors.New("the configuration has changed since you opened the page; look at it again")
		}
		if err := cmp.Or(r.record(), firstBad(r.checkOnNodes(doc))); err != nil {
			return err
		}
		r.distribute(doc, nodeNames(doc))
		return nil
	})
	if err != nil {
		return err
	}
	return r.redirect(r.url(""))
}
