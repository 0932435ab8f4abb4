// This file asks Pacemaker's own scheduler, through crm_simulate, what it would do in a given situation. The input is
// a "scene": a CIB with the user's configuration and a made-up status. The output is a "transition": the actions that
// Pacemaker would run. A primitive is a single resource. The type controller (controller.go) carries out the
// transitions in a simulated cluster, and keeps the history from which the next scene is made.

package compare

import (
	"bytes"
	"cmp"
	"context"
	"crypto/fips140"
	"crypto/md5"
	"crypto/rand"
	"crypto/sha256"
	"errors"
	"fmt"
	"maps"
	"path"
	"slices"
	"strconv"
	"strings"
	"sync"
	"time"

	"github.com/haobox/haobox/applets/feature/pacemaker/convert"
	"github.com/haobox/haobox/internal/cib"
	"github.com/haobox/haobox/internal/util/phrase"
	"github.com/haobox/haobox/internal/util/xmldoc"
	"github.com/haobox/haobox/platform"
)

const (
	// simulateLimit bounds one run of crm_simulate. Our choice: the largest CIB among Pacemaker's tests takes some
	// seconds.
	simulateLimit = 2 * time.Minute
	// assumedScore is the promotion score of all instances of an agent that has not given any yet.
	assumedScore = "10"
	// featureSet is that of Pacemaker 2.0. Without one, crm_simulate 2.1.5 ignores the fail counts.
	featureSet = "3.1.0"
)

// pacemaker answers with crm_simulate. It gets the configuration as it is, and a status that is made for the question.
type pacemaker struct {
	*cib.CIB
	env      platform.Env
	imported *convert.Result
	// nodes have all their attributes in Transient, without Pacemaker's own.
	nodes []*cib.Node
	// folder has the files of crm_simulate, which hold passwords.
	folder string
	// now is the Unix time of all failures. It is in the future, so that none expires while the check runs.
	now string
	// known caches the []action for the SHA-256 of each scene, because the questions about one primitive begin with
	// the same scenes.
	known sync.Map
}

// action is a step of a transition. It has a verb if it does something to a primitive, or is "stonith" for a node.
type action struct {
	id, verb string
	instance
	// after has the IDs of the actions that it waits for.
	after []string
}

func newPacemaker(env platform.Env, c *cib.CIB, imported *convert.Result) (*pacemaker, error) {
	p := &pacemaker{CIB: c, env: env, imported: imported}
	p.now = strconv.FormatInt(env.Clock.Now().AddDate(0, 1, 0).Unix(), 10)
	for _, n := range c.Nodes {
		x := *n
		x.Transient = map[string]string{}
		maps.Copy(x.Transient, n.Attributes)
		maps.Copy(x.Transient, n.Transient)
		maps.DeleteFunc(x.Transient, func(name, _ string) bool { return cib.IsBookkeeping(name) })
		if !n.Remote {
			p.nodes = append(p.nodes, &x)
		}
	}
	for _, r := range c.Primitives() {
		if name := r.PingAttribute(); name != "" {
			p.assume(name, cmp.Or(r.Params.Get("multiplier"), "1"))
		}
		if r.Top().Promotable {
			p.assume("master-"+r.ID, assumedScore)
		}
	}
	p.folder = path.Join(cmp.Or(env.Getenv("TMPDIR"), "/tmp"), "haobox-check-"+rand.Text())
	err := env.FS.MkdirAll(p.folder, 0o700)
	if err != nil {
		return nil, fmt.Errorf("cannot create a directory for crm_simulate: %w; set TMPDIR", err)
	}
	return p, nil
}

