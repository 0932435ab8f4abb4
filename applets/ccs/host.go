// This file has the parts of ccs that talk to ricci, the agent on each node. "--sync --activate" has these steps:
//  1. approve asks all nodes whether they accept the new file, and runs the preflight: a member of the running cluster
//     checks whether the file would work on all nodes.
//  2. sync stores the file on the nodes that have answered.
//  3. sync has the running cluster activate the file.
//
// t.set and t.has know the options by their long names: -h is "host", and -i is "ignore".

package ccs

import (
	"cmp"
	"errors"
	"fmt"
	"strings"

	"github.com/haobox/haobox/applets/ricci"
	"github.com/haobox/haobox/applets/ricci/client"
	"github.com/haobox/haobox/conf/config"
	"github.com/haobox/haobox/internal/cluster/configapply"
	"github.com/haobox/haobox/internal/util/exit"
	"github.com/haobox/haobox/internal/util/xmldoc"
	"github.com/haobox/haobox/platform/argv"
)

// host returns the host that -h names, or else localhost.
func (t *tool) host() string {
	if h := t.set["host"]; h != "" {
		return h
	}
	return "localhost"
}

// ricci returns the one client of this call, and points it at the cluster that conf describes. With --usealt, the
// client also tries the alternate node names in conf. If conf is nil, the client is for the host of -h, whichever
// cluster that host belongs to.
//
// The client is shared, so each call replaces the choice of the call before: use the result at once.
func (t *tool) ricci(conf *xmldoc.Document) *client.Dialer {
	c := t.client
	if c == nil {
		argv.Hide(t.set["password"])
		c = &client.Dialer{
			Env: t.env, Password: t.set["password"], Debug: t.has("debug"), Fingerprints: t.fingerprints,
		}
		t.client = c
	}
	c.Cluster = ""
	if conf != nil {
		c.Cluster = cmp.Or(config.NameOf(conf), "a cluster without a name")
		if t.source != nil {
			// conf comes from a host, which could list nodes of another cluster in it. The requests now name that
			// host, so that such nodes refuse them.
			c.Follow(t.ctx, t.source, nodes(conf))
		}
	}
	if t.has("usealt") && conf != nil {
		all := config.Decode(conf)
		c.Alternate = func(host string) (out []string) {
			if n := all.Node(host); n != nil && n.AltName != nil {
				out = append(out, n.AltName.Name)
			}
			return out
		}
	}
	return c
}

func (t *tool) session() (*client.Session, error) {
	s, err := t.ricci(nil).Open(t.ctx, t.host())
	if err != nil {
		return nil, fail("ccs: %v", err)
	}
	return s, nil
}

// openHost returns the store for the cluster.conf of the host of -h. replaces says that the command overwrites that
// file, so a file that ricci cannot read counts as missing.
func (t *tool) openHost(replaces bool) (*store, error) {
	s, err := t.session()
	if err != nil {
		return nil, err
	}
	t.source = s
	return &store{
		name: "the cluster.conf of " + s.Host, close: s.Close,
		read: func() (*xmldoc.Document, error) {
			doc, err := s.Config()
			var failed *ricci.FunctionError
			if replaces && errors.As(err, &failed) {
				return nil, nil
			} else if err != nil {
				return nil, fail("ccs: %v", err)
			}
			return doc, nil
		},
		write: func(old, next *xmldoc.Document) error {
			more := t.changeCluster()
			if old != nil {
				more = append(more, ricci.Int(ricci.Replaces, config.Decode(old).Version))
			}
			return t.setConfig(s, next, more)
		},
	}, nil
}

// changeCluster returns the variable that lets the host of -h accept the file of another cluster, if -i was given. The
// nodes that get the file through --sync never get this variable.
func (t *tool) changeCluster() []ricci.Var {
	if t.has("ignore") {
		return []ricci.Var{ricci.Bool(ricci.ChangeCluster, true)}
	}
	return nil
}

// send carries out --setconf: it stores next on the host of -h, whatever file that has.
func (t *tool) send(_, next *xmldoc.Document) error {
	s, err := t.session()
	if err != nil {
		return err
	}
	defer s.Close()
	return t.setConfig(s, next, t.changeCluster())
}

// setConfig stores a file on a host. It warns of what the preflight finds, except with --sync, where approve does.
func (t *tool) setConfig(s *client.Session, doc *xmldoc.Document, more []ricci.Var) error {
	if err := s.SetConfig(doc, more...); err != nil {
		return fail("ccs: %v", err)
	}
	if !t.has("sync") {
		// If the preflight cannot run, only warnings are lost: the activation runs its own preflight.
		problems, _ := s.Preflight(doc)
		t.warnOf(problems)
	}
	return nil
}

func (t *tool) warnOf(problems []string) {
	for _, problem := range problems {
		t.warn("%s%s", configapply.Unactivatable, problem)
	}
}

