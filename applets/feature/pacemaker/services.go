// This file turns the services into Pacemaker's primitives, groups and clones.
//
// A part is what a constraint can name: a primitive, a group, or a clone of one of these. Most services become one
// part. A service is split into several where it has a <promote>, or where only some of its resources can be promoted.
// Whatever has no equivalent becomes a note, which is a comment in the output.
//
// A service that runs on several nodes has Instances, and becomes a clone. Another service can promote one of those
// instances with a <promote> among its resources, which becomes the promoted role of the clone. The model is
// Pacemaker's configuration, before it is printed.

package pacemaker

import (
	"cmp"
	"fmt"
	"path"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/haobox/haobox/applets/rgmanager/agents"
	"github.com/haobox/haobox/applets/rgmanager/catalog"
	"github.com/haobox/haobox/conf/config"
	"github.com/haobox/haobox/conf/resource"
)

// retryAfter is the failure-timeout of an instance that is not restarted at once: rgmanager tries it again after a
// minute.
const retryAfter = "60s"

// service is a service or a virtual machine of cluster.conf on its way into the model.
type service struct {
	Node *resource.Node
	resource.Service
	resource.Relations
	// members are its resources, in the order of a start.
	members []*resource.Node
	// promoter is the service whose <promote> names this one, or nil.
	promoter *service
	// steps are what Pacemaker starts for it, in that order: its parts, and the roles of other services.
	steps []step
	parts []*part
	// keptAtStart are the conditions of prefer_at_start that the model has so far.
	keptAtStart []resource.Condition
}

func (s *service) id() string { return s.Node.ID() }

// translation makes the model of the services.
type translation struct {
	*exporter
	set *resource.Set
	// builtin has the resource types with the defaults of the agents, not those of <resource-defaults>.
	builtin resource.Rules
	// agents are the resource types for which haobox has an OCF agent.
	agents []agents.Kind
	// kept are the services that are exported, and byID has the same.
	kept []*service
	byID map[string]*service
	// ordered has the orders of the model, without their IDs.
	ordered map[order]bool
	// primitiveIDs has the id of each resource.
	primitiveIDs map[*resource.Node]string
}

// services adds everything but the fencing to the model.
func (x *exporter) services() {
	set, faulty := x.conf.Services(resource.Builtin())
	for _, f := range faulty {
		x.note("%s is left out: %s", f.ID, x.conf.Redactor().Text(f.Why.Message()))
	}
	t := translation{
		exporter: x, set: set, builtin: resource.Builtin(), agents: catalog.Kinds(), byID: map[string]*service{},
		ordered: map[order]bool{}, primitiveIDs: map[*resource.Node]string{},
	}
	for _, r := range x.all { // The fence devices already have their ids, which no other resource may take.
		x.ids.claim(r.name)
	}
	t.choose()
	// Turn maintenance mode on. Otherwise Pacemaker would start each resource before it knows its constraints, and
	// while haobox still runs it. This property is set after the fence devices, because crmsh 5 refuses every other
	// change until the cluster has one.
	if len(t.kept) > 0 {
		t.properties.add("maintenance-mode", "true")
	}
	// Agents see the id of their primitive, and name files and promotion scores after it. So the primitives choose
	// their ids before the groups and clones do.
	for _, s := range t.kept {
		for _, n := range s.members {
			if n.Promotes() == "" {
				t.primitiveIDs[n] = x.ids.claim(primitiveNames(n)...)
			}
		}
	}
	for _, s := range t.kept {
		t.split(s)
	}
	for _, s := range t.kept {
		t.chain(s) // It ties the parts of a service together, and may name those of another one.
	}
	for _, s := range t.kept {
		t.guard(s)  // Only an instance with a promotion score may be promoted.
		t.place(s)  // It adds the failover domain and the conditions.
		t.relate(s) // It adds the dependencies between services.
	}
	t.addNodes()
	t.noteSections()
}

// find returns a service that is exported, or nil.
func (t *translation) find(id string) *service { return t.byID[id] }

// choose keeps the services that Pacemaker can run. One that lacks a part, or something it needs, is worse than none.
func (t *translation) choose() {
	for _, top := range t.set.Tree {
		s := &service{Node: top, Service: top.Service(), Relations: t.set.Relations(top)}
		s.members = membersOf(top)
		t.kept = append(t.kept, s)
		t.byID[s.id()] = s
	}
	t.dropObstructed()
	for _, s := range t.kept {
		for _, id := range s.Promotes {
			t.find(id).promoter = s // It exists: obstacle has dropped each service that needs a missing one.
		}
	}
}