// assume sets an attribute that an agent would set once it runs. That is on all nodes if none has it. Otherwise the
// nodes that were away get the lowest value of the others.
func (p *pacemaker) assume(name, value string) {
	var known []string
	for _, n := range p.nodes {
		for _, key := range slices.Sorted(maps.Keys(n.Transient)) { // old releases add the number of the instance
			if strings.HasPrefix(key, name+":") && n.Transient[name] == "" {
				n.Transient[name] = n.Transient[key]
			}
		}
		if n.Transient[name] != "" {
			known = append(known, n.Transient[name])
		}
	}
	if len(known) > 0 {
		value = slices.MinFunc(known, func(a, b string) int { return cib.Score(a) - cib.Score(b) })
	}
	for _, n := range p.nodes {
		neverTold := len(known) == 0 || !n.Online
		if n.Transient[name] == "" && neverTold {
			n.Transient[name] = value
		}
	}
}

// close removes the temporary folder. It ignores errors: only this user can read what is left.
func (p *pacemaker) close() {
	left, _ := p.env.FS.ReadDir(p.folder)
	for _, f := range left {
		_ = p.env.FS.Remove(path.Join(p.folder, f.Name()))
	}
	_ = p.env.FS.Remove(p.folder)
}

// schedule returns the transition that Pacemaker's scheduler computes for a CIB, and how long crm_simulate took.
func (p *pacemaker) schedule(ctx context.Context, scene []byte) ([]action, time.Duration, error) {
	sum := sha256.Sum256(scene)
	if graph, known := p.known.Load(sum); known {
		return graph.([]action), 0, nil
	}
	name := path.Join(p.folder, rand.Text())
	defer p.env.FS.Remove(name + ".out")
	defer p.env.FS.Remove(name)
	err := p.env.FS.WriteFile(name, scene, 0o600)
	if err != nil {
		return nil, 0, fmt.Errorf("cannot write a file for crm_simulate: %w; set TMPDIR", err)
	}
	var complaint bytes.Buffer
	file := p.env.FS.Path(name)
	result, err := p.env.Runner.Run(ctx, platform.Cmd{
		Path: "crm_simulate", Args: []string{"crm_simulate", "--xml-file", file, "-R", "-Q", "-G", file + ".out"},
		// Version 2.1.5 keeps its working copy in that folder.
		Env:    append(p.env.Environ(), "CIB_shadow_dir="+p.env.FS.Path(p.folder)),
		Stderr: &complaint, Limit: simulateLimit,
	})
	switch {
	case ctx.Err() != nil:
		return nil, 0, errors.New("the check was interrupted, and has changed nothing")
	case err != nil:
		return nil, 0, fmt.Errorf("cannot run crm_simulate: %w; install Pacemaker's command line tools", err)
	case result.TimedOut:
		return nil, 0, fmt.Errorf("crm_simulate has not answered within %v", phrase.Duration(simulateLimit))
	case !result.OK():
		lines := strings.Split(strings.TrimSpace(complaint.String()), "\n")
		return nil, 0, fmt.Errorf(`crm_simulate exited with status %d: %s; try the CIB with "crm_verify -V -x FILE"`,
			result.ExitCode, lines[len(lines)-1])
	}
	text, err := p.env.FS.ReadFile(name + ".out")
	if err != nil {
		return nil, 0, fmt.Errorf("cannot read the answer of crm_simulate: %w", err)
	}
	graph, err := xmldoc.Parse("the answer of crm_simulate", text)
	if err != nil {
		return nil, 0, err
	}
	actions := p.readGraph(graph.Root)
	p.known.Store(sum, actions)
	return actions, result.Elapsed, nil
}

// readGraph returns the actions of a transition graph.
func (p *pacemaker) readGraph(graph *xmldoc.Element) (all []action) {
	for _, synapse := range graph.ChildrenNamed("synapse") {
		var after []string
		for _, trigger := range synapse.Child("inputs").Elements() {
			for _, e := range trigger.Elements() {
				after = append(after, e.Get("id"))
			}
		}
		for _, e := range synapse.Child("action_set").Elements() {
			a := action{
				id: e.Get("id"), verb: e.Get("operation"), after: after,
				instance: instance{resource: e.Child("primitive").Get("id"), node: e.Get("on_node")},
			}
			if p.Resource(a.resource) == nil {
				a.resource, _, _ = strings.Cut(a.resource, ":") // Drop the number of a clone's instance.
			}
			switch {
			case e.Name == "pseudo_event", e.Child("attributes").Get("CRM_meta_stonith_action") == "on":
				a.verb = "" // Pseudo events and unfencing only order the other actions.
			case a.verb == "migrate_from": // This half of a migration runs on the target node.
				a.verb = "start"
			}
			all = append(all, a)
		}
	}
	return all
}

