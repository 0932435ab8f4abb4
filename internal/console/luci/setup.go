// This file finishes or undoes the setup of nodes that has failed. The failed task is the mark: it cannot be
// dismissed, and goes when its node is a member, or no longer a node.

package luci

import (
	"cmp"
	"encoding/json"
	"errors"
	"fmt"
	"reflect"
	"slices"

	"github.com/haobox/haobox/internal/console/ricci/client"
	"github.com/haobox/haobox/internal/util/access"
	"github.com/haobox/haobox/internal/util/parallel"
	"github.com/haobox/haobox/internal/util/xmldoc"
)

// setup has the choices of the forms Create and Add Nodes.
type setup struct {
	Download      bool `json:"download,omitempty"`
	Reboot        bool `json:"reboot,omitempty"`
	SharedStorage bool `json:"shared_storage,omitempty"`
	OpenFirewall  bool `json:"open_firewall,omitempty"`
	NewCluster    bool `json:"new_cluster,omitempty"`
	// Key is corosync's. The nodes of a new cluster need the same one, also if they come to it at different times.
	Key []byte `json:"key,omitempty"`
}

func setupSection(o setup) *section {
	packages := "local"
	if o.Download {
		packages = "download"
	}
	return &section{Title: "Setup", Fields: []field{
		{Name: "download_pkgs", Label: "Packages", Kind: radio, Value: packages,
			Options: []option{{"download", "Download Packages"}, {"local", "Use Locally Installed Packages"}}},
		{Name: "reboot_nodes", Label: "Reboot Nodes Before Joining Cluster", Kind: checkbox, Value: tick(o.Reboot)},
		{Name: "shared_storage", Label: "Enable Shared Storage Support", Kind: checkbox, Value: tick(o.SharedStorage)},
		{Name: "open_firewall", Label: "Open Cluster Ports in firewalld", Kind: checkbox, Value: tick(o.OpenFirewall)},
	}}
}

// with returns the setup with the choices of a setupSection.
func (o setup) with(s *section) setup {
	o.Download = s.get("download_pkgs").Value == "download"
	o.Reboot, o.SharedStorage = s.get("reboot_nodes").on(), s.get("shared_storage").on()
	o.OpenFirewall = s.get("open_firewall").on()
	return o
}

// setUp starts the task that makes each node a member.
func (r nodeEnrollment) setUp(c *cluster, doc *xmldoc.Document, all []*candidate, o setup) {
	r.failure = forEach(all, func(n *candidate) error { return r.setUpNode(c, doc, n.Name, o, "") })
}

// setUpNode begins at the step with the text from, or else at the first one. If the node does not take the task, that
// leaves a failed one.
func (r nodeEnrollment) setUpNode(c *cluster, doc *xmldoc.Document, name string, o setup, from string) error {
	steps := client.Setup(doc, client.SetupOptions(o))
	steps = steps[max(0, slices.IndexFunc(steps, func(s client.Step) bool { return s.Text == from })):]
	t := c.newTask(r.user.Name, fmt.Sprintf("Creating node %s for cluster %s", name, c.name), steps)
	t.Node, t.Setup = name, &o
	end, err := c.launch(r.Context(), t, c.snapshot().peer(name), steps)
	if err == nil {
		r.api.noteTask(t.ID, end)
	} else {
		t.Error = sentence(err)
		c.s.warn("keep a task", c.store(func(rec *record) { rec.addTask(t) }))
	}
	return err
}

func (t task) unfinished() bool { return t.Setup != nil && t.Error != "" }

// unfinished returns the setups that have failed.
func (s *snapshot) unfinished() []task {
	return slices.DeleteFunc(slices.Clone(s.tasks), func(t task) bool { return !t.unfinished() })
}

// settingUp reports whether a node has a setup that runs or has failed. With "", any node counts.
func (s *snapshot) settingUp(node string) bool {
	return slices.ContainsFunc(s.tasks, func(t task) bool { return t.Setup != nil && t.Node == cmp.Or(node, t.Node) })
}

// dropFinishedSetups ends the mark of nodes that somebody has finished by hand, or has deleted.
func (c *cluster) dropFinishedSetups() {
	state := c.snapshot()
	for _, t := range state.unfinished() {
		if state.member(t.Node) {
			c.s.audit(auditEntry{Cluster: c.name, Action: "Finished outside luci: " + t.Title}, nil)
		} else if state.peer(t.Node) != nil {
			continue
		}
		c.s.warn("forget a task", c.dropTask(t.ID))
	}
}

// setupButtons are the ways out of a failed setup.
func (r buttonMaker) setupButtons(t task) []button {
	return slices.Concat(
		r.ifPermitted(access.ChangeNodes,
			button{Label: "Try Again", Of: t.Node, Style: "primary", Post: r.scope.url("setup", "name", t.Node)}),
		r.offer("Change the Inputs", "setup"), r.giveUpButton(t))
}

// giveUpButton deletes a cluster that has never run. Of one that runs, it deletes the node.
func (r buttonMaker) giveUpButton(t task) []button {
	if r.scope.state.Joined == 0 && r.scope.state.canBeGivenUp() && r.may(access.ChangeNodes) {
		return r.offer("Give Up", "give-up")
	}
	return of(t.Node, r.offer("Give Up", "delete-nodes", "name", t.Node))
}