// membersOf returns the resources of a service in the order of a start. Its walk only visits them, and runs no agent.
func membersOf(top *resource.Node) (members []*resource.Node) {
	resource.OperateNode(resource.Validate, top, resource.Shell{Run: func(c resource.Call) int {
		if c.Node.Resource.Rule.Type != "service" {
			members = append(members, c.Node)
		}
		return 0
	}})
	return members
}

// dropObstructed removes the services that cannot be exported, always the first of them that is left.
func (t *translation) dropObstructed() {
	neededBy := map[string][]int{} // These are indexes of t.kept, as far as the loop has got.
	for i, s := range t.kept {
		for _, id := range s.needs() {
			neededBy[id] = append(neededBy[id], i)
		}
		// An earlier service may need a dropped one, and is then checked again.
		for todo := []int{i}; len(todo) > 0; {
			x := t.kept[todo[0]]
			todo = todo[1:]
			if t.find(x.id()) == nil {
				continue
			}
			if why := t.obstacle(x); why != "" {
				t.note("%s is left out: %s", x.id(), why)
				delete(t.byID, x.id())
				todo = append(todo, neededBy[x.id()]...)
				slices.Sort(todo)
			}
		}
	}
	t.kept = slices.DeleteFunc(t.kept, func(s *service) bool { return t.find(s.id()) == nil })
}

// obstacle says why a service cannot be exported, or returns "".
func (t *translation) obstacle(s *service) string {
	for _, n := range s.members {
		typ := n.Resource.Rule.Type
		switch {
		case n.Synchronous():
			return n.ID() + " works only with rgmanager; Pacemaker has the agents pgsqlms and pgsql"
		case !slices.ContainsFunc(t.agents, func(k agents.Kind) bool { return k.Type == typ }):
			return "haobox has no OCF agent for " + n.ID() + "; write it as <ocf> with an agent of Pacemaker"
		case n.Resource.Refs > 1 && !n.Traits().PathFromParent:
			return n.ID() + " is used more than once, which Pacemaker cannot do; put it into a clone"
		}
	}
	for _, id := range s.needs() {
		if t.find(id) == nil {
			return "it needs " + id + ", which is left out"
		}
	}
	for _, id := range s.Promotes {
		if len(t.find(id).Node.Promotables()) == 0 {
			return id + " has nothing to promote"
		}
	}
	if t.scores(s).total >= infinity/2 { // Pacemaker adds further scores, and the sum must stay finite.
		return "it has more preferences than Pacemaker's scores can rank"
	}
	return ""
}

// needs returns the services without which s does not run.
func (s *service) needs() []string {
	all := slices.Concat(s.Promotes, s.Depend)
	for _, c := range s.Require {
		if c.Service != "" && !c.Not {
			all = append(all, c.Service)
		}
	}
	return all
}

// primitiveNames returns the ids that a resource would like, the best first.
func primitiveNames(n *resource.Node) []string {
	name, typ := n.Resource.Name(), n.Resource.Rule.Type
	if typ == "ip" {
		address, _, _ := strings.Cut(name, "/")
		return []string{"ip-" + address}
	}
	return []string{name, typ + "-" + name}
}

// split makes the parts of a service. A part ends at a <promote>, and Pacemaker promotes all of a clone or nothing.
func (t *translation) split(s *service) {
	var promotables []*resource.Node
	if s.promoter != nil {
		promotables = s.Node.Promotables()
	}
	var p *part
	for _, n := range s.members {
		if n.Promotes() != "" {
			s.steps = append(s.steps, step{of: n.Promotes()})
			p = nil
			continue
		}
		promotable := slices.Contains(promotables, n)
		if p == nil || p.promotable != promotable {
			p = &part{promotable: promotable}
			s.steps = append(s.steps, step{part: p})
			s.parts = append(s.parts, p)
		}
		p.members = append(p.members, t.primitive(s, n, p))
	}
	if len(s.members) == 0 { // others may depend on it, and a group cannot be empty
		check := operation{name: "monitor", attrs: args{{Name: "interval", Value: "60s"}}}
		p = &part{members: []*primitive{
			{id: t.ids.claim(s.Node.Resource.Name()), agent: "ocf:pacemaker:Dummy", operations: []operation{check}},
		}}
		s.steps, s.parts = []step{{part: p}}, []*part{p}
	}
	for _, p := range s.parts {
		t.wrap(s, p)
	}
	if len(s.Uses) > 0 && len(s.parts) > 0 { // The first primitive stands for what the whole service uses.
		s.parts[0].members[0].utilization = amounts(s.Uses)
	}
	t.noteDifferences(s)
	t.parts = append(t.parts, s.parts...)
}