// scene returns the CIB for the next transition: the user's configuration, with a status that describes the simulated
// cluster. Values of the configuration that must not count are disabled by a prefix on their names.
func (c *controller) scene() []byte {
	p := c.pacemaker
	root := xmldoc.NewElement("cib", "validate-with", cmp.Or(p.Doc.Root.Get("validate-with"), "none"),
		"crm_feature_set", featureSet, "admin_epoch", "0", "epoch", "1", "num_updates", "0", "have-quorum", "1")
	configuration := root.Append(p.Configuration.Clone())
	// The cluster is managed, has quorum, and need not look for resources or unfence nodes. The attributes of the
	// nodes are in the status.
	properties := map[string]string{
		"maintenance-mode": "false", "stop-all-resources": "false", "enable-startup-probes": "false",
		"shutdown-lock": "false",
	}
	if !slices.ContainsFunc(p.Primitives(), (*cib.Resource).IsFenceDevice) {
		properties["stonith-enabled"] = "false"
	}
	configuration.Walk(func(e *xmldoc.Element) {
		if e.Name != "nvpair" {
			return
		}
		ofNode := e.Parent.Parent.Name == "node" && e.Parent.Name == "instance_attributes"
		property := e.Parent.Name == "cluster_property_set" && properties[e.Get("name")] != ""
		// provides="unfencing" is how a fence device asks for unfencing.
		replaced := ofNode || property || e.Get("name") == "provides"
		if replaced {
			e.SetAttr("name", "replaced-"+e.Get("name"))
		}
	})
	if settings := configuration.Child("crm_config"); settings != nil {
		pairs(settings.Append(xmldoc.NewElement("cluster_property_set", "id", "haobox-properties")), properties)
	}
	if constraints := configuration.Child("constraints"); constraints != nil {
		p.favour(constraints, c.favoured)
	}
	status := root.Append(xmldoc.NewElement("status"))
	for _, n := range p.nodes {
		if c.off[n.Name] {
			status.Append(xmldoc.NewElement("node_state", "id", n.ID, "uname", n.Name,
				"in_ccm", "false", "crmd", "offline", "join", "down", "expected", "down"))
		} else {
			c.nodeState(status, n)
		}
	}
	return xmldoc.New("", root).Bytes()
}

// pairs adds values to a block.
func pairs(block *xmldoc.Element, values map[string]string) {
	for i, name := range slices.Sorted(maps.Keys(values)) {
		id := block.Get("id") + "-" + strconv.Itoa(i)
		block.Append(xmldoc.NewElement("nvpair", "id", id, "name", name, "value", values[name]))
	}
}

// favour gives each service one point on the nodes of a placement, and each promoted role one more. That breaks ties
// in favour of haobox's choice, and so shows whether Pacemaker regards that choice as equally good.
func (p *pacemaker) favour(constraints *xmldoc.Element, places cib.Placement) {
	done := map[string]bool{} // A service gets its points only once, for its first primitive.
	count, promoted := 0, "Promoted"
	if p.Schema.Before(3, 7) {
		promoted = "Master"
	}
	add := func(r *cib.Resource, node string, more ...string) {
		count++
		attrs := []string{"id", "haobox-" + strconv.Itoa(count), "rsc", r.ID, "node", node, "score", "1"}
		constraints.Append(xmldoc.NewElement("rsc_location", append(attrs, more...)...))
	}
	for _, r := range p.Primitives() {
		service := p.imported.Members[r.ID].Service
		for _, at := range places[r.ID] {
			// In an opt-in cluster, a constraint must not open a node that the resource could not use otherwise.
			if done[service] || !p.Offered(r, p.Node(at.Node)) {
				continue
			}
			add(r.Top(), at.Node)
			if at.Promoted {
				add(r.Top(), at.Node, "role", promoted)
			}
		}
		done[service] = true
	}
}