// canBeGivenUp reports whether Create has failed, and nobody has begun to use the cluster.
func (s *snapshot) canBeGivenUp() bool {
	return s.Services == 0 && slices.ContainsFunc(s.unfinished(), func(t task) bool { return t.Setup.NewCluster })
}

// setupPage tries the failed setups again, or only that of the node "name". With the same choices, each goes on at
// the step that has failed.
func (r memberPages) setupPage() error {
	only := r.URL.Query().Get("name")
	failed := slices.DeleteFunc(r.scope.state.unfinished(), func(t task) bool {
		return t.Node != cmp.Or(only, t.Node)
	})
	p := &page{Title: "Finish the Setup", Tab: "nodes", Lead: "No node has a setup that has failed."}
	if len(failed) == 0 {
		return r.show(p)
	}
	s := setupSection(*failed[0].Setup)
	p.Lead = "With other choices, each node that has failed begins again at the first step."
	p.Form = &form{Sections: []*section{s}, Button: "Continue", Back: r.scope.url("nodes")}
	if r.scope.state.canBeGivenUp() && r.may(access.RemoveCluster) {
		p.Lead += " Other names or nodes need a clean start."
		p.Buttons = r.buttons.offer("Change Names or Nodes", "give-up")
	}
	return r.serveForm(p, func() (string, error) {
		var names []string
		for _, t := range failed {
			names = append(names, t.Node)
		}
		r.action = "Try the setup again: " + list(names)
		if err := r.record(r.enrolDetails(p.Form, nil)...); err != nil {
			return "", err
		}
		key, err := r.enrollment.keyInUse()
		if err != nil {
			return "", err
		}
		r.failure = errors.Join(parallel.Run(len(failed), func(i int) error {
			t := failed[i]
			o, from := t.Setup.with(s), t.Steps[t.Step]
			if !reflect.DeepEqual(o, *t.Setup) {
				from = ""
			}
			if key != nil && !slices.Equal(key, o.Key) {
				o.Key, from = key, ""
			}
			return r.enrollment.setUpNode(r.scope.c, r.scope.state.conf.Doc, t.Node, o, from)
		})...)
		return r.scope.url("nodes"), nil
	})
}

// keyInUse returns the key of the members, or nil. Somebody may have changed it since a setup has failed.
func (r nodeEnrollment) keyInUse() ([]byte, error) {
	if !r.scope.state.status.Member {
		return nil, nil
	}
	key, err := r.scope.state.contact.client.Key(r.Context())
	if errors.Is(err, client.ErrUnsupported) {
		return nil, nil
	}
	return key, err
}

// createInputs is what somebody has typed into the form Create, but for the passwords.
type createInputs struct {
	Name  string `json:"name"`
	Nodes []Node `json:"nodes"`
	Setup setup  `json:"setup"`
}

// earlierInputs returns what giveUp has put into the address, or those of an empty form. They are sealed, so that no
// link can choose the hosts that get a password.
func (r memberPages) earlierInputs() createInputs {
	var in createInputs
	if text, ok := r.s.unseal("create", r.URL.Query().Get("inputs")); ok && json.Unmarshal([]byte(text), &in) == nil {
		return in
	}
	return createInputs{Nodes: make([]Node, 2)}
}

// giveUp undoes a Create that has failed, and opens its form again.
func (r memberPages) giveUp() error {
	if !r.may(access.ChangeNodes) { // as for the deletion of all nodes
		return errForbidden
	}
	if !r.scope.state.canBeGivenUp() {
		return errors.New("only a new cluster without services can be given up; delete nodes on the Nodes tab")
	}
	if slices.ContainsFunc(r.scope.state.tasks, func(t task) bool { return t.Error == "" }) {
		return errors.New("a node is still at work; wait until its task has ended")
	}
	names, word := nodeNames(r.scope.state.conf.Doc), ""
	if r.scope.state.Joined > 0 {
		word = r.scope.c.name
	}
	if !r.confirmed(word) {
		return r.confirm(&page{Title: "Give up " + r.scope.c.name + "?", Tab: "nodes",
			Form: &form{Button: "Give Up and Clean Up", Back: r.scope.url("nodes"),
				Intro: "The cluster stops on " + list(names) + ". The nodes lose its configuration and key, " +
					"and luci forgets it. Installed packages stay. You can then create it again."}}, word)
	}
	r.action = "Give up the cluster"
	if err := r.record("its nodes are " + list(names)); err != nil {
		return err
	}
	in := createInputs{Name: r.scope.c.name, Setup: *r.scope.state.unfinished()[0].Setup}
	in.Setup.Key = nil
	for _, p := range r.scope.state.peers {
		in.Nodes = append(in.Nodes, Node{Name: p.Name, Host: p.Host, Port: p.Port})
	}
	next := "/cluster/"
	if r.may(access.CreateCluster) {
		next = address("/create", "inputs", r.s.seal("create", string(must(json.Marshal(in)))))
	}
	if err := r.enrollment.purge(names); err != nil {
		return err
	}
	return r.unregisterCluster(next)
}