// wrap gives a part its group, its clone and its meta attributes. A part has at least one member, and only a service
// with a promoter has promotable parts.
func (t *translation) wrap(s *service, p *part) {
	name := s.Node.Resource.Name()
	groupKeepsName := len(s.parts) == 1 && p.members[0].id != name // The group gets the name of the service.
	switch {
	case s.Instances != 0:
		p.clone = t.ids.claim(name, name+"-clone")
		if len(p.members) > 1 {
			p.group = t.ids.claim(name + "-group")
		}
		p.meta.add("interleave", "true")
		if s.Instances != resource.AllInstances {
			p.meta.add("clone-max", strconv.Itoa(s.Instances))
		}
	case len(p.members) > 1 || groupKeepsName:
		p.group = t.ids.claim(name, name+"-group")
	}
	if p.notify {
		p.meta.add("notify", "true")
	}
	if p.promotable {
		p.meta.add("promotable", "true")
		if most := s.promoter.Instances; most == resource.AllInstances {
			p.meta.add("promoted-max", strconv.Itoa(len(t.conf.Nodes)))
		} else if most > 1 {
			p.meta.add("promoted-max", strconv.Itoa(most))
		}
	}
	switch {
	case !s.Autostart:
		p.meta.add("target-role", "Stopped")
	case p.promotable && !s.promoter.Autostart:
		p.meta.add("target-role", unpromoted)
	}
	if s.Priority > 0 {
		// Our priorities go from 1, the most important, to 100. Pacemaker puts the highest number first.
		p.meta.add("priority", strconv.Itoa(max(101-s.Priority, 1)))
	}
	if stay := t.scores(s).stay; stay > 0 {
		p.meta.add("resource-stickiness", strconv.Itoa(stay))
	}
	p.meta = append(p.meta, s.limit(s.Node).meta()...)
	// A primitive without a group or a clone takes the meta attributes of the part, unless it has its own values.
	if p.id() == p.members[0].id {
		own := &p.members[0].meta
		for _, a := range p.meta {
			if !slices.ContainsFunc(*own, func(b config.Arg) bool { return a.Name == b.Name }) {
				*own = append(*own, a)
			}
		}
	}
}

// limit says how many failures make a resource leave its node, 0 for none, and when they are forgotten.
type limit struct {
	failures int
	expire   string
}

func (l limit) meta() (all args) {
	if l.failures > 0 {
		all.add("migration-threshold", strconv.Itoa(l.failures))
	}
	if l.expire != "" {
		all.add("failure-timeout", l.expire)
	}
	return all
}

// limit returns the limit of the service, or of one of its resources. Pacemaker leaves a node at the failure that
// reaches the limit, so the limit is one more than the restarts that cluster.conf allows. A resource without recovery
// settings of its own has the limit of its parent.
//
// An Independent resource is restarted in place, and a NonCritical one is also Independent. The top of a service is
// neither, so such a resource always has a parent.
func (s *service) limit(n *resource.Node) (l limit) {
	restartsService := n.Recovery == resource.RecoverRestart && !n.Independent
	restartsInPlace := n.Independent && !n.NonCritical
	switch {
	case n.Recovery == resource.RecoverRelocate && !n.NonCritical: // It moves the service after its own restarts.
		l.failures = n.MaxRestarts + 1
	case restartsService && s.Recovery == resource.RecoverRelocate: // Its own policy overrides that of the service.
		return s.restartLimit()
	case restartsInPlace && n.MaxRestarts == 0:
		return l // it is restarted in place forever
	case n.NonCritical: // It is given up after its restarts.
		l.failures = n.MaxRestarts + 1
	case n.Independent: // One failure of the parent takes MaxRestarts+1 failures of this resource.
		l.failures = min((n.MaxRestarts+1)*s.limit(n.Parent).failures, infinity)
	case n != s.Node: // The cases below are for the service as a whole.
		return s.limit(n.Parent)
	case s.Recovery == resource.RecoverRelocate && s.Instances != 0, s.isSensor():
		return limit{1, retryAfter} // The instance stops at its first failure, and is tried again later.
	case s.Recovery == resource.RecoverRelocate:
		return limit{failures: 1}
	default:
		return s.restartLimit()
	}
	if n.RestartWindow > 0 && n.RestartWindow < neverExpires {
		l.expire = seconds(int(n.RestartWindow / time.Second))
	}
	return l
}