// nodeState writes an online node with its attributes, and the history of what runs there.
func (c *controller) nodeState(status *xmldoc.Element, n *cib.Node) {
	state := status.Append(xmldoc.NewElement("node_state", "id", n.ID, "uname", n.Name,
		"in_ccm", "true", "crmd", "online", "join", "member", "expected", "member"))
	attributes := maps.Clone(n.Transient)
	delete(attributes, "maintenance")
	if c.standby[n.Name] {
		attributes["standby"] = "on"
	}
	histories := state.Append(xmldoc.NewElement("lrm", "id", n.ID)).Append(xmldoc.NewElement("lrm_resources"))
	for _, r := range c.Primitives() {
		h := c.histories[instance{r.ID, n.Name}]
		if h == nil {
			continue
		}
		entry := histories.Append(xmldoc.NewElement("lrm_resource", "id", r.ID, "class", r.Class, "type", r.Type))
		if r.Provider != "" {
			entry.SetAttr("provider", r.Provider)
		}
		entry.Append(h.last.element(r, "_last_0", c.now))
		if h.failure.call != 0 { // Calls count from 1, so 0 means that nothing has failed.
			entry.Append(h.failure.element(r, "_last_failure_0", c.now))
		}
		for key, count := range h.counts {
			key = r.ID + "#" + key
			attributes["fail-count-"+key] = strconv.Itoa(count)
			attributes["last-failure-"+key] = c.now
		}
	}
	block := state.Append(xmldoc.NewElement("transient_attributes", "id", n.ID))
	pairs(block.Append(xmldoc.NewElement("instance_attributes", "id", "haobox-status-"+n.ID)), attributes)
}

// key names an operation as the fail counts do.
func (o operation) key() string { return fmt.Sprintf("%s_%d", o.action, o.interval.Milliseconds()) }

// element returns an operation of a primitive as the status has it. now is a Unix time.
func (o operation) element(r *cib.Resource, suffix, now string) *xmldoc.Element {
	// A transition key is ACTION:TRANSITION:EXPECTED-STATUS:UUID. Pacemaker sees a failure if rc-code differs from the
	// expected status.
	key := fmt.Sprintf("%d:1:%d:xxxxxxxx-xxxx-xxxx-xxxx-xxxxxxxxxxxx", o.call, o.expected)
	e := xmldoc.NewElement("lrm_rsc_op", "id", r.ID+suffix, "operation", o.action, "operation_key", r.ID+"_"+o.key(),
		"call-id", strconv.Itoa(o.call), "rc-code", strconv.Itoa(o.got), "op-status", "0",
		"interval", strconv.FormatInt(o.interval.Milliseconds(), 10), "last-rc-change", now,
		"transition-key", key, "transition-magic", fmt.Sprintf("0:%d;%s", o.got, key))
	if o.interval == 0 {
		e.SetAttr("op-digest", digest(r))
	}
	return e
}

// digest returns what the history of a primitive has if its parameters have not changed since the start. With
// another one, Pacemaker restarts the resource. It is as crm_simulate 2.1.5 writes it.
func digest(r *cib.Resource) string {
	text, params := " <parameters", r.Params.Map()
	for _, name := range slices.Sorted(maps.Keys(params)) {
		text += " " + name + `="` + xmldoc.Escape(params[name]) + `"`
	}
	var sum [md5.Size]byte
	fips140.WithoutEnforcement(func() { sum = md5.Sum([]byte(text + "/>\n")) }) // It protects nothing.
	return fmt.Sprintf("%x", sum)
}

// monitorInterval returns the interval of the check of a primitive in a role. For one without a check it invents one.
func monitorInterval(r *cib.Resource, promoted bool) time.Duration {
	for _, o := range r.Monitors() {
		if (cib.ParseRole(o.Settings.Get("role")) == cib.Promoted) == promoted {
			return o.Interval
		}
	}
	return time.Hour
}