// preflight has a member try a file on all nodes. A problem is a refusal with --activate, and otherwise a warning.
func (t *tool) preflight(doc *xmldoc.Document, checks configapply.CheckResults) error {
	members := checks.RunningAnotherFile()
	if members == nil { // No running cluster would change.
		return nil
	}
	var problems []string
	// Any member will do. If the preflight cannot run, ccs continues: the activation runs its own preflight.
	_ = t.ricci(doc).With(t.ctx, members[0], func(s *client.Session) (err error) {
		problems, err = s.Preflight(doc)
		return err
	})
	switch {
	case problems == nil || !t.has("activate"):
		t.warnOf(problems)
	case t.has("ignore"):
		t.client.Force = true // The activation in sync repeats the preflight, and must ignore its problems too.
		t.warn("warning: %s", strings.Join(problems, "; "))
	default:
		return fail("ccs: nothing was changed, because %s; or use -i to activate it anyway",
			strings.Join(problems, "; "))
	}
	return nil
}

func nodes(doc *xmldoc.Document) []string { return configapply.NodeNames(config.Decode(doc)) }

// report prints why something failed on hosts, and returns the number of those.
func (t *tool) report(errs []error) (failed int) {
	for _, err := range errs {
		if err != nil {
			t.warn("%v", err)
			failed++
		}
	}
	return failed
}

// approve asks all nodes about a configuration before any of them gets it. It returns those that answer.
func (t *tool) approve(doc *xmldoc.Document) (hosts []string, err error) {
	all := nodes(doc)
	checks := configapply.CheckOn(t.ctx, t.ricci(doc), all, doc)
	unreached := t.report(checks.Errors)
	needsAllNodes := t.has("activate") && !t.has("ignore")
	switch {
	case checks.Refusal() != nil:
		return nil, fail("ccs: nothing was changed, because %v", checks.Refusal())
	case unreached > 0 && needsAllNodes:
		return nil,
			fail("ccs: nothing was changed, because %d of %d nodes could not be reached: fix that, "+
				"or use -i to continue without them", unreached, len(all))
	}
	if err := t.preflight(doc, checks); err != nil {
		return nil, err
	}
	for _, line := range checks.Notes() {
		t.warn("%s", line)
	}
	return checks.Reached(), nil
}

// sync sends a configuration to hosts, and with --activate has the running cluster use it.
func (t *tool) sync(doc *xmldoc.Document, hosts []string) error {
	conf := config.Decode(doc)
	stored, errs := configapply.StoreOn(t.ctx, t.ricci(doc), hosts, doc)
	unreached := len(conf.Nodes) - len(hosts)
	failed := t.report(errs) + unreached
	if !t.has("activate") {
		return exitForHosts(failed)
	}
	if failed > 0 && !t.has("ignore") {
		return fail("ccs: version %d was not activated, because %d of %d nodes do not have it: -i activates it anyway",
			conf.Version, failed, len(conf.Nodes))
	}
	// notRunning has an error for each host that was asked in vain, because the cluster is not running there.
	notRunning, err := configapply.ActivateOn(t.ctx, t.ricci(doc), stored, conf.Version)
	if err != nil {
		return fail("ccs: %v", err)
	}
	if len(notRunning) == len(stored) {
		t.report(notRunning)
		return fail("ccs: no node activated the new version")
	}
	return exitForHosts(failed)
}

// exitForHosts returns nil if no host has failed, and otherwise the exit status 1. report has printed the reasons.
func exitForHosts(failed int) error { return exit.With(min(failed, exitFailed)) }

// check compares the configuration of all nodes with doc.
func (t *tool) check(doc *xmldoc.Document) error {
	want := string(config.Dump(doc))
	errs := t.ricci(doc).Each(t.ctx, nodes(doc), func(s *client.Session) error {
		other, err := s.Config()
		switch {
		case err != nil:
			return err
		case other == nil:
			return fmt.Errorf("%s has no configuration", s.Host)
		case string(config.Dump(other)) != want:
			return fmt.Errorf("%s has a different configuration: its version is %d, that of %s is %d",
				s.Host, config.VersionOf(other), doc.Name, config.VersionOf(doc))
		}
		return nil
	})
	if t.report(errs) > 0 {
		return exit.With(exitFailed)
	}
	checks := configapply.CheckOn(t.ctx, t.ricci(doc), nodes(doc), doc)
	if checks.Refusal() != nil {
		return fail("ccs: all nodes have the same file, but %v", checks.Refusal())
	}
	if checks.RunningAnotherFile() != nil {
		t.warn("the file is not active on %s: use --sync --activate", strings.Join(checks.RunningAnotherFile(), ", "))
	}
	return t.print("All nodes in sync.\n")
}

// startStop starts or stops the cluster on the nodes of conf, all at the same time: they wait for each other. If conf
// is nil, it acts only on the host of -h. what is "start" or "stop".
func (t *tool) startStop(what string, conf *xmldoc.Document) error {
	hosts, all := []string{t.host()}, conf != nil
	if all {
		hosts = nodes(conf)
	}
	done := "Started"
	function := "start_node"
	vars := []ricci.Var{ricci.Bool("cluster_startup", all), ricci.Bool("enable_services", !t.has("noenable"))}
	if what == "stop" {
		done = "Stopped"
		function = "stop_node"
		vars = []ricci.Var{ricci.Bool("cluster_shutdown", all), ricci.Bool("disable_services", !t.has("nodisable"))}
	}
	errs := t.ricci(conf).Each(t.ctx, hosts, func(s *client.Session) error {
		_, err := s.Call(function, vars...)
		return err
	})
	for i, h := range hosts {
		if errs[i] == nil {
			fmt.Fprintf(t.env.Stdout, "%s %s\n", done, h)
		}
	}
	return exitForHosts(t.report(errs))
}