// neverExpires is the __restart_expire_time that stands for no failure-timeout.
const neverExpires = 365 * 24 * time.Hour

// restartLimit returns the limit of the policy restart.
func (s *service) restartLimit() (l limit) {
	if s.MaxRestarts > 0 {
		l.failures = s.MaxRestarts + 1
	}
	if s.RestartExpire > 0 {
		l.expire = seconds(s.RestartExpire)
	}
	return l
}

// onFail has the policies that Pacemaker expresses by on-fail.
var onFail = map[resource.Recovery]string{resource.RecoverDisable: "stop", resource.RecoverFence: "fence"}

// recoveryOf returns the recovery policy that answers the first failure of a resource, or "" for a restart in place.
func (s *service) recoveryOf(n *resource.Node) resource.Recovery {
	ownsPolicy := n.Recovery != "" && !n.NonCritical
	switch {
	case n == s.Node:
		return s.Recovery
	case ownsPolicy && n.MaxRestarts == 0:
		return n.Recovery
	case n.Independent:
		return ""
	}
	return s.recoveryOf(n.Parent)
}

// isSensor reports whether the service only says which nodes reach the network.
func (s *service) isSensor() bool {
	other := func(n *resource.Node) bool { return n.Resource.Rule.Type != "ping" }
	return s.Instances != 0 && !slices.ContainsFunc(s.members, other)
}

// within reports whether a resource, or one above it, has a trait.
func within(n *resource.Node, has func(*resource.Node) bool) bool {
	if n == nil {
		return false
	}
	return has(n) || within(n.Parent, has)
}

func isIndependent(n *resource.Node) bool { return n.Independent }
func isNonCritical(n *resource.Node) bool { return n.NonCritical }

// primitive makes the primitive of a resource for the part in. It sets in.notify if the agent wants notifications.
func (t *translation) primitive(s *service, n *resource.Node, in *part) *primitive {
	p := &primitive{id: t.primitiveIDs[n], agent: "ocf:haobox:" + n.Resource.Rule.Type}
	get := n.Get
	var actions []string
	switch typ := n.Resource.Rule.Type; {
	case typ == "ocf":
		a, _ := resource.ParseOCFAgent(get("agent")) // A malformed one starts neither here nor under Pacemaker.
		p.agent, p.params = "ocf:"+a.Provider+":"+a.Type, ocfParams(n)
		if s.Instances != 0 && t.notifies(a) {
			in.notify = true
			actions = append(actions, resource.ActionNotify)
		}
	case typ == "systemd":
		p.agent = "systemd:" + get("unit")
	case typ == "script" && path.Dir(get("file")) == "/etc/init.d":
		p.agent = "lsb:" + path.Base(get("file"))
	default:
		p.params = t.nativeParams(n, p.id)
	}
	if in.promotable {
		actions = append(actions, resource.ActionPromote, resource.ActionDemote)
	}
	isWholeService := n == s.Node && !n.HasChildren()
	if isWholeService && n.Resource.Rule.HasAction("migrate") {
		p.meta.add("allow-migrate", "true")
		actions = append(actions, "migrate_to", "migrate_from")
	}
	for _, name := range append([]string{"start", "stop"}, actions...) {
		p.operations = append(p.operations, t.operation(s, n, name))
	}
	p.operations = append(p.operations, t.monitors(s, n, in.promotable)...)
	if l := s.limit(n); l != s.limit(s.Node) {
		// Without a threshold of its own, the primitive would inherit that of its group or clone.
		l.failures = cmp.Or(l.failures, infinity)
		p.meta = append(p.meta, l.meta()...)
	}
	if within(n, isNonCritical) {
		p.meta.add("critical", "false")
	}
	t.hideParams(n, p)
	return p
}

// notifies reports whether an agent wants notifications. Of one that is not installed here, we must assume it.
func (t *translation) notifies(a resource.OCFAgent) bool {
	if t.OCF == nil {
		return true
	}
	rule := t.OCF(a)
	return rule == nil || rule.HasAction(resource.ActionNotify)
}

// ocfParams returns the attributes of an <ocf> that are meant for its agent. They are those that <ocf> itself does not
// declare.
func ocfParams(n *resource.Node) (all args) {
	for _, v := range n.Values() {
		if n.Resource.Rule.Param(v.Name) == nil {
			all.add(strings.TrimPrefix(v.Name, resource.OCFPrefix), v.Value)
		}
	}
	return all
}

// nativeParams returns the parameters for one of haobox's own agents, without those that the agent finds out by
// itself. Inherited values are written out, because Pacemaker has no resource tree to inherit from.
func (t *translation) nativeParams(n *resource.Node, id string) (all args) {
	rules := t.builtin
	for _, v := range n.Values() {
		p := rules.Find(n.Resource.Rule.Type).Param(v.Name) // Only an <ocf> has values that its type does not declare.
		ofWholeService := n.Parent == nil && v.Name != "name"
		switch {
		case v.Value == "", v.Value == p.Default, p.Inherit == "service%name":
			continue
		case v.Value == "0" && slices.Contains([]string{"nfslock", "use_cache"}, v.Name): // the defaults of a service
			continue
		case v.Name == "name" && v.Value == id:
			continue
		case ofWholeService && rules.Find("service").Param(v.Name) != nil:
			continue // the policy of a virtual machine
		}
		all.add(v.Name, v.Value)
	}
	return all
}

// hideParams replaces the secrets of a primitive.
func (t *translation) hideParams(n *resource.Node, p *primitive) {
	for i, a := range p.params {
		if t.conf.Redactor().OnlyPasswords().Value(n.Resource.Rule.Type, a.Name, a.Value) == a.Value {
			continue
		}
		if t.Secrets {
			t.note("WARNING: %s of %s is in this text, and ends up in the CIB.", a.Name, n.ID())
			continue
		}
		p.params[i].Value = t.placeholder(p.id, a.Name)
		t.note("%s stands for %s of %s, which is left out because it may hold a password.",
			variable(p.id, a.Name), a.Name, n.ID())
	}
}

func seconds(n int) string { return strconv.Itoa(n) + "s" }

// timeout returns the limit of an action under Pacemaker, which has one for each.
func (t *translation) timeout(n *resource.Node, a resource.Action) string {
	if n.EnforceTimeouts && a.Timeout > 0 {
		return seconds(a.Timeout)
	}
	t.note("Pacemaker aborts each action at its timeout. " +
		"Without __enforce_timeouts the timeouts in cluster.conf were only hints: check them.")
	if v, _ := n.Value(a.Name + "_timeout"); n.Resource.Rule.Type == "systemd" {
		a.Timeout = max(a.Timeout, resource.ParseTime(v))
	}
	return seconds(a.OCFTimeout())
}

// operation returns an operation that is not repeated.
func (t *translation) operation(s *service, n *resource.Node, name string) operation {
	ours, _, _ := strings.Cut(name, "_") // Both migrate_to and migrate_from are our action migrate.
	a := resource.Action{Name: ours}
	if i := slices.IndexFunc(n.Actions, func(a resource.Action) bool { return a.Name == ours }); i >= 0 {
		a = n.Actions[i]
	}
	op := operation{name: name, attrs: args{{Name: "interval", Value: "0s"}}}
	op.attrs.add("timeout", t.timeout(n, a))
	if name == "stop" && !s.HardRecovery {
		op.attrs.add("on-fail", "block") // Pacemaker would fence
	}
	return op
}

// monitors returns the checks. Pacemaker tells them apart by their intervals, so each gets its own.
func (t *translation) monitors(s *service, n *resource.Node, promotable bool) (all []operation) {
	roles, taken := []string{""}, map[int]bool{}
	if promotable {
		roles = []string{promoted, unpromoted}
	}
	for _, a := range n.Actions {
		if a.Name != "status" || a.Interval == 0 {
			continue
		}
		if t.conf.RM.StatusPollSet {
			a.Interval = max(a.Interval, int(t.conf.RM.StatusPollInterval/time.Second))
		}
		level, _ := n.Value("check_level")
		for _, role := range roles {
			for taken[a.Interval] {
				a.Interval++
			}
			taken[a.Interval] = true
			op := operation{name: "monitor", level: cmp.Or(a.Depth, resource.Atoi(level))}
			op.attrs.add("interval", seconds(a.Interval))
			op.attrs.add("timeout", t.timeout(n, a))
			op.attrs.add("role", role)
			op.attrs.add("on-fail", onFail[s.recoveryOf(n)])
			all = append(all, op)
		}
	}
	return all
}

// noteDifferences says what Pacemaker does in another way for a service.
func (t *translation) noteDifferences(s *service) {
	say := func(applies bool, format string, args ...any) {
		if applies {
			t.note("%s: %s", s.id(), fmt.Sprintf(format, args...))
		}
	}
	say(s.Exclusive > 0, "exclusive has no equivalent; give it a node's whole capacity")
	say(s.Recovery == resource.RecoverRestartDisable,
		"after its last restart Pacemaker moves it, and does not disable it")
	say(len(s.parts) == 0 && len(s.Uses) > 0, "uses has no equivalent for a role")
	say(len(s.needs()) > 0 && s.DependMode == resource.DependHard,
		`when what it needs restarts, Pacemaker may keep it on its node, as with depend_mode="ordered"`)
	say(len(s.parts) == 0, "it has become the promoted role, which follows the recovery policy of its instances")
	for i, n := range s.members {
		say(n.MaxFailures > 0, "__max_failures of %s has no equivalent: the first failure counts", n.ID())
		say(n.Traits().BindsAddresses,
			"%s listens where its own configuration says, and no longer on the addresses of the service", n.ID())
		outside := func(m *resource.Node) bool { return !within(m, func(a *resource.Node) bool { return a == n }) }
		say(n.Independent && slices.ContainsFunc(s.members[i:], outside),
			"a failure of %s also stops everything that starts after it", n.ID())
		if i > 0 && !within(n, isIndependent) {
			t.note("After a failure Pacemaker restarts a resource and those after it, not the whole service.")
		}
		if s.limit(n).failures > 0 && s.limit(n).expire == "" {
			t.note("A resource that has left a node after failures returns there only after a cleanup.")
		}
	}
}

func amounts(list []resource.Amount) (all args) {
	for _, a := range list {
		all.add(a.Name, strconv.FormatInt(a.Count, 10))
	}
	return all
}

// addNodes adds the attributes and the capacities of the nodes.
func (t *translation) addNodes() {
	for _, n := range t.conf.Nodes {
		capacity, _ := resource.ParseAmounts(n.Capacity) // the validator reports it
		if len(capacity) > 0 || len(n.Attributes) > 0 {
			t.model.nodes = append(t.model.nodes, node{n.Name, n.ID, n.Attributes, amounts(capacity)})
		}
	}
	if slices.ContainsFunc(t.kept, func(s *service) bool { return len(s.Uses) > 0 }) {
		t.properties.add("placement-strategy", "utilization")
		t.note("Pacemaker may stop or move a resource to make room for one with a higher priority.")
	}
}

// noteSections names the other sections of the file that Pacemaker does not get.
func (t *translation) noteSections() {
	root := t.conf.Doc.Root
	if t.conf.Qdevice != nil {
		t.note("<qdevice> belongs to corosync.conf: keep that file, and enable corosync-qdevice.service")
	}
	if t.conf.Quorumd != nil {
		t.note("<quorumd> has no equivalent: use corosync's quorum device, or sbd")
	}
	for _, e := range slices.Concat(root.Elements(), root.Child("rm").Elements()) {
		if slices.Contains([]string{"events", "alerts", "alert"}, e.Name) {
			t.note("<%s> is left out: Pacemaker's alerts and rules work differently", e.Name)
		}
	}
	for _, s := range t.kept {
		if h := s.Node.HealthCheck(); h.Configured() {
			t.note("the health check of %s (%v) is left out: Pacemaker only runs the agents' monitors", s.id(), h)
		}
	}
	if t.conf.RM.Disabled && len(t.kept) > 0 {
		t.note("<rm> is disabled, but its services are exported")
	}
}
